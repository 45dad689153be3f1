/*
 * Owner, mode and time in the metadata of objects, as s3fs and rclone keep
 * them: x-amz-meta-uid, -gid, -mode and -mtime.  The time is in seconds with a
 * fraction.  The mode has its type bits, and is decimal for s3fs, octal for
 * rclone.
 *
 * Listings do not have them.  So that stat and list agree, a mount with
 * s3.metadata is a storage around the plain one, which follows each answer with
 * a HEAD of each file in it.
 */
#pragma once

#include "ufs/s3/s3_call.h"

#define S3_METADATA "x-amz-meta-"

/* Returns whether it has added owner and mode. */
bool s3_attrs_add(struct http_step *s, enum s3_metadata whose,
		  const struct ufs_stat *st);

/* The operations of a mount with s3.metadata, which ufs_s3 has opened. */
extern const struct ufs_ops s3_with_attrs;
