/*
 * The S3 calls that the compared systems need.  Others get NotImplemented.
 *
 * Unlike in S3, no signature is checked, deleting a bucket deletes its objects,
 * and completing a multipart upload takes all of its parts.  Of the checksums,
 * only the CRC32C of a body is verified, and none is stored.
 *
 * PUT with the parameter generate=SIZE makes a large object without a body.
 *
 * An upload is an object called /ID/, and its parts are called /ID/NUMBER.  No
 * bucket has such a name.
 *
 * As in Amazon S3, a write or delete of a key overtakes its open uploads. Their
 * completion then changes nothing, and fails only if it is conditional.  Until
 * then, each upload has a *claim*: an object called //NAME, newline, ID.
 */
#include "api.h"

#include <endian.h>
#include <isa-l/crc.h>
#include <openssl/evp.h>
#include <strings.h>

#include "../control.h"

#define METADATA  "x-amz-meta-"
#define CRC_FIELD "x-amz-checksum-crc32c"

/* A response that is being written.  The handlers return its status. */
struct reply {
	const struct request *q;
	struct response *r;
	FILE *headers;
	FILE *xml;
};

static bool is_method(const struct request *q, const char *method)
{
	return strcmp(q->method, method) == 0;
}

static int api_error(struct reply *p, int status, const char *code)
{
	fprintf(p->xml, "<Error><Code>%s</Code><Message>%s</Message></Error>",
		code, code);
	return status;
}

static int api_not_implemented(struct reply *p)
{
	return api_error(p, 501, "NotImplemented");
}

static bool etag_matches(const char *wanted, const struct object *o)
{
	return o && (strcmp(wanted, "*") == 0 || strstr(wanted, o->etag));
}

/* Parses "bytes=FIRST-[LAST]" or "bytes=-COUNT".  False: it selects nothing. */
static bool range_parse(const char *range, uint64_t size, struct response *r)
{
	const char *first = strchr(range, '='), *dash = strchr(range, '-');
	uint64_t number, end = size;

	if (!first || !dash)
		return false;
	number = strtoull(dash + 1, NULL, 10);
	if (dash == first + 1) {
		r->offset = number < size ? size - number : 0;
	} else {
		r->offset = strtoull(first + 1, NULL, 10);
		if (dash[1] && number < size)
			end = number + 1;
	}
	if (r->offset >= end)
		return false;
	r->length = end - r->offset;
	return true;
}

static int api_get(struct reply *p)
{
	const char *match = request_header(p->q, "If-Match");
	const char *range = request_header(p->q, "Range");
	struct object *o = objects_find(p->q->name);
	struct response *r = p->r;
	char date[40];
	struct tm tm;

	if (!o)
		return api_error(p, 404, "NoSuchKey");
	if (match && !etag_matches(match, o))
		return api_error(p, 412, "PreconditionFailed");
	if (!range)
		r->length = o->size;
	else if (!range_parse(range, o->size, r))
		return api_error(p, 416, "InvalidRange");
	r->object = object_get(o);
	strftime(date, sizeof(date), "%a, %d %b %Y %T GMT",
		 gmtime_r(&o->modified, &tm));
	fprintf(p->headers,
		"ETag: \"%s\"\r\nLast-Modified: %s\r\nAccept-Ranges: bytes\r\n"
		"Content-Type: application/octet-stream\r\n%s",
		o->etag, date, o->metadata ? o->metadata : "");
	if (!range)
		return 200;
	fprintf(p->headers, "Content-Range: bytes %ju-%ju/%ju\r\n",
		(uintmax_t)r->offset, (uintmax_t)(r->offset + r->length - 1),
		(uintmax_t)o->size);
	return 206;
}

static char *metadata_of(const struct request *q)
{
	char *lines;
	size_t length;
	FILE *f = must(open_memstream(&lines, &length));

	for (const struct field *h = q->headers; h->name; h++)
		if (strncasecmp(h->name, METADATA, strlen(METADATA)) == 0)
			fprintf(f, "%s: %s\r\n", h->name, h->value);
	fclose(f);
	return lines;
}

void api_take_body(struct request *q, const char *bytes, size_t n)
{
	q->body_seen = true;
	if (request_header(q, CRC_FIELD))
		q->crc = ~crc32_iscsi((unsigned char *)(uintptr_t)bytes, (int)n,
				      ~q->crc);
}

/* Returns false if the body is damaged.  Otherwise repeats its CRC, if any. */
static bool api_check_crc(struct reply *p)
{
	const char *stated = request_header(p->q, CRC_FIELD);
	const uint32_t crc = htobe32(p->q->crc);
	char text[9];

	if (!stated)
		return true;
	EVP_EncodeBlock((unsigned char *)text, (const unsigned char *)&crc,
			sizeof(crc));
	if (p->q->body_seen && strcmp(stated, text) != 0)
		return false;
	fprintf(p->headers, CRC_FIELD ": %s\r\n", stated);
	return true;
}

static bool may_replace(const struct request *q)
{
	const char *match = request_header(q, "If-Match");
	const struct object *old = objects_find(q->name);

	return match ? etag_matches(match, old)
		     : !old || !request_header(q, "If-None-Match");
}

enum { CLAIM_BYTES = NAME_MAX_BYTES + 32 };

static void claim_name(char name[CLAIM_BYTES], const struct request *q,
		       const char *upload)
{
	snprintf(name, CLAIM_BYTES, "//%s\n%.24s", q->name, upload);
}

static void overtake_uploads(const struct request *q)
{
	char claims[CLAIM_BYTES];

	claim_name(claims, q, "");
	if (objects_at(objects_seek(claims), claims))
		objects_remove_all(claims);
}

static int api_put(struct reply *p)
{
	const char *size = request_parameter(p->q, "generate");
	struct object *o = p->q->body;

	if (!api_check_crc(p))
		return api_error(p, 400, "BadDigest");
	if (size)
		object_generate(o, strtoull(size, NULL, 10),
				bench_seed(p->q->key));
	overtake_uploads(p->q);
	o->metadata = metadata_of(p->q);
	objects_insert(o);
	fprintf(p->headers, "ETag: \"%s\"\r\n", o->etag);
	return 200;
}

static int api_copy(struct reply *p, const char *source)
{
	const char *how = request_header(p->q, "x-amz-metadata-directive");
	const struct object *from;
	char name[NAME_MAX_BYTES];
	struct object *o;

	snprintf(name, sizeof(name), "%s", source + (source[0] == '/'));
	percent_decode(name);
	from = objects_find(name);
	if (!from)
		return api_error(p, 404, "NoSuchKey");
	o = object_new(p->q->name);
	object_append(o, from);
	memcpy(o->etag, from->etag, sizeof(o->etag));
	if (how && strcmp(how, "REPLACE") == 0)
		o->metadata = metadata_of(p->q);
	else if (from->metadata)
		o->metadata = must(strdup(from->metadata));
	overtake_uploads(p->q);
	objects_insert(o);
	fputs("<CopyObjectResult>", p->xml);
	xml_version(p->xml, o);
	fputs("</CopyObjectResult>", p->xml);
	object_put(o);
	return 200;
}

static int api_create_upload(struct reply *p)
{
	const char *algorithm =
		request_header(p->q, "x-amz-checksum-algorithm");
	const char *type = request_header(p->q, "x-amz-checksum-type");
	static unsigned last_id;
	struct object *upload, *claim;
	char name[16], claimed[CLAIM_BYTES];

	snprintf(name, sizeof(name), "/%u/", ++last_id);
	upload = object_new(name);
	upload->metadata = metadata_of(p->q);
	snprintf(upload->etag, sizeof(upload->etag), "%032x", last_id);
	upload->wants_crc = algorithm && strcasecmp(algorithm, "CRC32C") == 0;
	if (upload->wants_crc)
		fprintf(p->headers,
			"x-amz-checksum-algorithm: CRC32C\r\n"
			"x-amz-checksum-type: %s\r\n",
			type ? type : "COMPOSITE");
	objects_insert(upload);
	object_put(upload);
	claim_name(claimed, p->q, name);
	claim = object_new(claimed);
	objects_insert(claim);
	object_put(claim);
	fputs("<InitiateMultipartUploadResult>", p->xml);
	xml_text(p->xml, "Key", p->q->key);
	fprintf(p->xml,
		"<UploadId>%u</UploadId></InitiateMultipartUploadResult>",
		last_id);
	return 200;
}

static int api_put_part(struct reply *p, const char *prefix)
{
	const char *number = request_parameter(p->q, "partNumber");
	char name[NAME_MAX_BYTES];
	struct object *part;

	if (!number || request_header(p->q, "x-amz-copy-source"))
		return api_not_implemented(p);
	if (objects_find(prefix)->wants_crc && !request_header(p->q, CRC_FIELD))
		return api_error(p, 400, "InvalidRequest");
	if (!api_check_crc(p))
		return api_error(p, 400, "BadDigest");
	snprintf(name, sizeof(name), "%s%05lu", prefix,
		 strtoul(number, NULL, 10));
	part = object_new(name);
	object_append(part, p->q->body);
	objects_insert(part);
	object_put(part);
	fprintf(p->headers, "ETag: \"%s\"\r\n", p->q->body->etag);
	return 200;
}

static int api_complete_upload(struct reply *p, const char *prefix,
			       bool overtaken)
{
	const struct object *upload = objects_find(prefix), *part;
	struct object *o = object_new(p->q->name);
	size_t first = objects_seek(prefix) + 1;
	unsigned n = 0;

	for (; (part = objects_at(first + n, prefix)); n++)
		object_append(o, part);
	o->metadata = must(strdup(upload->metadata));
	snprintf(o->etag, sizeof(o->etag), "%.32s-%u", upload->etag, n);
	objects_remove_all(prefix);
	if (!overtaken) {
		overtake_uploads(p->q);
		objects_insert(o);
	}
	fputs("<CompleteMultipartUploadResult>", p->xml);
	xml_text(p->xml, "Key", p->q->key);
	fprintf(p->xml, "<ETag>\"%s\"</ETag></CompleteMultipartUploadResult>",
		o->etag);
	object_put(o);
	return 200;
}

static int api_upload(struct reply *p, const char *id)
{
	char prefix[32], claim[CLAIM_BYTES];

	snprintf(prefix, sizeof(prefix), "/%lu/", strtoul(id, NULL, 10));
	if (!objects_find(prefix))
		return api_error(p, 404, "NoSuchUpload");
	if (is_method(p->q, "PUT"))
		return api_put_part(p, prefix);
	claim_name(claim, p->q, prefix);
	if (!objects_find(claim) && (request_header(p->q, "If-Match") ||
				     request_header(p->q, "If-None-Match")))
		return api_error(p, 409, "ConditionalRequestConflict");
	if (is_method(p->q, "POST"))
		return api_complete_upload(p, prefix, !objects_find(claim));
	if (!is_method(p->q, "DELETE"))
		return api_not_implemented(p);
	objects_remove_all(prefix);
	objects_remove(claim);
	return 204;
}

static int api_object(struct reply *p)
{
	const struct request *q = p->q;
	const char *source = request_header(q, "x-amz-copy-source");
	const char *upload = request_parameter(q, "uploadId");

	if ((is_method(q, "PUT") || is_method(q, "POST")) && !may_replace(q))
		return api_error(p, 412, "PreconditionFailed");
	if (upload)
		return api_upload(p, upload);
	if (is_method(q, "GET") || is_method(q, "HEAD"))
		return api_get(p);
	if (is_method(q, "PUT"))
		return source ? api_copy(p, source) : api_put(p);
	if (is_method(q, "POST") && request_parameter(q, "uploads"))
		return api_create_upload(p);
	if (!is_method(q, "DELETE"))
		return api_not_implemented(p);
	overtake_uploads(q);
	objects_remove(q->name);
	return 204;
}

static int api_bucket(struct reply *p)
{
	const struct request *q = p->q;
	char prefix[NAME_MAX_BYTES];

	if (is_method(q, "PUT"))
		return api_put(p);
	if (is_method(q, "DELETE")) {
		snprintf(prefix, sizeof(prefix), "%s/", q->name);
		objects_remove_all(prefix);
		objects_remove(q->name);
		return 204;
	}
	if (is_method(q, "HEAD"))
		return 200;
	if (!is_method(q, "GET"))
		return api_not_implemented(p);
	if (request_parameter(q, "uploads"))
		fputs("<ListMultipartUploadsResult><IsTruncated>false"
		      "</IsTruncated></ListMultipartUploadsResult>",
		      p->xml);
	else if (request_parameter(q, "location"))
		fputs("<LocationConstraint/>", p->xml);
	else
		p->r->listed = listing_write(q, p->xml);
	return 200;
}

static int api_dispatch(struct reply *p)
{
	const struct request *q = p->q;
	const char *digest = request_header(q, "x-amz-content-sha256");
	char bucket[NAME_MAX_BYTES];

	if (q->throttled)
		return api_error(p, 503, "SlowDown");
	if ((digest && strstr(digest, "STREAMING")) || !*q->name ||
	    request_parameter(q, "acl") || request_parameter(q, "tagging"))
		return api_not_implemented(p);
	snprintf(bucket, sizeof(bucket), "%.*s", (int)strcspn(q->name, "/"),
		 q->name);
	if (!objects_find(bucket) && (*q->key || !is_method(q, "PUT")))
		return api_error(p, 404, "NoSuchBucket");
	return *q->key ? api_object(p) : api_bucket(p);
}

static int kind_of(const struct request *q)
{
	if (is_method(q, "GET"))
		return *q->key ? GET : LIST;
	if (is_method(q, "HEAD"))
		return HEAD;
	return is_method(q, "PUT") ? PUT : OTHER;
}

void api_answer(const struct request *q, struct response *r)
{
	char *headers, *xml;
	size_t headers_length, xml_length;
	struct reply p = {
		.q = q,
		.r = r,
		.headers = must(open_memstream(&headers, &headers_length)),
		.xml = must(open_memstream(&xml, &xml_length)),
	};
	bool head_only = is_method(q, "HEAD");
	int status, n;

	*r = (struct response){ .kind = kind_of(q) };
	status = api_dispatch(&p);
	fclose(p.headers);
	fclose(p.xml);
	n = asprintf(&r->text,
		     "HTTP/1.1 %d %s\r\n%s%sContent-Length: %ju\r\n\r\n%s",
		     status, status < 300 ? "OK" : "Error", headers,
		     xml_length ? "Content-Type: application/xml\r\n" : "",
		     (uintmax_t)(r->length + xml_length), head_only ? "" : xml);
	if (n < 0)
		fail("memory");
	r->text_length = (size_t)n;
	r->head_length = r->text_length - (head_only ? 0 : xml_length);
	if (head_only)
		r->length = 0;
	free(headers);
	free(xml);
}
