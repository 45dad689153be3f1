/* Finds the driver of a storage without opening the storage. */

#pragma once

#include "ufs/ufs.h"

extern const struct ufs_ops ufs_hub;

/* Returns the driver for the scheme of `uri`, or NULL if there is none. */
const struct ufs_ops *ufs_driver_for(const char *uri);

/* Whether `uri` lies in or contains a file system image whose times may be
 * fixed. Another image at that path could have the same versions.  Blocks on
 * it. */
bool ufs_local_may_be_image(const char *uri);

enum { UFS_ROOT_RECORD_BYTES = 8192 };

/* Writes the text that later instances of this file:// storage should get as
 * ufs_env.root_record, which may be empty.  A root that cannot be unmounted
 * gets one only with `always`.  Any thread; does not block. */
void ufs_local_root_record(struct ufs *u, bool always,
			   char out[UFS_ROOT_RECORD_BYTES]);
