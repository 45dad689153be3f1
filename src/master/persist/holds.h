/*
 * The safe order of write-back: a removal, a rename or a small file is *held*
 * until the earlier changes in its tree are in the storage
 * (doc/reference/write-path.md). Private to recovery and to the four files
 * that implement it:
 *
 * - pending.c indexes the pending uploads and moves by directory and position.
 * - holds.c holds small files and moves, and breaks cycles with order.h.
 * - removals.c holds removals, in groups.
 * - stranded.c deals with changes that wait for a lost or refused file.
 *
 * A *position* orders events as the journal does.  It is the wall time in its
 * upper bits, so that a new leader can rebuild the index from the entries'
 * times.
 */
#pragma once

#include "master/persist/state.h"

#define POSITION(ms) ((uint64_t)(ms) << 20)
#define SIZE_CLASSES 16

/* Changes in the order of their `since`. */
struct change_list {
	struct list places;
	struct list *inserted; /* where the next insertion starts its search */
	struct list *claimed;  /* all up to this one were offered to a round */
	/* During the sweep `stuck_sweep`, all changes up to `stuck_end` count
	 * as stuck since `stuck_at` or earlier. */
	struct list *stuck_end;
	uint64_t stuck_at, stuck_sweep;
};

struct change_place {
	struct list link;
	struct change_list *list;
	struct pending_change *change;
};

/* A tree's lists: the small files of the directory itself, those of its hidden
 * subdirectories, and the rest. */
enum { LIST_REST, LIST_SMALL, LIST_HIDDEN, LISTS };

/* A directory with pending changes or held operations at or below it. */
struct pending_tree {
	uint64_t ino;
	struct pending_tree *parent; /* NULL for the root of a mount */
	uint64_t refs;
	bool hidden; /* its name starts with . or _ */
	struct change_list lists[LISTS];
	struct list pinning; /* held operations that keep earlier uploads */
	uint64_t largest;    /* length, since LIST_REST was last empty */
	/* Positions of the last addition, of the last removal of a file that
	 * was never stored, and of the last commit of at least each size. */
	uint64_t added_at, vanished_at, committed_at[SIZE_CLASSES];
	struct removal_group *removals; /* or NULL */
};

enum change_state {
	CHANGE_CURRENT,
	CHANGE_REPLACED, /* a later version has its name */
	CHANGE_REMOVED,
	CHANGE_TOMBSTONE, /* it was lost or refused, and then removed */
	CHANGE_MOVE,
};

enum change_class {
	CLASS_LARGE,  /* waits for nothing */
	CLASS_SMALL,  /* waits for all earlier changes */
	CLASS_SERIES, /* one of many similar small files */
};

/* A committed version of a file that is not stored yet, or a pending move. */
struct pending_change {
	struct list link; /* in holds.changes */
	uint64_t ino, id, length;
	uint64_t name, shape; /* hashes that include the directory */
	/* For a file removed in an earlier term, a hash of its directory's
	 * path. `dir` may then be an ancestor, whose files are no series with
	 * it. */
	uint64_t former_dir;
	/* It waits for the changes before `at`.  Those after `since` wait for
	 * it, which is earlier if it has taken the place of another version. */
	uint64_t since, at;
	uint64_t gone_at;  /* when it was replaced or removed */
	uint64_t outlived; /* the last addition to its tree before that */
	uint64_t lost_at;  /* a known or estimated time of its loss, or 0 */
	enum change_state state;
	enum change_class class;
	bool unlisted; /* nothing waits for it */
	bool finishes; /* its upload continues even if nothing waits for it */
	/* It precedes the changes from `since` up to here, whatever its size.
	 */
	uint64_t leads_until;
	bool refused, was_refused;
	int n_workers; /* that have its draft; -1: it needs none */
	uint32_t workers[DURABLE_MAX];
	unsigned n_places;
	struct change_place *places; /* in `dir` and each tree above */
	struct pending_tree *dir;
	struct scheduled_op *op; /* NULL: not claimed */
	struct list waiters;
};

/* The held removals of a tree. */
struct removal_group {
	struct list link; /* in holds.groups */
	struct pending_tree *tree;
	struct waiter waiter;
	/* The `closed` removals wait for the changes before `cut`.  Later ones
	 * collect in `open`. */
	struct list closed, open, stranded;
	uint64_t cut;
	uint64_t stranded_to; /* the last cut that has stranded any */
	uint64_t closed_ms, joined_ms;
	bool awaited;
	bool gives_way;      /* during group_give_way() */
	bool inherited_loss; /* only an earlier leader knew the lost file */
};

struct holds {
	struct persister *p;
	uint64_t position; /* the last one in use */
	uint64_t began_ms, began_at;
	struct backlog_walk walk;
	bool indexed; /* `walk` has added the entries of earlier terms */

	struct list changes;
	uint64_t n_changes;
	struct map trees, by_entry; /* by slot; only current changes */
	struct map by_name;         /* current changes */
	struct map former; /* by name: a tombstone, or a change that finishes */
	struct map shapes; /* uint64_t: how many changes have each */
	struct map lost_workers; /* uint64_t: the position of the loss */

	struct list groups;
	struct list woken;           /* waiters to examine */
	struct number_list claims;   /* inos that held operations wait for */
	struct number_list orphaned; /* operations to be journalled as such */
	uint64_t n_stranded;
	char *explanation;
	uint64_t sweeps, next_sweep_ms, visits;
};

static inline struct pending_change *change_at(const struct list *link)
{
	return list_entry((struct list *)(uintptr_t)link, struct change_place,
			  link)
		->change;
}

/* pending.c */

uint64_t pending_next_position(struct holds *h);
unsigned pending_size_class(uint64_t length);
/* Returns the tree of the deepest existing directory above a storage path, with
 * a reference. */
struct pending_tree *pending_tree_above(struct holds *h, uint32_t mount,
					schema_bytes path);
void pending_tree_put(struct holds *h, struct pending_tree *t);
/* Skips hidden directories, which count as part of their parent. */
struct pending_tree *pending_scope(struct pending_tree *t);
unsigned pending_list_of(const struct pending_change *c,
			 const struct pending_tree *t);
/* Returns a change of the tree from before the position, or NULL. */
struct pending_change *pending_before(const struct pending_tree *t,
				      uint64_t at);
/* Updates the index from the entry, and returns its current change or NULL. */
struct pending_change *pending_update(struct holds *h, uint64_t ino);
/* Adds a slice of the entries of earlier terms. */
void pending_inherit(struct holds *h);
/* Sets s->hold.change for a new put or move, if it has one. */
void pending_add_op(struct holds *h, struct scheduled_op *s,
		    const struct persist_op_view *v, bool inherited);
void pending_end_op(struct holds *h, struct scheduled_op *s);
bool pending_is_series(struct holds *h, struct pending_change *c);
/* Frees a change that will not be stored.  Waits pass to its successor. */
void pending_drop(struct holds *h, struct pending_change *c);
void pending_free(struct holds *h, struct pending_change *c);

/* holds.c */

void waiter_wake(struct holds *h, struct waiter *w);
void waiter_attach(struct holds *h, struct waiter *w, struct pending_change *c);
/* Has the tree's changes from before the position claimed without delay. */
void holds_claim_before(struct holds *h, struct pending_tree *t, uint64_t at);
/* Whether the upload of a replaced or removed file must continue. */
bool holds_need(struct holds *h, struct pending_change *c);
void hold_release(struct scheduled_op *s);
/* Releases a put, which is then abandoned instead of being started. */
void hold_abandon(struct scheduled_op *s);
/* Returns an earlier overlapping operation, or NULL. */
struct scheduled_op *hold_blocker(const struct scheduled_op *s);
/* If `c` cannot be stored before the waiter gives way, returns the operation of
 * the waiter that is in the way, or the removal of a directory above it. */
struct scheduled_op *holds_find_cycle(struct holds *h, const struct waiter *w,
				      const struct pending_change *c);

/* removals.c */

void removals_add(struct holds *h, struct scheduled_op *s,
		  const struct persist_op_view *v);
void removals_examine(struct holds *h, struct removal_group *g);
void removals_free(struct holds *h, struct removal_group *g);
/* Calls `each` for the held removals at and below the path of the removal `s`,
 * up to `s` itself. */
void removals_each_below(struct scheduled_op *s,
			 void (*each)(struct scheduled_op *s));

/* stranded.c */

void stranded_note_workers(struct holds *h);
/* Returns the position at which the change was lost or refused, or 0. */
uint64_t stranded_lost_at(struct holds *h, struct pending_change *c);
/* The same, also for a change that waits for such a file. */
uint64_t stranded_stuck_at(struct holds *h, struct pending_change *c);
/* Returns the ino of the lost file behind a stuck change. */
uint64_t stranded_origin(const struct pending_change *c);
/* Records the loss that a held operation waits for; 0: none. */
void stranded_set(struct scheduled_op *s, uint64_t lost_at);
/* Has the journal record that the operation's lost file was removed. */
void stranded_orphan(struct scheduled_op *s);
/* Ends stranded operations that block a change from after their loss. */
void stranded_make_way(struct pending_change *c);
