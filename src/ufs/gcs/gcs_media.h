/*
 * Collects the generation, length, checksum and encoding from the response
 * headers of a Google Cloud Storage download, and checks that the body is sent
 * exactly as it is stored.
 */
#pragma once

#include "base/err.h"
#include "ufs/http/http_answer.h"

struct gcs_media {
	int64_t generation, stored_length; /* -1 if not reported */
	int64_t crc32c; /* of the whole stored object; -1 if not reported */
	bool has_encoding, stored_gzip, sent_gzip;
};

/* Resets `m` before a new response. */
void gcs_media_clear(struct gcs_media *m);
void gcs_media_take(struct gcs_media *m, const char *name, const char *value);

/* Replaces the ETag in `a` with the generation, because the ETag also changes
 * with the metadata, and sets the length of a chunked response.  Returns -EIO
 * if there is no generation, or if the body was compressed or decompressed in
 * transit. */
int gcs_media_complete(const struct gcs_media *m, struct http_answer *a,
		       struct err *err) MUST_CHECK;
