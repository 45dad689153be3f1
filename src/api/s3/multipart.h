/*
 * What the operations of multipart uploads share.
 *
 * All of an upload is in the namespace (scan.h), so any process serves any of
 * its requests, and none loses it.  Its directory has a record as metadata:
 * the fields below, and those that the object will have.
 */
#pragma once

#include "api/s3/scan.h"
#include "api/s3/source.h"

#define S3_RECORD_PREFIX    "upload-"
#define S3_RECORD_PATH      S3_RECORD_PREFIX "path" /* of the object, encoded */
#define S3_RECORD_USER      S3_RECORD_PREFIX "user" /* by name */
#define S3_RECORD_PRIVATE   S3_RECORD_PREFIX "private" /* if it is there */
#define S3_RECORD_ALGORITHM S3_RECORD_PREFIX "algorithm"
#define S3_RECORD_TYPE      S3_RECORD_PREFIX "type" /* of the checksum */

enum { S3_PARTS_MAX = 10000 };

/* The state of these operations begins with one. */
struct s3_multipart {
	struct s3_copy copy;
	const char *id, *directory;
	struct s3_meta record;
	enum s3_algorithm algorithm; /* that the record names */
	uint32_t uid;                /* who has begun it */

	struct s3_scan scan;
	struct s3_meta *metas; /* one for each of scan.found */

	/* private */
	api_request_fn done;
	size_t loaded, load_end; /* of `metas` */
};

void *s3_multipart_begin(struct s3_request *s, size_t size);

/* Finds the upload that the request names.  NoSuchUpload if it is of another
 * key, or of another user and the visit's is not uid 0. */
void s3_multipart_find(struct s3_multipart *m, api_request_fn done);

/* Whether the visit's user may see and abort the upload of that record. */
bool s3_multipart_is_for(const struct api_request *req,
			 const struct s3_meta *record);

/* The path of the object; it lives with the visit.  "": it is no record. */
const char *s3_multipart_path(struct api_request *req,
			      const struct s3_meta *record);

/* When the upload of an id began, in nanoseconds since 1970. */
uint64_t s3_multipart_began(const char *id);

/* Fills m->scan with the parts of the upload that was found; else with all
 * uploads. */
void s3_multipart_scan(struct s3_multipart *m, api_request_fn done);

/* Loads m->metas from `first` up to before `end`. */
void s3_multipart_load(struct s3_multipart *m, size_t first, size_t end,
		       api_request_fn done);

/* The number of what a scan has found; 0: it is no part. */
unsigned s3_part_number(const struct s3_scanned *part);

/* Removes the upload that was found, with its parts. */
void s3_multipart_remove(struct s3_multipart *m, api_request_fn done);
