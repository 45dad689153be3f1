/*
 * The object that CopyObject and UploadPartCopy take their bytes from.
 */
#pragma once

#include "api/s3/write.h"

/* The state of these operations begins with one. */
struct s3_copy {
	struct s3_write w;
	const struct files_found *source;
	struct s3_meta source_meta;

	/* private */
	struct s3_place place;
	api_request_fn done;
};

/* Finds what x-amz-copy-source names, if the user may read it and the fields
 * x-amz-copy-source-if-* hold. */
void s3_copy_find_source(struct s3_copy *c, api_request_fn done);

/* Answers with the ETag, time and checksum of the copy, which has w.meta. */
void s3_copy_answer(struct s3_copy *c, const struct attr *copy,
		    const char *root);
