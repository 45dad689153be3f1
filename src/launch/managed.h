/*
 * `acached --role=fuse --volume`: a mountpoint of the CSI driver
 * (csi/mountpoints/), which has a state directory and a token of its own.
 *
 * It differs from other mountpoints in these ways:
 *
 *   - It never unmounts or aborts the connection, even if it gives up.  The
 *     driver does that, and may start another command for it instead.
 *   - With --takeover it never mounts.  If no command runs, it resumes from the
 *     two descriptors in LISTEN_FDS, or fails.
 *   - The masters' addresses may change, since the token names the cluster.
 *   - It stores both descriptors just before READY=1, and reports the cause of
 *     a failure as STATUS=.
 *   - It creates no identity, and its log lines name the volume.
 */
#pragma once

#include "launch/fuse_mount.h"

/* The names of the descriptors. */
#define MANAGED_DEVICE "device"
#define MANAGED_MEMORY "memory"

/* The file "version" in the state directory has the handover version of the
 * last build that was ready.  Reading returns 0 after a failure, and writing
 * -errno. */
unsigned managed_read_version(const char *state_dir);
int managed_write_version(const char *state_dir) MUST_CHECK;

/* Sets m->fd and *memory_fd from the passed descriptors.  Call it once the role
 * is locked. */
int managed_resume(struct fuse_mount *m, int *memory_fd, const char *state_dir,
		   struct err *err) MUST_CHECK;

/* Call it when the fuse process is ready, before READY=1 is sent. */
void managed_note_ready(const struct fuse_mount *m, int memory_fd,
			const char *state_dir);
void managed_note_failure(const char *why);
