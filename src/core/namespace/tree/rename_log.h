/*
 * The most recent renames, for walks over a tree.
 *
 * A rename can take an entry from ahead of a walk to behind it.  So each walk
 * remembers the entries that it has met (core/entry_set.h), and compares them
 * with this log.  It has missed an entry that existed when it began, was
 * renamed within its tree, and is still there but was not met.  No other change
 * concerns a walk.
 *
 * Every master keeps the log, outside the image.  Positions count the applied
 * commands, so they are the same on all masters.
 */
#pragma once

#include "core/namespace/namespace.h"

struct rename_cursor {
	uint64_t began; /* the position at which the walk began */
	uint64_t read;  /* renames up to this position have been read */
};

/* The cursor of a walk that begins now. */
struct rename_cursor rename_log_now(const struct namespace *ns);

/*
 * Advances the cursor over about `most` renames, and calls `each` for the
 * entries that concern a walk of the directory `root`.  Returns 0 at the end of
 * the log, and 1 if there is more.  -ESTALE: the log does not reach back to the
 * cursor.
 */
int rename_log_read(const struct namespace *ns, struct rename_cursor *c,
		    uint64_t root, size_t most,
		    void (*each)(void *arg, uint64_t ino),
		    void *arg) MUST_CHECK;

/* Whether the entry exists, and is at or below `root`. */
bool namespace_is_within(const struct namespace *ns, uint64_t ino,
			 uint64_t root);

/* ---- private to this folder ---- */

struct logged_rename {
	uint64_t position;
	uint64_t ino;
	uint64_t created; /* the position of its creation; 0: long ago */
	uint64_t within;  /* the deepest directory above both of its names */
};

struct logged_creation {
	uint64_t ino, position;
};

struct rename_log {
	struct logged_rename *ring;
	struct logged_creation
		*creations; /* by inode slot, modulo `capacity` */
	size_t capacity;
	uint64_t n;    /* renames ever added */
	uint64_t from; /* the ring has all renames after this position */
};

/* Takes the log's memory from the end of the arena, and reduces *size. */
struct rename_log rename_log_reserve(void *arena, size_t *size);
void rename_log_note_creation(struct namespace *ns, uint32_t slot);
/* Call it before the entry moves into `dir`. */
void rename_log_add(struct namespace *ns, uint32_t slot, uint32_t dir);
