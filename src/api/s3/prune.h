/*
 * Removes the directories that become empty when an S3 key is deleted.
 *
 * In S3, a prefix disappears with its last key.  The gateway therefore removes
 * empty parent directories, up to but excluding the bucket's directory.
 *
 * A directory is kept if it has state that writing a new key would not restore:
 * extended attributes (as after a PUT of the directory) other than inherited
 * ACLs, a policy such as a pin, or a non-default owner or mode.
 */
#pragma once

#include "api/s3/write.h"

/* The first member of the state of an operation that prunes. */
struct s3_prune {
	struct s3_gateway_write w;

	/* private */
	const char *path; /* the directory being examined */
	const struct files_found *found;
	unsigned char *acl; /* a copy of its parent's default ACL */
	size_t acl_len;
	api_request_fn done;
};

/* Prunes the parents of `path`, which was just removed.  `done` always gets 0;
 * a directory that cannot be removed is kept. */
void s3_prune(struct s3_prune *p, const char *path, api_request_fn done);
