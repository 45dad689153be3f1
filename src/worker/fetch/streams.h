/*
 * Read-ahead streams.  A stream is a position at which a large file is being
 * read sequentially.  A file can have any number of them, independent of
 * clients and descriptors.
 *
 * A stream fetches the ranges ahead of its reader in parallel, and keeps their
 * buffers until the reader has passed them.  So reads are served from memory,
 * whether or not the store has accepted the bytes.  The streams share equally
 * at most half of the limit on bytes in flight.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

struct fetch;
struct file;
struct fetcher;

struct streams {
	struct list all;
	unsigned n;
	uint64_t held_bytes;
};

/* Advances the stream that the read belongs to, and returns whether there is
 * one.  The same read may be reported more than once. */
bool streams_advance(struct file *f, uint64_t offset, size_t len);
/* Starts a stream at a read that continues a sequential run from `begun`.  Does
 * nothing if its first window is already cached. */
void streams_start(struct file *f, uint64_t begun, uint64_t offset, size_t len);
/* A stream on another worker is about to reach our block at `offset`: starts
 * fetching `window` bytes there. */
void streams_expect(struct file *f, uint64_t offset, uint64_t window);
/* Returns a complete fetch that covers `at` and is held by a stream, or
 * NULL. */
struct fetch *streams_find_fetch(const struct fetcher *fetcher, uint64_t file,
				 uint64_t at);
/* Records the duration of a fetch that has just completed. */
void streams_note_arrival(const struct fetch *fetch);
/* Ends all streams.  Their fetches continue. */
void streams_stop(struct fetcher *fetcher);
