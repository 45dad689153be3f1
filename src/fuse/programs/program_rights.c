/*
 * Implements program_rights.h.
 *
 * The kernel translates the request's IDs, and the groups in /proc, to our user
 * namespace, so the program's own namespace makes no difference.
 */
#include "fuse/programs/program_rights.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fuse/common/squash_rules.h"
#include "runtime/system/mountpoint.h"

/* The masters check either all modes for uid 0, or none. */
#define ROOT_CAPABILITIES \
	(1U << CAP_CHOWN | 1U << CAP_DAC_OVERRIDE | 1U << CAP_FOWNER)

/* In the /proc of another PID namespace, a number means another process. */
static bool program_proc_is_ours(void)
{
	char self[16] = "";

	return readlink("/proc/self", self, sizeof(self) - 1) > 0 &&
	       strtol(self, NULL, 10) == getpid();
}

/* A container may have only a read-only bind mount of a writable mountpoint. */
static bool program_sees_writable(const struct program_rights *r)
{
	struct mountpoints *table;
	struct mountpoint own;
	bool writable;
	char file[40];

	if (!r->writable_point || mountpoint_of(r->writable_point, NULL, &own))
		return false;
	snprintf(file, sizeof(file), "/proc/%d/mountinfo", (int)r->thread);
	table = mountpoints_read(file);
	writable = mountpoints_allow_writes(table, own.device, r->path);
	mountpoints_free(table);
	mountpoint_close(&own);
	return writable;
}

int program_rights_find(struct program_rights *r, struct err *err)
{
	if (!program_proc_is_ours())
		r->thread = 0;
	r->read_only = !program_sees_writable(r);
	if (r->uid == 0 && r->root_squash) {
		r->caller = (struct caller){ .who = { .uid = NOBODY,
						      .gid = NOBODY } };
		return 0;
	}
	caller_init(&r->caller, r->thread, r->uid, r->gid);
	/* A group can also take rights away, as with the mode 0604. */
	if (!r->caller.groups_known)
		return err_set(err, -EACCES,
			       "it cannot see the groups of this process: run "
			       "the mountpoint in the host's PID namespace, or "
			       "use a token or a user's keys");
	r->checks_root =
		r->uid == 0 && (r->caller.capabilities & ROOT_CAPABILITIES) !=
				       ROOT_CAPABILITIES;
	return 0;
}
