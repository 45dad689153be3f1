/*
 * Reads mount tables (/proc/PID/mountinfo), in time linear in their size.
 *
 * These functions block, so run them on a thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/defs.h"

#define MOUNTINFO_OWN "/proc/self/mountinfo"

struct mountinfo_entry {
	uint64_t id, parent;
	dev_t device;
	char *point;
	bool is_acached;
	bool read_only, noexec, nosymfollow;
};

struct mountinfo {
	struct mountinfo_entry *at;
	size_t n;
};

/* Returns 0 or -errno.  Close the table in either case. */
int mountinfo_read(struct mountinfo *t, const char *file) MUST_CHECK;
void mountinfo_close(struct mountinfo *t);

/* Returns NULL if there is no mount with that ID. */
const struct mountinfo_entry *mountinfo_find(const struct mountinfo *t,
					     uint64_t id);

/* Returns the ID of the mount that has `path`, or -errno.  `flags` is 0 or
 * O_NOFOLLOW.  It sends no request to a file system mounted at `path`. */
int mountinfo_id_of(const char *path, int flags);

/* Calls `visit` with the table of each mount namespace that has a process
 * visible in /proc, until it returns false. */
void mountinfo_visit_all(bool (*visit)(void *arg, const struct mountinfo *t),
			 void *arg);
