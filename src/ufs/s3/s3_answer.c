/*
 * Parses the S3-specific headers of an HTTP response.
 */
#include "ufs/s3/s3_answer.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/defs.h"

static void set_checksum(char out[16], const char *value, size_t len)
{
	if (len < 16)
		snprintf(out, 16, "%.*s", (int)len, value);
}

/* Parses "crc32c=n03x6A==,md5=Ojk9c3dhfxgoKVVHYwFbHQ==".  Each hash may also
 * have its own header. */
static void take_google_hash(struct s3_answer *a, const char *value)
{
	static const char name[] = "crc32c=";
	const char *v = strstr(value, name);

	if (v) {
		v += strlen(name);
		set_checksum(a->crc32c, v, strcspn(v, ","));
	}
}

bool s3_answer_is_transient(const char *name)
{
	static const char pattern[] =
		"@(date|age|connection|keep-alive|proxy-*|content-length|"
		"transfer-encoding|set-cookie|cf-ray|*request?(-)id|*trace-id|"
		"x-amz-id-2|x-ratelimit-*|x-guploader-*)";

	return !strcasestr(name, "-meta-") &&
	       fnmatch(pattern, name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

#define HEX8  "[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define HEX32 HEX8 HEX8 HEX8 HEX8

/* Ceph's request IDs are "txNUMBER-TIME-ZONE", and MinIO's host ID is a
 * SHA-256. rclone has a fixed CORS header.  SeaweedFS marks only its objects.
 * Ceph's ETags are trusted, so `Server`, which a proxy may set, is no sign of
 * it.
 */
static void take_server(struct s3_answer *a, const char *name,
			const char *value)
{
	static const struct {
		const char *name, *pattern; /* A final hyphen marks a prefix. */
		enum s3_server server;
	} signs[] = {
		{ "Server", "*MinIO*", S3_SERVER_MINIO },
		{ "Server", "SeaweedFS*", S3_SERVER_SEAWEEDFS },
		{ "x-minio-", "*", S3_SERVER_MINIO },
		{ "x-amz-id-2", HEX32 HEX32, S3_SERVER_MINIO },
		{ "Seaweed-", "*", S3_SERVER_SEAWEEDFS },
		{ "x-rgw-object-type", "*", S3_SERVER_CEPH },
		{ "x-amz-request-id", "tx00000*-*-*", S3_SERVER_CEPH },
		{ "Access-Control-Allow-Headers",
		  "*x-amz-meta-from, x-amz-meta-private*", S3_SERVER_RCLONE },
	};

	for (size_t i = 0; !a->server_is_proven && i < ARRAY_SIZE(signs); i++) {
		const size_t len = strlen(signs[i].name);
		const bool is_prefix = signs[i].name[len - 1] == '-';

		if (strncasecmp(name, signs[i].name, len + !is_prefix) == 0 &&
		    fnmatch(signs[i].pattern, value, FNM_CASEFOLD) == 0) {
			a->server = signs[i].server;
			a->server_is_proven = strcasecmp(name, "Server") != 0;
		}
	}
}

bool s3_answer_hides_range(const struct http_answer *http)
{
	return http->status == 200 && http->range_from >= 0 &&
	       (http->range_from > 0 || http->range_to < http->range_size - 1);
}

void s3_answer_correct_status(const struct s3_answer *a,
			      struct http_answer *http)
{
	if (a->server == S3_SERVER_RCLONE && s3_answer_hides_range(http))
		http->status = 206;
	if (a->server == S3_SERVER_SEAWEEDFS && http->status == 200 &&
	    http->length == 0 && strcmp(http->etag, "\"\"") == 0)
		http->status = 404;
}

void s3_answer_take(struct s3_answer *a, const char *name, const char *value)
{
	take_server(a, name, value);
	if ((name[0] | 0x20) != 'x') /* fast path for standard headers */
		return;
	if (strcasecmp(name, "x-amz-bucket-region") == 0)
		snprintf(a->bucket_region, sizeof(a->bucket_region), "%s",
			 value);
	else if (strcasecmp(name, "x-amz-version-id") == 0)
		a->has_version_id = value[0] && strcmp(value, "null") != 0;
	else if (strcasecmp(name, "x-amz-checksum-crc32c") == 0)
		set_checksum(a->crc32c, value, strlen(value));
	else if (strcasecmp(name, "x-amz-checksum-crc32") == 0)
		set_checksum(a->crc32, value, strlen(value));
	else if (strcasecmp(name, "x-amz-checksum-crc64nvme") == 0)
		set_checksum(a->crc64nvme, value, strlen(value));
	else if (strcasecmp(name, "x-amz-checksum-type") == 0)
		a->of_parts = strcasecmp(value, "COMPOSITE") == 0;
	else if (strcasecmp(name, "x-amz-server-side-encryption") == 0)
		a->etag_no_md5 |= strncmp(value, "aws:kms", 7) == 0;
	else if (strcasecmp(name, "x-amz-server-side-encryption-"
				  "customer-algorithm") == 0)
		a->etag_no_md5 = true;
	else if (strcasecmp(name, "x-oss-hash-crc64ecma") == 0 ||
		 strcasecmp(name, "x-cos-hash-crc64ecma") == 0)
		snprintf(a->crc64ecma, sizeof(a->crc64ecma), "%s", value);
	else if (strcasecmp(name, "x-goog-hash") == 0)
		take_google_hash(a, value);
	else if (strcasecmp(name, "x-goog-stored-content-encoding") == 0)
		a->packed = strcasecmp(value, "gzip") == 0;
}
