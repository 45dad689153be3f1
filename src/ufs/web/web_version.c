/*
 * Encodes and compares the versions of files on a web server.
 *
 * A version is the text "SIZE,URL,TIME,TAG", where URL and TAG are digests.  A
 * field is empty if it is unknown, or if http.version excludes it.
 */
#include "ufs/web/web_version.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

enum { SIZE, URL, TIME, TAG, N_PARTS };

static void digest(char to[WEB_DIGEST_LEN + 1], const char *text, size_t len)
{
	unsigned char sum[SHA256_DIGEST_LENGTH];
	size_t i;

	SHA256((const unsigned char *)text, len, sum);
	for (i = 0; i < WEB_DIGEST_LEN; i++)
		to[i] = "0123456789abcdef"[sum[i] & 15];
	to[i] = '\0';
}

void web_attrs_set(struct web_attrs *f, int64_t size, int64_t mtime_s,
		   const char *etag)
{
	char plain[40];
	size_t len;

	*f = (struct web_attrs){ .size = size, .mtime_s = mtime_s };
	f->weak = strncmp(etag, "W/", 2) == 0;
	etag += f->weak ? 2 : 0;
	etag += etag[0] == '"';
	len = strlen(etag);
	len -= len && etag[len - 1] == '"';
	/* Ignore nginx's ETag: it only repeats the time and the size, and
	 * nginx's listings report those two without the ETag. */
	snprintf(plain, sizeof(plain), "%" PRIx64 "-%" PRIx64,
		 (uint64_t)mtime_s, (uint64_t)size);
	if (len && (len != strlen(plain) || memcmp(etag, plain, len) != 0))
		digest(f->tag, etag, len);
}

void web_attrs_stat(const struct web_attrs *f, enum web_trust trust,
		    const char *url, struct ufs_stat *st)
{
	char place[WEB_DIGEST_LEN + 1] = "", time[24] = "";

	if (url)
		digest(place, url, strlen(url));
	if (trust != WEB_BY_SIZE && f->mtime_s >= 0)
		snprintf(time, sizeof(time), "%" PRIi64, f->mtime_s);
	ufs_stat_file(st, (uint64_t)f->size, f->mtime_s);
	st->version.len =
		(uint8_t)snprintf(st->version.bytes, sizeof(st->version.bytes),
				  "%" PRIi64 ",%s,%s,%s", f->size, place, time,
				  trust == WEB_BY_ETAG ? f->tag : "");
}

struct version_fields {
	char text[sizeof(struct ufs_version)];
	const char *at[N_PARTS];
};

static void version_split(struct version_fields *p, const struct ufs_version *v)
{
	char *rest = p->text;
	size_t i;

	snprintf(p->text, sizeof(p->text), "%.*s", (int)v->len, v->bytes);
	for (i = 0; i < N_PARTS; i++)
		p->at[i] = rest ? strsep(&rest, ",") : "";
}

enum web_match web_version_match(const struct ufs_version *v,
				 const struct web_attrs *f,
				 enum web_trust trust, const char *url,
				 int64_t now_s)
{
	struct version_fields wanted, got;
	struct ufs_stat st;
	bool same[N_PARTS], tagged;
	size_t i;

	web_attrs_stat(f, WEB_BY_ETAG, url, &st);
	version_split(&wanted, v);
	version_split(&got, &st.version);
	for (i = 0; i < N_PARTS; i++)
		same[i] = strcmp(wanted.at[i], got.at[i]) == 0;
	tagged = wanted.at[TAG][0] && trust == WEB_BY_ETAG;
	if (!same[SIZE] || !same[URL] || (tagged && !same[TAG]))
		return WEB_OTHER;
	if (trust == WEB_BY_SIZE)
		return WEB_SAME;
	if (same[TIME] && f->mtime_s >= 0)
		return now_s - f->mtime_s < WEB_SETTLE_S ? WEB_YOUNG : WEB_SAME;
	if (tagged && !f->weak)
		return WEB_SAME; /* The ETag does not depend on the time. */
	if (!same[TIME] || (trust == WEB_BY_ETAG && !same[TAG]))
		return WEB_OTHER;
	return WEB_UNKNOWABLE;
}

bool web_version_is_at(const struct ufs_version *v, const char *url)
{
	char place[WEB_DIGEST_LEN + 1];
	struct version_fields parts;

	version_split(&parts, v);
	digest(place, url, strlen(url));
	return strcmp(parts.at[URL], place) == 0;
}
