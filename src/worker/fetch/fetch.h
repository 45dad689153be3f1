/*
 * A fetch transfers one byte range of a file to this worker, from another
 * worker or from the storage.  All readers of a range share one fetch.
 *
 * This file has the object, and the functions that do not change its state.
 * fetches.h has the others.  Runs on the worker's loop.
 */
#pragma once

#include "core/policy/placement.h"
#include "store/store.h"
#include "wire/messages.h"
#include "worker/common/fair_queue.h"
#include "worker/fetch/files.h"
#include "worker/fetch/history.h"
#include "worker/fetch/sources/broadcast.h"
#include "worker/fetch/sources/duplicates.h"
#include "worker/fetch/sources/peer.h"
#include "worker/fetch/sources/peer_pools.h"
#include "worker/fetch/sources/pool.h"
#include "worker/fetch/sources/storage.h"

#define FETCH_UNIT (UINT64_C(4) << 20) /* maximum size of a fetch */

/* Only fetches.c sets the state.  It has the table of transitions. */
enum fetch_state {
	FETCH_QUEUED,   /* see quota_throttle.h and common/fair_queue.h */
	FETCH_LOCATING, /* asking the master, or choosing the next source */
	FETCH_READING,  /* waiting for the source in `reading` */
	FETCH_ARRIVED,  /* complete, and being written to the store */
	FETCH_KEPT,     /* complete, but only in memory: see `outcome` */
	FETCH_ENDED,    /* over; references to it may remain */
};

/* One range in flight. */
struct fetch {
	struct file *file;
	uint64_t offset, end; /* the range in the file */
	size_t len;
	struct list link; /* in file->fetches until the fetch ends */

	enum fetch_state state;
	struct list queue; /* in fetches.delayed, .active or .kept */
	unsigned refs;
	unsigned senders; /* references held by replies being sent */
	unsigned streams; /* references held by streams */
	struct list held; /* in file->held while there are any */
	/* Further requests to a source are cancelled at once. */
	bool cancelled;
	uint64_t started_ms;
	uint64_t admitted_us; /* when it left FETCH_QUEUED */
	/* When the storage's latency was over; 0 until the first byte. */
	uint64_t transfer_us;
	bool is_for_miss; /* A read that a program waits for has started it. */
	bool complete;    /* All bytes have arrived without error. */

	char *buf;  /* NULL while the fetch is queued */
	size_t got; /* bytes of `buf` that have arrived */
	/* Bytes that the next source must not overwrite, as they may be being
	 * sent. */
	size_t kept;
	size_t kept_tail; /* bytes at the end that the pool has supplied */
	enum read_source source; /* as it is reported to readers */
	bool needs_storage;  /* The source is the storage, or waits for it. */
	struct list waiting; /* struct fetch_wait */

	/* The range is cached only if this is set: the block's home is here, or
	 * a load wants a copy here. */
	bool wants_caching;
	/* The file changed in the storage so recently that a further change
	 * might not alter its version.  Such a range is not cached, unless the
	 * version has been replaced. */
	bool unsettled;
	/* The file is new here, and cached only as a stand-in for its home. */
	bool is_stand_in_copy;
	bool was_offered_again; /* to the store */
	uint64_t load;          /* when the load that needs it began, or 0 */
	enum outcome outcome;   /* in FETCH_KEPT: why the range is not cached */
	/* When `outcome` expires; 0 unless the range is only in memory. */
	uint64_t kept_until_ms;

	/* readahead/reclaim.c uses this to check whether an uncached range is
	 * still being read. */
	struct {
		uint64_t bytes;   /* delivered to readers */
		uint64_t read_ms; /* time of the last read, or 0 */
		uint64_t due_ms;  /* when the range must be discarded, or 0 */
	} use;

	bool relayed;    /* The block's home was another worker at the start. */
	bool background; /* A load job started the fetch. */
	/* An automatic preload did, as `background` work, or a guess. */
	bool preload;
	bool listed;          /* A prefetch list or an expected range did. */
	_Atomic bool awaited; /* A program has waited for it. */

	struct pool_key key; /* set if the range may enter the pool */
	/* Another job had a part in it, so its duration says nothing about the
	 * storage. */
	bool is_untimed;
	uint32_t instead_of; /* an unreachable home, not to be tried */

	/* What the sources share: see sources/source.h. */
	const struct source *reading; /* NULL unless in FETCH_READING */
	const struct source_reports *report;
	struct source_call call;
	struct tried_location tried;

	/* The state of each source.  A draft needs none between its reads. */
	const char *given;     /* see struct fetch_options */
	bool own_store_is_due; /* The file has moved since the last check. */
	struct broadcast_source broadcast;
	struct peer_search peers;
	struct duplicate_search duplicates;
	struct pool_search pool;
	struct peer_pools_search peer_pools;
	struct storage_source storage;

	/* What fetches.c waits for. */
	struct share_wait share;      /* in FETCH_QUEUED */
	struct storage_flight flight; /* unless the fetch is `relayed` */
	struct file_wait lookup;      /* in FETCH_LOCATING */
	struct store_req fill;
	struct timer forget; /* expiry, in FETCH_KEPT */
	/* Ends a delay, takes `given`, or retries a write to a full store. */
	struct timer again;
	unsigned fills; /* writes that found the store full */
};

/* Embed this to wait for bytes of a fetch. */
struct fetch_wait {
	struct list link; /* list_remove() cancels the wait at any time */
	uint64_t until;
	bool ahead;      /* The waiter is read-ahead, not a reader. */
	bool background; /* The waiter is a load job. */
	bool unawaited;  /* The waiter is a client's read-ahead. */
	/* Called when the bytes have arrived, or with an error.  The fetch may
	 * be freed afterwards: call fetch_get() to keep using its buffer. */
	void (*done)(struct fetch_wait *wait, int code, const struct err *err);
};

/* Returns the size of the gap: the bytes between `kept` and `kept_tail`, which
 * the current source has to supply. */
static inline size_t fetch_gap(const struct fetch *fetch)
{
	return fetch->len - fetch->kept - fetch->kept_tail;
}

/* Takes a reference, which keeps the buffer valid until fetch_put(). */
void fetch_get(struct fetch *fetch);
struct block_id fetch_block(const struct fetch *fetch);
/* Returns whether a reader is waiting for the fetch. */
bool fetch_is_read(const struct fetch *fetch);
/* Returns whether it is for a guess of read-ahead that nobody has read yet. */
bool fetch_is_guess(const struct fetch *fetch);
/* Returns whether a preload, a guess or a prefetch list started the fetch, and
 * neither a program nor a load job has used it. */
bool fetch_is_ahead(const struct fetch *fetch);
/* Returns whether a load job started the fetch and no client waits for it. */
bool fetch_is_background(const struct fetch *fetch);
/* Returns whether an uncached range has stayed in memory for longer than such
 * ranges are kept, as it does if a stream holds it. */
bool fetch_is_overdue(const struct fetch *fetch);
/* Returns whether an unsettled range is overdue.  It may be outdated without a
 * new version, so it must not be served any longer, even to a busy reader. */
bool fetch_is_expired(const struct fetch *fetch);
/* Returns a complete fetch that covers `at` and is held by a stream, or
 * NULL. */
struct fetch *fetch_find_held(const struct fetcher *fetcher, uint64_t file,
			      uint64_t at);

/* Returns `err` as the caller may see it, using `room` if necessary.  The error
 * of a fetch names the file's path in the storage.  After a rename, or for a
 * hard link, that path may be outside a restricted caller's scope. */
const struct err *fetch_error_for(const struct rpc_call *call, int code,
				  const struct err *err, struct err *room);
