/*
 * What storages lack of the namespace, and the steps that bring it there.
 *
 * A rename or a removal of something that a storage has becomes a step at once,
 * with the paths of that moment.  What is made, written or given attributes is
 * only due; it becomes a step when the leader claims it, with the path that it
 * has then.  So a temporary file costs the storage nothing.
 *
 * A file is not moved if the storage may have an older version of it: its
 * rename becomes a put at the new path and a delete at the old one.  Each has
 * the other path as its `to`, which only orders it.  Such a put guards what may
 * be the only stored copy, and is given up only when its version has ended.
 *
 * Whoever carries steps out keeps one rule: a step begins when the journal has
 * the end of each earlier one of its mount that it overlaps, which is when a
 * path of the one is, or lies below, a path of the other.  Then any step can be
 * done twice, as it may be by the next leader.
 *
 * Until a step has ended and is settled, nothing that the storage says of its
 * paths is learned.  It is settled when each listing that began before its end
 * has had its last record, and each request for one name too.
 *
 * A put or new attributes that were given up may have been done all the same.
 * After a move or a delete that was given up, the storage is right, and its
 * directories are listed anew.  Mount points, pipes and sockets get no steps.
 *
 * Views are valid until the next apply.
 */

#pragma once

#include "core/namespace/namespace.h"

/* Renames beyond so many that wait are refused with -EAGAIN. */
#define MOVES_MAX 16384

enum persist_op_kind {
	PERSIST_OP_PUT,    /* a file, a directory or a link, by `mode` */
	PERSIST_OP_ATTRS,  /* its owner, mode and time */
	PERSIST_OP_MOVE,   /* to `to`; a directory with all below it */
	PERSIST_OP_DELETE, /* a file, a link, or a directory if it is empty */
	PERSIST_OP_DELETE_TREE, /* a directory with all below it */
	/* A file gets the name NAME.conflict-ID; below a directory, the files
	 * whose names the directory `to` has too. */
	PERSIST_OP_SET_ASIDE,
};

/* What a step is to move or delete may be missing, and so may directories above
 * what it makes. */
struct persist_op_view {
	uint64_t number; /* ascends from 1 */
	enum persist_op_kind kind;
	uint32_t mount;
	schema_bytes path, to; /* below the root of the storage */
	/* The entry as it was when the step was made. */
	uint64_t id, ino;
	uint32_t mode, uid, gid;
	uint64_t length, mtime_ns;
	schema_bytes target;
	struct staged staged;
	enum write_type type;
};

/* The step with the least number above `after` that has not ended; false if
 * there is none.  Steps of a storage go when it is unmounted. */
bool persist_ops_next(const struct namespace *ns, uint64_t after,
		      struct persist_op_view *out);
bool persist_ops_get(const struct namespace *ns, uint64_t number,
		     struct persist_op_view *out);

/* Each entry that a storage lacks, or has otherwise, is in one of these. */
enum backlog {
	BACKLOG_NONE,
	BACKLOG_QUEUED,  /* to be claimed; who became due first is first */
	BACKLOG_CLAIMED, /* a step has it; due again after that if it changes */
	/* must_cache; not committed yet, which alone is TO_BE_PERSISTED; a file
	 * that the storage refuses; bytes in no mount. */
	BACKLOG_HELD,
	BACKLOGS
};

/* Why an entry is in BACKLOG_HELD; the first that applies. */
enum hold_reason {
	HELD_UNCOMMITTED,
	HELD_NO_MOUNT,
	HELD_REFUSED,
	HELD_MUST_CACHE,
};

struct backlog_view {
	uint64_t ino; /* in a removed tree namespace_get_ino() fails for it */
	enum backlog backlog;
	enum hold_reason resting;
	uint64_t since_ms; /* when it came there, by the journal's clock */
	/* namespace_totals.applied at the oldest change that is not persisted.
	 */
	uint64_t since;
};

/* The entry behind the one whose ino is `after`; the first if that one is not
 * in this backlog.  False at the end. */
bool backlog_next(const struct namespace *ns, enum backlog backlog,
		  uint64_t after, struct backlog_view *out);
/* False: it is in none. */
bool backlog_get(const struct namespace *ns, uint64_t ino,
		 struct backlog_view *out);

/* Of an entry and all below it. */
struct backlog_totals {
	uint64_t entries;      /* that are in a backlog */
	uint64_t files, bytes; /* that are staged */
	uint64_t unstored; /* `entries`, and those that only the journal has */
};

struct backlog_totals backlog_below(const struct namespace *ns, uint64_t ino);

struct persist_ops_totals {
	uint64_t made, ended, settled; /* ever */
};

struct persist_ops_totals persist_ops_totals(const struct namespace *ns);

/*
 * Whether the storage is behind the namespace in this directory as a whole, so
 * that it is of no use to ask it: the directory is new, or is being moved.
 * `learn` and `forget` in it are refused with -EAGAIN.  An answer that was
 * asked for before it came to be hidden says nothing, not even that a name is
 * missing.
 */
bool persist_ops_hide_dir(const struct namespace *ns, uint64_t dir);
/* Whether it is hidden and not known in full.  Other names are then found
 * by core/namespace/route.h, or when it is hidden no more.  In a hidden
 * directory that does not wait, the namespace has all that there is. */
bool persist_ops_dir_waits(const struct namespace *ns, uint64_t dir);
/* Whether the directory is hidden, or this name in it, which may be there or
 * not; so is a name below which there is something that the storage lacks. */
bool persist_ops_hide_name(const struct namespace *ns, uint64_t dir,
			   schema_bytes name);
