/*
 * Compares each object that the unpersisted changes would replace, move or
 * remove with what the cluster knows of it (stored_objects.h).  It also
 * compares the objects that were stored last, because the changes may declare
 * them complete.
 *
 * An object is *foreign* unless it has a known version, or a pending operation
 * has produced it.  One that another writer has removed is foreign too.  Times
 * decide only where no version was ever learned.
 *
 * Another job may have continued under new names.  So the directories in which
 * the changes destroy something are compared too (siblings.h).  A file there is
 * ignored if it is known to be older than the interruption (witnesses.h).
 *
 * A comparison copies what it needs of the namespace when it starts.
 */
#pragma once

#include "base/list.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/leftovers/partial_dirs.h"
#include "master/leftovers/pending.h"
#include "master/leftovers/stored_objects.h"
#include "master/metadata/mounts.h"

/* The checks that answer one question. */
struct inquiry {
	size_t checks; /* that have not ended */
	struct err failure;
	/* From comparison_check_op(): what the target of a file's put or move
	 * was found to be.  The kind is REQUIRES_NOTHING for anything else. */
	uint64_t target; /* its pending_key() */
	enum persist_op_requirement kind;
	struct ufs_version version;
};

struct comparison {
	/* Set by the caller.  Each finding is added as KNOWN_FOREIGN. */
	struct known known;
	uint64_t interrupted_ms;
	/* The format in which the changes were made, before any migration.  It
	 * tells what was logged of them. */
	uint32_t format;
	const struct map *adopted; /* the mounts to compare, by ID; NULL: all */
	/* The changes are those of a backup.  Files that were open are compared
	 * too, because their writers may have gone on. */
	bool of_backup;

	struct inquiry all;
	struct map gone; /* by id, from comparison_find_gone() */

	/* private */
	unsigned requests; /* in flight */
	bool is_live;      /* Operations are running, so a missing object proves
			      nothing. */
	bool lacks_versions; /* That format had no version log. */
	unsigned samples;    /* see check_may_sample() */
	struct pending pending;
	struct list queue;
	struct map queued, writes; /* by the hash of mount and path */
};

/* Whether an entry from pending_next_entry() is compared, and may be kept. */
static inline bool comparison_takes(const struct comparison *c,
				    const struct backlog_view *b)
{
	return c->of_backup || !pending_was_left_open(b);
}

void comparison_start(struct comparison *c, struct mounts *mounts,
		      const struct namespace *ns);
/* Call it when the checks of that have ended. */
void comparison_conclude(struct comparison *c);
/* Instead, prepares for comparison_check_op().  The caller keeps `known`
 * current. */
void comparison_start_live(struct comparison *c, const struct namespace *ns);
/* Compares the objects of an operation that is about to start.  In a mount with
 * a foreign object, it only aborts the operation's upload. */
void comparison_check_op(struct comparison *c, struct inquiry *inquiry,
			 struct mounts *mounts, const struct namespace *ns,
			 const struct persist_op_view *op);
/* Returns the path of a foreign object in the mount, or NULL. */
const char *comparison_foreign(const struct comparison *c, uint32_t mount);
/* Afterwards, aborts the unfinished uploads to mounts with foreign objects. */
void comparison_abort_uploads(struct comparison *c, struct mounts *mounts,
			      const struct namespace *ns);
/* In those mounts, finds the directories that have unpersisted entries, and
 * that the storage no longer has.  No rename may be pending. */
void comparison_find_gone(struct comparison *c, struct mounts *mounts,
			  const struct namespace *ns);
/* Sets `is_gone` in those of `dirs` that the storage does not have. */
void comparison_check_partial(struct comparison *c, struct mounts *mounts,
			      const struct namespace *ns,
			      struct partial_dirs *dirs);
/* Leaves it all zeros. */
void comparison_clear(struct comparison *c);
