/*
 * Finds the local disks of this host in its mount table.
 *
 * A network file system may hang, and so may an automounter.  No function here
 * touches one, not even on the way to a local disk.
 */
#pragma once

#include <sys/types.h>

/* Returns an absolute `path` without symbolic links, which the caller frees.
 * Returns NULL if it does not exist, or leads through such a file system. */
char *disk_table_resolve(const char *path);

/* Finds the largest disk that has over `factor` times the size of that of
 * `dir`, more free space, and a directory that the user may write.  Returns
 * advice that names it, which the caller frees, or NULL. */
char *disk_table_advise_larger(const char *dir, unsigned factor);

/* Returns the block device that has `dir`, or 0 if that is unknown. */
dev_t disk_table_device(const char *dir);
