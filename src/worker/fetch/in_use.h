/*
 * Tracks the file versions that clients have open.  If the storage replaces or
 * removes such a version, it stays cached so that they can finish reading.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "rpc/server.h"
#include "runtime/loop/loop.h"
#include "wire/messages.h"
#include "worker/fetch/announcer.h"

struct fetcher;

enum { IN_USE_OPENS = 1 << 13 };

struct in_use {
	struct map by_file;
	struct list all; /* ordered by expiry time */
	struct timer timer;
	bool waiting; /* `timer` is running */
	/* The latest opens, hashed by version.  The history holds more opens,
	 * but only one version of each file. */
	struct in_use_recent_open {
		uint64_t file, at_ms;
	} opens[IN_USE_OPENS];
	struct announcer announcer;
};

void in_use_init(struct fetcher *fetcher);
/* A client has opened the version, and may take a few seconds to report it as
 * open. */
void in_use_note_open(struct fetcher *fetcher, uint64_t file);
/* A client reports the version as open.  It repeats this every few seconds. */
void in_use_renew(struct fetcher *fetcher, uint64_t file);
/* The version is outdated; `sure` means that the master has confirmed this.
 * Its cached bytes are removed once no client has it open. */
void in_use_mark_stale(struct fetcher *fetcher, uint64_t file, bool sure);
/* The version has left the cache, so the leader no longer counts this worker
 * among its holders. */
void in_use_note_uncached(struct fetcher *fetcher, uint64_t file);
/* A fetch has found different bytes in the storage, or none.  The version
 * counts as outdated unless the master checks and disagrees. */
void in_use_suspect(struct fetcher *fetcher, uint64_t file);
/* Returns whether the version is outdated and awaits removal. */
bool in_use_is_stale(const struct fetcher *fetcher, uint64_t file);
/* Forgets all versions, after joining another cluster. */
void in_use_forget(struct fetcher *fetcher);
void in_use_close(struct fetcher *fetcher);

/* `tickets` is for the reply.  With `all`, it also lists the outdated versions
 * that a client has just reported as open. */
void serve_stale(struct fetcher *fetcher, struct rpc_call *call,
		 const struct stale_request *req, schema_ticket_array tickets,
		 bool all);
void serve_readers(struct fetcher *fetcher, struct rpc_call *call,
		   const struct readers_request *req);
