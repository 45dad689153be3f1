/*
 * The state of the S3 gateway, and the mapping of buckets to directories.
 *
 * Each mount is a bucket: /a is `a`, /a/b is `a.b`, and / is `root`.  Every
 * other top-level directory is a bucket too.  If names collide, a mount wins
 * over a directory, and an older mount over a newer one.
 */
#pragma once

#include "api/s3/s3.h"

struct s3_mount {
	char *bucket, *path;
	uint32_t id;
};

/* Each loop has its own. */
struct s3_gateway {
	struct api *api;
	const char *domain; /* for virtual-hosted requests; "": disabled */
	uint64_t requests;  /* next request ID; starts at a random value */

	/* Each signer caches the last signing key that it derived.  A user's
	 * signer is chosen by a hash of the access key.  NULL until first
	 * use. */
	struct s3_signer *signers[64];

	/* The mounts, oldest first, as fetched from the master at
	 * `mounts_ms`. */
	struct s3_mount *mounts;
	size_t n_mounts;
	uint64_t mounts_ms;
};

/* location.c */

/* Replaces the cached mounts with the master's reply to client_mounts(). */
void s3_mounts_update(struct s3_gateway *f, const struct mounts_reply *reply);
/* Returns the cached mount for a bucket name, or NULL. */
const struct s3_mount *s3_mount_of(const struct s3_gateway *f,
				   const char *bucket);

/* Checks that the first `len` bytes of `key` are valid path components, with an
 * optional trailing slash.  Returns 0 or the result of s3_refuse(). */
int s3_check_key(struct s3_request *s, const char *key, size_t len);
/* Returns the path for the first `len` bytes of a key in the bucket of
 * `location`. The caller frees it. */
char *s3_path_of(const struct s3_location *location, const char *key,
		 size_t len);
