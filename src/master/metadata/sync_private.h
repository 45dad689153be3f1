/* Shared by the files that implement sync.h.  Times are signed, because a
 * listing may be older than the loop's clock. */
#pragma once

#include "master/metadata/sweep_account.h"
#include "master/metadata/sync.h"
#include "master/metadata/sync_budget.h"
#include "master/metadata/tree_walk.h"
#include "wire/leases.h"

#define LONG_AGO (INT64_MIN / 2)

enum {
	RETRY_MS = 10000, /* after a refresh has failed */
	/* By the number of names, in powers of four.  The last class has the
	 * directories that cost more than a burst. */
	CLASSES = 10,
};

enum sync_dir_state {
	DIR_RESTING,
	DIR_DUE,
	DIR_BACKLOGGED,
	DIR_QUEUED,
	DIR_CHECKING,
	DIR_PARKED
};

struct sync_sweep {
	bool is_running;
	bool skips_unused;
	uint64_t top;
	struct tree_walk walk;
	struct timer slice;
	unsigned failures;
	int64_t began_ms, took_ms;
	/* The uses of stale directories, and the time of the last one. */
	struct sweep_account account;
	int64_t stale_ms;
};

struct sync_mount {
	struct syncer *s;
	uint32_t id;
	int64_t interval_ms; /* 0: it has a budget instead of deadlines */
	/* If every listed directory counts as used, this stands for them all.
	 */
	struct sync_dir *root;
	bool is_stopped; /* It is freed when its checks and sweep have ended. */
	bool is_failing; /* Its last check has failed. */
	unsigned checks;
	struct list queued;
	struct timer pump;
	struct sync_sweep sweep;

	/* With a budget: */
	struct sync_budget budget;
	int64_t created_ms, used_ms;
	struct list due[CLASSES], parked; /* each oldest first */
	struct list backlog;              /* by checked_ms */
	unsigned n_backlogged;
	struct timer poll;
	uint64_t recalled[LEASE_BATCH]; /* by the last poll */
	unsigned n_recalled;
	/* So many times the budget is recalled.  It grows while nothing turns
	 * out to be in use. */
	unsigned reach;
	/* Was in use at its last recall.  A poll asks for it again, to learn
	 * whether the mount is idle. */
	uint64_t witness;
};

/* What the next check of a directory does. */
struct sync_plan {
	int64_t cost;
	bool lists;    /* It does not look up single names. */
	bool is_large; /* The directory costs more than a burst. */
};

struct sync_dir {
	struct sync_mount *m;
	uint64_t id, parent; /* as at its first use */
	enum sync_dir_state state;
	struct list link; /* in the list of its state, if the mount has one */
	struct timer timer;
	int64_t checked_ms, due_ms;
	int64_t began_ms; /* of its last refresh from here */
	struct sync_plan plan;
	uint64_t after; /* the last name that was looked up, or 0 at the end */

	/* With a deadline: */
	int64_t recall_ms, took_ms;
	unsigned failures; /* in a row */
	bool is_late;

	/* With a budget: */
	bool is_open, is_awaited;
	unsigned holders; /* that were recalled, and have offered nothing */
	int64_t used_ms, recalled_ms;
	int64_t first_due_ms; /* if its names take several checks */
};

static inline struct loop *loop_of(const struct sync_mount *m)
{
	return m->s->loader->o.loop;
}

static inline int64_t since(const struct sync_mount *m, int64_t ms)
{
	return (int64_t)loop_now_ms(loop_of(m)) - ms;
}

static inline int64_t now_ms(const struct sync_mount *m)
{
	return since(m, 0);
}

static inline struct namespace *tree(const struct syncer *s)
{
	return journal_namespace(s->loader->o.journal);
}

/* sync.c */

/* Returns NULL if the directory's mount does not track its directories. */
struct sync_dir *sync_dir_find_or_add(struct syncer *s, uint64_t id);
/* It leaves its list; the caller adds it to the next. */
void sync_dir_set_state(struct sync_dir *d, enum sync_dir_state state);
void sync_dir_free(struct sync_dir *d);
bool sync_dir_is_held(const struct sync_dir *d);
size_t sync_used_children(const struct syncer *s, uint64_t parent);
/* A check or sweep has ended.  This frees the mount if it is stopped. */
void sync_mount_note_end(struct sync_mount *m,
			 const struct loader_found *found);

/* sync_checks.c */

/* The cost of looking up one entry; 0 if it needs no lookup. */
int64_t sync_check_entry_cost(const struct sync_mount *m,
			      const struct inode_view *entry);
void sync_check_plan(struct sync_dir *d);
/* The check starts when few others run, or at once. */
void sync_check_queue(struct sync_dir *d);
void sync_check_start(struct sync_dir *d);

/* sync_sweeps.c */

void sync_sweep_start(struct sync_mount *m, uint64_t top, bool skips_unused);
/* These sweep a tree that has `dir`, if that pays. */
void sync_sweep_around(struct sync_mount *m, const struct inode_view *dir);
void sync_sweep_busy_parent(struct sync_mount *m, const struct inode_view *dir);
bool sync_sweep_covers(const struct sync_mount *m, uint64_t dir);

/* sync_polls.c and sync_deadlines.c decide when a directory is refreshed.
 * `confirm` comes before a check, and returns false to drop it. */

void sync_polls_add(struct sync_dir *d, const struct inode_view *v);
void sync_polls_note_use(struct sync_dir *d);
bool sync_polls_confirm(struct sync_dir *d);
void sync_polls_checked(struct sync_dir *d, bool failed);
/* For how long the most delayed check has been overdue. */
uint64_t sync_polls_late_ms(const struct sync_mount *m);

void sync_deadlines_add(struct sync_dir *d, const struct inode_view *v);
bool sync_deadlines_confirm(struct sync_dir *d);
void sync_deadlines_checked(struct sync_dir *d, int64_t began_ms, bool failed);
