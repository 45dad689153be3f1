/*
 * The S3-specific headers of an HTTP response, in parsed form: Amazon's x-amz-*
 * (which other vendors send too), Google's x-goog-*, and the checksum headers
 * of Aliyun and Tencent.
 *
 * See GetObject and HeadObject in the S3 API reference, and "HTTP headers" in
 * Google Cloud Storage's XML API.
 */
#pragma once

#include "ufs/http/http_answer.h"

/* "Server: AmazonS3" proves nothing, since rclone sends it too. */
enum s3_server {
	S3_SERVER_OTHER,
	S3_SERVER_CEPH,
	S3_SERVER_MINIO,
	S3_SERVER_RCLONE,
	S3_SERVER_SEAWEEDFS,
};

/* Strings are "" if the header was absent. */
struct s3_answer {
	enum s3_server server;
	/* A header other than Server has shown it.  Proxies replace that one.
	 */
	bool server_is_proven;
	char bucket_region[32];
	/* Checksums of the object, in base64; "" if too long. */
	char crc32c[16], crc32[16], crc64nvme[16];
	char crc64ecma[24]; /* of the whole object, in decimal */
	/* The checksums are composite (of the parts' checksums). */
	bool of_parts;
	bool is_gzip;        /* Content-Encoding */
	bool has_version_id; /* other than "null" */
	bool packed;         /* Google stores the object gzip-compressed */
	bool etag_no_md5;    /* because of encryption, the ETag is not an MD5 */
};

/* Whether a header describes the request or its connection, not the object. */
bool s3_answer_is_transient(const char *name);

/* Parses one response header.  Ignores unknown headers. */
void s3_answer_take(struct s3_answer *a, const char *name, const char *value);

/* Whether the response has status 200, but only a part of the object. */
bool s3_answer_hides_range(const struct http_answer *http);
/* Call this after each header.  rclone always answers as above, which becomes
 * status 206.  In a versioned bucket, SeaweedFS shows a directory as an object
 * with an empty ETag, which becomes status 404. */
void s3_answer_correct_status(const struct s3_answer *a,
			      struct http_answer *http);
