/*
 * Finds out from /proc which rights the kernel gives a program in this
 * mountpoint.  What cannot be found out is refused.
 */
#pragma once

#include "fuse/common/open_access.h"

struct program_rights {
	/* Set these first.  The first three are from the FUSE request. */
	pid_t thread;
	uid_t uid;
	gid_t gid;
	bool root_squash;
	const char *writable_point; /* NULL if the mountpoint is read-only */
	char *path; /* in the namespace, of the directory that it has open */

	struct caller caller; /* after root squash */
	bool read_only;
	bool checks_root; /* It is root, but cannot override modes. */
};

/* Blocks.  Fails with -EACCES.  Call caller_close() in any case. */
int program_rights_find(struct program_rights *r, struct err *err) MUST_CHECK;
