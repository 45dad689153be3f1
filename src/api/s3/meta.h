/*
 * Stores the S3 metadata of an object (content type, user metadata, ETag, tags
 * and so on) as fields with lower-case header names.
 *
 * All fields are kept in one extended attribute, which also records the file
 * version that they describe.  It is ignored for any other version, such as one
 * written through a mountpoint.  The version of a directory never changes.
 */
#pragma once

#include "api/s3/s3.h"

#define S3_META_XATTR "trusted.acached.s3"

/* GET returns Content-Type, the related standard headers and x-amz-meta-*
 * unchanged.  It returns x-amz-checksum-* (including -type) only on request.
 * The following fields are internal. */
#define S3_META_ETAG "etag" /* without its quotes */
#define S3_META_TAGS "tags" /* in x-amz-tagging format: "a=1&b=%20" */
/* The part lengths of a multipart object, in order.  A run of equal lengths is
 * written as LENGTHxCOUNT: "8388608x12,517".  If the checksum is composite, a
 * semicolon and the comma-separated part checksums may follow. */
#define S3_META_PARTS "parts"

/* A list of fields, whose memory belongs to the request.  Zero-initialized
 * means empty.  A copy of the struct shares the fields. */
struct s3_meta {
	struct s3_field {
		struct s3_field *next;
		const char *name, *value;
	} *first;
};

const char *s3_meta_get(const struct s3_meta *m, const char *name);
/* Copies `name` and `value`.  A NULL `value` removes the field. */
void s3_meta_set(struct s3_request *s, struct s3_meta *m, const char *name,
		 const char *value);

/* Whether `name` is content-type, a related standard header, or
 * x-amz-meta-*. */
bool s3_meta_is_header(const char *name);

/* Adds the request's headers for which s3_meta_is_header() is true, without the
 * aws-chunked content encoding.  Returns 0 or the result of s3_refuse(). */
int s3_meta_of_request(struct s3_request *s, struct s3_meta *m);

/* Loads the metadata of a file version into *m; it may be empty. */
void s3_meta_load(struct s3_request *s, const struct attr *attr,
		  struct s3_meta *m, api_request_fn done);

/* Serializes `m` as the extended attribute for `version`.  The result is valid
 * as long as the request. */
struct xattr s3_meta_pack(struct s3_request *s, const struct s3_meta *m,
			  const struct attr *version);

/* An ETag, including its quotes.  For a version without S3_META_ETAG, it is
 * derived from the version ID and ends in "-1", so that clients do not mistake
 * it for an MD5. */
struct s3_etag {
	char text[48];
};
struct s3_etag s3_etag(const struct s3_meta *m, const struct attr *attr);
/* Like s3_etag(), but from the extended attributes, which may be NULL. */
struct s3_etag s3_etag_in(const schema_xattr_array *xattrs,
			  const struct attr *attr);
