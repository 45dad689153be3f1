/*
 * Resolves the source object of the S3 operations CopyObject and
 * UploadPartCopy.
 */
#pragma once

#include "api/s3/write.h"

/* The first member of the state of both operations. */
struct s3_copy {
	struct s3_gateway_write w;
	const struct files_found *source;
	struct s3_meta source_meta;

	/* private */
	struct s3_location location;
	api_request_fn done;
};

/* Looks up x-amz-copy-source.  Fails unless the user may read it and the
 * x-amz-copy-source-if-* conditions are met. */
void s3_copy_find_source(struct s3_copy *c, api_request_fn done);

/* Responds with the ETag, time and checksum of `copy`, whose metadata is
 * c->w.meta. */
void s3_copy_respond(struct s3_copy *c, const struct attr *copy,
		     const char *root);
