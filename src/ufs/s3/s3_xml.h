/*
 * What an S3 server answers in XML: a page of ListObjects, of either version,
 * or of ListObjectVersions; the bucket's versioning state; or an error.
 *
 * A push parser: bytes go in as they arrive.  Names come out decoded if the
 * server says that it encoded them; nothing is judged here, but that a name
 * with a NUL is none.  Characters that XML forbids are taken all the same.
 * Elements that are not known are skipped, document types refused, texts
 * bounded.
 *
 * Source: ListObjectsV2 and "Error responses" of the S3 API reference.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "ufs/http/keys.h"

/* All may be "". */
struct s3_error {
	char code[64];
	char message[256];
	char region[32];
	bool silent; /* to a HEAD: it could not say more than its status */
};

enum s3_root {
	S3_ROOT_NONE,
	S3_ROOT_LISTING,
	S3_ROOT_VERSIONING,
	S3_ROOT_ERROR,
	S3_ROOT_OTHER,
};

enum s3_versioning {
	S3_VERSIONING_NEVER,
	S3_VERSIONING_ENABLED,
	S3_VERSIONING_PARTIAL, /* suspended, or MinIO excludes some prefixes */
};

struct s3_xml;

struct s3_xml *s3_xml_new(void);
void s3_xml_free(struct s3_xml *x);
/* Forgets what it has; ready for the next answer. */
void s3_xml_reset(struct s3_xml *x);

/* Whether it began as a listing, however it went on. */
bool s3_xml_is_listing(const struct s3_xml *x);

/* 0 or -EBADMSG, once and for all. */
int s3_xml_feed(struct s3_xml *x, const void *data, size_t len);
/* Once, after the last byte: what it was; S3_ROOT_NONE if it was not whole. */
enum s3_root s3_xml_finish(struct s3_xml *x);

/* The parser's, until s3_xml_reset().  A listing of versions has no delete
 * markers.  Its `next` is "KEY/ID", with both parts percent-encoded. */
const struct keys_listing *s3_xml_listing(const struct s3_xml *x);
const struct s3_error *s3_xml_error(const struct s3_xml *x);
enum s3_versioning s3_xml_versioning(const struct s3_xml *x);
