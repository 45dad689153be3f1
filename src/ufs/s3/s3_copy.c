/*
 * Copies S3 objects on the server.  Attributes are changed by copying an object
 * onto itself.  A copy first reads the source's metadata, since S3 would
 * otherwise apply the default storage class and encryption.
 *
 * Amazon copies no faster than one connection transfers, so a large object is
 * copied in parallel parts there.  Parts inherit nothing from the source.  They
 * are therefore used only if all of its metadata and tags can be restated, or
 * if it is too large for one request.  If they fail, one request is tried
 * instead.
 *
 * Ceph 16 refuses to copy an encrypted object in one request, so it gets parts
 * then.  SeaweedFS 4.18 garbles such parts, and reports success.  So unless the
 * server is known to copy them correctly, the caller streams the object through
 * a put.  That put reads its original's metadata and tags here too.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "ufs/http/http_original.h"
#include "ufs/s3/s3_attrs.h"
#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

enum {
	MIN_PART_BYTES = 32 << 20,
	MAX_PART_BYTES = 256 << 20,
	/* Parts in flight.  One copy leaves some of a mount's first 64 requests
	 * to readers.  The copies of a directory share the second limit. */
	COPY_WIDTH = 48,
	MOUNT_WIDTH = 128,
	MAX_TAGS_BYTES = 256 << 10,
	/* The remaining headers of a step are reserved for our own use. */
	MAX_KEPT = HTTP_STEP_MAX_FIELDS - 13,
};

/* SeaweedFS 4.18 refuses the ETag of an encrypted multipart object as a source
 * condition.  on_copy_ended() compares that ETag after the copy. */
static bool copy_needs_time_condition(const struct s3_write *x)
{
	return x->server == S3_SERVER_SEAWEEDFS && x->source_mtime_s > 0 &&
	       !x->new_attrs &&
	       s3_kept_value(x, "x-amz-server-side-encryption") &&
	       memchr(x->source.bytes, '-', x->source.len);
}

static void copy_add_time_condition(const struct s3_write *x,
				    struct http_step *s)
{
	const time_t mtime = (time_t)x->source_mtime_s;
	char date[64];
	struct tm tm = { 0 };

	gmtime_r(&mtime, &tm);
	strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S GMT", &tm);
	http_step_add(s, "x-amz-copy-source-if-unmodified-since", "%s", date);
}

void s3_copy_add_source(const struct s3_write *x, struct http_step *s)
{
	const struct s3_config *c = &x->s3->config;
	const char *path = x->http.w->path;
	struct text source = { 0 };

	text_addf(&source, "/%s/", c->bucket);
	text_encode(&source, c->prefix, strlen(c->prefix), true);
	text_encode(&source, path, strlen(path), true);
	http_step_add(s, "x-amz-copy-source", "%s", source.at);
	if (!s->part && copy_needs_time_condition(x))
		copy_add_time_condition(x, s);
	else if (!s->part || !c->dialect->no_part_conditions)
		http_step_add(s, "x-amz-copy-source-if-match", "\"%.*s\"",
			      (int)x->source.len, x->source.bytes);
	s->upload.copies = s->part ? s->part->bytes.len : x->source_size;
	text_close(&source);
}

int s3_copy_check_source(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct ufs_version now;

	if (!code &&
	    (http_version(&now, s3_step_of(s)->call.http.req.answer.etag) ||
	     !ufs_version_equal(&now, &x->source)))
		return err_set(&x->http.w->err, ERR_CHANGED, "%s",
			       err_text(ERR_CHANGED));
	return code;
}

/* Ends a copy that the server cannot make.  Attributes are not worth an upload.
 */
static void copy_decline(struct s3_write *x)
{
	s3_cleanup_and_end(
		x, err_set(&x->http.w->err, x->new_attrs ? -EOPNOTSUPP : -EXDEV,
			   "the server cannot copy this object correctly"));
}

static bool copy_is_safe_in_parts(const struct s3_write *x)
{
	const struct s3_config *c = &x->s3->config;

	if (x->server == S3_SERVER_RCLONE) /* It has no UploadPartCopy. */
		return false;
	return s3_config_is_amazon(c) ||
	       (x->server_is_proven && (x->server == S3_SERVER_CEPH ||
					x->server == S3_SERVER_MINIO)) ||
	       (!c->encryption &&
		!s3_kept_value(x, "x-amz-server-side-encryption"));
}

/* ---- in one request ---- */

/* If the source is unchanged, the server has refused its own ETag. */
static void on_refusal_checked(struct http_step *s, int code)
{
	code = s3_copy_check_source(s, code);
	if (code)
		s3_cleanup_and_end(s3_write_of(s->write), code);
	else
		copy_decline(s3_write_of(s->write));
}

static void on_source_checked(struct http_step *s, int code)
{
	s->write->w->is_copied = true;
	s3_cleanup_and_end(s3_write_of(s->write),
			   s3_copy_check_source(s, code));
}

/* Some servers, such as Ceph 16, ignore the source condition of a copy.  Unless
 * the new ETag proves that the right version was copied, check the source
 * again. */
static void on_copy_ended(struct http_write *http, int code)
{
	struct s3_write *x = s3_write_of(http);

	if (!code && x->rejected && !x->tags.len)
		x->s3->no_part_copies = true;
	if (code == ERR_CHANGED && !s3_config_is_amazon(&x->s3->config)) {
		http->w->err = (struct err){ 0 };
		http_step_start(http_step_new(http, "HEAD", http->w->path),
				on_refusal_checked);
		return;
	}
	if (code || x->new_attrs || s3_config_is_amazon(&x->s3->config) ||
	    ufs_version_equal(&http->w->version, &x->source))
		s3_cleanup_and_end(x, code);
	else
		http_step_start(http_step_new(http, "HEAD", http->w->path),
				on_source_checked);
}

static void copy_in_parts(struct s3_write *x);

/* Whether the server can copy this object only in parts. */
static bool copy_is_unsupported(struct http_step *s, int code)
{
	const struct s3_write *x = s3_write_of(s->write);

	return code == -EIO && x->server == S3_SERVER_CEPH &&
	       s3_step_refused(s, "NotImplemented") && !s->upload.unsure &&
	       !x->new_attrs && !x->kept_incomplete && !x->shares_width;
}

static void on_copied(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *etag = code ? NULL : s3_step_text(s, "ETag");

	if (copy_is_unsupported(s, code)) {
		x->http.w->err = (struct err){ 0 };
		copy_in_parts(x);
		return;
	}
	if (s3_class_gives_way(s, code)) {
		http_publish_start(&x->http);
		return;
	}
	if (!code)
		code = s3_take_version(x, etag);
	free(etag);
	s3_publish_sent(s, code);
}

static void send_copy(struct http_write *http)
{
	struct s3_write *x = s3_write_of(http);
	struct s3_step *s = http_step_new(http, "PUT", x->target);
	/* If not all metadata and object tags are available, omit our own tag
	 * and time rather than lose any. */
	const bool loses_tags = s3_tags_follow(x) && !x->pending_tags.len;
	const bool tagged = ufs_write_is_tagged(http->w) && !x->kept_incomplete;

	s->root = "CopyObjectResult";
	s3_copy_add_source(x, &s->http);
	if (x->new_attrs || ((x->adds_time || tagged) && !loses_tags)) {
		http_step_add(&s->http, "x-amz-metadata-directive", "REPLACE");
		s3_add_metadata(x, &s->http);
	} else {
		s3_add_storage_fields(x, &s->http);
	}
	s3_step_publishes(&s->http);
	http_step_start(&s->http, on_copied);
}

static void copy_whole(struct s3_write *x)
{
	x->http.publish.ended = on_copy_ended;
	s3_publish_start(x, S3_BY_COPY, send_copy);
}

/* ---- in parts ---- */

static bool copy_needs_parts(const struct s3_write *x)
{
	return x->source_size > x->s3->config.copy_cutoff;
}

/* Other servers than Amazon get no parts that they do not need.  Ceph and MinIO
 * gain nothing from more parts in flight. */
static bool copy_may_be_wide(const struct s3_write *x)
{
	const struct s3_config *c = &x->s3->config;

	if (c->parallel_copy != S3_BY_SERVER)
		return c->parallel_copy == S3_YES && !c->dialect->copies_whole;
	return c->default_copies &&
	       (s3_config_is_amazon(c) ||
		(copy_needs_parts(x) && x->server != S3_SERVER_CEPH &&
		 x->server != S3_SERVER_MINIO));
}

/* A copy onto itself could undo a write that follows its parts. */
static bool copy_gains_by_parts(const struct s3_write *x)
{
	return x->source_size >= 2 * MIN_PART_BYTES && !x->new_attrs &&
	       copy_may_be_wide(x) && copy_is_safe_in_parts(x) &&
	       !x->s3->no_part_copies && !x->kept_incomplete &&
	       !x->kept_inexact;
}

unsigned s3_copy_width(const struct s3_write *x)
{
	const unsigned least = copy_needs_parts(x) ? UFS_PARTS_WIDTH : 2;

	if (!x->shares_width)
		return UFS_PARTS_WIDTH;
	return MAX(least, MIN(COPY_WIDTH, MOUNT_WIDTH / x->s3->wide_copies));
}

static void copy_in_parts(struct s3_write *x)
{
	uint64_t len = MIN(x->s3->config.copy_cutoff, MAX_PART_BYTES);

	if (!copy_is_safe_in_parts(x)) {
		copy_decline(x);
		return;
	}
	if (x->shares_width)
		len = MIN(len, ufs_part_size(x->source_size, MIN_PART_BYTES,
					     COPY_WIDTH));
	s3_begin_upload(x, x->source_size, len);
}

static void copy_without_tags(struct s3_write *x)
{
	text_clear(&x->tags);
	copy_in_parts(x);
}

static void on_tags_read(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const int status = s3_step_of(s)->call.http.req.answer.status;
	const bool known = s3_tags_parse(s, code);
	const bool is_put = !x->source.len;
	struct s3 *s3 = x->s3;

	if (code == -EACCES && !s3->logged_tags) {
		s3->logged_tags = true;
		log_info("renames of large files need s3:GetObjectTagging to "
			 "be fast",
			 "bucket=%s", s3->config.bucket);
	}
	/* After an outage, the caller's retry can still keep the tags. */
	if (code == -ECANCELED ||
	    (code && x->has_tags &&
	     (is_put || copy_needs_parts(x) || s3_tags_follow(x)) &&
	     (!status || http_status_is_transient(status)))) {
		http_write_end(&x->http, code);
		return;
	}
	x->http.w->err = (struct err){ 0 };
	if (is_put) {
		s3_upload(x);
	} else if (copy_needs_parts(x)) {
		x->fallback = x->tags.len ? copy_without_tags : NULL;
		copy_in_parts(x);
	} else if (x->shares_width && known &&
		   (!x->tags.len || s3->config.amazon)) {
		/* Other servers may ignore the tags of a multipart upload. */
		x->fallback = copy_whole;
		x->parts_optional = true;
		copy_in_parts(x);
	} else {
		copy_whole(x);
	}
}

/* The HEAD does not prove that there are no tags: it counts them only on some
 * servers, and only for credentials that may read them. */
static void copy_read_tags(struct s3_write *x, const char *path)
{
	struct s3_step *s = http_step_new(&x->http, "GET", path);

	text_add(&s->http.query, "tagging=");
	s->max_answer = MAX_TAGS_BYTES;
	http_step_start(&s->http, on_tags_read);
}

/* ---- the source ---- */

static bool is_user_metadata(const char *name)
{
	return strncasecmp(name, S3_METADATA, strlen(S3_METADATA)) == 0;
}

/* Drops one entry of the user metadata.  The encryption and the type matter
 * more. */
static void keep_make_room(struct s3_write *x)
{
	for (size_t i = x->n_kept; i--;) {
		if (!is_user_metadata(x->kept[i].name))
			continue;
		free(x->kept[i].name);
		free(x->kept[i].value);
		x->kept[i] = x->kept[--x->n_kept];
		return;
	}
}

/* Some servers store "aws-chunked", which describes only a request's body. */
static bool is_worth_keeping(const struct s3_write *x, const char *name,
			     const char *value)
{
	if (is_user_metadata(name) &&
	    http_original_drops(x->http.w, name + strlen(S3_METADATA)))
		return false;
	return s3_is_metadata(name) &&
	       (strcasecmp(name, "Content-Encoding") != 0 ||
		strcmp(value, "aws-chunked") != 0);
}

static void keep_field(struct s3_call *call, const char *name,
		       const char *value)
{
	struct s3_step *s = container_of(call, struct s3_step, call);
	struct s3_write *x = s3_write_of(s->http.write);

	if (call->http.req.answer.status != 200)
		return;
	x->kept_inexact |= strcasecmp(name, "x-amz-missing-meta") == 0;
	x->is_restored |= strcasecmp(name, "x-amz-restore") == 0;
	x->has_tags |= strcasecmp(name, "x-amz-tagging-count") == 0 &&
		       strcmp(value, "0") != 0;
	if (!is_worth_keeping(x, name, value))
		return;
	if (!value[0] || s3_kept_value(x, name)) {
		x->kept_inexact = true;
		return;
	}
	x->kept_incomplete |= x->n_kept == MAX_KEPT;
	if (x->n_kept == MAX_KEPT && !is_user_metadata(name))
		keep_make_room(x);
	if (x->n_kept < MAX_KEPT)
		x->kept[x->n_kept++] =
			(struct http_field){ mem_str(name), mem_str(value) };
}

/* An object without a time in its metadata shows that of its last copy. */
static void keep_time(struct s3_write *x, uint64_t mtime_ns)
{
	if (!x->s3->config.metadata || x->n_kept == MAX_KEPT ||
	    s3_kept_value(x, S3_METADATA "mtime"))
		return;
	x->kept[x->n_kept++] =
		(struct http_field){ mem_str(S3_METADATA "mtime"),
				     mem_printf("%" PRIu64,
						mtime_ns / TIME_NS_S) };
	x->adds_time = true;
}

static void on_source_seen(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct http_call *head = &s3_step_of(s)->call.http;
	struct ufs_write *w = x->http.w;
	struct ufs_stat st = { 0 };

	/* A HEAD cannot distinguish a missing key from a missing bucket, but a
	 * copy can. */
	if (code == -ENOENT && !x->new_attrs) {
		x->kept_incomplete = true;
		copy_whole(x);
		return;
	}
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
	x->server = s3_step_of(s)->call.answer.server;
	x->server_is_proven = s3_step_of(s)->call.answer.server_is_proven;
	x->source = st.version;
	x->source_size = st.size;
	x->source_mtime_s = head->req.answer.mtime_s;
	if (x->new_attrs)
		w->was = st.version;
	else
		keep_time(x, st.mtime_ns);
	x->shares_width = copy_gains_by_parts(x);
	x->s3->wide_copies += x->shares_width;
	/* Ceph's HEAD counts all tags that can be read. */
	if (copy_needs_parts(x) &&
	    ((x->server == S3_SERVER_CEPH && !x->has_tags) ||
	     !copy_is_safe_in_parts(x)))
		copy_in_parts(x);
	else if (x->shares_width || copy_needs_parts(x) || s3_tags_follow(x))
		copy_read_tags(x, w->path);
	else
		copy_whole(x);
}

static void head_source(struct s3_write *x, const char *path, http_step_fn then)
{
	struct s3_step *s = http_step_new(&x->http, "HEAD", path);

	x->kept = mem_array(MAX_KEPT, sizeof(*x->kept));
	s->on_field = keep_field;
	http_step_start(&s->http, then);
}

static void on_original_seen(struct http_step *s, int code)
{
	const struct http_answer *a = &s3_step_of(s)->call.http.req.answer;
	struct s3_write *x = s3_write_of(s->write);

	if (!http_original_seen(&x->http, code))
		return;
	if (x->kept_incomplete)
		http_original_warn_of_loss(&x->http);
	if (a->mtime_s > 0 && !x->http.w->edits)
		keep_time(x, (uint64_t)a->mtime_s * TIME_NS_S);
	x->server = s3_step_of(s)->call.answer.server;
	x->source_size = x->http.w->stat.size;
	/* An edit spends no request on uncounted tags. */
	if (x->http.w->edits && !x->has_tags)
		s3_upload(x);
	else
		copy_read_tags(x, x->http.w->original);
}

void s3_read_original(struct s3_write *x)
{
	head_source(x, x->http.w->original, on_original_seen);
}

void s3_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);
	int rv = s3_check_path(&x->s3->ufs, w->to, &w->err);

	x->target = w->to;
	x->source = w->stat.version;
	if (!rv && s3_check_path(&x->s3->ufs, w->path, &w->err))
		rv = -ENOENT;
	if (!rv && !x->source.len)
		rv = err_set(&w->err, ERR_CHANGED,
			     "the version of the source is unknown");
	if (rv)
		http_write_end_soon(&x->http, rv);
	else
		head_source(x, w->path, on_source_seen);
}

void s3_set_attrs(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);

	x->new_attrs = true;
	if (!x->s3->config.metadata || !S_ISREG(w->stat.mode))
		http_write_end_soon(
			&x->http, err_set(&w->err, -EOPNOTSUPP,
					  "the storage cannot store an owner, "
					  "mode or modification time"));
	else if (s3_check_path(&x->s3->ufs, w->path, &w->err))
		http_write_end_soon(&x->http, -ENOENT);
	else
		head_source(x, w->path, on_source_seen);
}
