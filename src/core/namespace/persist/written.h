/*
 * The namespace's data structures for write-back: per-entry state, the backlog
 * of unpersisted changes, and persist operations.  Private to core/namespace.
 *
 * Read persist_ops.h first; it explains the terms.  As in tree.h, an inode is
 * identified by its *slot* number, and any other object by its *ref*, an offset
 * into the arena.  These structs are stored in checkpoints, so their layout
 * must not change.
 *
 * An unmodified inode shares its struct attrs with other inodes.  An inode that
 * was modified through acached, and every directory above it, has its
 * attributes in a private `struct own` instead, which takes 48 bytes for a
 * file.  While it has unpersisted changes, it also has a struct dirty_state.
 *
 * None of this is allocated before the first journal record that requires write
 * support (journal_record_needs()).  Until then, records produce exactly the
 * same bytes as in older releases, and older masters can read the image.
 */

#pragma once

#include "core/namespace/persist/notes.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/tree.h"

#define NEW_NAME_MAX   255  /* bytes in a name that a user creates */
#define PATH_BYTES_MAX 4096 /* bytes in its path, or in an operation's path */

/* A doubly linked list in the arena.  Each member has a struct list_links. */
struct chain {
	uint32_t first, last;
};

struct list_links {
	uint32_t before, behind;
};

enum own_flags {
	/* The entry's owner and mode (OWN_OWNER) or its time (OWN_TIME) are
	 * recorded only in the journal, and override the storage's. */
	OWN_OWNER = 1,
	OWN_TIME = 2,
	/* Once all operations have ended, the storage has nothing at or below
	 * the entry's path.  Without this flag it may have the entry, an
	 * earlier version of it, or a file that the entry has replaced. */
	OWN_NOT_STORED = 4,
	/* A directory created through acached whose put has not ended. */
	OWN_NEW = 8,
	/* The storage cannot represent this entry.  On an entry without a
	 * mount, it marks a scratch entry (changes/scratch.h). */
	OWN_JOURNAL_ONLY = 16,
	/* An operation may have given the stored object an unknown version.
	 * The next version that is seen there still counts as this entry. */
	OWN_UNSURE = 32,
	/* A listing that is in progress may miss a name in this directory. */
	OWN_LISTING_STALE = 64,
	/* The last change has hit a conflict, and a caller is waiting for
	 * it. */
	OWN_CONFLICT = 128,
	/* With OWN_UNSURE: the unknown version is another writer's. */
	OWN_FOREIGN = 256,
	/* This new file may hide an object that a refused operation has left
	 * at its path, so its put is guarded (refusals.h). */
	OWN_SHADOWS = 512,
	/* The owner and mode are still those that were found, even if an
	 * operation has set OWN_OWNER.  Never set before FORMAT_0_9. */
	OWN_ACCESS_FOUND = 1024,
	/* The file's content is an edit of a stored object, whose encryption
	 * and metadata its put keeps.  Never set before FORMAT_0_10. */
	OWN_EDITED = 1 << 12,
	/* As ATTR_CTIME_IS_MTIME.  `ctime_ns` is still the master's time, by
	 * which write-back is ordered. */
	OWN_CTIME_IS_MTIME = 1 << 13,
	/* It is one of several names of a file (link_table.h). */
	OWN_LINKED = 1 << 16,
	/* A hard link is, or once was, below this directory. */
	OWN_LINKS_BELOW = 1 << 17,
	/* All higher bits hold the ATTR_GROWTH of a file's current version, or
	 * the bound of a directory (changes/access_bound.h). */
	/* Set on directories until they are listed (unchecked.c).  ASSUMED: all
	 * entries are known, unless the storage already had a directory of this
	 * name.  MERGED: it was renamed to a name that could not be checked. */
	OWN_ASSUMED = 1 << 14,
	OWN_MERGED = 1 << 15,
};

/* The private attributes of a modified inode, or of an ancestor of one. */
struct own {
	struct attrs attrs; /* with `refs` of 0 */
	uint64_t ino;
	uint64_t ctime_ns; /* 0: only its descendants were modified */
	uint32_t dirty;    /* struct dirty_state; 0: in no backlog */
	uint32_t flags;
};

/* Totals over a subtree, called its *sums*. `entries` counts entries in a
 * backlog.  `files` and `bytes` count files whose data is in a draft.  `kept`
 * counts entries that a listing of the storage must not remove. */
struct sums_below {
	uint64_t bytes;
	uint32_t entries, files, kept;
};

/* The struct own of a directory, with the sums of everything below it. */
struct own_dir {
	struct own own;
	uint64_t bytes;
	uint32_t entries, files, kept; /* as in struct sums_below */
	/* Upper bound of the relative path length of any descendant that has a
	 * struct own. */
	uint32_t longest;
};

/* The location of unpersisted data; struct staged as stored in the arena. */
struct draft_ref {
	uint64_t draft, mark;
	uint32_t n_workers, workers[DURABLE_MAX];
};

enum { NEEDS_PUT = 1, NEEDS_ATTRS = 2 };

/* The unpersisted changes of one entry. */
struct dirty_state {
	struct list_links links; /* in its backlog */
	uint64_t since_ms, since;
	uint64_t since_claim; /* `since` for changes made after the claim */
	/* Number of the operation that has claimed it, or 0. */
	uint64_t op;
	struct draft_ref staged;
	uint32_t slot;
	uint8_t backlog, type;
	uint8_t claimed; /* NEEDS_*: the work of that operation */
	uint8_t needs;   /* NEEDS_*: work that has no operation yet */
	bool writing;    /* waits for a commit without COMMIT_HELD */
	bool refused;    /* by the storage, at the time `since_claim` */
	bool renamed;    /* renamed since it was claimed */
	bool first;      /* that operation finds nothing at the entry's path */
	uint32_t conditions; /* condition.h; in 0.2.0 this is padding */
};

/* A persist operation; see struct persist_op_view.  `bytes` holds the path,
 * then `to`, then the link target. */
struct persist_op {
	struct list_links links; /* in the list of pending or of ended ones */
	union {
		struct list_links moves; /* in the list of pending moves */
		/* For an exclusive put whose file has since left the name: the
		 * number of the operation that deletes the uploaded object. */
		uint64_t cleanup;
	};
	uint64_t number, id, ino, length, mtime_ns;
	uint64_t end_order; /* 0: it has not ended */
	struct draft_ref staged;
	uint32_t mount, mode, uid, gid;
	uint32_t next;          /* in its hash bucket, until it ends */
	uint32_t node, to_node; /* struct path_node */
	uint16_t path_len, to_len, target_len;
	uint8_t kind;
	uint8_t type : 4;
	/* See refusals.c.  These are 0 before FORMAT_0_4. */
	uint8_t guarded  : 1; /* must not replace or delete an object */
	uint8_t carries  : 1; /* a move that may take leftovers along */
	uint8_t leaves   : 1; /* ended with leftovers; listed by `moves` */
	uint8_t orphaned : 1; /* see PERSIST_RECORD */
	char bytes[];
};

/* A node in the tree of storage paths that unsettled operations refer to
 * (path_nodes.c).  The root node of a storage is named by its mount id. */
struct path_node {
	/* The id of a directory to invalidate when this node is freed. */
	uint64_t stale_dir;
	uint32_t up, next;  /* `next`: in its bucket */
	uint32_t uses;      /* reference count: child nodes and operations */
	uint32_t covers;    /* how many of those operations move or delete */
	uint32_t moves_out; /* pending moves from this path */
	uint32_t move_in;   /* ref of the latest pending move to this path */
	uint16_t name_len;
	char name[];
};

#define OP_BUCKETS   16384
#define NODE_BUCKETS 65536

/* The refs of structures that exist only from FORMAT_0_3 on (format.h).  In
 * older images these bytes are zero, as padding after struct writing.  Other
 * fields follow it, so new refs go to the end of that struct. */
struct upgraded {
	uint32_t conflicts;  /* conflicts.c; 0: there was none */
	uint32_t link_table; /* link_table.c; 0: no file has several names */
	uint32_t subjects; /* subjects.c; 0: there was no token or TLS policy */
	uint32_t keys;     /* keys.c; 0: there was no rotation */
	uint32_t was_empty;    /* the tree had only its root at the upgrade */
	uint32_t first_format; /* of the cluster; 0: one before FORMAT_0_4 */
	uint32_t refusals;     /* refusals.c; 0: there was none */
	uint32_t dropped;      /* dropped.c; 0: there was none */
	uint32_t notes;        /* notes.c; 0: there was none */
};

/* The root of all write-back state. */
struct writing {
	uint64_t made, ended, settled; /* as in struct persist_ops_totals */
	struct chain waiting, moves;   /* pending operations, by number */
	/* Ended operations, in order of ending. */
	struct chain unsettled;
	struct chain backlog[BACKLOGS];
	uint32_t n_moves;
	uint32_t op_bucket[OP_BUCKETS];
	uint32_t node_bucket[NODE_BUCKETS];
	struct upgraded upgraded;
	/* `made` and the count of applied records at the last restore of a
	 * backup, or 0.  No record reads or changes them. */
	uint64_t restored_made, restored_applied;
	uint32_t inventories; /* seen_trees.c; 0: there was none */
	uint32_t seen;        /* seen_table.c; 0: there was none */
};

static_assert(offsetof(struct writing, restored_made) ==
		      offsetof(struct writing, upgraded) + 9 * sizeof(uint32_t),
	      "restored_made must keep the offset that it has in 0.9.0");
static_assert(sizeof(struct writing) <= 384 << 10,
	      "struct writing must keep the size class that it has in 0.2.0");

static inline struct writing *writing_of(const struct namespace *ns)
{
	return at_ref(ns, ns->image->writing);
}

/* Returns NULL if the inode shares its attributes. */
static inline struct own *own_of(const struct namespace *ns, uint32_t slot)
{
	struct attrs *a = attrs_of(ns, inode_at(ns, slot));

	return a->refs ? NULL : (struct own *)(void *)a;
}

static inline struct own_dir *own_dir_of(const struct namespace *ns,
					 uint32_t slot)
{
	return is_dir(ns, slot) ? (struct own_dir *)(void *)own_of(ns, slot)
				: NULL;
}

static inline bool own_has(const struct namespace *ns, uint32_t slot,
			   uint32_t flags)
{
	const struct own *o = own_of(ns, slot);

	return o && (o->flags & flags);
}

static inline struct dirty_state *dirty_of(const struct namespace *ns,
					   uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	return o && o->dirty ? at_ref(ns, o->dirty) : NULL;
}

static inline uint32_t mode_of(const struct namespace *ns, uint32_t slot)
{
	return attrs_of(ns, inode_at(ns, slot))->mode;
}

/* Returns NULL if the entry is outside all mounts. */
static inline struct mount *mount_of(const struct namespace *ns, uint32_t slot)
{
	const uint32_t ref = attrs_of(ns, inode_at(ns, slot))->mount;

	return ref ? at_ref(ns, ref) : NULL;
}

/* The flags that make an entry without a mount a scratch entry. */
#define OWN_SCRATCH (OWN_JOURNAL_ONLY | OWN_NOT_STORED)

static inline bool is_scratch(const struct namespace *ns, uint32_t slot)
{
	return own_has(ns, slot, OWN_JOURNAL_ONLY) && !mount_of(ns, slot);
}

/* Like mount_of(), but a scratch entry gives the mount that it lies in. */
static inline struct mount *mount_around(const struct namespace *ns,
					 uint32_t slot)
{
	while (is_scratch(ns, slot))
		slot = inode_at(ns, slot)->parent;
	return mount_of(ns, slot);
}

/* Whether a new entry in the directory is a scratch entry. */
static inline bool dir_has_scratch(const struct namespace *ns, uint32_t dir)
{
	const struct mount *m = mount_of(ns, dir);

	return m ? m->has_scratch : is_scratch(ns, dir);
}

/* Returns true if the storage may have something at the entry's path once all
 * operations have ended.  The same then holds for its parent directory. */
static inline bool may_be_stored(const struct namespace *ns, uint32_t slot)
{
	return mount_of(ns, slot) && !own_has(ns, slot, OWN_NOT_STORED);
}

/* Returns true if the storage does not have the entry's current version. */
static inline bool is_unpersisted(const struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);

	return l && ((l->needs | l->claimed) & NEEDS_PUT);
}

/* A path relative to the root of a storage. */
struct storage_path {
	size_t len;
	char bytes[PATH_BYTES_MAX + 1];
};

static inline schema_bytes path_bytes(const struct storage_path *p)
{
	return (schema_bytes){ p->bytes, p->len };
}

/* namespace.c.  Returns false if the path is too long. */
bool storage_path_of(const struct namespace *ns, uint32_t slot,
		     struct storage_path *out);

/* mounts.c */

/* Finds the last option with this key. */
bool mount_find_option(const struct namespace *ns, const struct mount *m,
		       const char *key, struct mount_option *out);
/* Whether its objects carry an owner, a mode and a time (`s3.metadata`). */
bool mount_stores_metadata(const struct namespace *ns, const struct mount *m);

/* inode.c */

size_t own_size(uint32_t mode);
/* Returns the inode's struct own, creating it and those of its ancestors if
 * necessary. */
struct own *inode_own(struct namespace *ns, uint32_t slot);
/* Frees the inode's struct own, so that it shares its attributes again.  It
 * must be in no backlog, and no descendant may have a struct own. */
void inode_disown(struct namespace *ns, uint32_t slot);
/* Returns the inode's attributes.  The version points into `buf` or the
 * arena. */
struct content inode_content(const struct namespace *ns, uint32_t slot,
			     char buf[VERSION_MAX]);
/* Records a new storage version for the same content.  The id stays the
 * same. */
void inode_set_version(struct namespace *ns, uint32_t slot,
		       schema_bytes version);
/* Moves a file that has used up its slot's generations to a new slot, which it
 * returns.  Its earlier ids then resolve to the new slot.  The file must not be
 * in a directory index. */
uint32_t inode_succeed(struct namespace *ns, uint32_t slot);
/* Like inode_lookup(), but accepts any id that the entry has had under its
 * ino. */
int inode_lookup_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot);
/* The same, but also finds entries in removed trees that await reclaiming. */
int inode_find_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot);

/* change.c */

/* Calls inode_succeed() and updates the directory index. */
uint32_t tree_succeed(struct namespace *ns, uint32_t slot);
/* Removes a subtree, except for its `kept` entries and their ancestors. */
void tree_prune(struct namespace *ns, uint32_t slot);

/* dir_time.c */

/* Returns the time of the current command, or `was` plus 1 ns if `was` is in
 * the same millisecond. */
uint64_t time_after(const struct namespace *ns, uint64_t was);
/* Updates the ctime of a modified entry, and invalidates leases on it. */
struct own *entry_changed(struct namespace *ns, uint32_t slot);
/* Updates a directory's times after a name was added or removed. */
void dir_written(struct namespace *ns, uint32_t slot);

/* backlog.c */

/* `at` is the offset of the struct list_links within a member. */
void chain_append(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at);
void chain_remove(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at);

struct staged staged_view(const struct draft_ref *p);
void staged_set_workers(struct draft_ref *p, const schema_u32_array *workers);

/* Return the sums of an entry with, and without, its descendants. */
struct sums_below sums_of(const struct namespace *ns, uint32_t slot);
struct sums_below sums_of_one(const struct namespace *ns, uint32_t slot);
/* Subtract an entry from the sums of its ancestors, and add it back.  Its
 * location, its dirty state, OWN_JOURNAL_ONLY and its unpersisted length may
 * change only between the two calls. */
void sums_subtract(struct namespace *ns, uint32_t slot);
void sums_add(struct namespace *ns, uint32_t slot);
/* Called before all children of the directory are detached. */
void sums_clear(struct namespace *ns, uint32_t dir);

/* Marks an entry as dirty.  The caller must then call backlog_requeue(). */
struct dirty_state *backlog_mark_dirty(struct namespace *ns, uint32_t slot,
				       uint8_t needs);
/* Moves an entry to the backlog that matches its dirty state, or frees that
 * state if the entry is clean. */
void backlog_requeue(struct namespace *ns, uint32_t slot);
/* Calls both of the above, and updates the sums. */
void backlog_add(struct namespace *ns, uint32_t slot, uint8_t needs);
void backlog_drop(struct namespace *ns, struct own *o);
/* Counts the entries of a mount that are in a backlog, without nested
 * mounts. */
uint64_t backlog_of_mount(const struct namespace *ns, const struct mount *m);
enum persistence persistence_of(const struct namespace *ns, uint32_t slot);

/* path_nodes.c */

static inline struct path_node *node_of(const struct namespace *ns,
					uint32_t ref)
{
	return at_ref(ns, ref);
}

size_t node_bytes(size_t name_len);
/* Returns the node of a path, creating it if necessary, and takes a
 * reference. */
uint32_t node_get(struct namespace *ns, uint32_t mount, schema_bytes path);
void node_put(struct namespace *ns, uint32_t ref);
/* Returns the child of `up` with this name, or 0. */
uint32_t node_below(const struct namespace *ns, uint32_t up, schema_bytes name);

/* Summarizes the operations on a path and on its ancestors. */
struct persist_ops_above {
	uint32_t node;    /* the path's node; 0: no operation at or below it */
	uint32_t move_in; /* ref of the latest move to any of them */
	uint32_t covers;  /* number of moves and deletes */
	bool moves_out, covered;
};

struct persist_ops_above persist_ops_above_path(const struct namespace *ns,
						uint32_t mount,
						schema_bytes path);
/* The same for a directory.  OWN_NEW also counts as `covered`. */
struct persist_ops_above persist_ops_above_dir(const struct namespace *ns,
					       uint32_t dir);
/* Called when the storage may have a name that the directory lacks.  Marks the
 * directory's listing as incomplete, now and again when the operations on that
 * name are settled. */
void dir_invalidate(struct namespace *ns, uint32_t dir, schema_bytes name);
/* The same, but only when those operations are settled. */
void dir_invalidate_on_settle(struct namespace *ns, uint32_t dir,
			      schema_bytes name);

/* persist_ops.c */

static inline schema_bytes persist_op_path(const struct persist_op *s)
{
	return (schema_bytes){ s->bytes, s->path_len };
}

static inline schema_bytes persist_op_to(const struct persist_op *s)
{
	return (schema_bytes){ s->bytes + s->path_len, s->to_len };
}

/* Returns true if the operation moves or deletes the object at its path. */
static inline bool persist_op_covers(const struct persist_op *s)
{
	return s->kind == PERSIST_OP_MOVE || s->kind == PERSIST_OP_DELETE ||
	       s->kind == PERSIST_OP_DELETE_TREE;
}

/* A move has no draft, so its `staged.mark` is used as a flag.  This value
 * means that it moves a spilled upload (spill.h), the only copy of the file. */
#define MOVES_SPILL 1
/* Likewise for a delete: see `journal_only` in struct persist_op_view. */
#define DELETES_NOTHING 2
/* The move or delete of a directory has its bound (changes/access_bound.h) at
 * this index of `staged.workers`. */
#define OP_BOUND 0

static inline bool persist_op_moves_spill(const struct persist_op *s)
{
	return s->kind == PERSIST_OP_MOVE && s->staged.mark == MOVES_SPILL;
}

size_t persist_op_size(const struct persist_op *s);
/* Returns NULL if the operation has ended or never existed. */
struct persist_op *persist_op_find(const struct namespace *ns, uint64_t number);
/* Returns an upper bound of the arena space for an entry's operation, including
 * the operations and the struct own of its ancestors. */
uint64_t persist_op_space(const struct namespace *ns, uint32_t slot);
/* Creates the operation for an unclaimed entry in the backlog. */
void persist_op_claim(struct namespace *ns, uint32_t slot);
/* Creates the move for an entry that has just been renamed. */
void persist_op_move(struct namespace *ns, uint32_t slot, schema_bytes from,
		     schema_bytes to);
/* Handles the rename of a file that needs a put and cannot use the object at
 * `from`: creates a put at `to`, and a delete at `from`. */
void persist_op_put_and_delete(struct namespace *ns, uint32_t slot,
			       schema_bytes from, schema_bytes to);
/* Deletes the object at `from` instead of moving it to `to`. */
void persist_op_delete_source(struct namespace *ns, uint32_t slot,
			      schema_bytes from, schema_bytes to);
/* Creates the delete for an entry that is still in its directory. */
void persist_op_delete(struct namespace *ns, uint32_t slot,
		       enum persist_op_kind kind);
/* Called before an entry loses its name.  A recovery could not find a symbolic
 * link again that only the journal has, so a delete keeps its target. */
void persist_op_retire_link(struct namespace *ns, uint32_t slot);
/* Like persist_op_delete() for a file, on condition that the storage still has
 * the known version.  The operation stores that version in its target. */
void persist_op_delete_version(struct namespace *ns, uint32_t slot);
/* Renames whatever the storage has at the entry's path to a conflict name.  For
 * a directory, renames only what collides with the directory `source`, if
 * any. */
void persist_op_set_aside(struct namespace *ns, uint32_t slot,
			  schema_bytes source);
void persist_op_end(struct namespace *ns, struct persist_op *s);
/* For an ended operation that has had no effect: the storage is trusted about
 * its paths at once, and not only when it is settled. */
void persist_op_unhide(struct namespace *ns, struct persist_op *s);
/* Changes the `path` of an operation that has had no effect yet.  Frees `s`. */
void persist_op_repath(struct namespace *ns, struct persist_op *s,
		       schema_bytes path);
/* Changes the target of a move that has had no effect yet.  Frees `s`. */
void persist_op_redirect(struct namespace *ns, struct persist_op *s,
			 schema_bytes to);
bool persist_ops_of_mount(const struct namespace *ns, uint32_t mount);
void persist_ops_drop_mount(struct namespace *ns, uint32_t mount);
int settle_apply(struct namespace *ns, const struct settle_record *r);

/* persist.c */
/* Records that an entry's ancestors exist in the storage, because it does. */
void stored_below(struct namespace *ns, uint32_t slot);
int persist_apply(struct namespace *ns, const struct persist_record *r);
int moved_apply(struct namespace *ns, const struct moved_record *r);

/* recover.c: lets the storage's object at this path appear, although the
 * directories above it may have been removed too.  Returns the nearest one that
 * exists, or 0. */
uint32_t storage_path_reveal(struct namespace *ns, uint32_t mount,
			     schema_bytes path);

/* refusals.c */

/* An upper bound of the arena space that a refusal needs. */
#define REFUSAL_SPACE (UINT64_C(64) << 10)

/* Called after persist_op_end(), for each operation that reports a result.
 * `slot` is the entry if the operation was the put of its current version and
 * name, and otherwise 0. */
void refusals_op_ended(struct namespace *ns, struct persist_op *s,
		       uint32_t slot, const struct persist_op_end *end);
/* Whether it matters that this move has found no source. */
bool refusals_miss_source(const struct namespace *ns,
			  const struct persist_op *s);
/* The directory move `s` has given the file `below` the conflict name `aside`.
 */
void refusals_collided(struct namespace *ns, const struct persist_op *s,
		       schema_bytes below, schema_bytes aside);
/* Forgets the REFUSAL_VANISHED and REFUSAL_COLLIDED of an earlier job. */
void refusals_reset(struct namespace *ns);
/* Called before an operation with `leaves` is freed. */
void refusals_settle(struct namespace *ns, uint32_t ref);
/* Called before an entry loses its name. */
void refusals_unshadow(struct namespace *ns, uint32_t slot);
/* Returns true if the refused operation must stay pending.  May free `s`. */
bool refusals_keep_spill(struct namespace *ns, struct persist_op *s,
			 const struct persist_op_end *end);
size_t refusals_size(const struct namespace *ns);

/* conflicts.c: gives the file of an ended put its conflict name, or returns
 * false if that is not available.  A pending move is redirected, which frees
 * `s`; conflict_may_redirect() must allow that. */
bool conflict_may_redirect(const struct namespace *ns,
			   const struct persist_op *s, uint32_t slot);
bool conflict_rename(struct namespace *ns, struct persist_op *s, uint32_t slot);

/* unchecked.c: names that were created while the storage was unreachable. */

void unchecked_created(struct namespace *ns, uint32_t slot);
/* Checks that a directory can be renamed to such a name.  Returns -ENOSPC, or
 * -EIO if it has too many known descendants. */
int unchecked_may_merge(const struct namespace *ns, uint32_t slot);
/* Called after that rename, before the directory is moved from `source`.
 * `source` is empty if the storage does not have the directory.  `was_free`:
 * the storage was known to have nothing at the new name. */
void unchecked_merge(struct namespace *ns, uint32_t top, schema_bytes source,
		     bool was_free);
/* Called before a directory with OWN_ASSUMED is removed. */
void unchecked_removed(struct namespace *ns, uint32_t slot);

/* locate.c */

/* Replaces the first `n` bytes by `with`.  Returns false if that is too
 * long. */
bool storage_path_replace_top(struct storage_path *p, size_t n,
			      schema_bytes with);
/* Returns the latest pending move to `p` or an ancestor of it.  If `later` is
 * given, considers only the moves before it. */
const struct persist_op *move_into(const struct namespace *ns, uint32_t mount,
				   const struct storage_path *p,
				   const struct persist_op *later);
/* Returns the entry at this path of a mount, or 0 if none is known. */
uint32_t entry_at(const struct namespace *ns, uint32_t mount,
		  schema_bytes path);
/* Applies all moves after the operation `s` to the path `p`.  Returns false if
 * the result is too long. */
bool storage_path_after_moves(const struct namespace *ns,
			      const struct persist_op *s,
			      struct storage_path *p);
/* Takes `path` as it is after the operation `s`, applies all later moves, and
 * returns the entry at the result, or 0 if none is known. */
uint32_t entry_after_moves(const struct namespace *ns,
			   const struct persist_op *s, schema_bytes path);
/* Returns the entry that the directory move `s` carries at the relative path
 * `below`, or 0 if none is known. */
uint32_t entry_moved_by(const struct namespace *ns, const struct persist_op *s,
			schema_bytes below);
/* Records in namespace_result.ended that the current version is about to
 * end. */
void note_ended(struct namespace *ns, uint32_t slot);

/* commit.c */
int commit_apply(struct namespace *ns, const struct commit_record *r,
		 struct namespace_result *res);
int restage_apply(struct namespace *ns, const struct restage_record *r,
		  struct namespace_result *res);

/* rules.c: returns the directory whose quota applies to an entry, or 0. */
uint32_t rules_quota(const struct namespace *ns, uint32_t slot,
		     uint64_t *quota);

/* xattrs.c */

/* Returns the arena bytes of an entry's extended attributes. */
size_t xattrs_size(const struct namespace *ns, const struct own *o);
/* Returns an upper bound of the space for one entry to inherit a default
 * ACL. */
size_t xattrs_inherited_space(const struct namespace *ns, uint32_t dir);
/* Gives a new entry its directory's default ACL, or else applies `umask`. */
void xattrs_inherit(struct namespace *ns, uint32_t slot, uint32_t umask);
/* As namespace_access_acl(), but also for an uncompared entry. */
schema_bytes xattrs_access_acl(const struct namespace *ns, uint32_t slot);
/* Gives a valid access ACL to an entry that has a struct own. */
void xattrs_set_access_acl(struct namespace *ns, uint32_t slot,
			   schema_bytes acl);
void xattrs_drop_access_acl(struct namespace *ns, uint32_t slot);
/* Updates the entry's ACL, if it has one, to match its mode. */
void xattrs_follow_mode(struct namespace *ns, uint32_t slot);
int set_xattr_apply(struct namespace *ns, const struct set_xattr_record *r,
		    struct namespace_result *res);

/* check_written.c: the part of namespace_fsck() for these structures.  Returns
 * the arena bytes that they use. */
uint64_t check_written(const struct namespace *ns,
		       void (*found)(void *owner, const char *what,
				     uint64_t id),
		       void *owner);
