/*
 * Mounts in a mount namespace that only one job sees.  That needs no
 * fusermount3, and can cover the mountpoint of another job.
 *
 * An ordinary user also needs a user namespace, which maps only the user's own
 * uid and gid, each to itself.  Supplementary groups still give access, but
 * they and all other owners are shown as `nobody`.  So masters and workers stay
 * outside.  See user_namespaces(7) and mount_namespaces(7).
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "launch/fuse_mount.h"

/* If this variable has the ID of a process, private_mount_attach() first enters
 * its namespaces. */
#define PRIVATE_MOUNT_FOLLOW "_ACACHED_FOLLOW"
/* `acached mount` sets this variable.  Other programs must see its mountpoint,
 * so that is never private, and only the holder unmounts it. */
#define PRIVATE_MOUNT_HELD "_ACACHED_HELD"

/* Like fuse_mount_prepare() and fuse_mount_attach().  If the mount is refused,
 * might be impossible to unmount, or another acached has the directory, this
 * process moves into new namespaces and mounts there.  It must have one thread.
 */
int private_mount_attach(struct fuse_mount *m, struct err *err) MUST_CHECK;

/* Enters the namespaces of the process that has called that function, if they
 * are not ours.  Keeps the working directory, and gains no capabilities.  The
 * process must have one thread. */
int private_mount_join(pid_t fuse_command, struct err *err) MUST_CHECK;

/* ---- for the fuse process ---- */

/* Call it before there are threads. */
void private_mount_inherit(bool is_job);
/* Whether the mountpoint is in a user namespace that has only the user's IDs.
 */
bool private_mount_hides_owners(void);
/* Whether the whole job runs as a remapped root (runtime/system/id_map.h). Only
 * the owners that its namespace lacks are hidden then. */
bool private_mount_is_remapped(void);
/* The kernel refuses all changes to a file whose owner or group is not mapped.
 * So if owners are hidden, this makes the file the user's own, with the
 * permissions that the user has outside. */
void private_mount_show(uint32_t *uid, uint32_t *gid, uint32_t *mode);
