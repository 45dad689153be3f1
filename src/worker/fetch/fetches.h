/*
 * Starts fetches (fetch.h), and takes them through their states.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "worker/fetch/fetch.h"

/* The bytes that one mount may have in flight however small its window is. */
#define FETCH_ALLOWANCE (32 * FETCH_UNIT)

/* How fetches notify the modules above them. */
struct fetch_hooks {
	/* All bytes have arrived. */
	void (*arrived)(const struct fetch *fetch);
	/* A fetch is no longer in flight, so another may start. */
	void (*landed)(struct fetcher *fetcher);
	/* The store has taken the range, or it stays only in memory. */
	void (*settled)(const struct fetch *fetch, bool cached);
	/* Frees memory for a queued fetch, as far as possible. */
	void (*reclaim)(struct fetcher *fetcher);
};

struct fetches {
	const struct fetch_hooks *hooks;
	struct shares shares; /* limits the bytes in flight */
	struct list delayed;  /* fetches delayed by quota_throttle.h */
	struct list active;   /* fetches that are neither queued nor kept */
	struct list kept;     /* in FETCH_KEPT, oldest first */
	uint64_t started;     /* fetches, and further offers to the store */
	unsigned unfinished;  /* those that are neither kept nor ended */
	uint64_t kept_bytes, max_kept;
	uint64_t filling, max_filling; /* bytes waiting to be written to disk */
	/* When a write to the store last ended, or the only one began. */
	uint64_t disk_ms;
	uint64_t sending;   /* bytes held by replies being sent */
	struct timer retry; /* runs while fetches wait for memory */
	struct map outages; /* by worker; see caching.c */
	bool short_of_memory;
	bool stopped; /* New fetches are cancelled at once. */
};

/* All zero means a fetch for a reader. */
struct fetch_options {
	uint32_t instead_of; /* as in read_request */
	bool exact; /* Do not extend the range to all of a small file. */
	/* A program is about to wait for it.  The request may be queued for the
	 * storage before fetch_wait() could say so. */
	bool awaited;
	/* For a load job.  The storage serves readers' fetches first. */
	bool background;
	/* For an automatic preload if `background` is set, and otherwise for a
	 * guess of read-ahead (fetch_is_guess()). */
	bool preload;
	bool listed; /* For a client's prefetch list, or an expected range. */
	/* The bytes, if the caller already has them.  This needs `exact`, and a
	 * range that starts at a page.  They must stay valid until the fetch
	 * wakes its waiters. */
	const char *given;
};

/* Returns the fetch that covers the offset `at`, or NULL. */
struct fetch *fetch_find(const struct file *f, uint64_t at);
/* Starts a fetch that covers `at` and extends up to about `end`.  The metadata
 * of `f` must be known, and `at` must be within the file.  Runs no callback
 * before it returns. */
struct fetch *fetch_start(struct file *f, uint64_t at, uint64_t end,
			  const struct fetch_options *o);
/* A load needs the range cached here, even if its home is elsewhere, whoever
 * started the fetch.  `load` is its number, or 0 for an automatic preload.
 * A fetch that has already chosen its source keeps it. */
void fetch_claim(struct fetch *fetch, uint64_t load);
/* Starts parallel fetches for all missing ranges up to `end`.  With
 * `skip_store`, ranges that the store has are fetched too. */
void fetch_missing(struct file *f, uint64_t at, uint64_t end,
		   struct fetch_options o, bool skip_store);
/* Calls `done` when all bytes before the file offset `until` are in the buffer.
 * With UINT64_MAX, calls it when the range has been cached or rejected. */
void fetch_wait(struct fetch *fetch, struct fetch_wait *wait, uint64_t until);
/* A program waits for the fetch, so it goes before read-ahead and loads. */
void fetch_promote(struct fetch *fetch);
/* Drops a reference that fetch_get() has taken. */
void fetch_put(struct fetch *fetch);
/* Returns whether a reply may be sent directly from the buffer of `fetch`.  If
 * so, the buffer stays valid until fetch_send_end(). */
bool fetch_send_begin(struct fetch *fetch);
void fetch_send_end(struct fetch *fetch);
/* Returns the window for reads from the storage of `f`. */
struct storage_window *fetches_window(const struct file *f);
/* Returns whether the mount of `f` is below its limit of bytes in flight. */
bool fetches_have_room(const struct file *f);
/* Discards uncached ranges that exceed their limit, except prefetched ones. */
void fetches_trim(struct fetcher *fetcher);
/* Counts bytes that a reader has taken.  Each further pass over a refused range
 * offers it to the store again, since the policy admits data that is reused.
 * So does a read of an overdue range. */
void fetch_note_delivery(struct fetch *fetch, size_t bytes);
/* Offers a range that is only in memory to the store, unless it must not be
 * cached now. */
void fetch_offer_again(struct fetch *fetch);
/* Discards a fetch in FETCH_KEPT.  The next read fetches the range again. */
void fetch_forget(struct fetch *fetch);

/* Returns whether the fetch is asking for a peer's cached bytes, or is queued
 * and will ask the block's home. */
bool fetch_waits_for_peer(const struct fetch *fetch);

/* The peer is unreachable: moves its fetches to other sources. */
void fetches_peer_unreachable(struct fetcher *fetcher, uint32_t peer);
/* Discards the ranges that a "never cache" policy has kept out of the store, so
 * that they can be cached when they are read again. */
void fetches_forget_never_cached(struct fetcher *fetcher);

void fetches_open(struct fetcher *fetcher, const struct fetch_hooks *hooks);
/* Cancels all current and future fetches, and discards the uncached ranges. */
void fetches_stop(struct fetcher *fetcher);
void fetches_close(struct fetcher *fetcher);
