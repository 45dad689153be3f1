/* Implements outgoing.h. */
#include "api/job/outgoing.h"

#include <ctype.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/param.h>

#define SIGNED_CHUNKS  "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
#define DECODED_LENGTH "x-amz-decoded-content-length"

enum { CHUNK_BYTES = 1 << 20 };

bool outgoing_is_hop_header(const char *name)
{
	return job_is_among(name, "connection keep-alive te trailer upgrade "
				  "transfer-encoding content-length date "
				  "proxy-authorization proxy-connection ");
}

/* ---- the head ---- */

/* Returns NULL if no other coding remains. */
static const char *outgoing_other_codings(struct api_request *req,
					  const char *codings)
{
	char *rest = api_request_own(req, mem_str(codings)), *word;
	struct text others = { 0 };

	while ((word = strsep(&rest, ", ")))
		if (word[0] && strcasecmp(word, "aws-chunked") != 0)
			text_addf(&others, "%s%s", others.len ? "," : "", word);
	return api_request_own(req, others.at);
}

/* Returns NULL to omit the header. */
static const char *outgoing_value(const struct outgoing *o,
				  struct api_request *req,
				  const struct http_pair *p)
{
	if (outgoing_is_hop_header(p->name) ||
	    job_is_among(p->name, "host authorization expect user-agent "
				  "accept-encoding x-amzn-trace-id x-amz-date "
				  "x-amz-content-sha256 x-amz-security-token "))
		return NULL;
	if (o->coding != OUTGOING_DECODED)
		return p->value;
	if (strcasecmp(p->name, "content-encoding") == 0)
		return outgoing_other_codings(req, p->value);
	return strcasecmp(p->name, DECODED_LENGTH) == 0 ? NULL : p->value;
}

static int outgoing_set_headers(struct outgoing *o, struct job_request *j)
{
	struct api_request *req = &j->s3.base;
	struct s3_header *h = api_request_own(
		req, mem_array(S3_RELAY_HEADERS_MAX, sizeof(*h)));
	size_t n = 0;

	for (const struct http_pair *p = req->head.fields; p->name; p++) {
		const char *value = outgoing_value(o, req, p);
		size_t i = 0;
		char *name;

		if (!value)
			continue;
		name = api_request_own(req, mem_str(p->name));
		for (char *c = name; *c; c++)
			*c = (char)tolower((unsigned char)*c);
		while (i < n && strcmp(h[i].name, name) != 0)
			i++;
		if (i == S3_RELAY_HEADERS_MAX)
			return s3_refuse(&j->s3, S3_InvalidRequest,
					 "a request is limited to %d headers",
					 S3_RELAY_HEADERS_MAX);
		if (i < n)
			h[i].value = api_request_printf(req, "%s,%s",
							h[i].value, value);
		else
			h[n++] = (struct s3_header){ name, value };
	}
	o->request.headers = h;
	o->request.n_headers = n;
	return 0;
}

static const char *outgoing_query(struct api_request *req)
{
	struct text t = { 0 };

	for (const struct http_pair *p = req->head.arguments; p->name; p++) {
		if (!p->name[0] || job_is_signature_argument(p->name))
			continue;
		text_add(&t, t.len ? "&" : "");
		text_encode(&t, p->name, strlen(p->name), false);
		text_add(&t, "=");
		text_encode(&t, p->value, strlen(p->value), false);
	}
	return t.at ? api_request_own(req, t.at) : "";
}

/* PutObject, CopyObject or CreateMultipartUpload. */
static bool outgoing_creates_object(const struct job_request *j)
{
	if (job_has_method(j, "POST"))
		return api_request_argument(&j->s3.base, "uploads") != NULL;
	return job_has_method(j, "PUT") && j->s3.at.key[0] &&
	       !job_has_arguments(j);
}

static int outgoing_choose_coding(struct outgoing *o, struct job_request *j)
{
	const char *length = api_request_header(&j->s3.base, DECODED_LENGTH);
	const char *payload = o->request.payload = j->s3.payload;

	if (!payload ||
	    strncmp(payload, SIGNED_CHUNKS, strlen(SIGNED_CHUNKS)) != 0)
		return 0;
	if (!length || !s3_number(length, &o->content_left) ||
	    o->content_left > INT64_MAX)
		return s3_refuse(&j->s3, S3_MissingContentLength,
				 "aws-chunked needs " DECODED_LENGTH);
	if (strcmp(payload, SIGNED_CHUNKS) == 0) {
		o->coding = OUTGOING_DECODED;
		o->request.payload = S3_UNSIGNED_PAYLOAD;
		o->length = o->content_left;
	} else {
		o->coding = OUTGOING_UNSIGNED_CHUNKS;
		o->request.payload = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";
		o->length = HTTP_LENGTH_UNKNOWN;
	}
	return 0;
}

int outgoing_init(struct outgoing *o, struct job_request *j)
{
	struct api_request *req = &j->s3.base;
	const char *length = api_request_header(req, "Content-Length");
	int rv;

	if (!length || !s3_number(length, &o->length) || o->length > INT64_MAX)
		o->length = HTTP_LENGTH_UNKNOWN;
	o->request.http.method = req->head.method;
	o->request.key = j->s3.at.key;
	o->request.query = outgoing_query(req);
	o->request.user_agent = api_request_header(req, "User-Agent");
	o->request.creates = outgoing_creates_object(j);
	o->request.keys = j->keys.access_key ? &j->keys : NULL;
	/* In a presigned URL it is decoded from the query. */
	for (const char *c = j->s3.payload; c && *c; c++)
		if (!isalnum((unsigned char)*c) && *c != '-')
			return s3_refuse(&j->s3, S3_InvalidArgument,
					 "x-amz-content-sha256 is malformed");
	rv = outgoing_choose_coding(o, j);
	return rv ? rv : outgoing_set_headers(o, j);
}

void outgoing_close(struct outgoing *o)
{
	s3_relay_request_close(&o->request);
	text_close(&o->body);
	text_close(&o->trailers);
}

/* ---- the body ---- */

static void outgoing_add_content(struct outgoing *o, const char *data,
				 size_t len)
{
	const bool framed = o->coding == OUTGOING_UNSIGNED_CHUNKS;

	for (size_t n; len; data += n, len -= n) {
		if (!o->chunk_left) {
			o->chunk_left = MIN(o->content_left, CHUNK_BYTES);
			if (framed)
				text_addf(&o->body, "%" PRIx64 "\r\n",
					  o->chunk_left);
		}
		n = MIN(len, o->chunk_left);
		text_addn(&o->body, data, n);
		o->content_left -= n;
		o->chunk_left -= n;
		if (framed && !o->chunk_left)
			text_add(&o->body, "\r\n");
	}
}

static int outgoing_refuse_body(struct job_request *j)
{
	return s3_refuse(&j->s3, S3_IncompleteBody,
			 "the aws-chunked body is malformed, or does not "
			 "match " DECODED_LENGTH);
}

int outgoing_add(struct outgoing *o, struct job_request *j, const char *data,
		 size_t len)
{
	if (o->coding == OUTGOING_UNCHANGED) {
		text_addn(&o->body, data, len);
		return 0;
	}
	while (len) {
		struct s3_chunks_event e;
		const ssize_t n = s3_chunks_read(&o->chunks, data, len, &e,
						 &j->s3.base.err);

		if (n < 0 || (e.kind == S3_CHUNKS_BYTES &&
			      (uint64_t)n > o->content_left))
			return outgoing_refuse_body(j);
		if (e.kind == S3_CHUNKS_BYTES)
			outgoing_add_content(o, data, (size_t)n);
		else if (e.kind == S3_CHUNKS_TRAILER &&
			 strcmp(e.name, "x-amz-trailer-signature") != 0)
			text_addf(&o->trailers, "%s:%s\r\n", e.name, e.value);
		data += n;
		len -= (size_t)n;
	}
	return 0;
}

int outgoing_end(struct outgoing *o, struct job_request *j)
{
	if (o->coding != OUTGOING_UNCHANGED &&
	    (o->content_left || !s3_chunks_are_complete(&o->chunks)))
		return outgoing_refuse_body(j);
	if (o->coding == OUTGOING_UNSIGNED_CHUNKS)
		text_addf(&o->body, "0\r\n%s\r\n",
			  o->trailers.at ? o->trailers.at : "");
	return 0;
}
