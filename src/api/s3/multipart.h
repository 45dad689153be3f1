/*
 * State and helpers that the S3 multipart upload operations share.
 *
 * An upload is stored entirely in the namespace, as a directory with one file
 * per part (scan.h).  Any gateway process can therefore serve any of its
 * requests, and a restart loses nothing.  The S3 metadata of the upload's
 * directory is called its record.  It contains the fields below, plus the
 * metadata of the future object.
 */
#pragma once

#include "api/s3/copy_source.h"
#include "api/s3/scan.h"

#define S3_RECORD_PREFIX "upload-"
/* The object's path, percent-encoded. */
#define S3_RECORD_PATH      S3_RECORD_PREFIX "path"
#define S3_RECORD_USER      S3_RECORD_PREFIX "user"    /* user name */
#define S3_RECORD_PRIVATE   S3_RECORD_PREFIX "private" /* a flag */
#define S3_RECORD_ALGORITHM S3_RECORD_PREFIX "algorithm"
#define S3_RECORD_TYPE      S3_RECORD_PREFIX "type" /* checksum type */
/* The id of the worker that should get all parts, or 0. */
#define S3_RECORD_WORKER S3_RECORD_PREFIX "worker"

enum { S3_PARTS_MAX = 10000 };

/* The first member of the state of each multipart operation. */
struct s3_multipart {
	struct s3_copy copy;
	const char *id, *directory;
	struct s3_meta record;
	enum s3_algorithm algorithm; /* from the record */
	uint32_t uid;                /* the user who created the upload */

	struct s3_scan scan;
	struct s3_meta *metas; /* one for each of scan.found */

	/* private */
	api_request_fn done;
	size_t loaded, load_end; /* progress in `metas` */
};

void *s3_multipart_begin(struct s3_request *s, size_t size);

/* Finds the upload that the request names.  Fails with NoSuchUpload if it is
 * for another key, or if it belongs to another user and the caller is not uid
 * 0. */
void s3_multipart_find(struct s3_multipart *m, api_request_fn done);

/* Whether the request's user may see and abort the upload with this record. */
bool s3_multipart_is_for(const struct api_request *req,
			 const struct s3_meta *record);

/* Returns the object's path, valid as long as the request, or "" if `record` is
 * not an upload record. */
const char *s3_multipart_path(struct api_request *req,
			      const struct s3_meta *record);

/* The creation time encoded in an upload ID, in nanoseconds since 1970. */
uint64_t s3_multipart_began(const char *id);

/* Fills m->scan with the parts of the upload that s3_multipart_find() found or,
 * if it was not called, with all uploads. */
void s3_multipart_scan(struct s3_multipart *m, api_request_fn done);

/* Loads m->metas for the indexes from `first` up to, but excluding, `end`. */
void s3_multipart_load(struct s3_multipart *m, size_t first, size_t end,
		       api_request_fn done);

/* Returns the part number of a scanned file, or 0 if it is not a part. */
unsigned s3_part_number(const struct s3_scanned *part);

/* Removes the upload that s3_multipart_find() found, with its parts. */
void s3_multipart_remove(struct s3_multipart *m, api_request_fn done);
