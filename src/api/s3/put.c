/*
 * The S3 operations PutObject and CopyObject.
 *
 * A key that ends in a slash creates a directory with S3 metadata.  The
 * metadata keeps the directory from being pruned when it becomes empty
 * (prune.h).  Copying an object onto itself changes only the metadata, unless
 * the request selects a checksum algorithm.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/s3/acl.h"
#include "api/s3/copy_source.h"
#include "api/s3/routes.h"
#include "api/s3/tags.h"

struct put_op {
	struct s3_copy copy;
	bool new_meta, new_tags; /* a copy takes them from the request */
	enum s3_algorithm algorithm;
	/* The target of a metadata-only write. */
	const struct attr *metadata_target;
};

static struct put_op *put_op_of(struct api_request *req)
{
	return s3_of(req)->state;
}

static void put_end(struct api_request *req, int code)
{
	struct put_op *p = put_op_of(req);
	struct s3_gateway_write *w = &p->copy.w;
	const struct attr *stored;

	if (code) {
		s3_write_fail(w, code);
		return;
	}
	stored = p->metadata_target ? p->metadata_target : s3_stored(w);
	if (p->copy.source) {
		s3_copy_respond(&p->copy, stored, "CopyObjectResult");
		return;
	}
	api_response_header(req, "ETag", "%s", s3_etag(&w->meta, stored).text);
	s3_checksum_to_field(w->request, &w->meta);
	s3_respond(w->request, 200);
}

static void put_metadata(struct api_request *req, int code)
{
	struct put_op *p = put_op_of(req);

	if (code)
		put_end(req, code);
	else
		s3_write_annotate(&p->copy.w, p->metadata_target, put_end);
}

/* A private ACL is not applied to a directory, because in S3 it would not
 * affect the keys below it. */
static void on_metadata_target(struct api_request *req, int code,
			       const struct files_found *f)
{
	struct put_op *p = put_op_of(req);

	if (code == -ENOENT ||
	    (!code && p->copy.source && !S_ISDIR(f->attr.mode) &&
	     f->attr.id != p->copy.source->attr.id))
		code = s3_refuse(s3_of(req), S3_ServiceUnavailable,
				 "%s was changed concurrently; try again",
				 s3_of(req)->at.path);
	if (!code && p->copy.w.if_match && f->attr.id != p->copy.w.matched.id)
		code = s3_match_failed(s3_of(req));
	if (code) {
		put_end(req, code);
		return;
	}
	p->metadata_target = &f->attr;
	if (p->copy.w.is_private && !S_ISDIR(f->attr.mode))
		s3_acl_make_private(s3_of(req), f, put_metadata);
	else
		put_metadata(req, 0);
}

/* ---- directories ---- */

static void on_directory_made(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct s3_gateway_write *w = s3_write_of(req);

	if (code == -EEXIST)
		code = w->how == UPLOAD_NEW
			       ? s3_refuse(s, S3_PreconditionFailed,
					   "If-None-Match: the key already "
					   "exists")
			       : s3_refuse(s, S3_PathConflict,
					   "%s is a file, and cannot be a "
					   "directory too",
					   s->at.path);
	if (code)
		put_end(req, code);
	else
		s3_find(s, &s->at, W_OK, on_metadata_target);
}

/* A `code` of -EFBIG means that the request has data for the directory. */
static void put_directory(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct s3_gateway_write *w = s3_write_of(req);

	if (code == -EFBIG || w->payload.error == S3_EntityTooLarge)
		code = s3_refuse(s, S3_InvalidRequest,
				 "a key that ends in a slash is a directory "
				 "and cannot have content");
	if (code)
		put_end(req, code);
	else
		change_mkdir(req, s->at.path, 0777, FILES_UMASK,
			     w->how == UPLOAD_NEW ? CHANGE_NEW : 0,
			     on_directory_made);
}

/* ---- PutObject ---- */

static void put_matched(struct api_request *req, int code)
{
	struct s3_request *s = s3_of(req);
	struct s3_gateway_write *w = s3_write_of(req);

	if (code)
		put_end(req, code);
	else if (s->at.directory)
		s3_read_xml(w, 0, false, NULL, put_directory);
	else
		s3_store(w, &(struct s3_store){ .path = s->at.path }, put_end);
}

void s3_put_object(struct s3_request *s)
{
	struct s3_gateway_write *w = s3_write_begin(s, sizeof(struct put_op));

	if (s3_write_check_matching(w) || s3_meta_of_request(s, &w->meta) ||
	    s3_tags_of_request(s, &w->meta))
		s3_write_fail(w, -EBADMSG);
	else
		s3_match_target(w, put_matched);
}

/* ---- CopyObject ---- */

/* With `in_place` the data is unchanged, so its ETag, checksum and part list
 * are kept too. */
static void copy_inherit(struct put_op *p, bool in_place)
{
	const struct s3_field *f;
	bool kept;

	for (f = p->copy.source_meta.first; f; f = f->next) {
		if (strcmp(f->name, S3_META_TAGS) == 0)
			kept = !p->new_tags;
		else if (s3_checksum_named(f->name) ||
			 strcmp(f->name, S3_META_CHECKSUM_TYPE) == 0 ||
			 strcmp(f->name, S3_META_ETAG) == 0 ||
			 strcmp(f->name, S3_META_PARTS) == 0 ||
			 strcmp(f->name, S3_META_UPLOAD) == 0)
			kept = in_place;
		else
			kept = !p->new_meta;
		if (kept)
			s3_meta_set(p->copy.w.request, &p->copy.w.meta, f->name,
				    f->value);
	}
}

static void copy_from_source(struct put_op *p)
{
	struct s3_gateway_write *w = &p->copy.w;
	struct s3_request *s = w->request;
	const struct attr *from = &p->copy.source->attr;
	const bool in_place = strcmp(p->copy.source->path, s->at.path) == 0 &&
			      s->at.directory == S_ISDIR(from->mode) &&
			      w->how == UPLOAD_REPLACE && !p->algorithm;
	const struct s3_store store = {
		.path = s->at.path,
		.from = from,
		.len = S_ISDIR(from->mode) ? 0 : from->length,
		.algorithm = p->algorithm
				     ? p->algorithm
				     : s3_meta_algorithm(&p->copy.source_meta),
	};

	copy_inherit(p, in_place);
	if (in_place && !p->new_meta && !p->new_tags)
		put_end(&s->base,
			s3_refuse(s, S3_InvalidRequest,
				  "copying an object onto itself must replace "
				  "its metadata, tags or checksum"));
	else if (in_place)
		s3_find(s, &s->at, W_OK, on_metadata_target);
	else if (s->at.directory)
		put_directory(&s->base, store.len ? -EFBIG : 0);
	else if (store.len > S3_PUT_MAX)
		put_end(&s->base, s3_refuse(s, S3_InvalidRequest,
					    "the source is larger than 5 GiB; "
					    "use a multipart copy"));
	else
		s3_store(w, &store, put_end);
}

static void copy_matched(struct api_request *req, int code)
{
	if (code)
		put_end(req, code);
	else
		copy_from_source(put_op_of(req));
}

static void on_source(struct api_request *req, int code)
{
	if (code)
		put_end(req, code);
	else
		s3_match_target(s3_write_of(req), copy_matched);
}

static int copy_read_directive(struct s3_request *s, const char *field,
			       bool *replaces)
{
	const char *directive = s3_header(s, field);

	*replaces = directive && strcmp(directive, "REPLACE") == 0;
	if (directive && !*replaces && strcmp(directive, "COPY") != 0)
		return s3_refuse(s, S3_InvalidArgument,
				 "%s must be COPY or REPLACE", field);
	return 0;
}

void s3_copy_object(struct s3_request *s)
{
	struct put_op *p = s3_write_begin(s, sizeof(*p));
	struct s3_gateway_write *w = &p->copy.w;

	if (s3_write_check_matching(w) ||
	    s3_write_algorithm(w, &p->algorithm) ||
	    copy_read_directive(s, "x-amz-metadata-directive", &p->new_meta) ||
	    copy_read_directive(s, "x-amz-tagging-directive", &p->new_tags) ||
	    (p->new_meta && s3_meta_of_request(s, &w->meta)) ||
	    (p->new_tags && s3_tags_of_request(s, &w->meta)))
		s3_write_fail(w, -EBADMSG);
	else
		s3_copy_find_source(&p->copy, on_source);
}
