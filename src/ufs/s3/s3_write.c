/*
 * Makes objects in a bucket: of pulled bytes, or of another object.
 *
 * When all goes well: what fits into one part is one PUT.  Else an upload is
 * begun, its parts go side by side, and it is completed.  New attributes are a
 * copy of an object onto itself.
 *
 * What can fail: any request, after its attempts; then the upload is aborted
 * (s3_uploads.c).  A completion that is sent again may find its upload gone:
 * then the ETag of the object tells whether the first one has made it.
 */
#include "ufs/s3/s3_write.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/s3/s3_attrs.h"
#include "ufs/s3/s3_step.h"

#define MAX_OBJECT (UINT64_C(5) << 40)

enum {
	PART_BYTES = 8 << 20,
	COPY_PART_BYTES = 256 << 20,
	MAX_PARTS = 10000,
	MD5_LEN = 16,
	/* The rest of a step's fields are ours. */
	MAX_KEPT = HTTP_STEP_MAX_FIELDS - 10,
};

static int take_version(struct s3_write *x, const char *etag)
{
	struct ufs_write *w = x->http.w;

	if (http_version(&w->version, etag ? etag : ""))
		return err_set(
			&w->err, -EIO,
			"its answer has no ETag, or one that is too long");
	return 0;
}

/* Only the source of a copy can be missing, or have changed. */
static int code_of(const struct s3_write *x, int code)
{
	return !x->source.len && (code == -ENOENT || code == ERR_CHANGED)
		       ? -EIO
		       : code;
}

/* ---- what a new object is given ---- */

static void add_metadata(struct s3_write *x, struct http_step *s)
{
	struct ufs_write *w = x->http.w;
	size_t i;

	s3_step_add_encryption(s);
	if (x->new_attrs)
		w->has_attrs =
			s3_attrs_add(s, x->s3->config.metadata, &w->stat) &&
			S_ISREG(w->stat.mode);
	for (i = 0; i < x->n_kept; i++)
		if (!http_step_field(s, x->kept[i].name))
			http_step_add(s, x->kept[i].name, "%s",
				      x->kept[i].value);
}

static void add_source(const struct s3_write *x, struct http_step *s)
{
	const struct s3_config *c = &x->s3->config;
	const char *path = x->http.w->path;
	struct text source = { 0 };

	text_addf(&source, "/%s/", c->bucket);
	text_encode(&source, c->prefix, strlen(c->prefix), true);
	text_encode(&source, path, strlen(path), true);
	http_step_add(s, "x-amz-copy-source", "%s", source.at);
	http_step_add(s, "x-amz-copy-source-if-match", "\"%.*s\"",
		      (int)x->source.len, x->source.bytes);
	text_close(&source);
}

/* ---- uploads in parts ---- */

/* The ETag that Amazon and most others give an object of these parts. */
static bool predict_etag(const struct s3_write *x, char etag[64])
{
	unsigned char *all = mem_array(x->n_etags, MD5_LEN),
		      md5[EVP_MAX_MD_SIZE];
	bool good = true;
	size_t i, k;

	for (i = 0; good && i < x->n_etags; i++)
		for (k = 0; good && k < MD5_LEN; k++)
			good = strlen(x->etags[i]) == 2 * MD5_LEN &&
			       sscanf(x->etags[i] + 2 * k, "%2hhx",
				      &all[i * MD5_LEN + k]) == 1;
	good = good && EVP_Digest(all, x->n_etags * MD5_LEN, md5, NULL,
				  EVP_md5(), NULL);
	free(all);
	for (k = 0; good && k < MD5_LEN; k++)
		snprintf(etag + 2 * k, 3, "%02x", md5[k]);
	snprintf(etag + 2 * MD5_LEN, 64 - 2 * MD5_LEN, "-%zu", x->n_etags);
	return good;
}

static void on_completion_checked(struct http_step *s, int code)
{
	const struct http_answer *a = &s3_step_of(s)->call.http.req.answer;
	struct s3_write *x = s3_write_of(s->write);
	struct ufs_write *w = x->http.w;
	char etag[64];

	if (!code && a->length == (int64_t)x->http.parts.size &&
	    !take_version(x, a->etag) && predict_etag(x, etag) &&
	    w->version.len == strlen(etag) &&
	    strncasecmp(w->version.bytes, etag, w->version.len) == 0) {
		free(x->upload_id);
		x->upload_id = NULL;
	} else if (code != -ECANCELED) {
		w->version.len = 0;
		code = err_set(
			&w->err, -EIO,
			"its upload is gone, and the object is not made of it");
	}
	s3_tidy_and_end(x, code);
}

/* Servers differ in how they refuse to complete what is complete. */
static bool may_be_complete(struct http_step *s, int code)
{
	const int status = s3_step_of(s)->call.http.req.answer.status;

	return code != -ECANCELED &&
	       (status == 404 || (s->upload.unsure && status / 100 == 4));
}

static void on_completed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *etag = code ? NULL : s3_step_text(s, "ETag");

	if (code ? may_be_complete(s, code) : !etag || !etag[0]) {
		free(etag);
		http_step_start(http_step_new(&x->http, "HEAD", x->target),
				on_completion_checked);
		return;
	}
	if (!code) {
		free(x->upload_id);
		x->upload_id = NULL;
		code = take_version(x, etag);
	}
	free(etag);
	s3_tidy_and_end(x, code);
}

static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct s3_write *x = s3_write_of(http_write_of(parts));
	struct s3_step *s;
	size_t i;

	if (code) {
		s3_tidy_and_end(x, code);
		return;
	}
	s = http_step_new(&x->http, "POST", x->target);
	s->root = "CompleteMultipartUploadResult";
	text_addf(&s->http.query, "uploadId=%s", x->upload_id);
	http_step_add(&s->http, "Content-Type", "application/xml");
	text_add(&s->http.body, "<CompleteMultipartUpload>");
	for (i = 0; i < x->n_etags; i++)
		text_addf(&s->http.body,
			  "<Part><PartNumber>%zu</PartNumber><ETag>\"%s\"</"
			  "ETag></Part>",
			  i + 1, x->etags[i]);
	text_add(&s->http.body, "</CompleteMultipartUpload>");
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_completed);
}

static void on_part_sent(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *told = code || !x->source.len ? NULL : s3_step_text(s, "ETag");
	struct ufs_version etag;

	if (!code &&
	    http_version(&etag,
			 told ? told
			      : s3_step_of(s)->call.http.req.answer.etag))
		code = err_set(&x->http.w->err, -EIO,
			       "the answer to a part has no ETag");
	if (!code)
		x->etags[s->part->index] = mem_strn(etag.bytes, etag.len);
	free(told);
	/* Some servers say NoSuchKey of an upload that is gone. */
	http_step_end_part(s, code == -ENOENT ? -EIO : code_of(x, code));
}

static void send_part(struct ufs_part *part)
{
	struct s3_write *x = s3_write_of(http_write_of(part->parts));
	struct s3_step *s = http_step_for(part, "PUT", x->target);

	text_addf(&s->http.query, "partNumber=%" PRIu64 "&uploadId=%s",
		  part->index + 1, x->upload_id);
	if (x->source.len) {
		s->root = "CopyPartResult";
		add_source(x, &s->http);
		http_step_add(&s->http, "x-amz-copy-source-range",
			      "bytes=%" PRIu64 "-%" PRIu64, part->bytes.offset,
			      part->bytes.offset + part->bytes.len - 1);
	}
	http_step_start(&s->http, on_part_sent);
}

static void on_begun(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *id = code ? NULL : s3_step_text(s, "UploadId");
	struct text encoded = { 0 };

	x->stray = s->upload.unsure;
	if (!code && (!id || !id[0]))
		code = err_set(&x->http.w->err, -EIO,
			       "its answer has no UploadId");
	if (!code)
		text_encode(&encoded, id, strlen(id), false);
	free(id);
	if (code) {
		s3_tidy_and_end(x, code == -ENOENT ? -EIO : code);
		return;
	}
	x->upload_id = encoded.at;
	x->n_etags = (size_t)ufs_parts_count(&x->http.parts);
	x->etags = mem_array(x->n_etags, sizeof(*x->etags));
	ufs_parts_start(&x->http.parts);
}

static void begin_upload(struct s3_write *x, uint64_t size, uint64_t usual)
{
	struct s3_step *s = http_step_new(&x->http, "POST", x->target);
	struct ufs_parts *parts = &x->http.parts;

	parts->size = size;
	parts->part_size = ufs_part_size(size, usual, MAX_PARTS);
	parts->copy = x->source.len > 0;
	parts->send = send_part;
	parts->ended = on_parts_ended;
	s->root = "InitiateMultipartUploadResult";
	text_add(&s->http.query, "uploads=");
	add_metadata(x, &s->http);
	http_step_leaves_traces(&s->http);
	http_step_start(&s->http, on_begun);
}

/* ---- put ---- */

static void on_put(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (!code)
		code = take_version(x,
				    s3_step_of(s)->call.http.req.answer.etag);
	http_step_end_part(s, code_of(x, code));
}

static void send_whole(struct ufs_part *part)
{
	struct s3_write *x = s3_write_of(http_write_of(part->parts));
	struct http_step *s = http_step_for(part, "PUT", x->target);

	add_metadata(x, s);
	http_step_publishes(s);
	http_step_start(s, on_put);
}

static void s3_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);
	struct ufs_parts *parts = &x->http.parts;
	int rv = s3_check_path(&x->s3->ufs, w->path, &w->err);

	x->new_attrs = true;
	if (!rv && w->stat.size > MAX_OBJECT)
		rv = err_set(&w->err, -EFBIG, "an object has 5 TiB at most");
	if (rv) {
		http_write_end_soon(&x->http, rv);
	} else if (w->stat.size > PART_BYTES) {
		begin_upload(x, w->stat.size, PART_BYTES);
	} else {
		parts->size = w->stat.size;
		parts->part_size = PART_BYTES;
		parts->send = send_whole;
		parts->ended = http_write_on_parts_ended;
		ufs_parts_start(parts);
	}
}

static void on_marked(struct http_step *s, int code)
{
	http_write_end(s->write, code_of(s3_write_of(s->write), code));
}

static void s3_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);
	struct s3_step *s;
	int rv = 0;

	if (!S_ISDIR(w->stat.mode) || !x->s3->config.directory_markers ||
	    !w->path[0])
		rv = err_set(&w->err, -EOPNOTSUPP,
			     "the storage holds only files");
	if (!rv)
		rv = s3_check_path(&x->s3->ufs, w->path, &w->err);
	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	s = http_step_new(&x->http, "PUT", w->path);
	s->directory = x->new_attrs = true;
	http_step_add(&s->http, "Content-Type", "application/x-directory");
	add_metadata(x, &s->http);
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_marked);
}

/* ---- copy ---- */

static void on_source_checked(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct ufs_version now;

	if (!code &&
	    (http_version(&now, s3_step_of(s)->call.http.req.answer.etag) ||
	     !ufs_version_equal(&now, &x->source)))
		code = err_set(&x->http.w->err, ERR_CHANGED, "%s",
			       err_text(ERR_CHANGED));
	http_write_end(&x->http, code);
}

/* Some servers, as Ceph 16, ignore the condition of a copy.  If the ETag does
 * not show that the right version was copied, the source has to. */
static void on_copied(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *etag = code ? NULL : s3_step_text(s, "ETag");

	if (!code)
		code = take_version(x, etag);
	free(etag);
	if (code || x->new_attrs || s3_config_is_amazon(&x->s3->config) ||
	    ufs_version_equal(&x->http.w->version, &x->source))
		http_write_end(&x->http, code);
	else
		http_step_start(
			http_step_new(&x->http, "HEAD", x->http.w->path),
			on_source_checked);
}

static void copy_whole(struct s3_write *x)
{
	struct s3_step *s = http_step_new(&x->http, "PUT", x->target);

	s->root = "CopyObjectResult";
	add_source(x, &s->http);
	if (x->new_attrs) {
		http_step_add(&s->http, "x-amz-metadata-directive", "REPLACE");
		add_metadata(x, &s->http);
	} else {
		s3_step_add_encryption(&s->http);
	}
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_copied);
}

static bool is_metadata(const char *name)
{
	static const char *const names[] = {
		"Cache-Control",       "Content-Disposition",
		"Content-Encoding",    "Content-Language",
		"Content-Type",        "Expires",
		"x-amz-storage-class",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(names); i++)
		if (strcasecmp(name, names[i]) == 0)
			return true;
	return strncasecmp(name, S3_METADATA, strlen(S3_METADATA)) == 0;
}

static void keep_field(struct s3_call *call, const char *name,
		       const char *value)
{
	struct s3_step *s = container_of(call, struct s3_step, call);
	struct s3_write *x = s3_write_of(s->http.write);

	if (call->http.req.answer.status != 200 || !value[0] ||
	    !is_metadata(name) || x->n_kept == MAX_KEPT)
		return;
	x->kept[x->n_kept++] =
		(struct http_field){ mem_str(name), mem_str(value) };
}

static void on_source_seen(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct http_call *head = &s3_step_of(s)->call.http;
	const uint64_t cutoff = x->s3->config.copy_cutoff;
	struct ufs_write *w = x->http.w;
	struct ufs_stat st = { 0 };

	if (!code && http_call_stat(head, &st))
		code = err_set(&w->err, -EIO, "%s", head->err.msg);
	if (!code && !x->new_attrs &&
	    !ufs_version_equal(&st.version, &x->source))
		code = err_set(&w->err, ERR_CHANGED, "%s",
			       err_text(ERR_CHANGED));
	if (code) {
		http_write_end(&x->http, code);
		return;
	}
	x->source = st.version;
	if (x->new_attrs)
		w->was = st.version;
	if (st.size > cutoff)
		begin_upload(x, st.size,
			     cutoff < COPY_PART_BYTES ? cutoff
						      : COPY_PART_BYTES);
	else
		copy_whole(x);
}

/* Only a copy in one request that changes nothing keeps metadata by itself. */
static void look_at_source(struct s3_write *x)
{
	struct s3_step *s = http_step_new(&x->http, "HEAD", x->http.w->path);

	x->kept = mem_array(MAX_KEPT, sizeof(*x->kept));
	s->on_field = keep_field;
	http_step_start(&s->http, on_source_seen);
}

static void s3_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);
	int rv = s3_check_path(&x->s3->ufs, w->to, &w->err);

	x->target = w->to;
	x->source = w->stat.version;
	if (!rv && s3_check_path(&x->s3->ufs, w->path, &w->err))
		rv = -ENOENT;
	if (!rv && !x->source.len)
		rv = err_set(&w->err, ERR_CHANGED, "its version is not known");
	if (rv)
		http_write_end_soon(&x->http, rv);
	else if (w->stat.size > x->s3->config.copy_cutoff)
		look_at_source(x);
	else
		copy_whole(x);
}

static void s3_set_attrs(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);

	x->new_attrs = true;
	if (!x->s3->config.metadata || !S_ISREG(w->stat.mode))
		http_write_end_soon(
			&x->http,
			err_set(&w->err, -EOPNOTSUPP,
				"the storage holds no owner, mode or time"));
	else if (s3_check_path(&x->s3->ufs, w->path, &w->err))
		http_write_end_soon(&x->http, -ENOENT);
	else
		look_at_source(x);
}

const struct ufs_write_ops s3_writes = {
	.check_path = s3_check_path,
	.put = s3_put,
	.discard = s3_discard,
	.make = s3_make,
	.set_attrs = s3_set_attrs,
	.copy = s3_copy,
	.remove = s3_remove,
	.cancel = http_write_cancel,
};
