/*
 * Write-back: tracks the changes that the storages do not have yet, and the
 * *persist operations* that apply them there.  A *put* uploads a file, and a
 * *move* renames a file or directory in the storage.  Other operations delete,
 * set attributes and so on.
 *
 * A created or modified entry first waits in a *backlog*.  It gets an operation
 * only when the leader selects (*claims*) it, with the path that it has at that
 * time.  A short-lived temporary file therefore never reaches the storage.
 * Renaming or removing something that the storage has creates an operation
 * immediately.  Mount points, pipes and sockets get no operations.
 *
 * A file is not moved if the storage may have an older version of it.  Its
 * rename becomes a put at the new path and a delete at the old one.  Each has
 * the other's path in its field `to`, only so that the two run in order.  The
 * delete may remove the only stored copy, so the leader holds it back if it
 * *abandons* such a put (gives it up without a result).
 *
 * Two operations *overlap* if a path of one equals, or is below, a path of the
 * other.  The leader must not start an operation until the journal has the end
 * of every earlier overlapping operation of the same mount.  This makes
 * operations idempotent, so a new leader can safely repeat them.  There are two
 * exceptions.  A put may overtake deletes, if the journal gets the ends of
 * those for its own path no later than its own end.  The move of a file may
 * overtake deletes of its target, if a later delete removes that again.
 *
 * The namespace ignores what the storage reports about an operation's paths
 * until the operation has ended and is *settled*. It is settled once all
 * listings and lookups that began before its end have been journaled.
 *
 * An abandoned put or attribute change may have taken effect anyway.  After an
 * abandoned move or delete the storage's state wins, and the affected
 * directories are listed again.
 *
 * The view structs that the queries return are valid until the next
 * namespace_apply().
 */

#pragma once

#include <string.h>

#include "core/namespace/namespace.h"

/* Renames fail with -EAGAIN while this many moves are pending. */
#define MOVES_MAX 16384

enum persist_op_kind {
	PERSIST_OP_PUT,    /* write a file, directory or link, by `mode` */
	PERSIST_OP_ATTRS,  /* set the owner, mode and time */
	PERSIST_OP_MOVE,   /* move to `to`; a directory with its contents */
	PERSIST_OP_DELETE, /* a file, a link, or an empty directory */
	PERSIST_OP_DELETE_TREE, /* a directory with its contents */
	/* Rename a file to NAME.conflict-ID.  For a directory, do so for the
	 * files whose names also exist in the directory `to`. */
	PERSIST_OP_SET_ASIDE,
};

/* A persist operation.  Its executor must tolerate a missing source for a move
 * or delete, and missing parent directories of a target. */
struct persist_op_view {
	uint64_t number; /* increases from 1 */
	enum persist_op_kind kind;
	uint32_t mount;
	schema_bytes path, to; /* relative to the root of the storage */
	/* The entry as it was when the operation was created. */
	uint64_t id, ino;
	uint32_t mode, uid, gid;
	uint64_t length, mtime_ns;
	schema_bytes target;
	struct staged staged;
	enum write_type type;
	bool orphaned; /* see PERSIST_RECORD */
	bool guarded;  /* must not replace or delete an object (refusals.h) */
	/* A delete of a symbolic link that needs no request. */
	bool journal_only;
};

/* Gets the first pending operation with a number above `after`, or returns
 * false.  Unmounting a storage discards its operations. */
bool persist_ops_next(const struct namespace *ns, uint64_t after,
		      struct persist_op_view *out);
bool persist_ops_get(const struct namespace *ns, uint64_t number,
		     struct persist_op_view *out);

/* Whether the mount has LINKS_OPTION. */
bool persist_ops_store_links(const struct namespace *ns, uint32_t mount);
/* Whether the put is known to find nothing at its path. */
bool persist_op_is_first(const struct namespace *ns,
			 const struct persist_op_view *put);

/* Every entry with unpersisted changes is in one of these lists. */
enum backlog {
	BACKLOG_NONE,
	BACKLOG_QUEUED, /* ready to be claimed, oldest first */
	/* Has an operation; queued again afterwards if it changes. */
	BACKLOG_CLAIMED,
	/* Not to be persisted for now; see enum hold_reason.  Of these entries,
	 * only the uncommitted ones count as TO_BE_PERSISTED. */
	BACKLOG_HELD,
	BACKLOGS
};

/* Why an entry is in BACKLOG_HELD.  The first reason that applies is
 * reported. */
enum hold_reason {
	HELD_UNCOMMITTED,
	HELD_NO_MOUNT,
	HELD_REFUSED,
	HELD_MUST_CACHE,
};

struct backlog_view {
	uint64_t ino; /* namespace_get_ino() fails if it is in a removed tree */
	enum backlog backlog;
	enum hold_reason hold_reason;
	uint64_t since_ms; /* when it entered this backlog, in journal time */
	/* namespace_totals.applied at the oldest unpersisted change. */
	uint64_t since;
	uint64_t changed; /* the same for the changes after the last claim */
	bool needs_put;   /* the storage lacks more than its attributes */
	bool awaits_put;  /* and no operation has been created for that */
	bool replaces;    /* the storage may have another version */
	uint64_t op;      /* the operation that has claimed it, or 0 */
	enum write_type type;
	uint64_t refused_at; /* the same at the refusal, for HELD_REFUSED */
};

/* Gets the entry after the one with the ino `after`, or the first entry if that
 * one is not in this backlog.  Returns false at the end. */
bool backlog_next(const struct namespace *ns, enum backlog backlog,
		  uint64_t after, struct backlog_view *out);
/* Returns false if the entry is in no backlog. */
bool backlog_get(const struct namespace *ns, uint64_t ino,
		 struct backlog_view *out);

/* Totals for an entry and its descendants. */
struct backlog_totals {
	uint64_t entries;      /* in a backlog */
	uint64_t files, bytes; /* whose data is in a draft */
	uint64_t unstored;     /* `entries`, plus those only in the journal */
};

struct backlog_totals backlog_below(const struct namespace *ns, uint64_t ino);

struct persist_ops_totals {
	uint64_t made, ended, settled; /* counts over the cluster's life */
};

struct persist_ops_totals persist_ops_totals(const struct namespace *ns);

/* Compares two paths of operations. */
static inline bool is_at_or_below(schema_bytes path, schema_bytes top)
{
	return path.len >= top.len && memcmp(path.ptr, top.ptr, top.len) == 0 &&
	       (path.len == top.len ||
		((const char *)path.ptr)[top.len] == '/');
}

static inline bool is_same_path(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && is_at_or_below(a, b);
}

/* Whether the directory was created here, and its put has not ended. */
bool persist_ops_dir_is_new(const struct namespace *ns, uint64_t dir);
/* Whether renaming the entry would create an operation. */
bool persist_ops_may_be_stored(const struct namespace *ns, uint64_t id);

/* Returns true if the directory is *hidden*: it is new or is being moved, so
 * the storage's view of it is out of date.  `learn` and `forget` records for it
 * fail with -EAGAIN.  The reply to a storage request from before it became
 * hidden must be discarded, even a "not found". */
bool persist_ops_hide_dir(const struct namespace *ns, uint64_t dir);
/* Returns true if an operation that is not settled yet refers to the directory,
 * or to a path below it. */
bool persist_ops_touch_dir(const struct namespace *ns, uint64_t dir);
/* The same for the root of any mount that is at or below the directory. */
bool persist_ops_touch_mounts(const struct namespace *ns, uint64_t dir);
/* Returns true if the directory is hidden and its listing is incomplete.
 * Unknown names must then be looked up through core/namespace/persist/route.h,
 * or after it stops being hidden.  For any other hidden directory, the
 * namespace already has all entries. */
bool persist_ops_dir_waits(const struct namespace *ns, uint64_t dir);
/* Returns true if the directory or this name in it is hidden, whether or not
 * the name exists.  A name with unpersisted entries below it is hidden too. */
bool persist_ops_hide_name(const struct namespace *ns, uint64_t dir,
			   schema_bytes name);

/* Returns true if the entry's owner and mode count instead of those that the
 * storage reports with `version`. */
bool persist_ops_keep_owner(const struct namespace *ns, uint64_t id,
			    schema_bytes version);
