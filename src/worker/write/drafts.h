/*
 * The write module holds drafts: the bytes of files being written, from the
 * first write until they are persisted to the storage (wire/drafts.h).
 *
 *	drafts.c        which drafts exist, whether they are open, their removal
 *	draft_write.c   the `draft_write` and `draft_copy` calls
 *	draft_read.c    the `draft_read` and `draft_edits` calls
 *	draft_base.h    reading the content that a draft starts from
 *	draft_shares.h  the limit on the space of one mount's drafts
 *	retention.h     garbage collection of drafts
 *	spill.h         uploading a draft that is larger than the cache
 *
 * Only drafts_drop() removes a draft.  Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/draft_reader.h"
#include "worker/fetch/fetcher.h"
#include "worker/write/draft_shares.h"
#include "worker/write/retention.h"
#include "worker/write/spill.h"

struct drafts_options {
	struct budget *budget;
	struct mounts *mounts;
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
	struct mounts *mounts;
	struct fetcher *fetcher;
	struct drafts_options o;

	struct map by_id;
	struct list open; /* The one that is silent for longest is the first. */
	struct timer silence;

	struct list leaving; /* Those that wait for their turn to end. */
	unsigned ending;

	struct list roomless; /* struct draft_change: they wait for room */
	struct timer room;
	unsigned n_roomless; /* with those that are trying again */
	uint64_t stuck_ms;   /* since when persisting has made none; or 0 */
	uint64_t lacked_ms;  /* when there was none last */
	struct draft_shares shares;
	struct spills spills;
	struct keeping keeping;
	bool stopped;
};

/* `drafts` must be zeroed.  Takes over the drafts that the store has. */
void drafting_open(struct drafts *drafts, struct worker_env *env,
		   const struct drafts_options *o);
/* The store has another cluster, and so other drafts. */
void drafting_bound(struct drafts *drafts);
/* Sets the metrics. */
void drafting_count(const struct drafts *drafts);
/* What waits for room fails, and nothing is begun by itself. */
void drafting_stop(struct drafts *drafts);
void drafting_close(struct drafts *drafts);
/* Runs the periodic work.  Call it after each successful heartbeat. */
void drafts_heartbeat(struct drafts *drafts);

/* Like staged_fetch(), for an upload to the storage: the read counts as
 * progress, so writers that wait for free space keep waiting. */
void staged_read(struct drafts *drafts, struct staged_read *read);

/* The draft stays from the one to the other, though it is dropped meanwhile.
 * False: it is not here, and not to be let go. */
bool drafts_hold(struct drafts *drafts, uint64_t draft);
void drafts_let_go(struct drafts *drafts, uint64_t draft);

struct draft_state {
	uint64_t draft, ino;
	uint64_t bytes;  /* on disk */
	uint64_t sealed; /* the last mark that was; 0: none */
	/* A writer may yet commit it.  After a start all are so, for
	 * DRAFT_SILENT_MS, that were not closed before. */
	bool open;
	bool damaged;
	uint64_t touched_ms; /* loop time of its last edit, copy or closing */
};

bool drafts_get(const struct drafts *drafts, uint64_t draft,
		struct draft_state *out);
/* All of them, for the caller to free. */
struct draft_state *drafts_list(const struct drafts *drafts, size_t *n);
/* Whether writers wait for room, or soon will. */
bool drafts_are_crowded(const struct drafts *drafts);
/* Nobody needs it any more.  One that is open stays.  Unless `as` is NULL, its
 * content after edit `mark` is that persisted version, and stays as a cached
 * file, by the rules in `as` and if there is room. */
void drafts_drop(struct drafts *drafts, uint64_t draft, uint64_t mark,
		 const struct file_info *as);

void serve_draft_write(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_write_request *req);
void serve_draft_copy(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_copy_request *req);
void serve_draft_read(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_read_request *req);
void serve_draft_edits(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_edits_request *req);
void serve_draft_use(struct drafts *drafts, struct rpc_call *call,
		     const struct draft_use_request *req);
