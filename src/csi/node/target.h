/*
 * The bind mounts at which volumes are published.
 *
 * These functions block, so run them on a thread.  They never send a request to
 * a FUSE file system.  Each step leaves a state from which the same call, or
 * target_unpublish(), can continue after a kill.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

enum target_state {
	TARGET_UNMOUNTED, /* it may not even exist */
	TARGET_VOLUME,    /* the topmost mount is an acached file system */
	TARGET_COVERED,   /* another file system covers an acached one */
	TARGET_FOREIGN,   /* only other file systems are mounted there */
};

struct target {
	enum target_state state;
	/* For TARGET_VOLUME. */
	dev_t device;
	bool read_only, noexec, nosymfollow;
};

/* `path` is absolute, has no "." or "..", and is not the root. */
int target_inspect(const char *path, struct target *out,
		   struct err *err) MUST_CHECK;

struct target_source {
	const char *point;
	dev_t device; /* that `point` must have */
	bool read_only;
};

/* Creates the directory `path`, and binds the source there.  The mount has its
 * final flags before any mount namespace sees it.  Fails with -ENOENT or
 * -ENOTDIR if `path` cannot be a directory, and with -ESTALE if the source is
 * no longer mounted. */
int target_publish(const char *path, const struct target_source *source,
		   struct err *err) MUST_CHECK;

/* Removes all acached mounts at `path`, whatever covers them, and then the
 * directory if it is empty.  Succeeds if there is nothing to remove. */
int target_unpublish(const char *path, struct err *err) MUST_CHECK;
