/*
 * A mountpoint that outlives its supervisor.
 *
 * The kernel ends a mountpoint when the last descriptor of its /dev/fuse is
 * closed.  Where a service manager keeps descriptors (service.h) it gets that
 * one and the memory file of the fuse role; the next start takes both back and
 * goes on, while programs wait with their files open.  Elsewhere the mountpoint
 * is dead when the supervisor is, and the next start mounts again.
 */
#pragma once

#include <stdbool.h>

#include "launch/fuse_mount.h"

/* After fuse_mount_attach(). */
void fuse_keep(const struct fuse_mount *m, int memory_fd);

/*
 * Whether what is mounted at m->point from m->source, with the same profile,
 * was kept and lives: then m->fd and *memory_fd are set and it is to be served.
 * If not, nothing is kept any more, and what was is unmounted.
 */
bool fuse_keep_take(struct fuse_mount *m, int *memory_fd);

/* Before the mountpoint ends on purpose. */
void fuse_keep_end(void);

/* fuse_abort_open() for the mountpoint, which must be attached; or -1. */
int fuse_keep_abort_file(const struct fuse_mount *m);
