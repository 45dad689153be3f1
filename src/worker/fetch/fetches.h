/*
 * Ranges of files on their way here, from another worker or from under-storage:
 * one fetch each, however many wait for it.
 *
 * On the worker's loop.
 */
#pragma once

#include "core/policy/placement.h"
#include "store/store.h"
#include "wire/messages.h"
#include "worker/common/mounts.h"
#include "worker/common/shares.h"
#include "worker/fetch/broadcast_fetch.h"
#include "worker/fetch/files.h"
#include "worker/fetch/history.h"

#define FETCH_UNIT  (UINT64_C(4) << 20) /* bytes of one fetch, at most */
#define PEERS_ASKED 3                   /* at most, for one fetch */

enum fetch_state {
	FETCH_QUEUED,     /* waits for its turn: see scans.h, shares.h */
	FETCH_LOCATING,   /* it is being learned who has the range */
	FETCH_FROM_PEER,  /* another worker was asked for it */
	FETCH_FROM_UFS,   /* under-storage is being read: `mount` is in use */
	FETCH_FROM_DRAFT, /* a draft is being read, or what it has become */
	FETCH_ARRIVED,    /* all has come, and goes into the store */
	FETCH_KEPT,       /* all has come and is not cached: see `outcome` */
	FETCH_ENDED,      /* those that were waiting for it may still use it */
};

/* A range of a file on its way here, for all who want some of it. */
struct fetch {
	struct file *file;
	uint64_t offset, end; /* the range in the file, of `len` bytes */
	size_t len;
	struct list link; /* in file->fetches, until it has ended */

	enum fetch_state state;
	struct list queue; /* in fetches.delayed, .active or .kept */
	unsigned refs;
	unsigned senders; /* of these, answers on their way out */
	bool cancelled;   /* what is asked from now on is cancelled at once */
	uint64_t started_ms;
	bool complete; /* All has come, and without an error. */

	char *buf;   /* NULL while it is queued */
	size_t got;  /* the first `got` bytes of `buf` have come */
	size_t kept; /* so many stay as they are: they may be being sent */
	enum read_source source; /* where they come from */
	struct list waiting;     /* struct fetch_wait */

	/* Whether the range is to be cached.  It is not where another worker is
	 * its home, nor when under-storage has changed it so lately that the
	 * next change could look the same. */
	bool is_home, unsettled;
	uint64_t load;        /* the number of the load that wants it, or 0 */
	enum outcome outcome; /* of FETCH_KEPT: why it is not cached */

	/* By this budget.c tells whether a kept range is still being read. */
	struct {
		uint64_t bytes;   /* that readers have taken */
		uint64_t read_ms; /* when one came last, or 0 */
		uint64_t due_ms;  /* when it must make way, or 0 */
	} use;

	bool relayed;    /* Another worker was its home when it was started. */
	bool background; /* A load job has started it. */

	/* Workers that were asked, and the home that is away and is not to be:
	 * see read_request. */
	uint32_t asked[PEERS_ASKED];
	unsigned n_asked;
	uint32_t asking; /* of FETCH_FROM_PEER */
	enum passing_step passing;
	uint32_t instead_of;

	/* Where the bytes were looked for last, as the file's info may change
	 * meanwhile; and why they were not there: see sources.c. */
	struct {
		char *path;
		struct ufs_version version;
		unsigned moves;  /* the file's, then */
		unsigned misses; /* so far */
		bool at_next;    /* `path` is the file's next_path */
		bool staged, writable;
		struct err *missed;
	} tried;

	/* One for each thing that a fetch waits for. */
	struct share_wait turn;
	struct file_wait holders;
	struct rpc_pending peer;
	struct mount_wait mount_wait;
	struct mount *mount;
	struct ufs_req ufs;
	struct store_req fill;
	struct timer forget; /* of FETCH_KEPT */
	struct timer again;  /* of a delay, or a fill that found no room */
	unsigned fills;      /* that did */
};

/* Embedded in who waits for bytes of a fetch. */
struct fetch_wait {
	struct list link; /* list_remove() ends the wait at any time */
	uint64_t until;
	bool ahead;      /* nobody reads these bytes yet */
	bool background; /* a load job waits */
	/* The bytes have come, unless there is a `code`.  The fetch may be gone
	 * afterwards: who goes on using its buffer calls fetch_get(). */
	void (*done)(struct fetch_wait *wait, int code, const struct err *err);
};

struct fetches {
	struct shares shares; /* the bytes of those whose turn it is */
	struct list delayed;  /* those that yield to a neighbour: scans.h */
	struct list active;   /* those that are neither queued nor kept */
	struct list kept;     /* the first is the first to be forgotten */
	uint64_t kept_bytes, max_kept;
	uint64_t filling, max_filling; /* bytes that wait for disks */
	uint64_t disk_ms;   /* when a write to the store last ended, or the only
			       one began */
	uint64_t sending;   /* bytes of the buffers that replies are being sent
			       from */
	struct timer retry; /* It runs while fetches wait for memory. */
	bool short_of_memory;
	bool stopped; /* what is begun from now on is cancelled at once */
};

/* The fetch that has, or will have, the byte at `at`; NULL: none. */
struct fetch *fetch_find(const struct file *f, uint64_t at);
/* Starts what fetches the byte at `at`, wanted up to `end`; `instead_of`: as
 * read_request has it.  The info of `f` is here, and `at` in the file.  Calls
 * back nobody before it returns. */
struct fetch *fetch_start(struct file *f, uint64_t at, uint64_t end,
			  uint32_t instead_of);
/* The same for a load job: the storage is asked for readers' ranges first. */
struct fetch *fetch_start_background(struct file *f, uint64_t at, uint64_t end);
/* Starts all that is missing up to `end`, side by side; with `skip_store` also
 * what the store has. */
void fetch_missing(struct file *f, uint64_t at, uint64_t end,
		   uint32_t instead_of, bool skip_store);
/* `done` comes when all bytes before `until`, an offset in the file, are in the
 * buffer; UINT64_MAX: when it is settled whether they are cached. */
void fetch_wait(struct fetch *fetch, struct fetch_wait *wait, uint64_t until);
struct block_id fetch_block(const struct fetch *fetch);
/* The buffer stays until fetch_put(). */
void fetch_get(struct fetch *fetch);
void fetch_put(struct fetch *fetch);
/* Forgets what is kept beyond its room, but for what calls of fetch_ahead
 * keep. */
void fetches_trim(struct fetcher *fetcher);
/* Whether somebody reads what it brings. */
bool fetch_is_read(const struct fetch *fetch);
/* Whether a load job has started it, and no client waits for it. */
bool fetch_is_background(const struct fetch *fetch);
/* One of FETCH_KEPT: the range is to be fetched again. */
void fetch_forget(struct fetch *fetch);

/* From its source: the first `got` bytes are in the buffer, all are, or no more
 * will come. */
void fetch_progress(struct fetch *fetch, size_t got);
void fetch_arrived(struct fetch *fetch);
void fetch_failed(struct fetch *fetch, int code, const struct err *err);

/* Discards the ranges that a "never cache" policy has kept out of the store, so
 * that they can be cached when they are read again. */
void fetches_forget_never_cached(struct fetcher *fetcher);

void fetches_open(struct fetcher *fetcher);
/* Ends all that are under way or will be begun, soon, and forgets those that
 * are kept. */
void fetches_stop(struct fetcher *fetcher);
