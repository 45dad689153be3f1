#include "api/s3/source.h"

#include <sys/stat.h>

#include "api/s3/conditions.h"

static struct s3_copy *copy_of(struct visit *v)
{
	return s3_of(v)->state;
}

static void on_source_meta(struct visit *v, int code)
{
	struct s3_visit *s = s3_of(v);
	struct s3_copy *c = copy_of(v);
	const struct attr *attr = &c->source->attr;
	const struct s3_conditions conditions = {
		s3_header(s, "x-amz-copy-source-if-match"),
		s3_header(s, "x-amz-copy-source-if-none-match"),
		s3_header(s, "x-amz-copy-source-if-modified-since"),
		s3_header(s, "x-amz-copy-source-if-unmodified-since"),
	};
	const struct s3_etag etag = s3_etag(&c->source_meta, attr);

	c->w.has_private_source = (~attr->mode & (S_IRGRP | S_IROTH)) != 0;
	if (!code && s3_conditions_judge(&conditions, etag.text,
					 attr->mtime_ns) != S3_MET)
		code = s3_refuse(s, S3_PreconditionFailed,
				 "a condition does not hold for the source");
	c->done(v, code);
}

static void on_source_found(struct visit *v, int code,
			    const struct files_found *f)
{
	struct s3_copy *c = copy_of(v);

	c->source = f;
	if (code)
		c->done(v, code);
	else
		s3_meta_load(s3_of(v), &f->attr, &c->source_meta,
			     on_source_meta);
}

static void on_source_located(struct visit *v, int code)
{
	struct s3_copy *c = copy_of(v);

	if (code) {
		c->done(v, code);
		return;
	}
	v->to = s3_of(v)->at.path;
	v->path = c->place.path;
	s3_find(s3_of(v), &c->place, R_OK, on_source_found);
}

void s3_copy_find_source(struct s3_copy *c, visit_fn done)
{
	struct s3_visit *s = c->w.visit;

	c->done = done;
	s3_locate_source(s, s3_header(s, "x-amz-copy-source"), &c->place,
			 on_source_located);
}

void s3_copy_answer(struct s3_copy *c, const struct attr *copy,
		    const char *root)
{
	const struct s3_etag etag = s3_etag(&c->w.meta, copy);
	struct text t = { 0 };

	s3_xml_begin(&t, root);
	s3_xml_date(&t, "LastModified", copy->mtime_ns);
	s3_xml_add(&t, "ETag", etag.text);
	s3_checksum_to_xml(&t, &c->w.meta);
	s3_write_answer(&c->w, &t, root);
}
