/*
 * Keeps writes from going beneath a mount point below the root of a writable
 * file:// storage, after its file system was unmounted or replaced.
 *
 * The set has each writable mount that was ever seen there.  It is learned from
 * the table of mounts alone, because a mount that nobody uses may hang.  It
 * travels at the end of the root's record (local_root.h), where older releases
 * ignore it.  Any thread.
 */
#pragma once

#include "base/err.h"
#include "runtime/system/mountinfo.h"
#include "runtime/threads/lock.h"

#define ROOT_FIX "--option acached.root=current"

/* All but `stack` are hashes. */
struct nested_mount {
	uint64_t path;  /* relative to the root */
	uint64_t host;  /* The next two are comparable only on that host. */
	uint64_t stack; /* the number of mounts at that point */
	uint64_t volume;
};

struct local_nested {
	struct mutex mutex;
	struct nested_mount *at;
	size_t n;
};

/* `record` may be NULL. */
void local_nested_init(struct local_nested *s, const char *record);
void local_nested_close(struct local_nested *s);

/* Writes the set's part of a record, with as many mounts as fit. */
void local_nested_record(struct local_nested *s, char *out, size_t size);

/* Adds the mounts that are visible below `root`, a path without links on the
 * mount with the ID `root_mount`. */
void local_nested_learn(struct local_nested *s, const struct mountinfo *t,
			uint64_t root_mount, const char *root);

/* Call after opening the directory whose path below the root is the first `len`
 * bytes of `path`.  `fd` is its descriptor, or negative if it is missing, and
 * `parent` is that of its parent.  Returns 0 or -ENODEV.  Blocks. */
int local_nested_check(struct local_nested *s, const char *path, size_t len,
		       int parent, int fd, struct err *err) MUST_CHECK;
