/*
 * Decides how opens, reads and fetches count in the statistics of their mount.
 * acached-json(7) defines the numbers.
 *
 * Read-ahead hides a miss from the later reads of a file.  So reads count as
 * misses until they have taken as many bytes as were fetched since the open.
 * Otherwise a data set that is never cached would show mostly hits.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

struct fetch;
struct fetcher;
struct rpc_call;

struct accounted_read {
	uint64_t bytes;   /* 0: it has failed */
	uint64_t wait_us; /* for the storage */
	bool needed_storage;
	bool from_this_host;
};

/* Counts bytes for the caller's kind of reader, unless it is a worker. */
void accounting_note_served(const struct rpc_call *call, uint64_t bytes);
void accounting_note_open(struct fetcher *fetcher, uint64_t file);
/* A client serves an open from a descriptor, a replica or its page cache. */
void accounting_note_direct_open(struct fetcher *fetcher,
				 const struct rpc_call *call, uint64_t file);
/* A client gets the descriptor of a file that it has open, and its reads become
 * invisible.  The part that a load or preload has fetched counts as one hit. */
void accounting_note_late_grant(struct fetcher *fetcher, uint64_t file);
/* A client's `read` call has ended. */
void accounting_note_read(struct fetcher *fetcher, uint64_t file,
			  const struct accounted_read *read);
/* A client's read has waited for the storage from `began_us` until now. */
void accounting_note_wait(const struct fetch *fetch, uint64_t began_us,
			  bool is_unforeseen);
/* These bracket the time in which a fetch is in flight. */
void accounting_note_admission(struct fetch *fetch);
void accounting_note_landing(const struct fetch *fetch);
/* Some bytes of the fetch have arrived. */
void accounting_note_progress(struct fetch *fetch);
void accounting_note_arrival(const struct fetch *fetch);
/* The store has written or refused the range. */
void accounting_note_fill(const struct fetch *fetch);
