/*
 * Parses and checks the x-goog-* response headers of a download from Google
 * Cloud Storage.
 */
#include "ufs/gcs/gcs_media.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "ufs/gcs/gcs_json.h"

void gcs_media_clear(struct gcs_media *m)
{
	*m = (struct gcs_media){ .generation = -1,
				 .stored_length = -1,
				 .crc32c = -1 };
}

/* The value is "crc32c=n03x6A==,md5=...", or each hash has its own header. */
static void take_hashes(struct gcs_media *m, const char *value)
{
	const char *text = strstr(value, "crc32c=");
	unsigned char b[6];

	if (!text)
		return;
	text += strlen("crc32c=");
	if (strcspn(text, "=") == 6 && strcspn(text, ", ") == 8 &&
	    EVP_DecodeBlock(b, (const unsigned char *)text, 8) == 6)
		m->crc32c = (int64_t)b[0] << 24 | b[1] << 16 | b[2] << 8 | b[3];
}

void gcs_media_take(struct gcs_media *m, const char *name, const char *value)
{
	if (strcasecmp(name, "x-goog-generation") == 0) {
		m->generation = gcs_number(value);
	} else if (strcasecmp(name, "x-goog-hash") == 0) {
		take_hashes(m, value);
	} else if (strcasecmp(name, "x-goog-stored-content-length") == 0) {
		m->stored_length = gcs_number(value);
	} else if (strcasecmp(name, "x-goog-stored-content-encoding") == 0) {
		m->has_encoding = true;
		m->stored_gzip = strcasecmp(value, "gzip") == 0;
	} else if (strcasecmp(name, "Content-Encoding") == 0) {
		m->sent_gzip = strcasecmp(value, "gzip") == 0;
	}
}

int gcs_media_complete(const struct gcs_media *m, struct http_answer *a,
		       struct err *err)
{
	if (m->generation < 0)
		return err_set(err, -EIO,
			       "the response has no object generation; check "
			       "gs.endpoint");
	if (m->has_encoding && m->stored_gzip != m->sent_gzip)
		return err_set(err, -EIO,
			       "the object was %s in transit; check the "
			       "proxies in front of the storage",
			       m->sent_gzip ? "compressed" : "decompressed");
	snprintf(a->etag, sizeof(a->etag), "%" PRIi64, m->generation);
	if (a->status == 200 && a->length < 0)
		a->length = m->stored_length;
	return 0;
}
