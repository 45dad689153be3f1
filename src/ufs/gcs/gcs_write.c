/*
 * Uploads, copies and deletes objects in Google Cloud Storage, using the JSON
 * API.
 *
 * A small file is uploaded in one request, and a larger one in parallel parts
 * (gcs_multipart.h).  If the write has a strict condition or the server refuses
 * parts, the file is sent as sequential chunks of a resumable upload session.
 * The last request creates the object; it carries the CRC32C of the whole file,
 * which the server verifies first.  A small conditional upload must store the
 * write's tag (ufs_write.h) in the object's metadata.  It uses a session, or
 * one request with two MIME parts if the condition is lenient.  A copy repeats
 * the rewrite request until the server reports that it is done.
 *
 * A staged session lacks only its last chunk.  All other chunks must be
 * multiples of 256 KiB, so the receipt holds up to that much of the file.
 *
 * Failures: a failed chunk is resent, and the server skips the bytes that it
 * already has.  A failed upload cancels its session.  The session of a crashed
 * process cannot be found again; it is invisible, and expires after a week.
 */
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "codec/base64.h"
#include "codec/url.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_multipart.h"
#include "ufs/gcs/gcs_original.h"
#include "ufs/http/http_original.h"
#include "ufs/ufs_driver.h"

enum {
	WHOLE_BYTES = 8 << 20,
	CHUNK_BYTES = 32 << 20,
	CHUNK_UNIT = 256 << 10,
	REWRITE_BYTES = 256 << 20, /* for each call */
	MAX_KEY = 1024,
};

static int check_path(struct ufs *u, const char *path, struct err *err)
{
	const size_t used =
		strlen(container_of(u, struct gcs, ufs)->config.prefix);

	if (!path[0])
		return err_set(
			err, -EISDIR,
			"the root of the mount is a directory, not an object");
	if (strpbrk(path, "\r\n"))
		return err_set(err, -EILSEQ,
			       "the storage does not allow a line break in a "
			       "name; rename it");
	return http_check_key(path, used < MAX_KEY ? MAX_KEY - used : 0, err);
}

/* Sets `key`, or ends the write and returns false. */
static bool set_key(struct gcs_write *x, const char *path, const char *end)
{
	const int rv = check_path(&x->gcs->ufs, path, &x->http.w->err);

	x->target = path;
	if (rv)
		http_write_end_soon(&x->http, rv);
	else
		x->key = mem_printf("%s%s%s", x->gcs->config.prefix, path, end);
	return !rv;
}

static void add_object(struct http_step *s, const char *path)
{
	const struct gcs_config *c = &gcs_write_of(s)->gcs->config;

	text_addf(&s->query, "/b/%s/o/", c->bucket);
	text_encode(&s->query, c->prefix, strlen(c->prefix), false);
	text_encode(&s->query, path, strlen(path), false);
}

static void address_upload(struct http_step *s, const char *type)
{
	const struct gcs_write *x = gcs_write_of(s);

	text_addf(&s->query, "/upload/storage/v1/b/%s/o?uploadType=%s&name=",
		  x->gcs->config.bucket, type);
	text_encode(&s->query, x->key, strlen(x->key), false);
}

/* Takes the new version from `object`, whose size must be `size`. */
static int take_version(struct gcs_write *x, const char *object, uint64_t size)
{
	struct ufs_write *w = x->http.w;
	struct ufs_stat st;

	if (!gcs_json_object(object, x->key, &st) || st.size != size)
		return err_set(&w->err, -EIO,
			       "the response does not match the object that "
			       "was written");
	w->version = st.version;
	return 0;
}

/* ---- conditions ---- */

static void describe(struct gcs_write *x, const char *path, const char *members,
		     http_step_fn then)
{
	struct http_step *s = http_step_new(&x->http, "GET", path);

	text_add(&s->query, "/storage/v1");
	add_object(s, path);
	text_addf(&s->query, "?fields=%s", members);
	http_step_start(s, then);
}

static void on_target_seen(struct http_step *s, int code)
{
	json_t *object = code ? NULL : json_loads(s->answer.at, 0, NULL);
	const json_t *metadata = json_object_get(object, "metadata");
	struct ufs_stat st = { 0 };

	if (!code && !gcs_json_object(s->answer.at, gcs_write_of(s)->key, &st))
		code = err_set(&s->write->w->err, -EIO,
			       "the response has no valid object metadata");
	http_publish_seen(s->write, code, &st,
			  gcs_json_text(metadata, GCS_TAG_KEY));
	json_decref(object);
}

static void inspect_target(struct http_write *http)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);

	describe(x, x->target, GCS_OBJECT_FIELDS ",metadata", on_target_seen);
}

/* Emulators ignore preconditions, so only Google is trusted to enforce them. */
static void publish_by(struct gcs_write *x, void (*send)(struct http_write *x))
{
	x->http.publish.send = send;
	x->http.publish.inspect = inspect_target;
	x->http.publish.enforced =
		x->gcs->config.google && !x->http.publish.omitted;
	http_publish_start(&x->http);
}

/* Adds the write's tag to `object`, stores it in `resource`, and frees it. */
static void set_resource_to(struct gcs_write *x, json_t *object)
{
	char tag[HTTP_TAG_TEXT];

	http_publish_tag(x->http.w, tag);
	if (!json_is_object(json_object_get(object, "metadata")))
		json_object_set_new(object, "metadata", json_object());
	json_object_set_new(json_object_get(object, "metadata"), GCS_TAG_KEY,
			    json_string(tag));
	x->resource = json_dumps(object, JSON_COMPACT);
	json_decref(object);
}

/* Sets `resource` to the original's metadata and the write's tag. */
static void set_resource(struct gcs_write *x)
{
	set_resource_to(x, x->original ? json_deep_copy(x->original)
				       : json_object());
}

/* A session cannot change its condition, so a staged one gets no lenient one.
 */
static const struct ufs_condition *condition_to_send(const struct gcs_write *x)
{
	static const struct ufs_condition none;
	const struct ufs_condition *c = &x->http.w->condition;

	return c->lenient && (x->http.stages || x->http.w->receipt) ? &none : c;
}

static void add_condition(struct http_step *s)
{
	const struct gcs_write *x = gcs_write_of(s);
	const struct ufs_condition *c = condition_to_send(x);

	if (http_write_is_tagged(&x->http) || x->original)
		text_add(&s->body, x->resource);
	if (c->kind == UFS_ALWAYS)
		return;
	text_add(&s->query, "&ifGenerationMatch=");
	if (c->kind == UFS_IF_ABSENT)
		text_add(&s->query, "0");
	else
		text_encode(&s->query, c->version.bytes, c->version.len, false);
}

/* ---- receipts ---- */

static char *condition_text(const struct ufs_condition *c)
{
	return mem_printf("%d:%.*s", (int)c->kind,
			  c->kind == UFS_IF_VERSION ? (int)c->version.len : 0,
			  c->version.bytes);
}

/* Its lines are the session, its condition, the CRC so far, and the tail. */
static void write_receipt(struct gcs_write *x)
{
	char *condition = condition_text(condition_to_send(x));
	struct text t = { 0 };

	text_addf(&t, "%s\n%s\n%" PRIx32 "\n", x->session, condition, x->crc);
	base64_add(&t, x->tail.at, x->tail.len, false);
	x->http.w->new_receipt = t.at;
	free(condition);
}

static bool read_receipt(struct gcs_write *x)
{
	char *rest = x->session = mem_str(x->http.w->receipt), *wanted;
	const char *session = strsep(&rest, "\n");
	const char *condition = strsep(&rest, "\n");
	const char *crc = strsep(&rest, "\n");

	if (!rest || strncmp(session, "/upload/", strlen("/upload/")) != 0)
		return false;
	wanted = condition_text(condition_to_send(x));
	x->same_condition = strcmp(condition, wanted) == 0;
	free(wanted);
	x->crc = (uint32_t)strtoul(crc, NULL, 16);
	return base64_decode(&x->tail, rest, strlen(rest));
}

/* ---- put ---- */

/* -ENOENT and ERR_CHANGED are reserved for the source of a copy. */
static int code_of_put(int code)
{
	return code == -ENOENT || code == ERR_CHANGED ? -EIO : code;
}

/* A session cannot be staged if its condition does not hold yet. */
static void upload_sent(struct http_write *x, int code)
{
	if (x->w->receipt && code == -ESTALE)
		http_publish_gone(x);
	else if (x->stages && code == ERR_CHANGED)
		http_publish_sent(x, -EOPNOTSUPP, false);
	else
		http_publish_sent(x, code_of_put(code), code == ERR_CHANGED);
}

static void on_chunk_sent(struct http_step *s, int code)
{
	const struct http_call *c =
		&container_of(s, struct gcs_step, http)->op.http.call;

	if (!code && gcs_is_last_chunk(s->part))
		code = take_version(gcs_write_of(s), s->answer.at,
				    s->part->parts->size);
	else if (!code && c->req.answer.status != GCS_CHUNK_ACCEPTED)
		code = err_set(&s->write->w->err, -EIO,
			       "the server completed the object before the "
			       "last chunk was sent");
	s->write->publish.part = s->part;
	upload_sent(s->write, code);
}

static void send_chunk(struct ufs_part *part)
{
	const struct gcs_write *x =
		container_of(part->parts, struct gcs_write, http.parts);
	const struct ufs_pull *bytes = &part->bytes;
	struct http_step *s = http_step_for(part, x->session ? "PUT" : "POST",
					    x->http.w->path);

	if (x->session && !bytes->len) {
		text_add(&s->query, x->session);
		http_step_add(s, "Content-Range", "bytes */0");
	} else if (part->parts->size == UFS_SIZE_OPEN) {
		text_add(&s->query, x->session);
		http_step_add(s, "Content-Range",
			      "bytes %" PRIu64 "-%" PRIu64 "/*", bytes->offset,
			      bytes->offset + bytes->len - 1);
	} else if (x->session) {
		text_add(&s->query, x->session);
		http_step_add(s, "Content-Range",
			      "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
			      bytes->offset, bytes->offset + bytes->len - 1,
			      part->parts->size);
	} else {
		address_upload(s, "media");
	}
	if (gcs_is_last_chunk(part))
		http_step_publishes(s);
	http_step_start(s, on_chunk_sent);
}

static void stage_chunk(struct ufs_part *part)
{
	struct gcs_write *x =
		container_of(part->parts, struct gcs_write, http.parts);
	struct ufs_pull *bytes = &part->bytes;

	if (gcs_is_last_chunk(part)) {
		const size_t held = (bytes->len - 1) % CHUNK_UNIT + 1;

		bytes->len -= held;
		text_addn(&x->tail, (const char *)bytes->buf + bytes->len,
			  held);
	}
	if (bytes->len)
		send_chunk(part);
	else
		http_write_skip_part(part);
}

static void on_session_cancelled(struct http_step *s, int)
{
	http_write_end(s->write, s->write->result);
}

/* Ends the write with `code`. */
static void cancel_session(struct gcs_write *x, int code)
{
	struct http_step *s =
		http_step_new(&x->http, "DELETE", x->http.w->path);

	http_write_begin_cleanup(&x->http, code);
	text_add(&s->query, x->session);
	http_step_add(s, "Content-Length", "0");
	http_step_start(s, on_session_cancelled);
}

static void on_chunks_ended(struct ufs_parts *parts, int code)
{
	struct gcs_write *x = container_of(parts, struct gcs_write, http.parts);

	if (!code && x->http.stages)
		write_receipt(x);
	if (code && x->session)
		cancel_session(x, code);
	else
		http_write_end(&x->http, code);
}

static void send_chunks(struct gcs_write *x, uint64_t size)
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = size;
	parts->part_size = CHUNK_BYTES;
	parts->width = 1;
	parts->send = x->http.stages ? stage_chunk : send_chunk;
	parts->ended = on_chunks_ended;
	ufs_parts_start(parts);
}

/* Ignores the host in Location: tokens and data go only to the endpoint. */
static void on_session_begun(struct http_step *s, int code)
{
	const char *location = container_of(s, struct gcs_step, http)->location;
	const char *path = code || !location
				   ? NULL
				   : strstr(url_path(location), "/upload/");
	struct gcs_write *x = gcs_write_of(s);

	if (!code && (!path || !strchr(path, '?')))
		code = err_set(&x->http.w->err, -EIO,
			       "the response has no upload session URL");
	if (code || !path) {
		upload_sent(&x->http, code);
		return;
	}
	x->session = mem_str(path);
	send_chunks(x, x->http.w->stat.size);
}

/* The storage checks the condition now, and again with the last chunk. */
static void begin_session(struct http_write *x)
{
	struct http_step *s = http_step_new(x, "POST", x->w->path);
	const char *type =
		gcs_json_text(gcs_write_of(s)->original, "contentType");

	address_upload(s, "resumable");
	gcs_original_add_key(s, "kmsKeyName");
	add_condition(s);
	http_step_add(s, "Content-Type", "application/json");
	http_step_add(s, "X-Upload-Content-Type", "%s",
		      type && !strpbrk(type, "\r\n")
			      ? type
			      : "application/octet-stream");
	if (x->w->stat.size != UFS_SIZE_OPEN)
		http_step_add(s, "X-Upload-Content-Length", "%" PRIu64,
			      x->w->stat.size);
	http_step_start(s, on_session_begun);
}

static void upload_by_session(struct http_write *http)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);

	set_resource(x);
	if (http->stages) {
		begin_session(http);
		return;
	}
	http->publish.once = true;
	publish_by(x, begin_session);
}

static void begin_upload(struct gcs_write *x)
{
	if (gcs_multipart_suits(x)) {
		x->http.publish.inspect = inspect_target;
		gcs_multipart_begin(x, upload_by_session);
	} else {
		upload_by_session(&x->http);
	}
}

static void on_original_seen(struct http_step *s, int code)
{
	if (!code)
		code = gcs_original_take(gcs_write_of(s), s->answer.at);
	if (http_original_seen(s->write, code))
		begin_upload(gcs_write_of(s));
}

static void on_related_sent(struct http_step *s, int code)
{
	if (!code)
		code = take_version(gcs_write_of(s), s->answer.at,
				    s->write->w->stat.size);
	upload_sent(s->write, code);
}

/* Sends the metadata and the content as the parts of one body. */
static void send_related(struct http_write *http)
{
	const struct ufs_pull *bytes = &http->publish.part->bytes;
	struct http_step *s = http_step_new(http, "POST", http->w->path);
	uint64_t number = http->w->tag;
	char boundary[32];

	do
		snprintf(boundary, sizeof(boundary), "part%016" PRIx64,
			 number++);
	while (bytes->len &&
	       memmem(bytes->buf, bytes->len, boundary, strlen(boundary)));
	address_upload(s, "multipart");
	http_step_add(s, "Content-Type", "multipart/related; boundary=%s",
		      boundary);
	text_addf(&s->body, "--%s\r\nContent-Type: application/json\r\n\r\n",
		  boundary);
	add_condition(s);
	text_addf(&s->body,
		  "\r\n--%s\r\nContent-Type: application/octet-stream\r\n\r\n",
		  boundary);
	if (bytes->len)
		text_addn(&s->body, bytes->buf, bytes->len);
	text_addf(&s->body, "\r\n--%s--\r\n", boundary);
	http_step_publishes(s);
	http_step_start(s, on_related_sent);
}

/* The server verifies the CRC32C that the metadata states. */
static void publish_related(struct ufs_part *part)
{
	struct gcs_write *x =
		container_of(part->parts, struct gcs_write, http.parts);
	const uint32_t crc =
		htobe32(crc32c(0, part->bytes.buf, part->bytes.len));
	struct text text = { 0 };

	base64_add(&text, &crc, sizeof(crc), false);
	set_resource_to(x, json_pack("{ssss}", "crc32c", text.at, "contentType",
				     "application/octet-stream"));
	text_close(&text);
	x->http.publish.part = part;
	publish_by(x, send_related);
}

static void upload_with_metadata(struct gcs_write *x)
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = x->http.w->stat.size;
	parts->part_size = WHOLE_BYTES;
	parts->send = publish_related;
	parts->ended = http_write_on_parts_ended;
	ufs_parts_start(parts);
}

static void gcs_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (!set_key(x, w->path, ""))
		return;
	if (w->original)
		describe(x, w->original, GCS_KEPT_MEMBERS, on_original_seen);
	else if (w->stat.size > WHOLE_BYTES ||
		 ufs_condition_is_strict(&w->condition))
		begin_upload(x);
	else if (w->condition.lenient)
		upload_with_metadata(x);
	else
		send_chunks(x, w->stat.size);
}

static void gcs_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (!set_key(x, w->path, ""))
		return;
	x->http.stages = true;
	if (w->original)
		describe(x, w->original, GCS_KEPT_MEMBERS, on_original_seen);
	else
		begin_upload(x);
}

/* The storage enforces only the condition with which the session began. */
static void send_tail(struct http_write *http)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);

	if (!x->same_condition &&
	    ufs_condition_is_strict(&http->w->condition)) {
		http_publish_gone(http);
		return;
	}
	http->parts.size = http->w->stat.size;
	x->last.parts = &http->parts;
	x->last.bytes = (struct ufs_pull){
		.offset = http->parts.size - x->tail.len,
		.buf = x->tail.at,
		.len = x->tail.len,
	};
	send_chunk(&x->last);
}

static void gcs_publish(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (!set_key(x, w->path, ""))
		return;
	x->http.publish.once = true;
	x->http.publish.omitted = w->condition.lenient;
	x->http.publish.ended = http_write_end;
	x->http.publish.inspect = inspect_target;
	if (gcs_multipart_read_receipt(x))
		gcs_multipart_publish(x);
	else if (read_receipt(x))
		publish_by(x, send_tail);
	else
		http_write_end_soon(&x->http, ufs_write_stale(w));
}

static void gcs_discard(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (w->receipt && read_receipt(x))
		cancel_session(x, 0);
	else if (check_path(&x->gcs->ufs, w->path, NULL) ||
		 (w->receipt && !gcs_multipart_read_receipt(x)))
		http_write_end_soon(&x->http, 0);
	else if (set_key(x, w->path, ""))
		gcs_multipart_discard(x);
}

static void gcs_recognize(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (set_key(x, w->path, ""))
		http_publish_recognize(&x->http, inspect_target);
}

static void gcs_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (!S_ISDIR(w->stat.mode) ||
	    !(w->marker || x->gcs->config.directory_markers) || !w->path[0])
		http_write_end_soon(
			&x->http,
			err_set(&w->err, -EOPNOTSUPP,
				"the storage can store only regular files"));
	else if (set_key(x, w->path, "/"))
		send_chunks(x, 0);
}

static void gcs_set_attrs(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	http_write_end_soon(
		&x->http,
		err_set(&w->err, -EOPNOTSUPP,
			"the storage cannot store an owner, mode or time"));
}

/* ---- copy ---- */

static void send_rewrite(struct gcs_write *x, const char *token);

static void on_rewritten(struct http_step *s, int code)
{
	json_t *answer = code ? NULL : json_loads(s->answer.at, 0, NULL);
	const char *token = gcs_json_text(answer, "rewriteToken");
	char *object = json_dumps(json_object_get(answer, "resource"), 0);
	struct gcs_write *x = gcs_write_of(s);

	if (token && !json_is_true(json_object_get(answer, "done")))
		send_rewrite(x, token);
	else
		http_publish_sent(&x->http,
				  code ? code
				       : take_version(x, object ? object : "",
						      x->http.w->stat.size),
				  code == ERR_CHANGED);
	free(object);
	json_decref(answer);
}

static void send_rewrite(struct gcs_write *x, const char *token)
{
	const struct ufs_write *w = x->http.w;
	struct http_step *s = http_step_new(&x->http, "POST", w->path);

	text_add(&s->query, "/storage/v1");
	add_object(s, w->path);
	text_add(&s->query, "/rewriteTo");
	add_object(s, w->to);
	text_add(&s->query, "?ifSourceGenerationMatch=");
	text_encode(&s->query, w->stat.version.bytes, w->stat.version.len,
		    false);
	gcs_original_add_key(s, "destinationKmsKeyName");
	add_condition(s);
	/* Without a limit, one call could exceed the request timeout. */
	s->upload.copies = w->stat.size;
	if (w->stat.size > REWRITE_BYTES) {
		s->upload.copies = REWRITE_BYTES;
		text_addf(&s->query, "&maxBytesRewrittenPerCall=%d",
			  REWRITE_BYTES);
	}
	if (token) {
		text_add(&s->query, "&rewriteToken=");
		text_encode(&s->query, token, strlen(token), false);
	}
	http_step_add(s, "Content-Type", "application/json");
	http_step_publishes(s);
	http_step_start(s, on_rewritten);
}

static void begin_rewrite(struct http_write *http)
{
	send_rewrite(container_of(http, struct gcs_write, http), NULL);
}

static void on_source_seen(struct http_step *s, int code)
{
	if (!code)
		code = gcs_original_take(gcs_write_of(s), s->answer.at);
	if (code) {
		http_write_end(s->write, code);
		return;
	}
	set_resource(gcs_write_of(s));
	publish_by(gcs_write_of(s), begin_rewrite);
}

static void gcs_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct gcs_write *x = gcs_write_new(u, w, done);

	if (check_path(&x->gcs->ufs, w->path, &w->err))
		http_write_end_soon(&x->http, -ENOENT);
	else if (!set_key(x, w->to, ""))
		return;
	else if (!ufs_write_is_tagged(w))
		send_rewrite(x, NULL);
	else
		describe(x, w->path, GCS_KEPT_MEMBERS, on_source_seen);
}

/* ---- remove ---- */

static void on_removed(struct http_step *s, int code)
{
	if (http_removal_version(s->part))
		code = http_removal_code(
			gcs_step_of(s)->op.http.call.req.answer.status, code);
	http_step_end_part(s, code == -ENOENT ? 0 : code);
}

static struct http_step *step_for_same_object(struct http_step *last,
					      const char *method)
{
	struct http_step *s = http_step_for(last->part, method, last->path);

	text_add(&s->query, "/storage/v1");
	add_object(s, last->path);
	text_add(&s->query, "?alt=json");
	return s;
}

static void on_marker_seen(struct http_step *s, int code)
{
	json_t *object = code ? NULL : json_loads(s->answer.at, 0, NULL);
	const char *size = gcs_json_text(object, "size");
	const bool is_empty = size && strcmp(size, "0") == 0;

	json_decref(object);
	if (!is_empty) {
		on_removed(s, code == -EACCES ? 0 : code);
		return;
	}
	s = step_for_same_object(s, "DELETE");
	http_step_publishes(s);
	http_step_start(s, on_removed);
}

/* A marker without a slash (ufs/http/keys.h) would turn into an empty file. */
static void on_directory_removed(struct http_step *s, int code)
{
	if (code && code != -ENOENT)
		on_removed(s, code);
	else
		http_step_start(step_for_same_object(s, "GET"), on_marker_seen);
}

static void remove_one(struct ufs_part *part)
{
	struct gcs_write *x =
		container_of(part->parts, struct gcs_write, http.parts);
	const char *path = x->http.w->paths[part->index];
	const struct ufs_version *version = http_removal_version(part);
	struct http_step *s;

	if (check_path(&x->gcs->ufs, path, NULL)) {
		http_write_skip_part(part);
		return;
	}
	s = http_step_for(part, "DELETE", path);
	text_add(&s->query, "/storage/v1");
	add_object(s, path);
	text_add(&s->query,
		 S_ISDIR(x->http.w->stat.mode) ? "%2F?alt=json" : "?alt=json");
	if (version) {
		text_add(&s->query, "&ifGenerationMatch=");
		text_encode(&s->query, version->bytes, version->len, false);
	}
	http_step_publishes(s);
	http_step_start(s, S_ISDIR(x->http.w->stat.mode) ? on_directory_removed
							 : on_removed);
}

static void gcs_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	http_write_each_path(&gcs_write_new(u, w, done)->http, remove_one);
}

const struct ufs_write_ops gcs_writes = {
	.check_path = check_path,
	.put = gcs_put,
	.stage = gcs_stage,
	.stage_min_bytes = WHOLE_BYTES + 1,
	.publish = gcs_publish,
	.discard = gcs_discard,
	.recognize = gcs_recognize,
	.make = gcs_make,
	.set_attrs = gcs_set_attrs,
	.copy = gcs_copy,
	.remove = gcs_remove,
	.cancel = http_write_cancel,
};
