/*
 * The storages that speak S3, and in what each differs from Amazon's.
 *
 * A dialect only gives defaults: options of the mount go before it, and what a
 * storage shows in its answers is still learned (s3_adapt.h).  Asks nobody.
 *
 * doc/under-storage.md has the same table, and says what was tested how.
 */
#pragma once

#include <stdbool.h>

/* The names of environment variables. */
struct s3_key_variables {
	const char *id, *secret, *token;
};

struct s3_dialect {
	const char *name;   /* the value of s3.dialect, and mostly a scheme */
	const char *domain; /* of the vendor's hosts; NULL: anybody runs it */
	/* The vendor's host is this, the region, a dot and the domain. */
	const char *before_region;
	const char *host;    /* the vendor's only one */
	const char *region;  /* the only one that there is */
	const char *example; /* the option that says where a bucket is */
	/* With these the vendor has keys of its own, and is shown none that
	 * lie in Amazon's places. */
	struct s3_key_variables variables;
	bool bucket_in_host;   /* it refuses the bucket in the path */
	bool list_v1;          /* not all of its buckets know ListObjectsV2 */
	bool list_unencoded;   /* with encoding-type its markers do not work */
	bool no_checksum_mode; /* it tells its checksums unasked, or has none */
	/* It decompresses what it stores with Content-Encoding: gzip, unless a
	 * request accepts that. */
	bool decompresses;
	bool copies_whole; /* It copies no parts, but objects of any size. */
	bool no_part_conditions; /* UploadPartCopy takes no source condition. */
};

/* Amazon's, which is also that of all servers that are not known. */
extern const struct s3_dialect *const s3_dialect_default;

/* The schemes beside "s3", NULL-terminated. */
extern const char *const s3_dialect_schemes[];
#define S3_DIALECT_NAMES "s3, oss, cos, obs, r2, gcs, minio or rgw"

/* By its name or one of its schemes; NULL: there is none. */
const struct s3_dialect *s3_dialect_named(const char *name);
/* By the domain of "HOST[:PORT]"; else the default. */
const struct s3_dialect *s3_dialect_of_host(const char *host);

/* The vendor's host of `region`, which may be NULL, and the region of a host.
 * Each is the caller's, or NULL if it cannot be told. */
char *s3_dialect_host(const struct s3_dialect *d, const char *region);
char *s3_dialect_region(const struct s3_dialect *d, const char *host);
