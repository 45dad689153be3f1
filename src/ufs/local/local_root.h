/*
 * Opens the root of a file:// storage, unless its file system is unmounted.
 *
 * Each operation opens the root anew, checks that descriptor, and works below
 * it.  So an unmount either fails as busy, leaves the operation on the old file
 * system, or makes it fail with -ENODEV.  No descriptor outlasts the operation.
 *
 * The root is compared with what this process saw last, and with the *record*,
 * a text that the leader keeps in the journal.  The record protects processes
 * that start while the file system or the directory is away.
 *
 * Any thread; all but the first two calls and local_root_record() block.
 */
#pragma once

#include <sys/stat.h>

#include "ufs/driver.h"
#include "ufs/local/own_dirs.h"

struct local_root;

/* Copies `path`, and touches no file system but /proc. */
struct local_root *local_root_new(const char *path, const struct ufs_env *env);
void local_root_free(struct local_root *r);

/* Returns an O_PATH descriptor, or an error code.  -ENOENT and -ENOTDIR mean
 * that the root has never been seen. */
int local_root_open(struct local_root *r, struct own_dirs *own,
		    struct err *err) MUST_CHECK;

/* As local_nested_check(), for each directory on the path of a write. */
int local_root_check_below(struct local_root *r, const char *path, size_t len,
			   int parent, int fd, struct err *err) MUST_CHECK;

/* As ufs_local_root_record(). */
void local_root_record(struct local_root *r, bool always,
		       char out[UFS_ROOT_RECORD_BYTES]);

/* The next two are for the file that `sb` describes.  The caller has it or its
 * directory open. */

/* Adds the stamp of the file's image (local_image.h), if it needs one. */
void local_root_stamp_version(struct local_root *r, const struct stat *sb,
			      struct ufs_version *v);
/* Whether the file, whose version without a stamp is `plain`, is `wanted`. */
bool local_root_has_version(struct local_root *r, const struct stat *sb,
			    const struct ufs_version *plain,
			    const struct ufs_version *wanted);
