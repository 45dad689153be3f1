/*
 * Uploads S3 objects, and runs the multipart uploads of copies (s3_copy.c).
 *
 * A file that fits in one part is sent with a single PUT.  A larger file uses a
 * multipart upload, with parts sent in parallel.
 *
 * Some uploads try a faster way that not every server or policy allows: a CRC
 * (s3_crc.c), a copy in parts, or a PUT with object tags.  If that is rejected,
 * the upload is aborted, and the write continues with its `fallback`.
 *
 * A staged put is a multipart upload that has not been completed yet.
 *
 * If any request fails after its retries, the upload is aborted (s3_uploads.c).
 * A retried CompleteMultipartUpload may find that the upload no longer exists.
 * The object's tag or ETag then shows whether the first attempt succeeded.
 *
 * Amazon may let a write or delete overtake an open multipart upload of the
 * same key.  A conditional completion then fails for good, with status 409.  An
 * unconditional one succeeds and changes nothing, so a HEAD verifies it
 * (s3_confirm.c).  In both cases the caller must begin the upload again.
 */
#include "ufs/s3/s3_write.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/s3/s3_step.h"
#include "ufs/ufs_driver.h"

#define MAX_OBJECT (UINT64_C(5) << 40)

enum {
	PART_BYTES = 8 << 20,
	MAX_PARTS = 10000,
	/* Joining parts takes a server far less time than copying them. */
	JOIN_SPEEDUP = 16,
};

int s3_take_version(struct s3_write *x, const char *etag)
{
	struct ufs_write *w = x->http.w;

	if (http_version(&w->version, etag ? etag : ""))
		return err_set(
			&w->err, -EIO,
			"the ETag in the response is missing or too long");
	return 0;
}

/* -ENOENT and ERR_CHANGED make sense only for the source of a copy. */
static int code_of(const struct s3_write *x, int code)
{
	return !x->source.len && (code == -ENOENT || code == ERR_CHANGED)
		       ? -EIO
		       : code;
}

/* ---- receipts ---- */

/*
 * Its lines are the upload ID, `has_attrs`, and the ETag of each part.  Any
 * CRCs follow `has_attrs` on its line, where 0.7.0 ignores them.  Amazon
 * accepts that release's completion; MinIO's error makes it upload again.
 *
 * For a composite checksum it would get an error that it retries forever.  An
 * empty first line makes it reject such a receipt, and upload again too.
 *
 * Pending tags follow `has_attrs` directly, URL-encoded.  Up to 0.10.0, only
 * the first character of that word is read.
 */
static int write_receipt(struct s3_write *x)
{
	struct ufs_write *w = x->http.w;
	struct text t = { 0 };

	text_addf(&t, "%s%s\n%d", x->crcs && !x->full_object_crc ? "\n" : "",
		  x->upload_id, w->has_attrs);
	text_encode(&t, x->pending_tags.at, x->pending_tags.len, true);
	text_clear(&x->pending_tags);
	for (size_t i = 0; x->crcs && i < x->n_etags; i++)
		text_addf(&t, " %s", x->crcs[i]);
	for (size_t i = 0; i < x->n_etags; i++)
		text_addf(&t, "\n%s", x->etags[i]);
	if (t.len > UFS_RECEIPT_MAX) {
		text_close(&t);
		return err_set(&w->err, -EOPNOTSUPP,
			       "the upload has too many parts to be staged");
	}
	w->new_receipt = t.at;
	return 0;
}

bool s3_read_receipt(struct s3_write *x)
{
	const char *receipt = x->http.w->receipt;
	char *rest = mem_str(receipt + (receipt[0] == '\n')), *words;
	size_t n_crcs = 0;

	x->upload_id = strsep(&rest, "\n");
	words = strsep(&rest, "\n");
	char *attrs = strsep(&words, " ");

	x->http.w->has_attrs = attrs && attrs[0] == '1';
	if (attrs && attrs[0])
		text_addn(&x->pending_tags, attrs + 1,
			  text_decode(attrs + 1, strlen(attrs + 1), false));
	x->etags = mem_array(MAX_PARTS, sizeof(*x->etags));
	while (rest && x->n_etags < MAX_PARTS)
		x->etags[x->n_etags++] = mem_str(strsep(&rest, "\n"));
	if (words)
		x->crcs = mem_array(MAX_PARTS, sizeof(*x->crcs));
	while (words && n_crcs < MAX_PARTS)
		snprintf(x->crcs[n_crcs++], S3_CRC_TEXT, "%s",
			 strsep(&words, " "));
	return x->upload_id[0] && x->n_etags && !rest &&
	       (!x->crcs || n_crcs == x->n_etags);
}

/* ---- falling back ---- */

/* Whether the failure of `s` is a reason to use the write's fallback. */
static bool upload_falls_back(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (!x->fallback || ufs_parts_failed(&x->http.parts))
		return false;
	x->rejected = s3_step_is_rejected(s, code);
	return x->rejected || (x->parts_optional && code != -ECANCELED);
}

static void upload_start_over(struct s3_write *x)
{
	void (*fallback)(struct s3_write *) = x->fallback;
	struct http_write *http = &x->http;

	s3_write_forget_upload(x);
	x->fallback = NULL;
	x->falls_back = false;
	http->w->err = (struct err){ 0 };
	http->publish = (struct http_publish){ 0 };
	http->parts =
		(struct ufs_parts){ .w = http->w, .loop = http->parts.loop };
	fallback(x);
}

static void on_aborted(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (code == -ECANCELED) {
		s3_cleanup_and_end(x, code);
		return;
	}
	x->stray |= code && s3_step_of(s)->call.http.req.answer.status != 404;
	upload_start_over(x);
}

static void upload_fall_back(struct s3_write *x)
{
	assert(x->fallback && !x->streams);
	if (x->upload_id)
		s3_abort_upload(x, on_aborted);
	else
		upload_start_over(x);
}

/* ---- multipart uploads ---- */

/* Servers return different errors for an upload that is already complete. */
static bool may_be_complete(struct http_step *s, int code)
{
	const int status = s3_step_of(s)->call.http.req.answer.status;

	return code != -ECANCELED &&
	       (status == 404 || (s->upload.unsure && status / 100 == 4));
}

/* Whether repeating this completion of a staged upload is useless. */
static bool staged_is_gone(struct http_step *s, int code)
{
	return code != -ECANCELED &&
	       (s3_step_of(s)->call.http.req.answer.status == 404 ||
		s3_step_refused(s, "NoSuchUpload") ||
		s3_step_refused(s, "InvalidPart") ||
		s3_step_refused(s, "EntityTooSmall"));
}

/* Without the permission to ask, the upload is given up too. */
static void on_staged_sought(struct http_step *s, int code)
{
	if (code == -EACCES || staged_is_gone(s, code))
		http_publish_gone(s->write);
	else
		http_publish_sent(s->write, code ? code : -EIO, false);
}

/* Ceph 16 gives status 500 both for an aborted upload and for one that it is
 * still completing.  ListParts distinguishes them. */
static void seek_staged(struct s3_write *x)
{
	struct http_step *s = http_step_new(&x->http, "GET", x->target);

	text_addf(&s->query, "max-parts=1&uploadId=%s", x->upload_id);
	http_step_start(s, on_staged_sought);
}

static bool completion_conflicts(struct http_step *s, int code)
{
	return code && code != -ECANCELED &&
	       s3_step_refused(s, "ConditionalRequestConflict");
}

/* The next attempt uses MD5. */
static bool completion_rejects_crc(struct http_step *s, int code)
{
	return code == -EIO && s3_step_is_rejected(s, code) &&
	       s3_step_of(s)->call.http.req.answer.status == 400 &&
	       (s3_write_of(s->write)->crcs ||
		strcasestr(s3_step_of(s)->call.http.err.msg, "checksum"));
}

static void on_completed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const bool staged = x->http.w->receipt != NULL;
	const bool conditional = s3_write_is_conditional(x);
	char *etag = code ? NULL : s3_step_text(s, "ETag");
	const bool rejects_crc = completion_rejects_crc(s, code);

	if (s3_condition_is_suspect(s, code)) {
		s3_publish_sent(s, code == -EACCES ? code : -EIO);
		return;
	}
	if (rejects_crc && !s->upload.unsure &&
	    !s3_step_refused(s, "InvalidPart"))
		s3_crc_disable(x->s3);
	if (completion_conflicts(s, code) || (staged && rejects_crc) ||
	    (staged && (code ? staged_is_gone(s, code) : !etag || !etag[0]))) {
		http_publish_gone(&x->http);
	} else if (staged && code == -EIO &&
		   s3_step_refused(s, "InternalError")) {
		seek_staged(x);
	} else if (code && conditional && may_be_complete(s, code)) {
		/* Check the object's tag. */
		http_publish_sent(&x->http, -EIO, true);
	} else if (code ? !staged && may_be_complete(s, code)
			: !etag || !etag[0]) {
		s3_confirm_unknown(x);
	} else if (code) {
		s3_publish_sent(s, code == ERR_CHANGED ? -EIO : code);
	} else {
		free(x->upload_id);
		x->upload_id = NULL;
		code = s3_take_version(x, etag);
		if (code || x->streams)
			s3_publish_sent(s, code);
		else
			s3_confirm_completion(s);
	}
	free(etag);
}

static void send_completion(struct http_write *http)
{
	struct s3_write *x = s3_write_of(http);
	struct s3_step *s = http_step_new(http, "POST", x->target);
	size_t i;

	s->root = "CompleteMultipartUploadResult";
	text_addf(&s->http.query, "uploadId=%s", x->upload_id);
	http_step_add(&s->http, "Content-Type", "application/xml");
	text_add(&s->http.body, "<CompleteMultipartUpload>");
	for (i = 0; i < x->n_etags; i++) {
		text_addf(&s->http.body,
			  "<Part><PartNumber>%zu</PartNumber>"
			  "<ETag>\"%s\"</ETag>",
			  i + 1, x->etags[i]);
		if (x->crcs)
			text_addf(&s->http.body,
				  "<ChecksumCRC32C>%s</ChecksumCRC32C>",
				  x->crcs[i]);
		text_add(&s->http.body, "</Part>");
	}
	text_add(&s->http.body, "</CompleteMultipartUpload>");
	s->http.upload.copies = http->parts.size / JOIN_SPEEDUP;
	s3_step_publishes(&s->http);
	http_step_start(&s->http, on_completed);
}

/* If a completion whose response was lost created the object, the server may
 * still be assembling it.  An abort could then delete the parts.  A staged
 * upload outlives a failure. */
static void on_upload_ended(struct http_write *http, int code)
{
	struct s3_write *x = s3_write_of(http);

	if (x->parts_optional && !http->w->unsure &&
	    (code == -EIO || code == -EACCES)) {
		upload_fall_back(x);
		return;
	}
	if (code == -ESTALE && !http->w->receipt)
		code = s3_upload_overtaken(http->w);
	if (code ? http->w->receipt != NULL : http->w->unsure) {
		free(x->upload_id);
		x->upload_id = NULL;
	}
	s3_cleanup_and_end(x, code);
}

static void complete_upload(struct s3_write *x, int code)
{
	x->http.publish.ended = on_upload_ended;
	if (code)
		s3_cleanup_and_end(x, code);
	else if (x->http.stages)
		s3_cleanup_and_end(x, write_receipt(x));
	else
		s3_publish_start(x, S3_BY_COMPLETION, send_completion);
}

static void on_part_source_checked(struct http_step *s, int code)
{
	complete_upload(s3_write_of(s->write), s3_copy_check_source(s, code));
}

/* R2 has no source condition for UploadPartCopy, and Ceph 16 ignores it.  Check
 * the source again, since the parts could be from different versions. */
static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct s3_write *x = s3_write_of(http_write_of(parts));

	/* The size may have been unknown at the start. */
	if (!code)
		x->n_etags = (size_t)ufs_parts_count(parts);
	if (x->falls_back)
		upload_fall_back(x);
	else if (code || !x->source.len || s3_config_is_amazon(&x->s3->config))
		complete_upload(x, code);
	else
		http_step_start(
			http_step_new(&x->http, "HEAD", x->http.w->path),
			on_part_source_checked);
}

static void on_part_sent(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *xml_etag =
		code || !x->source.len ? NULL : s3_step_text(s, "ETag");
	struct ufs_version etag;

	if (!code &&
	    http_version(&etag,
			 xml_etag ? xml_etag
				  : s3_step_of(s)->call.http.req.answer.etag))
		code = err_set(&x->http.w->err, -EIO,
			       "the response to a part upload has no ETag");
	if (!code)
		x->etags[s->part->index] = mem_strn(etag.bytes, etag.len);
	free(xml_etag);
	if (x->source.len)
		x->http.parts.width = s3_copy_width(x);
	if (code)
		x->falls_back |= upload_falls_back(s, code);
	else if (x->crcs && !s3_crc_confirm(s) &&
		 !ufs_parts_failed(&x->http.parts))
		x->falls_back = x->rejected = true;
	/* Cancelling the other parts would cancel the fallback too. */
	if (x->falls_back) {
		ufs_part_done(s->part, -EIO);
		return;
	}
	/* Some servers return NoSuchKey for an upload that no longer exists. */
	http_step_end_part(s, code == -ENOENT ? -EIO : code_of(x, code));
}

static void on_excess_part(struct task *t)
{
	struct ufs_part *part = container_of(t, struct ufs_part, task);

	if (!ufs_parts_failed(part->parts))
		err_set(&part->parts->w->err, -EFBIG,
			"the file needs more than %d parts: raise "
			"s3.spill-part-size",
			MAX_PARTS);
	http_write_end_part(part, -EFBIG);
}

static void send_part(struct ufs_part *part)
{
	struct s3_write *x = s3_write_of(http_write_of(part->parts));
	struct s3_step *s;

	if (part->index >= MAX_PARTS) {
		loop_post(part->parts->loop, &part->task, on_excess_part);
		return;
	}
	s = http_step_for(part, "PUT", x->target);
	text_addf(&s->http.query, "partNumber=%" PRIu64 "&uploadId=%s",
		  part->index + 1, x->upload_id);
	if (x->source.len) {
		s->root = "CopyPartResult";
		s3_copy_add_source(x, &s->http);
	}
	if (x->source.len && part->bytes.len) {
		http_step_add(&s->http, "x-amz-copy-source-range",
			      "bytes=%" PRIu64 "-%" PRIu64, part->bytes.offset,
			      part->bytes.offset + part->bytes.len - 1);
	}
	if (x->crcs)
		s3_crc_choose(s);
	http_step_start(&s->http, on_part_sent);
}

static void on_probed(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (code != -ECANCELED && s3_crc_probe_passed(s)) {
		x->http.w->err = (struct err){ 0 };
		ufs_parts_start(&x->http.parts);
	} else if (!code || upload_falls_back(s, code)) {
		x->rejected = true;
		upload_fall_back(x);
	} else {
		s3_cleanup_and_end(x, code_of(x, code));
	}
}

static void send_begin(struct s3_write *x);

static void on_begun(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	char *id = code ? NULL : s3_step_text(s, "UploadId");
	struct text encoded = { 0 };

	x->stray |= s->upload.unsure;
	if (s3_class_gives_way(s, code)) {
		send_begin(x);
		return;
	}
	if (code && upload_falls_back(s, code)) {
		upload_fall_back(x);
		return;
	}
	if (code && code != -ECANCELED && x->http.stages &&
	    s3_step_refused(s, "NotImplemented"))
		code = -EOPNOTSUPP;
	if (!code && (!id || !id[0]))
		code = err_set(&x->http.w->err, -EIO,
			       "the response has no UploadId");
	if (!code)
		text_encode(&encoded, id, strlen(id), false);
	free(id);
	if (code) {
		s3_cleanup_and_end(x, code == -ENOENT ? -EIO : code);
		return;
	}
	x->upload_id = encoded.at;
	x->n_etags = x->http.parts.size == UFS_SIZE_OPEN
			     ? MAX_PARTS
			     : (size_t)ufs_parts_count(&x->http.parts);
	x->etags = mem_array(x->n_etags, sizeof(*x->etags));
	if (x->source.len)
		x->http.parts.width = s3_copy_width(x);
	else
		s3_crc_begun(s);
	if (x->crcs && x->s3->crc == S3_CRC_UNTRIED)
		s3_crc_probe(x, on_probed);
	else
		ufs_parts_start(&x->http.parts);
}

static void upload_without_tags(struct s3_write *x)
{
	text_clear(&x->tags);
	s3_begin_upload(x, x->http.w->stat.size, PART_BYTES);
}

static void upload_in_parts(struct s3_write *x)
{
	x->tagged = true;
	x->fallback = x->tags.len ? upload_without_tags : NULL;
	s3_begin_upload(x, x->http.w->stat.size, PART_BYTES);
}

static void upload_with_md5(struct s3_write *x)
{
	assert(x->rejected);
	upload_in_parts(x);
}

static void send_begin(struct s3_write *x)
{
	struct s3_step *s = http_step_new(&x->http, "POST", x->target);

	s->root = S3_UPLOAD_ROOT;
	text_add(&s->http.query, "uploads=");
	s3_add_metadata(x, &s->http);
	s3_tags_add(x, &s->http);
	if (s3_crc_offer(s))
		x->fallback = upload_with_md5;
	http_step_needs_cleanup(&s->http);
	http_step_start(&s->http, on_begun);
}

void s3_begin_upload(struct s3_write *x, uint64_t size, uint64_t usual)
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = size;
	parts->part_size = ufs_part_size(size, usual, MAX_PARTS);
	parts->grows = !x->s3->config.spill_part_size;
	if (size == UFS_SIZE_OPEN && !parts->grows)
		parts->part_size = x->s3->config.spill_part_size;
	parts->copy = x->source.len > 0;
	parts->send = send_part;
	parts->ended = on_parts_ended;
	send_begin(x);
}

/* ---- put ---- */

static void on_put(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);

	if (s3_class_gives_way(s, code)) {
		http_publish_start(&x->http);
		return;
	}
	if (x->fallback && !s->upload.unsure && s3_step_is_rejected(s, code)) {
		x->falls_back = true;
		ufs_part_done(s->part, -EIO);
		return;
	}
	if (!code)
		code = s3_take_version(
			x, s3_step_of(s)->call.http.req.answer.etag);
	s3_publish_sent(s, code_of(x, code));
}

/* An empty body gets its Content-MD5 too: Object Lock requires it. */
static void give_body(struct http_step *s)
{
	if (!s->upload.body)
		s->upload.body = "";
}

static void send_put(struct http_write *http)
{
	struct s3_write *x = s3_write_of(http);
	struct http_step *s =
		http_step_for(http->publish.part, "PUT", x->target);

	give_body(s);
	s3_crc_choose_for_put(s3_step_of(s));
	s3_add_metadata(x, s);
	s3_tags_add(x, s);
	s3_step_publishes(s);
	http_step_start(s, on_put);
}

static void send_whole(struct ufs_part *part)
{
	struct s3_write *x = s3_write_of(http_write_of(part->parts));

	x->http.publish.part = part;
	s3_publish_start(x, S3_BY_PUT, send_put);
}

static void on_whole_sent(struct ufs_parts *parts, int code)
{
	struct s3_write *x = s3_write_of(http_write_of(parts));

	if (x->falls_back)
		upload_fall_back(x);
	else
		s3_cleanup_and_end(x, code);
}

void s3_upload(struct s3_write *x)
{
	const struct ufs_write *w = x->http.w;
	struct ufs_parts *parts = &x->http.parts;

	if (w->stat.size > PART_BYTES || x->http.stages) {
		x->streams = w->stat.size == UFS_SIZE_OPEN;
		upload_in_parts(x);
		return;
	}
	/* A multipart upload sends the tags and the condition separately, so it
	 * shows which of them the server rejects. */
	x->fallback = x->tags.len ? upload_in_parts : NULL;
	parts->size = w->stat.size;
	parts->part_size = PART_BYTES;
	parts->send = send_whole;
	parts->ended = on_whole_sent;
	ufs_parts_start(parts);
}

static void begin_put(struct s3_write *x)
{
	struct ufs_write *w = x->http.w;
	int rv = s3_check_path(&x->s3->ufs, w->path, &w->err);

	x->new_attrs = !w->original || w->edits;
	if (!rv && w->stat.size > MAX_OBJECT && w->stat.size != UFS_SIZE_OPEN)
		rv = err_set(
			&w->err, -EFBIG,
			"the file exceeds the maximum object size of 5 TiB");
	if (rv)
		http_write_end_soon(&x->http, rv);
	else if (w->original)
		s3_read_original(x);
	else
		s3_upload(x);
}

static void s3_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	begin_put(s3_write_new(u, w, done));
}

static void s3_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);

	x->http.stages = true;
	begin_put(x);
}

static void s3_publish(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct s3_write *x = s3_write_new(u, w, done);

	x->http.parts.size = w->stat.size;
	if (s3_read_receipt(x))
		complete_upload(x, 0);
	else
		http_write_end_soon(&x->http, ufs_write_stale(w));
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

	if (!S_ISDIR(w->stat.mode) ||
	    !(w->marker || x->s3->config.directory_markers) || !w->path[0])
		rv = err_set(&w->err, -EOPNOTSUPP,
			     "the storage can store only regular files");
	if (!rv)
		rv = s3_check_path(&x->s3->ufs, w->path, &w->err);
	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	s = http_step_new(&x->http, "PUT", w->path);
	s->directory = x->new_attrs = true;
	http_step_add(&s->http, "Content-Type", "application/x-directory");
	give_body(&s->http);
	s3_add_metadata(x, &s->http);
	http_step_publishes(&s->http);
	http_step_start(&s->http, on_marked);
}

static bool s3_keeps_empty_dirs(struct ufs *u)
{
	return container_of(u, struct s3, ufs)->keeps_empty_dirs;
}

const struct ufs_write_ops s3_writes = {
	.keeps_empty_dirs = s3_keeps_empty_dirs,
	.check_path = s3_check_path,
	.put = s3_put,
	.stage = s3_stage,
	.stage_min_bytes = PART_BYTES + 1,
	.publish = s3_publish,
	.discard = s3_discard,
	.recognize = s3_recognize,
	.make = s3_make,
	.set_attrs = s3_set_attrs,
	.copy = s3_copy,
	.remove = s3_remove,
	.cancel = http_write_cancel,
};
