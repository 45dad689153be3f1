/*
 * Keeps a FUSE mountpoint alive while systemd restarts acached.
 *
 * The kernel disconnects a mountpoint when its last /dev/fuse descriptor is
 * closed.  So that descriptor and the memfd with the fuse process's state are
 * saved in systemd's file descriptor store (service.h).  The next start takes
 * both back and resumes, while applications wait with their files still open.
 *
 * Without such a store, the mountpoint dies with the supervisor process, and
 * the next start mounts it again.
 */
#pragma once

#include "launch/fuse_mount.h"

/* Stores m->fd and `memory_fd`.  Call it after fuse_mount_attach(). */
void fuse_fdstore_save(const struct fuse_mount *m, int memory_fd);

/*
 * Returns true, and sets m->fd and *memory_fd, if the store holds a live mount
 * at m->point with the same source and compatible options.  Otherwise empties
 * the store and unmounts the mountpoint that it held.
 */
bool fuse_fdstore_take(struct fuse_mount *m, int *memory_fd);

/* Empties the store.  Call it before an intentional unmount. */
void fuse_fdstore_clear(void);

/* fuse_abort_open() for a mountpoint that is attached.  Returns -1 on failure.
 */
int fuse_open_abort_file(const struct fuse_mount *m);
