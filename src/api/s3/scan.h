/*
 * Lists S3 multipart uploads and their parts in the namespace.
 *
 * An upload is a directory named S3_UPLOAD_PREFIX plus the upload ID.  It is in
 * the root of the mount that contains the key or, without a mount, in the root
 * of the namespace.  A part is a file in that directory, named by its
 * five-digit part number.
 *
 * A scan queries only the master, never a storage, and checks no permissions.
 */
#pragma once

#include "api/files/files.h"

#define S3_UPLOAD_PREFIX TEMP_NAME_RESERVED_PREFIX "parts-"

struct s3_scanned {
	char *path;
	const char *name; /* the last component of `path` */
	struct attr attr;
};

/* Zero-initialize it, then set `api`, `owner` and `done`. */
struct s3_scan {
	struct api *api;
	void *owner;
	/* Called asynchronously.  On failure, call.err holds the message. */
	void (*done)(void *owner, int code);

	/* Entries from the same directory are sorted by name. */
	struct s3_scanned *found;
	size_t n_found;

	/* private */
	struct cluster_call call;
	const char *prefix; /* only names with this prefix are collected */
	char **directories; /* a stack of directories still to list */
	size_t n_directories;
};

/* Finds the directories of all uploads. */
void s3_scan_uploads(struct s3_scan *scan);
/* Finds the parts in an upload's directory; none if it no longer exists. */
void s3_scan_parts(struct s3_scan *scan, const char *directory);

/* Frees the results.  The scan can then be reused. */
void s3_scan_close(struct s3_scan *scan);
