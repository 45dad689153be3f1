/* Shared by the files that implement used_dirs.h.  Times are signed, because a
 * listing may be older than the loop's clock. */
#pragma once

#include "master/metadata/sync_budget.h"
#include "master/metadata/used_dirs.h"
#include "wire/leases.h"

#define LONG_AGO (INT64_MIN / 2)

enum {
	RETRY_MS = 10000, /* after a check has failed */
	/* By the number of names, in powers of four.  The last class has the
	 * directories that cost more than a burst. */
	CLASSES = 10,
};

enum used_dir_state {
	DIR_RESTING,
	DIR_DUE,
	DIR_QUEUED,
	DIR_CHECKING,
	DIR_PARKED
};

struct used_mount {
	struct used_dirs *s;
	uint32_t id;
	bool on;
	struct list link;    /* once it is off */
	int64_t interval_ms; /* 0: it has a budget instead of deadlines */
	struct sync_budget budget;
	int64_t began_ms, used_ms, failed_ms;
	size_t n_dirs;
	unsigned checks, silent_checks;
	struct list due[CLASSES], queued, parked; /* each oldest first */

	struct timer poll, pump;
	uint64_t recalled[LEASE_BATCH]; /* by the last poll */
	unsigned n_recalled;
	/* So many times the budget is recalled.  It grows while nothing turns
	 * out to be in use. */
	unsigned reach;
	/* Was in use at its last recall.  Each poll asks for it again, to learn
	 * whether the mount is idle. */
	uint64_t witness;
};

struct used_dir {
	struct used_mount *m;
	uint64_t id, parent; /* as at its first use */
	enum used_dir_state state;
	struct list link; /* if it is queued or parked, or due with a budget */
	struct timer timer;
	int64_t checked_ms, used_ms, due_ms;
	struct dir_check *check;

	/* With a deadline: */
	int64_t recall_ms;
	int64_t began_ms, took_ms; /* of its last refresh from here */
	bool is_late;

	/* With a budget: */
	int64_t recalled_ms;
	unsigned holders; /* that were recalled, and have offered nothing */
	bool is_open;
	uint64_t after; /* the last name that was looked up, or 0 at the end */
};

static inline struct loop *loop_of(const struct used_mount *m)
{
	return m->s->loader->o.loop;
}

static inline int64_t since(const struct used_mount *m, int64_t ms)
{
	return (int64_t)loop_now_ms(loop_of(m)) - ms;
}

static inline int64_t now_ms(const struct used_mount *m)
{
	return since(m, 0);
}

static inline struct namespace *tree(const struct used_dirs *s)
{
	return journal_namespace(s->loader->o.journal);
}

/* used_dirs.c */

/* Returns NULL if the directory's mount is not ours. */
struct used_dir *used_dir_find_or_add(struct used_dirs *s, uint64_t id);
void used_dir_set_state(struct used_dir *d, enum used_dir_state state);
void used_dir_free(struct used_dir *d);
bool used_dir_is_held(const struct used_dir *d);

/* used_checks.c */

unsigned used_dir_names(const struct used_dir *d);
/* How many names one check looks up, if the directory is not complete. */
unsigned used_dir_lookups(const struct used_dir *d);
int64_t used_dir_cost(const struct used_dir *d);
/* The check starts when few others run, or at once. */
void used_check_queue(struct used_dir *d);
void used_check_start(struct used_dir *d);
bool used_check_has_waiters(const struct used_dir *d);

/* used_polls.c and used_deadlines.c decide when a directory is checked. */

void used_polls_add(struct used_dir *d, const struct inode_view *v);
void used_polls_note_use(struct used_dir *d);
/* These come before and after a check.  The first returns false to drop it. */
bool used_polls_confirm(struct used_dir *d);
void used_polls_checked(struct used_dir *d, int64_t began_ms, bool failed);

void used_deadlines_add(struct used_dir *d, const struct inode_view *v);
bool used_deadlines_confirm(struct used_dir *d);
void used_deadlines_checked(struct used_dir *d, int64_t began_ms, bool failed);
