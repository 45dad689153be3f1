/* ListObjects and ListObjectsV2.  A continuation token is the last key. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "api.h"

enum { KEYS_MAX = 1000 };

struct listing {
	FILE *xml;
	bool url_encoded;
	size_t key_at;               /* where the key starts in a name */
	char prefix[NAME_MAX_BYTES]; /* with the bucket */
	const char *delimiter;
	char last[NAME_MAX_BYTES]; /* the last name or common prefix listed */
};

void xml_text(FILE *xml, const char *tag, const char *text)
{
	fprintf(xml, "<%s>", tag);
	for (; *text; text++) {
		if (strchr("<>&", *text))
			fprintf(xml, "&#%d;", *text);
		else
			putc_unlocked(*text, xml);
	}
	fprintf(xml, "</%s>", tag);
}

void xml_version(FILE *xml, const struct object *o)
{
	char date[32];
	struct tm tm;

	strftime(date, sizeof(date), "%FT%T.000Z", gmtime_r(&o->modified, &tm));
	fprintf(xml, "<LastModified>%s</LastModified><ETag>\"%s\"</ETag>", date,
		o->etag);
}

static void listing_key(const struct listing *l, const char *tag,
			const char *key)
{
	if (!l->url_encoded) {
		xml_text(l->xml, tag, key);
		return;
	}
	fprintf(l->xml, "<%s>", tag);
	for (; *key; key++) {
		if (isalnum((unsigned char)*key) || strchr("/._-", *key))
			putc_unlocked(*key, l->xml);
		else
			fprintf(l->xml, "%%%02X", (unsigned char)*key);
	}
	fprintf(l->xml, "</%s>", tag);
}

/* If `name` belongs to a common prefix, shortens it to that prefix. */
static bool listing_roll_up(const struct listing *l, char *name)
{
	size_t n = strlen(l->prefix);
	char *at;

	if (!*l->delimiter || strncmp(name, l->prefix, n) != 0)
		return false;
	at = strstr(name + n, l->delimiter);
	if (at)
		at[strlen(l->delimiter)] = 0;
	return at;
}

/* The position after `last`, or after all names in it if it is a prefix. */
static size_t listing_next(const struct listing *l, bool is_prefix)
{
	char bound[NAME_MAX_BYTES + 1];

	/* No key in UTF-8 has the byte 0xff. */
	snprintf(bound, sizeof(bound), "%s%c", l->last, is_prefix ? 0xff : 1);
	return objects_seek(bound);
}

/* Writes one entry, and returns the position of the next one. */
static size_t listing_entry(struct listing *l, const struct object *o,
			    size_t position)
{
	snprintf(l->last, sizeof(l->last), "%s", o->name);
	if (listing_roll_up(l, l->last)) {
		fputs("<CommonPrefixes>", l->xml);
		listing_key(l, "Prefix", l->last + l->key_at);
		fputs("</CommonPrefixes>", l->xml);
		return listing_next(l, true);
	}
	fputs("<Contents>", l->xml);
	listing_key(l, "Key", o->name + l->key_at);
	xml_version(l->xml, o);
	fprintf(l->xml,
		"<Size>%ju</Size><StorageClass>STANDARD</StorageClass>"
		"</Contents>",
		(uintmax_t)o->size);
	return position + 1;
}

static const char *parameter_or(const struct request *q, const char *name,
				const char *otherwise)
{
	const char *value = request_parameter(q, name);

	return value && *value ? value : otherwise;
}

static size_t listing_start(struct listing *l, const struct request *q)
{
	const char *after = parameter_or(q, "marker", "");
	size_t first = objects_seek(l->prefix), next;

	after = parameter_or(q, "start-after", after);
	after = parameter_or(q, "continuation-token", after);
	if (!*after)
		return first;
	snprintf(l->last, sizeof(l->last), "%s/%s", q->name, after);
	next = listing_next(l, listing_roll_up(l, l->last));
	return next > first ? next : first;
}

size_t listing_write(const struct request *q, FILE *xml)
{
	struct listing l = {
		.xml = xml,
		.url_encoded = request_parameter(q, "encoding-type"),
		.key_at = strlen(q->name) + 1,
		.delimiter = parameter_or(q, "delimiter", ""),
	};
	size_t most = strtoul(parameter_or(q, "max-keys", "1000"), NULL, 10);
	const struct object *o;
	size_t at, n = 0;
	bool truncated;

	most = most < KEYS_MAX ? most : KEYS_MAX;
	snprintf(l.prefix, sizeof(l.prefix), "%s/%s", q->name,
		 parameter_or(q, "prefix", ""));
	fputs("<ListBucketResult>", xml);
	xml_text(xml, "Name", q->name);
	listing_key(&l, "Prefix", l.prefix + l.key_at);
	if (*l.delimiter)
		listing_key(&l, "Delimiter", l.delimiter);
	if (l.url_encoded)
		xml_text(xml, "EncodingType", "url");
	at = listing_start(&l, q);
	for (; (o = objects_at(at, l.prefix)) && n < most; n++)
		at = listing_entry(&l, o, at);
	truncated = o && n;
	fprintf(xml, "<MaxKeys>%zu</MaxKeys>", most);
	xml_text(xml, "IsTruncated", truncated ? "true" : "false");
	if (request_parameter(q, "list-type")) {
		fprintf(xml, "<KeyCount>%zu</KeyCount>", n);
		if (truncated)
			xml_text(xml, "NextContinuationToken",
				 l.last + l.key_at);
	} else if (truncated) {
		listing_key(&l, "NextMarker", l.last + l.key_at);
	}
	fputs("</ListBucketResult>", xml);
	return n;
}
