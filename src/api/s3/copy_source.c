/*
 * Looks up the source of an S3 copy, checks its conditions, and sends the
 * copy's response.
 */
#include "api/s3/copy_source.h"

#include <sys/stat.h>

#include "api/s3/conditions.h"

static struct s3_copy *copy_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void on_source_meta(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct s3_copy *c = copy_of(req);
	const struct attr *attr = &c->source->attr;
	const struct s3_conditions conditions = {
		s3_header(s, "x-amz-copy-source-if-match"),
		s3_header(s, "x-amz-copy-source-if-none-match"),
		s3_header(s, "x-amz-copy-source-if-modified-since"),
		s3_header(s, "x-amz-copy-source-if-unmodified-since"),
	};
	const struct s3_etag etag = s3_etag(&c->source_meta, attr);

	if (!(attr->mode & S_IRGRP))
		c->w.source_denies = S_IRWXG | S_IRWXO;
	else if (!(attr->mode & S_IROTH))
		c->w.source_denies = S_IRWXO;
	if (!code && s3_conditions_evaluate(&conditions, etag.text,
					    attr->mtime_ns) != S3_MET)
		code = s3_refuse(s, S3_PreconditionFailed,
				 "the source does not meet an "
				 "x-amz-copy-source-if-* condition");
	c->done(req, code);
}

static void on_source_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	struct s3_copy *c = copy_of(req);

	c->source = f;
	if (code)
		c->done(req, code);
	else
		s3_meta_load(s3_of(req), &f->attr, &c->source_meta,
			     on_source_meta);
}

static void on_source_located(struct api_request *req, int code)
{
	struct s3_copy *c = copy_of(req);

	if (code) {
		c->done(req, code);
		return;
	}
	req->to = s3_of(req)->at.path;
	req->path = c->location.path;
	s3_find(s3_of(req), &c->location, R_OK, on_source_found);
}

void s3_copy_find_source(struct s3_copy *c, api_request_fn done)
{
	struct s3_request *s = c->w.request;

	c->done = done;
	s3_locate_source(s, s3_header(s, "x-amz-copy-source"), &c->location,
			 on_source_located);
}

void s3_copy_respond(struct s3_copy *c, const struct attr *copy,
		     const char *root)
{
	const struct s3_etag etag = s3_etag(&c->w.meta, copy);
	struct text t = { 0 };

	s3_xml_begin(&t, root);
	s3_xml_date(&t, "LastModified", copy->mtime_ns);
	s3_xml_add(&t, "ETag", etag.text);
	s3_checksum_to_xml(&t, &c->w.meta);
	s3_write_respond(&c->w, &t, root);
}
