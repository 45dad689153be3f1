/*
 * Reads the bodies of S3 requests, and verifies them with payload.c.
 *
 * An XML body is read and verified completely before it is parsed.  Object data
 * is streamed into an upload (api/files), which is committed only if
 * verification succeeds.  Otherwise the upload is discarded with the request.
 */
#include "api/s3/write.h"

#include <errno.h>

static const char *request_field(void *request, const char *name)
{
	return s3_header(request, name);
}

/* The headers of a copy request do not describe the copied data. */
static const char *no_field(void *, const char *)
{
	return NULL;
}

static bool request_has_signed(void *request, bool trailers,
			       const unsigned char *sha256,
			       const char *signature)
{
	return trailers ? s3_trailer_is_signed(request, sha256, signature)
			: s3_chunk_is_signed(request, sha256, signature);
}

static struct s3_payload_options payload_options(struct s3_request *s,
						 uint64_t limit)
{
	return (struct s3_payload_options){
		.sha256 = s->payload,
		.limit = limit,
		.field = request_field,
		.is_signed = request_has_signed,
		.owner = s,
	};
}

static int body_refuse(struct s3_gateway_write *w, const struct err *err)
{
	return s3_refuse(w->request, w->payload.error, "%s", err->msg);
}

static int body_open(struct s3_gateway_write *w,
		     const struct s3_payload_options *options)
{
	struct err err;

	return s3_payload_open(&w->payload, options, &err)
		       ? body_refuse(w, &err)
		       : 0;
}

static ssize_t body_filter(struct api_request *req, const char *data,
			   size_t len, schema_bytes *bytes)
{
	struct s3_gateway_write *w = s3_write_of(req);
	bool is_content;
	struct err err;
	const ssize_t n =
		s3_payload_read(&w->payload, data, len, &is_content, &err);

	if (n < 0)
		return body_refuse(w, &err);
	*bytes = (schema_bytes){ data, is_content ? (size_t)n : 0 };
	return n;
}

static int body_end(struct s3_gateway_write *w)
{
	struct err err;

	return s3_payload_end(&w->payload, &err) ? body_refuse(w, &err) : 0;
}

/* ---- XML documents ---- */

static int document_parse(struct s3_gateway_write *w, const char *body,
			  size_t len)
{
	struct text content = { 0 };
	schema_bytes bytes = { 0 };
	struct err err;
	ssize_t n = 0;
	size_t at;
	int rv;

	for (at = 0; at < len; at += (size_t)n) {
		n = body_filter(&w->request->base, body + at, len - at, &bytes);
		if (n < 0)
			break;
		if (bytes.len)
			text_addn(&content, bytes.ptr, bytes.len);
	}
	rv = n < 0 ? (int)n : body_end(w);
	if (!rv && content.len &&
	    xml_read(content.at, content.len, w->on_element, w, &err))
		rv = s3_refuse(w->request, S3_MalformedXML, "%s", err.msg);
	text_close(&content);
	return rv;
}

static void on_document(struct api_request *req, int code, const char *body,
			size_t len)
{
	struct s3_gateway_write *w = s3_write_of(req);

	if (code == -EFBIG)
		code = s3_refuse(
			w->request, S3_MaxMessageLengthExceeded,
			"the request body is too large for this operation");
	w->done(req, code ? code : document_parse(w, body, len));
}

void s3_read_xml(struct s3_gateway_write *w, size_t limit,
		 bool without_checksum, xml_element_fn on_element,
		 api_request_fn done)
{
	enum { FRAMING = 1024 }; /* allowance for aws-chunked framing */
	struct s3_payload_options options = payload_options(w->request, limit);
	int rv;

	options.without_checksum = without_checksum;
	w->on_element = on_element;
	w->done = done;
	rv = body_open(w, &options);
	if (rv)
		done(&w->request->base, rv);
	else
		api_request_read_body(&w->request->base, limit + FRAMING,
				      on_document);
}

/* ---- objects and parts ---- */

struct xattr s3_annotate_upload(struct api_request *req,
				const struct attr *version)
{
	return s3_meta_pack(s3_of(req), &s3_write_of(req)->meta, version);
}

static void store_end(struct api_request *req, int code)
{
	struct s3_gateway_write *w = s3_write_of(req);

	if (w->if_match && (code == ERR_CHANGED || code == -EEXIST))
		code = s3_match_failed(w->request);
	else if (code == -EEXIST && w->how == UPLOAD_NEW)
		code = s3_refuse(w->request, S3_PreconditionFailed,
				 "If-None-Match: the key already exists");
	w->done(req, code);
}

static void on_filled(struct api_request *req, int code)
{
	struct s3_gateway_write *w = s3_write_of(req);
	const struct s3_payload *p = &w->payload;
	char text[S3_DIGEST_TEXT];

	if (!code)
		code = body_end(w);
	if (code) {
		store_end(req, code);
		return;
	}
	s3_meta_set(w->request, &w->meta, S3_META_ETAG,
		    s3_digest_to_hex(&p->md5, text));
	if (p->algorithm)
		s3_meta_set(w->request, &w->meta,
			    s3_algorithm_field(p->algorithm),
			    s3_digest_to_base64(&p->checksum, text));
	if (p->algorithm && !w->store.is_part)
		s3_meta_set(w->request, &w->meta, S3_META_CHECKSUM_TYPE,
			    "FULL_OBJECT");
	if (w->store.is_part && w->source_denies)
		s3_meta_set(w->request, &w->meta, S3_META_PRIVATE,
			    w->source_denies & 070 ? "" : "group");
	upload_commit(w->upload, s3_annotate_upload, store_end);
}

static void on_opened(struct api_request *req, int code)
{
	struct s3_gateway_write *w = s3_write_of(req);
	const struct s3_store *s = &w->store;

	if (code) {
		store_end(req, code);
	} else if (s->from) {
		s3_write_start_keepalive(w);
		upload_file(w->upload, s->from, s->offset, s->len, body_filter,
			    on_filled);
	} else {
		upload_body(w->upload, body_filter, on_filled);
	}
}

void s3_store(struct s3_gateway_write *w, const struct s3_store *store,
	      api_request_fn done)
{
	struct s3_request *s = w->request;
	struct s3_payload_options options = payload_options(s, S3_PUT_MAX);
	const struct upload_options upload =
		store->is_part
			? (struct upload_options){ .path = store->path,
						   .how = w->how,
						   .mode = S3_PRIVATE_MODE,
						   .type = store->part_type,
						   .affinity =
							   store->part_affinity,
						   .internal = true }
			: s3_write_options(w, store->path);
	int rv;

	w->store = *store;
	w->done = done;
	options.wants_md5 = true;
	options.algorithm = store->algorithm;
	if (store->from) {
		options.sha256 = S3_UNSIGNED_PAYLOAD;
		options.field = no_field;
	}
	if (!store->from && !s3_header(s, "Content-Length") &&
	    !s3_header(s, "Transfer-Encoding"))
		rv = s3_refuse(s, S3_MissingContentLength,
			       "the request has no Content-Length");
	else
		rv = body_open(w, &options);
	if (rv)
		done(&s->base, rv);
	else
		upload_open(&s->base, &w->upload, &upload, on_opened);
}
