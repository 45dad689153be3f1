/*
 * What writing adds to the inside of the namespace, for its own files only.
 *
 * An inode that nobody has changed shares its struct attrs with others.  One
 * that was changed, and each directory above it, has a struct own in their
 * place: 48 bytes for a file.  While its storage lags it has a struct lag too.
 *
 * None of this exists before the first record that only a master which writes
 * can make (journal_record_needs()).  Until then records apply as they always
 * did, to the byte, and the image has the format that older masters read.
 */

#pragma once

#include "core/namespace/persist_ops.h"
#include "core/namespace/tree.h"

#define NEW_NAME_MAX   255  /* bytes of a name that somebody gives */
#define PATH_BYTES_MAX 4096 /* of its path, and of the paths of steps */

/* A list in the arena, and what its members have. */
struct chain {
	uint32_t first, last;
};

struct links {
	uint32_t before, behind;
};

enum own_flags {
	/* The storage does not show its owner and mode, or its time. */
	OWN_OWNER = 1,
	OWN_TIME = 2,
	/* When all steps have ended, the storage has nothing at its path or
	 * below.  Without this it may have the entry, an earlier version, or a
	 * file that the entry has replaced. */
	OWN_UNPLACED = 4,
	/* A directory that was made here, until its put has ended. */
	OWN_NEW = 8,
	/* The storage holds no such thing. */
	OWN_JOURNAL_ONLY = 16,
	/* A step may have changed its version in the storage, to one that is
	 * not known.  The next one that is learned is still this entry. */
	OWN_UNSURE = 32,
	/* A listing that is under way may lack a name of this directory. */
	OWN_DOUBTED = 64,
	/* Its last change has met a conflict, and a caller waits for it. */
	OWN_CONFLICT = 128,
	/* With OWN_UNSURE: the unknown version is another writer's. */
	OWN_FOREIGN = 256,
	/* It is one of several names of a file (link_table.h). */
	OWN_LINKED = 1 << 16,
	/* Such a name is, or once was, below this directory. */
	OWN_LINKS_BELOW = 1 << 17,
	/* All higher bits are ATTR_GROWTH, of its present version. */
	/* Of directories, until they are listed (unchecked.c).  ASSUMED: all of
	 * its entries are known, unless the storage had one of its name.
	 * MERGED: it was renamed to a name that could not be checked. */
	OWN_ASSUMED = 1 << 14,
	OWN_MERGED = 1 << 15,
};

struct own {
	struct attrs attrs; /* with `refs` of 0 */
	uint64_t ino;
	uint64_t ctime_ns; /* 0: it was not changed itself */
	uint32_t lag;      /* struct lag; 0: it is in no backlog */
	uint32_t flags;
};

/* `entries` are in a backlog, `files` of `bytes` are staged, and `kept` are
 * those that no listing may remove. */
struct sums_below {
	uint64_t bytes;
	uint32_t entries, files, kept;
};

struct own_dir {
	struct own own;
	uint64_t bytes;
	uint32_t entries, files, kept; /* as in struct sums_below */
	/* No path from here to an entry with a struct own is longer. */
	uint32_t longest;
};

/* As struct staged. */
struct draft_place {
	uint64_t draft, mark;
	uint32_t n_workers, workers[DURABLE_MAX];
};

enum { NEEDS_PUT = 1, NEEDS_ATTRS = 2 };

struct lag {
	struct links links; /* in its backlog */
	uint64_t since_ms, since;
	uint64_t since_claim; /* `since` of what has changed after the claim */
	uint64_t step;        /* that has claimed it; 0: none */
	struct draft_place staged;
	uint32_t slot;
	uint8_t backlog, type;
	uint8_t claimed; /* what that step does for it */
	uint8_t needs;   /* what no step does yet */
	bool writing;    /* awaits its first commit, or one not COMMIT_HELD */
	bool refused;    /* the storage takes no file of this name */
	bool renamed;    /* since it was claimed */
	bool first;      /* that step finds nothing where the entry is stored */
	uint32_t conditions; /* condition.h; in 0.2.0 this is padding */
};

/* As struct persist_op_view; its path, `to` and target follow. */
struct step {
	struct links links; /* among those that wait, or that have ended */
	union {
		struct links moves; /* among the moves that wait */
		/* Of an exclusive put whose file has left the name: the number
		 * of the step that deletes what it puts. */
		uint64_t cleanup;
	};
	uint64_t number, id, ino, length, mtime_ns;
	uint64_t end_order; /* 0: it has not ended */
	struct draft_place staged;
	uint32_t mount, mode, uid, gid;
	uint32_t next;          /* in its bucket, until it ends */
	uint32_t node, to_node; /* struct path_node */
	uint16_t path_len, to_len, target_len;
	uint8_t kind, type;
	char bytes[];
};

/* A path in a storage that a step has, or that leads to one, until the step is
 * settled.  The root of a storage has the id of its mount as its name. */
struct path_node {
	/* The id of a directory that is listed anew when this node goes. */
	uint64_t doubted;
	uint32_t up, next;  /* `next`: in its bucket */
	uint32_t uses;      /* nodes right below it, and steps that have it */
	uint32_t covers;    /* those of the steps that move or delete */
	uint32_t moves_out; /* moves from here that have not ended */
	uint32_t move_in;   /* the last of those that lead here: struct step */
	uint16_t name_len;
	char name[];
};

#define STEP_BUCKETS 16384
#define NODE_BUCKETS 65536

/* The roots of what only an upgraded tree has (format.h).  In older trees they
 * are the zeros with which the arena has rounded up struct writing. */
struct upgraded {
	uint32_t conflicts;  /* conflicts.c; 0: there was none */
	uint32_t link_table; /* link_table.c; 0: no file has several names */
};

struct writing {
	uint64_t made, ended, settled; /* as in struct persist_ops_totals */
	struct chain waiting, moves;   /* steps, by their numbers */
	struct chain unsettled;        /* steps, by their ends */
	struct chain backlog[BACKLOGS];
	uint32_t n_moves;
	uint32_t step_bucket[STEP_BUCKETS];
	uint32_t node_bucket[NODE_BUCKETS];
	struct upgraded upgraded;
};

_Static_assert(sizeof(struct writing) <= 384 << 10,
	       "struct writing must keep the size class that it has in 0.2.0");

static inline struct writing *writing_of(const struct namespace *ns)
{
	return at_ref(ns, ns->image->writing);
}

/* NULL: it has none. */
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

static inline struct lag *lag_of(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	return o && o->lag ? at_ref(ns, o->lag) : NULL;
}

static inline uint32_t mode_of(const struct namespace *ns, uint32_t slot)
{
	return attrs_of(ns, inode_at(ns, slot))->mode;
}

/* NULL: it lies in none. */
static inline struct mount *mount_of(const struct namespace *ns, uint32_t slot)
{
	const uint32_t ref = attrs_of(ns, inode_at(ns, slot))->mount;

	return ref ? at_ref(ns, ref) : NULL;
}

/* Whether a storage may have something at its path, when all steps have ended.
 * Then it may at the path of its directory too. */
static inline bool is_placed(const struct namespace *ns, uint32_t slot)
{
	return mount_of(ns, slot) && !own_has(ns, slot, OWN_UNPLACED);
}

/* Whether the storage lacks the present version. */
static inline bool is_unput(const struct namespace *ns, uint32_t slot)
{
	const struct lag *l = lag_of(ns, slot);

	return l && ((l->needs | l->claimed) & NEEDS_PUT);
}

/* A path below the root of a storage. */
struct storage_path {
	size_t len;
	char bytes[PATH_BYTES_MAX + 1];
};

static inline schema_bytes path_bytes(const struct storage_path *p)
{
	return (schema_bytes){ p->bytes, p->len };
}

/* namespace.c.  False: it is too long. */
bool storage_path_of(const struct namespace *ns, uint32_t slot,
		     struct storage_path *out);

/* inode.c */

size_t own_size(uint32_t mode);
/* Its struct own.  It gets one if need be, and so do the directories above. */
struct own *inode_own(struct namespace *ns, uint32_t slot);
/* It shares its attributes again, and loses all else that was its own.  It is
 * in no backlog, and nothing below it has a struct own. */
void inode_disown(struct namespace *ns, uint32_t slot);
/* All that it is made of; the version lies in `buf` or in the arena. */
struct content inode_content(const struct namespace *ns, uint32_t slot,
			     char buf[VERSION_MAX]);
/* The storage has another name for the same bytes; the id stays. */
void inode_set_version(struct namespace *ns, uint32_t slot,
		       schema_bytes version);
/* Puts a file that is in no index and has had its last generation into a new
 * slot, where its earlier ids lead from now on. */
uint32_t inode_succeed(struct namespace *ns, uint32_t slot);
/* As inode_lookup(), for any id that the entry has had since it has its ino. */
int inode_lookup_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot);
/* The same, and it may lie in what was cut off. */
int inode_find_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot);

/* change.c */

/* The same file in a new slot: inode_succeed(). */
uint32_t tree_succeed(struct namespace *ns, uint32_t slot);
/* Removes an entry but for what is kept at and below it, and what leads there.
 */
void tree_prune(struct namespace *ns, uint32_t slot);

/* dir_time.c */

/* The time of the command; a little later if `was` is of that millisecond. */
uint64_t time_after(const struct namespace *ns, uint64_t was);
/* Somebody has changed the entry: its ctime, and leases. */
struct own *entry_changed(struct namespace *ns, uint32_t slot);
/* Somebody has given the directory another name, or taken one. */
void dir_written(struct namespace *ns, uint32_t slot);

/* backlog.c */

/* `at`: the offset of the struct links in what is listed. */
void chain_append(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at);
void chain_remove(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at);

struct staged staged_view(const struct draft_place *p);
void staged_set_workers(struct draft_place *p, const schema_u32_array *workers);

/* Of an entry and all below it; of the entry alone. */
struct sums_below sums_of(const struct namespace *ns, uint32_t slot);
struct sums_below sums_of_one(const struct namespace *ns, uint32_t slot);
/* Takes an entry out of the sums of the directories above it, and puts it in.
 * Its place, its struct lag, OWN_JOURNAL_ONLY and the length of what is staged
 * change only in between. */
void sums_leave(struct namespace *ns, uint32_t slot);
void sums_enter(struct namespace *ns, uint32_t slot);
/* All below the directory is about to be cut off. */
void sums_clear(struct namespace *ns, uint32_t dir);

/* The storage lacks that of the entry; the caller ends with backlog_sort(). */
struct lag *backlog_need(struct namespace *ns, uint32_t slot, uint8_t needs);
/* Puts it into the backlog that its struct lag calls for, or frees that. */
void backlog_sort(struct namespace *ns, uint32_t slot);
/* Both, and the sums. */
void backlog_add(struct namespace *ns, uint32_t slot, uint8_t needs);
void backlog_drop(struct namespace *ns, struct own *o);
/* How many entries of the mount itself are in a backlog. */
uint64_t backlog_of_mount(const struct namespace *ns, const struct mount *m);
enum persistence persistence_of(const struct namespace *ns, uint32_t slot);

/* path_nodes.c */

static inline struct path_node *node_of(const struct namespace *ns,
					uint32_t ref)
{
	return at_ref(ns, ref);
}

size_t node_bytes(size_t name_len);
/* The node of a path, with one use more. */
uint32_t node_get(struct namespace *ns, uint32_t mount, schema_bytes path);
void node_put(struct namespace *ns, uint32_t ref);
/* The node of that name right below `up`; 0: there is none. */
uint32_t node_below(const struct namespace *ns, uint32_t up, schema_bytes name);

/* What steps have at a path and above it. */
struct persist_ops_above {
	uint32_t node;    /* of the path itself; 0: none, and none below */
	uint32_t move_in; /* the last move that leads there: struct step */
	uint32_t covers;  /* how many moves and deletes have it */
	bool moves_out, covered;
};

struct persist_ops_above persist_ops_above_path(const struct namespace *ns,
						uint32_t mount,
						schema_bytes path);
/* The same for a directory, which is `covered` too if it is OWN_NEW. */
struct persist_ops_above persist_ops_above_dir(const struct namespace *ns,
					       uint32_t dir);
/* The storage may have this name, which the directory lacks: the directory is
 * listed anew, and once more when the steps of that name are settled. */
void dir_doubt(struct namespace *ns, uint32_t dir, schema_bytes name);
/* Only the second of these. */
void dir_doubt_later(struct namespace *ns, uint32_t dir, schema_bytes name);

/* steps.c */

static inline schema_bytes step_path(const struct step *s)
{
	return (schema_bytes){ s->bytes, s->path_len };
}

static inline schema_bytes step_to(const struct step *s)
{
	return (schema_bytes){ s->bytes + s->path_len, s->to_len };
}

/* Whether it moves or deletes what is at its path. */
static inline bool step_covers(const struct step *s)
{
	return s->kind == PERSIST_OP_MOVE || s->kind == PERSIST_OP_DELETE ||
	       s->kind == PERSIST_OP_DELETE_TREE;
}

/* A move has no draft.  This `staged.mark` says that it moves the upload of a
 * spill (spill.h), which is the only copy of its file. */
#define MOVES_SPILL 1

static inline bool step_moves_spill(const struct step *s)
{
	return s->kind == PERSIST_OP_MOVE && s->staged.mark == MOVES_SPILL;
}

size_t step_size(const struct step *s);
/* NULL: it has ended, or there is none. */
struct step *step_find(const struct namespace *ns, uint64_t number);
/* More than a step for an entry takes, with those for the directories above it
 * and their struct own. */
uint64_t persist_ops_room(const struct namespace *ns, uint32_t slot);
/* Makes a step of an entry that is in the backlog and has none. */
void step_claim(struct namespace *ns, uint32_t slot);
/* The entry, which has its new place, is moved in the storage. */
void step_move(struct namespace *ns, uint32_t slot, schema_bytes from,
	       schema_bytes to);
/* The same for one that is to be put, and has no use for what lies at `from`.
 */
void step_put_anew(struct namespace *ns, uint32_t slot, schema_bytes from,
		   schema_bytes to);
/* What lies at `from` is deleted, and the entry does not follow it to `to`. */
void step_leave(struct namespace *ns, uint32_t slot, schema_bytes from,
		schema_bytes to);
/* The entry, which still has its place, is deleted there. */
void step_delete(struct namespace *ns, uint32_t slot,
		 enum persist_op_kind kind);
/* The same for a file, but only if the storage still has the known version.
 * The step keeps that version as its target. */
void step_delete_version(struct namespace *ns, uint32_t slot);
/* What the storage has in the place of the entry gets another name.  Of a
 * directory, only what collides with the directory at `source`, if any. */
void step_set_aside(struct namespace *ns, uint32_t slot, schema_bytes source);
void persist_op_end(struct namespace *ns, struct step *s);
/* A move that has changed nothing yet leads to `to` from now on.  `s` is freed.
 */
void step_redirect(struct namespace *ns, struct step *s, schema_bytes to);
bool persist_ops_of_mount(const struct namespace *ns, uint32_t mount);
void persist_ops_drop_mount(struct namespace *ns, uint32_t mount);
int settle_apply(struct namespace *ns, const struct settle_record *r);

/* persist.c */
/* The storage has the entry, and with it the directories above. */
void stored_below(struct namespace *ns, uint32_t slot);
int persist_apply(struct namespace *ns, const struct persist_record *r);
int moved_apply(struct namespace *ns, const struct moved_record *r);

/* unchecked.c: the storage could not be asked for a new name. */

void unchecked_created(struct namespace *ns, uint32_t slot);
/* Whether the directory may get such a name; -ENOSPC, or -EIO if too many
 * entries are known below it. */
int unchecked_may_merge(const struct namespace *ns, uint32_t slot);
/* The directory has got it, and is about to be moved from `source`, which is
 * empty if the storage does not have the directory. */
void unchecked_merge(struct namespace *ns, uint32_t top, schema_bytes source);

/* locate.c */

/* Puts `with` in place of the first `n` bytes; false: that is too long. */
bool storage_path_replace_top(struct storage_path *p, size_t n,
			      schema_bytes with);
/* The last move that leads to `p`, of those before `later` if that is given. */
const struct step *move_into(const struct namespace *ns, uint32_t mount,
			     const struct storage_path *p,
			     const struct step *later);
/* The entry that is to be at this path of a mount; 0: none is known. */
uint32_t entry_at(const struct namespace *ns, uint32_t mount,
		  schema_bytes path);
/* The entry that is to be at the place to which later moves take `path`, as it
 * is after the step `s`; 0: none is known. */
uint32_t entry_after_moves(const struct namespace *ns, const struct step *s,
			   schema_bytes path);
/* The entry that a step moves as `below` its directory; 0: none is known. */
uint32_t entry_moved_by(const struct namespace *ns, const struct step *s,
			schema_bytes below);
/* The present version of the entry is about to end: namespace_result.ended. */
void note_ended(struct namespace *ns, uint32_t slot);

/* commit.c */
int commit_apply(struct namespace *ns, const struct commit_record *r,
		 struct namespace_result *res);
int restage_apply(struct namespace *ns, const struct restage_record *r,
		  struct namespace_result *res);

/* rules.c: the directory whose quota holds for an entry; 0: there is none. */
uint32_t rules_quota(const struct namespace *ns, uint32_t slot,
		     uint64_t *quota);

/* xattrs.c */

/* What those of an entry take. */
size_t xattrs_size(const struct namespace *ns, const struct own *o);
/* More than it takes to hand the default ACL of a directory to one entry. */
size_t xattrs_inherited_room(const struct namespace *ns, uint32_t dir);
/* A new entry gets the default ACL of its directory, or loses `umask`. */
void xattrs_inherit(struct namespace *ns, uint32_t slot, uint32_t umask);
/* Its ACL, if it has one, follows its mode. */
void xattrs_follow_mode(struct namespace *ns, uint32_t slot);
int set_xattr_apply(struct namespace *ns, const struct set_xattr_record *r,
		    struct namespace_result *res);

/* check_written.c: namespace_fsck() of all this; the bytes that it takes. */
uint64_t check_written(const struct namespace *ns,
		       void (*found)(void *owner, const char *what,
				     uint64_t id),
		       void *owner);
