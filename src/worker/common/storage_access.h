/*
 * Single requests to a mount's storage, for probes and for other workers.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/mounts.h"

/*
 * Like mount_get(), but fails with -ENODEV if the storage is a directory that
 * differs from the leader's.  A file system that is not mounted looks like an
 * empty directory, in which writes and deletes would succeed.
 */
void mount_get_verified(struct open_mounts *mounts, struct mount_wait *wait,
			uint32_t id);

/* Executes the request of a `storage_read` call.  Zero it before its first use.
 */
struct storage_access {
	/* May be called before storage_access_start() returns. */
	void (*done)(struct storage_access *a, ssize_t result);
	struct ufs_req req; /* has the error and the file's attributes */

	/* private */
	struct worker_env *env;
	struct mount_wait wait;
	struct open_mount *mount; /* while `req` is in flight */
	struct ufs_version version;
	char *path;
	bool cancelled;
};

/* `what` is copied.  Its path and the length of its version must be valid. */
void storage_access_start(struct open_mounts *mounts, struct storage_access *a,
			  const struct storage_read_request *what, void *buf);
void storage_access_cancel(struct storage_access *a);
