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
#include "worker/common/mounts.h"
#include "worker/common/storage_watch.h"
#include "worker/fetch/broadcast_fetch.h"
#include "worker/fetch/files.h"
#include "worker/fetch/history.h"
#include "worker/fetch/peer_pools.h"

#define FETCH_UNIT   (UINT64_C(4) << 20) /* maximum size of a fetch */
#define PEERS_ASKED  3                   /* maximum peers tried per fetch */
#define FORMER_HOMES 5                   /* further ones: see former_homes.h */

enum fetch_state {
	FETCH_QUEUED,     /* see quota_throttle.h and common/fair_queue.h */
	FETCH_LOCATING,   /* choosing the next source */
	FETCH_FROM_PEER,  /* reading from another worker */
	FETCH_LIMITED,    /* waiting for the mount's limit on reads */
	FETCH_FROM_UFS,   /* reading from the storage, using `mount` */
	FETCH_FROM_RELAY, /* the same through another worker */
	FETCH_FROM_DRAFT, /* reading a draft, or from this worker's store */
	FETCH_ARRIVED,    /* complete, and being written to the store */
	FETCH_KEPT,       /* complete, but only in memory: see `outcome` */
	FETCH_ENDED,      /* over; references to it may remain */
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
	bool complete; /* All bytes have arrived without error. */

	char *buf;  /* NULL while the fetch is queued */
	size_t got; /* bytes of `buf` that have arrived */
	/* Bytes that the next source must not overwrite, as they may be being
	 * sent. */
	size_t kept;
	size_t kept_tail; /* bytes at the end that the pool has supplied */
	enum read_source source;
	bool needs_storage;  /* The source is the storage, or waits for it. */
	struct list waiting; /* struct fetch_wait */

	/* The range is cached only if `is_home` is set.  `unsettled` means that
	 * the file changed in the storage so recently that a further change
	 * might not alter its version.  Such a range is not cached, unless the
	 * version has been replaced. */
	bool is_home, unsettled;
	/* The file is new here, and cached only as a stand-in for its home. */
	bool is_stand_in_copy;
	bool was_offered_again; /* to the store */
	uint64_t load;          /* number of the load that needs it, or 0 */
	enum outcome outcome;   /* in FETCH_KEPT: why the range is not cached */
	/* When `outcome` expires; 0 unless the range is only in memory. */
	uint64_t kept_until_ms;

	/* reclaim.c uses this to check whether an uncached range is still being
	 * read. */
	struct {
		uint64_t bytes;   /* delivered to readers */
		uint64_t read_ms; /* time of the last read, or 0 */
		uint64_t due_ms;  /* when the range must be discarded, or 0 */
	} use;

	bool relayed;    /* The block's home was another worker at the start. */
	bool background; /* A load job started the fetch. */
	bool preload;    /* An automatic preload did, as `background` work. */
	_Atomic bool awaited; /* A program has waited for it. */

	/* See pool_source.h, and ufs_identity_needs_read(). */
	struct pool_source *pool;
	struct pool_key key;
	bool key_needs_read;
	/* Another job had a part in it, so its duration says nothing about the
	 * storage. */
	bool is_untimed;

	/* The peers that were tried. */
	uint32_t asked[PEERS_ASKED + FORMER_HOMES];
	unsigned n_asked;
	uint32_t asking;         /* the peer, in FETCH_FROM_PEER */
	unsigned duplicate_step; /* the position of duplicates_next() */
	struct peer_pools_search search;
	enum broadcast_state broadcast;
	uint32_t instead_of; /* an unreachable home, not to be tried */

	/* The location that was tried last, copied because the file's metadata
	 * may change meanwhile, and why the bytes were not there.  See
	 * sources.c. */
	struct {
		char *path;
		struct ufs_version version;
		uint64_t server_time;
		unsigned moves;  /* file->moves at that time */
		unsigned misses; /* locations that failed */
		bool at_next;    /* `path` is the file's next_path */
		bool staged;
		struct err *missed;
	} tried;

	/* One member for each thing that a fetch can wait for. */
	struct share_wait share;
	struct storage_flight flight; /* unless the fetch is `relayed` */
	struct file_wait holders;
	struct rpc_pending peer;
	struct mount_wait mount_wait;
	struct limited_read limited;
	bool admitted; /* by the limit, for the next read of the storage */
	struct open_mount *mount;
	struct ufs_req ufs;
	struct storage_use storage;
	struct store_req fill;
	struct timer forget; /* expiry, in FETCH_KEPT */
	/* Ends a delay, or retries a write to a full store. */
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

/* Returns how many bytes the storage has to supply. */
static inline size_t fetch_gap(const struct fetch *fetch)
{
	return fetch->len - fetch->kept - fetch->kept_tail;
}

/* Takes a reference, which keeps the buffer valid until fetch_put(). */
void fetch_get(struct fetch *fetch);
struct block_id fetch_block(const struct fetch *fetch);
/* Returns whether a reader is waiting for the fetch. */
bool fetch_is_read(const struct fetch *fetch);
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
