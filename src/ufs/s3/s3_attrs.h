/*
 * Stores owner, mode and mtime in S3 object metadata, compatibly with s3fs and
 * rclone: x-amz-meta-uid, -gid, -mode and -mtime.  The time is in seconds, with
 * a fraction.  The mode includes the type bits, and is decimal for s3fs and
 * octal for rclone.
 *
 * Listings do not include metadata.  To make stat and list agree, a mount with
 * s3.metadata wraps the plain driver, and follows each result with a HEAD of
 * every file in it.
 */
#pragma once

#include "ufs/s3/s3_call.h"

#define S3_METADATA "x-amz-meta-"

/* Adds the metadata headers for `st` to a request.  Returns whether it did. */
bool s3_attrs_add(struct http_step *s, enum s3_metadata format,
		  const struct ufs_stat *st);

/* The operations for a mount with s3.metadata.  ufs_s3 opens the mount. */
extern const struct ufs_ops s3_with_attrs;
