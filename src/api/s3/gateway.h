/*
 * The state of the face of S3, and the buckets that it knows.
 *
 * Each mount is a bucket: /a is `a`, /a/b is `a.b`, and / is `root`.  So is
 * each other directory at the top.  Where two have one name, a mount has it
 * before a directory, and the older mount before the younger.
 */
#pragma once

#include "api/s3/s3.h"

struct s3_mount {
	char *bucket, *path;
	uint32_t id;
};

struct s3_gateway {
	struct api *api;
	const char *domain; /* of virtual hosts; "": there are none */
	uint64_t requests;  /* counted from a random number */

	/* Each keeps the key that it has derived last; a user has one of them
	 * by its access key.  NULL: not needed yet. */
	struct s3_signer *signers[64];

	/* As the master has told them at `mounts_ms`, the oldest first. */
	struct s3_mount *mounts;
	size_t n_mounts;
	uint64_t mounts_ms;
};

/* place.c */

/* Takes the master's answer to client_mounts(). */
void s3_mounts_learn(struct s3_gateway *f, const struct mounts_reply *reply);
/* NULL: no mount is known to be that bucket. */
const struct s3_mount *s3_mount_of(const struct s3_gateway *f,
				   const char *bucket);

/* 0, or a code of s3_refuse() if no path can have these names, which have
 * slashes between them and perhaps one at the end. */
int s3_check_key(struct s3_request *s, const char *key, size_t len);
/* The path of the first `len` bytes of a key of `place`'s bucket; to be freed.
 */
char *s3_path_of(const struct s3_place *place, const char *key, size_t len);
