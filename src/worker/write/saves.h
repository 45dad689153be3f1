/*
 * Shares the files that a job has saved with other jobs, through the pool
 * (store/cache/sharing.h), and withdraws those that it deletes or replaces.
 * Only cached files enter the pool, so no draft is ever shared.
 *
 * Runs on the worker's loop.  Without a pool, the calls do nothing.
 */
#pragma once

#include "worker/common/mounts.h"

struct saves {
	struct worker_env *env;
	struct open_mounts *mounts;
	const unsigned *ending; /* drafts that may become cached files */
	struct map by_id;
	struct list queued;   /* for the next batch */
	struct list reported; /* in the block report that is being sent */
	struct list asked;    /* in `call`, in its order */
	struct cluster_call call;
	uint64_t asked_id;
	unsigned busy; /* requests of the current batch */

	struct timer finish_limit;
	void (*finished)(void *owner);
	void *owner;
};

/* `s` must be zeroed. */
void saves_init(struct saves *s, struct worker_env *env,
		struct open_mounts *mounts, const unsigned *ending);
void saves_close(struct saves *s);

/* A persisted draft may have become this cached file. */
void saves_add(struct saves *s, uint64_t file);
/* A draft has ended, or a part of it was copied into the cache. */
void saves_note_progress(struct saves *s);
/* These files may have other paths or versions in their storages now. */
void saves_note_moved(struct saves *s, schema_u64_array files);
/* The job has deleted or replaced these files, whoever has saved them. */
void saves_note_ended(struct saves *s, schema_u64_array files);
/* The next block report has this change. */
void saves_note_change(struct saves *s, uint64_t file, enum store_change what);
/* The leader has replied to a heartbeat. */
void saves_heartbeat(struct saves *s);

/* Brings the pool up to date when the job has ended, unless that stalls.
 * `finished` may be called at once. */
void saves_finish(struct saves *s, void (*finished)(void *owner), void *owner);
