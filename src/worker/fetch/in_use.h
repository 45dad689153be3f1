/*
 * Versions of files that somebody has open: one that is no more in
 * under-storage stays here for them.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "rpc/server.h"
#include "runtime/loop.h"
#include "wire/messages.h"

struct fetcher;

enum { IN_USE_OPENS = 1 << 13 };

struct in_use {
	struct map by_file;
	struct list all; /* the one that ends first is the first */
	struct timer timer;
	bool waiting; /* `timer` runs */
	/* The latest opens, by a hash of the version.  The history has more,
	 * but only one version of each file. */
	struct in_use_open {
		uint64_t file, at_ms;
	} opens[IN_USE_OPENS];
};

void in_use_start(struct fetcher *fetcher);
/* A client has opened it, and may not name it for a few seconds yet. */
void in_use_opened(struct fetcher *fetcher, uint64_t file);
/* A client has it open; it says so again every few seconds. */
void in_use_open(struct fetcher *fetcher, uint64_t file);
/* That version is no more, as the master says if it is `sure`: what is here of
 * it goes once nobody has it open. */
void in_use_stale(struct fetcher *fetcher, uint64_t file, bool sure);
/* Under-storage has other bytes than that version, or none, as a fetch finds:
 * it is stale unless the master, who looks again, says otherwise. */
void in_use_suspect(struct fetcher *fetcher, uint64_t file);
/* Whether it is one that waits for that. */
bool in_use_is_stale(const struct fetcher *fetcher, uint64_t file);
/* All ids mean other files from now on; or the worker ends. */
void in_use_forget(struct fetcher *fetcher);

void serve_stale(struct fetcher *fetcher, struct rpc_call *call,
		 const struct stale_request *req);
void serve_readers(struct fetcher *fetcher, struct rpc_call *call,
		   const struct readers_request *req);
