/*
 * The write module stores drafts: the bytes of files being written, from the
 * first write until they are persisted to the storage (wire/drafts.h).
 *
 *	drafts.c        the table of drafts, their closing and removal
 *	draft_write.c   the `draft_write` and `draft_copy` calls
 *	draft_read.c    the `draft_read` and `draft_edits` calls
 *	draft_writer.c  which client or user may use a draft
 *	draft_base.h    reading the content that a draft starts from
 *	draft_shares.h  the limit on the space of one mount's drafts
 *	retention.h     garbage collection of drafts
 *	saves.h         sharing persisted files with other jobs
 *	spill.h         uploading a draft that is larger than the cache
 *
 * Only drafts_drop() removes a draft.  Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/draft_reader.h"
#include "worker/fetch/fetcher.h"
#include "worker/write/draft_shares.h"
#include "worker/write/retention.h"
#include "worker/write/saves.h"
#include "worker/write/spill.h"

struct drafts_options {
	struct budget *budget;
	struct open_mounts *mounts;
	struct fetcher *fetcher; /* reads the bases of drafts */
	const char *spill_dir;   /* for spill_note.h; NULL: never spill */
	struct workpool *pool;   /* does the file I/O in `spill_dir` */

	void *owner;
	/* A persisted draft has become a cached file that is pinned. */
	void (*pinned)(void *owner, uint64_t file);
	/* A draft has been removed, and may have become a cached file. */
	void (*removed)(void *owner);
};

struct drafts {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct budget *budget;
	struct open_mounts *mounts;
	struct fetcher *fetcher;
	struct drafts_options o;

	struct map by_id;
	struct list open; /* open drafts, least recently renewed first */
	struct timer writer_timeout;
	/* The last heartbeat, and since when they have come without a gap. */
	uint64_t heartbeat_ms, in_touch_ms;

	struct list leaving; /* dropped drafts, queued for removal */
	unsigned ending;

	/* Writes that wait for free space. */
	struct list awaiting_space; /* struct draft_change */
	struct timer space_retry;
	unsigned n_awaiting_space; /* also counts those being retried */
	struct wait_clock space_waits;
	uint64_t stuck_ms;  /* since when persisting has freed no space; or 0 */
	uint64_t lacked_ms; /* when a write last found no space */
	uint64_t pins_yield_until_ms; /* see draft_pins.c */
	struct draft_shares shares;
	struct spills spills;
	struct draft_retention retention;
	struct saves saves;
	uint64_t writer_ms; /* when a writer last used or closed a draft */
	bool evacuating;    /* Replies ask writers to move to other workers. */
	bool stopped;
};

/* `drafts` must be zeroed.  Takes over the drafts that the store has. */
void drafts_init(struct drafts *drafts, struct worker_env *env,
		 const struct drafts_options *o);
/* The store now belongs to another cluster: reloads the list of drafts. */
void drafts_reload(struct drafts *drafts);
void drafts_session_ended(struct drafts *drafts, const struct rpc_session *s);
/* Updates the metrics. */
void drafts_update_metrics(const struct drafts *drafts);
/* Fails the writes that wait for space, and starts no more background work. */
void drafts_stop(struct drafts *drafts);
void drafts_close(struct drafts *drafts);
/* Runs the periodic work.  Call it after each successful heartbeat. */
void drafts_heartbeat(struct drafts *drafts);

/* Like draft_reader_start(), for an upload to the storage: the read counts as
 * progress, so writers that wait for free space keep waiting. */
void drafts_read_for_upload(struct drafts *drafts,
			    struct draft_range_read *read);

/* Keeps the draft in the store until drafts_release(), even if it is dropped.
 * If this returns false, the draft is not here and must not be released. */
bool drafts_hold(struct drafts *drafts, uint64_t draft);
void drafts_release(struct drafts *drafts, uint64_t draft);

struct draft_state {
	uint64_t draft, ino;
	uint64_t bytes;  /* on disk */
	uint64_t sealed; /* number of the last synced edit; 0: none */
	/* A writer may still commit the draft.  After a restart, every draft
	 * that was not closed counts as open until its writer is taken for
	 * dead. */
	bool open;
	bool damaged;
	/* Loop time of the last edit, replication or close. */
	uint64_t touched_ms;
};

bool drafts_get(const struct drafts *drafts, uint64_t draft,
		struct draft_state *out);
/* Returns an array of all drafts, which the caller frees. */
struct draft_state *drafts_list(const struct drafts *drafts, size_t *n);
/* Returns whether a live writer has a draft open, or has used one at the loop
 * time `since_ms` or later. */
bool drafts_have_writers(const struct drafts *drafts, uint64_t since_ms);
/* Returns whether writers should move their open files to other workers. */
bool drafts_should_move(const struct drafts *drafts);
/* Returns whether writers are waiting for free space, or soon will be. */
bool drafts_are_low_on_space(const struct drafts *drafts);
/* Removes a draft that is no longer needed, unless it is open.  If `as` is not
 * NULL, the content after edit number `mark` has been persisted as that
 * version.  It then stays as a cached file, if the policy in `as` and the free
 * space allow. */
void drafts_drop(struct drafts *drafts, uint64_t draft, uint64_t mark,
		 const struct file_info *as);

/* Returns false if the draft is known to belong to another writer than the
 * restricted caller or, unless `ino` is 0, to another file. */
bool drafts_admit(const struct drafts *drafts, const struct rpc_call *call,
		  uint64_t draft, uint64_t ino);

void serve_draft_write(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_write_request *req);
void serve_draft_copy(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_copy_request *req);
void serve_draft_join(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_join_request *req);
void serve_draft_read(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_read_request *req);
void serve_draft_edits(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_edits_request *req);
void serve_draft_use(struct drafts *drafts, struct rpc_call *call,
		     const struct draft_use_request *req);
