/*
 * Where multipart uploads lie, and finding them and their parts.
 *
 * An upload is a directory at the top of the mount that its key lies in, or of
 * the namespace: S3_UPLOAD_PREFIX and its id.  A part is a file in it, named by
 * its number in five digits.  Only the master is asked, never a storage, and no
 * permission is checked.
 */
#pragma once

#include "api/files/files.h"

#define S3_UPLOAD_PREFIX FILES_INTERNAL_PREFIX "parts-"

struct s3_scanned {
	char *path;
	const char *name; /* the end of `path` */
	struct attr attr;
};

/* Zeros, and `api`, `owner` and `done`. */
struct s3_scan {
	struct api *api;
	void *owner;
	/* Comes later.  With a failure, call.err has the sentence. */
	void (*done)(void *owner, int code);

	/* Those of one directory are in the order of their names. */
	struct s3_scanned *found;
	size_t n_found;

	/* private */
	struct cluster_call call;
	const char *prefix; /* of the names that are wanted */
	char **directories; /* that are to be listed; the last is first */
	size_t n_directories;
};

/* Finds the directories of all uploads. */
void s3_scan_uploads(struct s3_scan *scan);
/* Finds the parts in one of them; none if it has gone. */
void s3_scan_parts(struct s3_scan *scan, const char *directory);

/* Forgets what was found.  It may be used again. */
void s3_scan_close(struct s3_scan *scan);
