/*
 * Finds the account's mounts (holder.h) on this node that write to a storage of
 * a job.  It reads only their slots, so a frozen mount blocks no call.
 */
#pragma once

#include "cli/run/settings.h"

/* A directory that a mount and the job have in common. */
struct live_mount {
	char *slot;
	char *folder; /* for messages */
	char *path;   /* of the directory, in the mount's namespace */
};

/* Returns an array that ends with a NULL `slot`.  `root` has the job's slots,
 * and settings_identify() must have been called. */
struct live_mount *live_mounts_find(const struct run_options *o,
				    const struct run_settings *s,
				    const char *root);
void live_mounts_free(struct live_mount *all);

enum live_mount_state {
	LIVE_MOUNT_RUNS,      /* It may be frozen, broken or stopping. */
	LIVE_MOUNT_PERSISTED, /* It has ended, and has left no writes. */
	LIVE_MOUNT_ABANDONED, /* It has ended, and may have left some. */
};

enum live_mount_state live_mount_state(const char *slot);
