/*
 * What S3 knows of an object and a file system does not: header fields by their
 * names in small letters.
 *
 * They lie in one extended attribute, which names the version that they are of.
 * To any other version, such as one written through a mountpoint, it means
 * nothing.  A directory has one version for ever.
 */
#pragma once

#include "api/s3/s3.h"

#define S3_META_XATTR "trusted.acached.s3"

/*
 * Besides content-type and its kin and x-amz-meta-*, which GET gives back as
 * they are, there are these.  x-amz-checksum-* (with -type) are given to who
 * asks.
 */
#define S3_META_ETAG "etag" /* without its quotes */
#define S3_META_TAGS "tags" /* as x-amz-tagging has them: "a=1&b=%20" */
/* The lengths of the parts that it was made of, in order; a run of equal ones
 * as LENGTHxCOUNT: "8388608x12,517".  If the checksum is composite, a semicolon
 * and the checksums of the parts may follow, with commas between them. */
#define S3_META_PARTS "parts"

/* All of it lives with the visit.  Zeros are none; a copy shares its fields. */
struct s3_meta {
	struct s3_field {
		struct s3_field *next;
		const char *name, *value;
	} * first;
};

const char *s3_meta_get(const struct s3_meta *m, const char *name);
/* Both are copied.  A `value` of NULL takes the field away. */
void s3_meta_set(struct s3_request *s, struct s3_meta *m, const char *name,
		 const char *value);

/* Whether it is content-type, of its kin, or x-amz-meta-*. */
bool s3_meta_is_header(const char *name);

/* Adds content-type and its kin, less the coding aws-chunked, and x-amz-meta-*
 * of the request.  0, or a code of s3_refuse(). */
int s3_meta_of_request(struct s3_request *s, struct s3_meta *m);

/* Sets *m to that of a version, which may be none. */
void s3_meta_load(struct s3_request *s, const struct attr *attr,
		  struct s3_meta *m, api_request_fn done);

/* The attribute that gives `m` to a version; it lives with the visit. */
struct xattr s3_meta_pack(struct s3_request *s, const struct s3_meta *m,
			  const struct attr *version);

/* An ETag with its quotes.  That of a version without S3_META_ETAG is made of
 * its id and ends in "-1", so that nobody takes it for an MD5. */
struct s3_etag {
	char text[48];
};
struct s3_etag s3_etag(const struct s3_meta *m, const struct attr *attr);
/* The same from its extended attributes, which may be NULL. */
struct s3_etag s3_etag_in(const schema_xattr_array *xattrs,
			  const struct attr *attr);
