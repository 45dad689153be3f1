/*
 * In S3 a prefix ends with its last key.  So the directories above a key that
 * was removed go too, as far as they have become empty, and up to the bucket's.
 *
 * A directory stays if somebody has said something of it that the next key
 * would not bring back: it has extended attributes, as one has that was PUT; a
 * rule, such as a pin; or an owner or permissions of its own.
 */
#pragma once

#include "api/s3/write.h"

/* The state of an operation that prunes begins with one. */
struct s3_prune {
	struct s3_write w;

	/* private */
	const char *path; /* of the directory whose turn it is */
	const struct files_found *found;
	api_request_fn done;
};

/* `path` has gone.  `done` always gets 0: what cannot be removed stays. */
void s3_prune(struct s3_prune *p, const char *path, api_request_fn done);
