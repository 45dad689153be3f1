/*
 * Describes the S3-compatible services ("dialects"), and how each differs from
 * Amazon S3.
 *
 * A dialect only provides defaults.  Mount options override them, and the
 * driver still adapts to the server's responses (s3_adapt.h).  No function here
 * sends a request.
 *
 * doc/storage/s3-compatible.md lists the defaults.
 */
#pragma once

/* The names of the environment variables that hold credentials. */
struct s3_key_variables {
	const char *id, *secret, *token;
};

struct s3_dialect {
	const char *name;   /* the value of s3.dialect; usually also a scheme */
	const char *domain; /* of the vendor's hosts; NULL if self-hosted */
	/* The vendor's host name is this prefix, the region, a dot and the
	 * domain. */
	const char *before_region;
	const char *host;    /* set if the vendor has only one host */
	const char *region;  /* set if the vendor has only one region */
	const char *example; /* example of the option that locates a bucket */
	/* If set, the vendor has its own credential variables, and credentials
	 * from the default AWS locations are never sent to it. */
	struct s3_key_variables variables;
	bool bucket_in_host;   /* rejects path-style requests */
	bool list_v1;          /* some buckets do not support ListObjectsV2 */
	bool list_unencoded;   /* markers do not work with encoding-type */
	bool no_checksum_mode; /* sends checksums by default, or has none */
	/* The service decompresses objects stored with Content-Encoding: gzip,
	 * unless the request accepts gzip. */
	bool decompresses;
	/* No UploadPartCopy, but copies objects of any size. */
	bool copies_whole;
	bool no_part_conditions; /* UploadPartCopy takes no source condition. */
	bool safe_etags;         /* Each new content gets a new ETag. */
	bool exact_conditions;   /* Each 412 is true. */
	bool equal_parts; /* All parts but the last must have the same size. */
};

/* Amazon's dialect, which is also used for unknown servers. */
extern const struct s3_dialect *const s3_dialect_default;

/* The URI schemes other than "s3", NULL-terminated. */
extern const char *const s3_dialect_schemes[];
#define S3_DIALECT_NAMES "s3, oss, cos, obs, r2, gcs, minio or rgw"

/* Returns the dialect with this name or scheme, or NULL. */
const struct s3_dialect *s3_dialect_named(const char *name);
/* Returns the dialect for the domain of "HOST[:PORT]", or the default. */
const struct s3_dialect *s3_dialect_of_host(const char *host);

/* Return the vendor's host for `region` (which may be NULL), and the region of
 * a host.  The caller frees the result, which is NULL if it cannot be
 * derived. */
char *s3_dialect_host(const struct s3_dialect *d, const char *region);
char *s3_dialect_region(const struct s3_dialect *d, const char *host);
