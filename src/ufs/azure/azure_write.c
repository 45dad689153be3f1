/*
 * Uploads, copies and deletes blobs in an Azure container, and creates
 * directory markers.  It works for both flat and hierarchical accounts.
 *
 * A file that fits into one block is uploaded with one Put Blob.  A larger file
 * is uploaded as parallel blocks, which Put Block List then commits.  A copy
 * uses Copy Blob.  Within one account it has usually finished when the response
 * arrives; otherwise its status is polled.
 *
 * Uncommitted blocks cannot be deleted.  They are invisible, and Azure discards
 * them at the next write to that name, or after a week.  Until then it accepts
 * only block IDs of the same length as theirs, so an upload adopts that length.
 * A staged put consists of such blocks, and its receipt is that length.
 */
#include "ufs/azure/azure_write.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/azure/azure_error.h"
#include "ufs/azure/azure_step.h"
#include "ufs/http/http_original.h"
#include "ufs/ufs_driver.h"

enum {
	BLOCK_BYTES = 8 << 20,
	MAX_BLOCKS = 50000,
	MAX_NAME = 1024,
	POLL_MS = 250,
	MAX_ID_BYTES = 64,
};

/* Returns the HTTP status, or 0 if there was no response. */
static int status_of(struct http_step *s, int code)
{
	return code == -ECANCELED
		       ? 0
		       : azure_step_op(s)->http.call.req.answer.status;
}

static bool failed_with_reason(struct http_step *s, int code,
			       const char *reason)
{
	return code && code != -ECANCELED &&
	       strcmp(azure_step_op(s)->reason, reason) == 0;
}

static int check_path(struct ufs *u, const char *path, struct err *err)
{
	const size_t used =
		strlen(container_of(u, struct azure, ufs)->config.prefix);
	size_t units = used;
	const char *at;

	if (!path[0])
		return err_set(
			err, -EISDIR,
			"the root of the mount is a directory, not a blob");
	for (at = path; (unsigned char)*at >= ' ' && *at != 0x7f; at++)
		units += (*at & 0xc0) == 0x80   ? 0
			 : (*at & 0xf8) == 0xf0 ? 2
						: 1;
	if (*at || azure_is_rewritten(path))
		return err_set(
			err, -EILSEQ,
			"Azure does not allow a backslash, a control character "
			"or a trailing dot in a name; rename it");
	if (units > MAX_NAME)
		return err_set(err, -ENAMETOOLONG,
			       "Azure limits paths to %d characters; rename it",
			       MAX_NAME);
	return http_check_key(path, SIZE_MAX, err);
}

static int take_version(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;

	if (!code && http_version(&w->version,
				  azure_step_op(s)->http.call.req.answer.etag))
		return err_set(&w->err, -EIO, "the response has no ETag");
	return code;
}

/* -ENOENT and ERR_CHANGED are reserved for the source of a copy. */
static int code_of_put(int code)
{
	return code == -ENOENT || code == ERR_CHANGED ? -EIO : code;
}

/* ---- conditions ---- */

static void on_copy_state(struct http_step *s, int code);

static void on_target_seen(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;
	struct ufs_stat st = { 0 };
	char ours[HTTP_TAG_TEXT];

	http_publish_tag(w, ours);
	if (!code && azure_write_of(s)->target == w->to &&
	    azure_step_op(s)->copy_status[0] &&
	    strcmp(azure_step_of(s)->tag, ours) == 0) {
		on_copy_state(s, 0); /* Our earlier copy may be pending. */
		return;
	}
	if (!code && http_call_stat(&azure_step_op(s)->http.call, &st))
		code = err_set(&w->err, -EIO, "%s",
			       azure_step_op(s)->http.call.err.msg);
	http_publish_seen(s->write, code, &st, azure_step_of(s)->tag);
}

static void inspect_target(struct http_write *http)
{
	const struct azure_write *x =
		container_of(http, struct azure_write, http);

	http_step_start(http_step_new(http, "HEAD", x->target), on_target_seen);
}

static void publish_by(struct http_write *x, void (*send)(struct http_write *x))
{
	x->publish.send = send;
	x->publish.inspect = inspect_target;
	x->publish.enforced = true;
	http_publish_start(x);
}

static void step_publishes(struct http_step *s)
{
	const struct azure_write *x = azure_write_of(s);
	const struct ufs_condition *c = &x->http.w->condition;
	char tag[HTTP_TAG_TEXT];

	http_step_publishes(s);
	if (c->kind == UFS_IF_ABSENT)
		http_step_add(s, "If-None-Match", "*");
	else if (c->kind == UFS_IF_VERSION)
		http_step_add(s, "If-Match", "\"%.*s\"", (int)c->version.len,
			      c->version.bytes);
	/* If the headers cannot hold both, a copy omits the tag, not user
	 * metadata. */
	if (!x->http.w->original &&
	    (!http_write_is_tagged(&x->http) || x->kept_overflow))
		return;
	http_publish_tag(x->http.w, tag);
	http_step_add(s, AZURE_TAG_HEADER, "%s", tag);
	azure_step_add_original(s);
}

/* A resent Put Block List may find its blocks gone, which gives status 400. */
static void publish_sent(struct http_step *s, int code)
{
	const int status = status_of(s, code);

	http_publish_sent(
		s->write, code,
		status == 404 || status == 409 || status == 412 ||
			failed_with_reason(s, code, "InvalidBlockList"));
}

/* ---- put ---- */

/* The ID contains the write's tag, so it cannot collide with blocks that
 * another writer uploads to this name.  Hexadecimal digits are valid base64. */
static void add_block_id(struct text *t, const struct azure_write *x,
			 uint64_t index)
{
	unsigned char id[MAX_ID_BYTES], base64[2 * MAX_ID_BYTES];
	const uint64_t tag = x->http.w->tag;
	size_t i;

	if (!x->id_bytes) {
		text_addf(t, "%016" PRIx64 "%08" PRIx64, tag, index);
		return;
	}
	for (i = 0; i < x->id_bytes; i++)
		id[x->id_bytes - 1 - i] =
			(unsigned char)((i < 8 ? tag + index : tag) >>
					i % 8 * 8);
	id[0] |= 0x80; /* Other programs use text, or count from 0. */
	EVP_EncodeBlock(base64, id, (int)x->id_bytes);
	text_add(t, (const char *)base64);
}

static void on_put(struct http_step *s, int code)
{
	if (s->write->w->receipt &&
	    failed_with_reason(s, code, "InvalidBlockList"))
		http_publish_gone(s->write);
	else
		publish_sent(s, code_of_put(take_version(s, code)));
}

/* With "Latest", a repeated publish would create another version. */
static void send_block_list(struct http_write *x)
{
	const char *kind = x->w->receipt ? "Uncommitted" : "Latest";
	struct http_step *s = http_step_new(x, "PUT", x->w->path);
	uint64_t i;

	text_add(&s->query, "comp=blocklist");
	text_add(&s->body,
		 "<?xml version=\"1.0\" encoding=\"utf-8\"?><BlockList>");
	for (i = 0; i < ufs_parts_count(&x->parts); i++) {
		text_addf(&s->body, "<%s>", kind);
		add_block_id(&s->body, azure_write_of(s), i);
		text_addf(&s->body, "</%s>", kind);
	}
	text_add(&s->body, "</BlockList>");
	step_publishes(s);
	http_step_start(s, on_put);
}

static void on_blocks_ended(struct ufs_parts *parts, int code)
{
	struct azure_write *x =
		container_of(parts, struct azure_write, http.parts);

	if (!code && x->http.stages)
		parts->w->new_receipt = mem_printf("%zu", x->id_bytes);
	if (code || x->http.stages)
		http_write_end(&x->http, code);
	else
		publish_by(&x->http, send_block_list);
}

/* Returns the ID length in a Get Block List response.  Returns 0 if there are
 * no blocks, or if IDs of that length cannot number `count` blocks. */
static size_t id_bytes_of(const char *list, uint64_t count)
{
	const char *uncommitted = strstr(list, "<UncommittedBlocks>");
	const char *id = uncommitted ? strstr(uncommitted, "<Name>") : NULL;
	size_t bytes;

	if (!id)
		id = strstr(list, "<Name>");
	bytes = id ? strcspn(id + strlen("<Name>"), "=<") * 3 / 4 : 0;
	if (!bytes || bytes > MAX_ID_BYTES ||
	    (bytes < 3 && count > UINT64_C(1) << (8 * bytes - 1)))
		return 0;
	return bytes;
}

static void send_block(struct ufs_part *part);

static void on_blocks_listed(struct http_step *s, int code)
{
	struct azure_write *x = azure_write_of(s);

	if (!code && !x->id_bytes)
		x->id_bytes = id_bytes_of(s->answer.at,
					  ufs_parts_count(&x->http.parts));
	if (!code && !x->id_bytes)
		code = azure_write_error(x->azure->login->credential->auth,
					 "InvalidBlobOrBlock", -EIO,
					 &x->http.w->err);
	if (code)
		http_step_end_part(s, code_of_put(code));
	else
		send_block(s->part);
}

static void on_block_sent(struct http_step *s, int code)
{
	struct http_step *list;

	if (azure_step_of(s)->id_bytes ||
	    !failed_with_reason(s, code, "InvalidBlobOrBlock")) {
		http_step_end_part(s, code_of_put(code));
		return;
	}
	list = http_step_new(s->write, "GET", s->path);
	list->part = s->part;
	text_add(&list->query, "blocklisttype=all&comp=blocklist");
	http_step_start(list, on_blocks_listed);
}

static void send_block(struct ufs_part *part)
{
	struct http_step *s = http_step_for(part, "PUT", part->parts->w->path);
	struct text id = { 0 };

	azure_step_of(s)->id_bytes = azure_write_of(s)->id_bytes;
	add_block_id(&id, azure_write_of(s), part->index);
	text_add(&s->query, "blockid=");
	text_encode(&s->query, id.at, id.len, false);
	text_add(&s->query, "&comp=block");
	text_close(&id);
	azure_step_add_scope(s);
	http_step_start(s, on_block_sent);
}

static void send_blob(struct http_write *x)
{
	struct http_step *s = http_step_for(x->publish.part, "PUT", x->w->path);

	http_step_add(s, "x-ms-blob-type", "BlockBlob");
	step_publishes(s);
	http_step_start(s, on_put);
}

static void send_whole(struct ufs_part *part)
{
	struct http_write *x = http_write_of(part->parts);

	x->publish.part = part;
	publish_by(x, send_blob);
}

static void send_file(struct azure_write *x)
{
	struct ufs_write *w = x->http.w;
	struct ufs_parts *parts = &x->http.parts;
	const bool whole = w->stat.size <= BLOCK_BYTES && !x->http.stages;

	parts->size = w->stat.size;
	parts->part_size = ufs_part_size(w->stat.size, BLOCK_BYTES, MAX_BLOCKS);
	parts->grows = true;
	parts->send = whole ? send_whole : send_block;
	parts->ended = whole ? http_write_on_parts_ended : on_blocks_ended;
	if (w->receipt)
		publish_by(&x->http, send_block_list);
	else
		ufs_parts_start(parts);
}

static void on_original_seen(struct http_step *s, int code)
{
	if (!http_original_seen(s->write, code))
		return;
	if (azure_write_of(s)->kept_overflow)
		http_original_warn_of_loss(s->write);
	send_file(azure_write_of(s));
}

static void begin_put(struct azure_write *x)
{
	struct ufs_write *w = x->http.w;
	const int rv = check_path(&x->azure->ufs, w->path, &w->err);
	struct azure_step *s;

	if (rv) {
		http_write_end_soon(&x->http, rv);
	} else if (w->original) {
		s = http_step_new(&x->http, "HEAD", w->original);
		s->saves_metadata = true;
		http_step_start(&s->http, on_original_seen);
	} else {
		send_file(x);
	}
}

static void azure_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	begin_put(azure_write_new(u, w, done));
}

static void azure_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct azure_write *x = azure_write_new(u, w, done);

	x->http.stages = true;
	begin_put(x);
}

static void azure_publish(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	struct azure_write *x = azure_write_new(u, w, done);
	char *end;

	x->id_bytes = strtoul(w->receipt, &end, 10);
	if (*end || x->id_bytes > MAX_ID_BYTES)
		http_write_end_soon(&x->http, ufs_write_stale(w));
	else
		begin_put(x);
}

static void azure_discard(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	http_write_end_soon(&azure_write_new(u, w, done)->http, 0);
}

static void azure_recognize(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done)
{
	http_publish_recognize(&azure_write_new(u, w, done)->http,
			       inspect_target);
}

/* ---- copy ---- */

static void on_poll_due(struct timer *t)
{
	struct azure_write *x = container_of(t, struct azure_write, poll);

	http_step_start(http_step_new(&x->http, "HEAD", x->http.w->to),
			on_copy_state);
}

static void on_copy_state(struct http_step *s, int code)
{
	struct azure_write *x = azure_write_of(s);
	struct ufs_write *w = x->http.w;
	const bool polled = strcmp(s->method, "HEAD") == 0;

	if (code) {
		w->unsure |= polled; /* Azure continues the copy. */
		http_write_end(&x->http, polled ? code_of_put(code) : code);
	} else if (strcmp(azure_step_op(s)->copy_status, "pending") == 0) {
		loop_timer_start(x->http.ufs->env.loop, &x->poll, POLL_MS,
				 on_poll_due);
	} else if (strcmp(azure_step_op(s)->copy_status, "success") == 0) {
		http_write_end(&x->http, take_version(s, 0));
	} else {
		http_write_end(&x->http,
			       err_set(&w->err, -EIO,
				       "the copy did not succeed: its status "
				       "is \"%s\"",
				       azure_step_op(s)->copy_status));
	}
}

static void on_copy_begun(struct http_step *s, int code)
{
	if (failed_with_reason(s, code, "CannotVerifyCopySource") &&
	    azure_step_op(s)->http.call.req.answer.status == 404)
		code = err_set(&s->write->w->err, -ENOENT, "%s",
			       err_text(-ENOENT));
	/* A lease error refers to the target, not to a changed source. */
	if (code == ERR_CHANGED &&
	    strncmp(azure_step_op(s)->reason, "Lease", 5) == 0)
		code = -EIO;
	if (code)
		publish_sent(s, code);
	else
		on_copy_state(s, 0);
}

static void send_copy(struct http_write *http)
{
	const struct ufs_write *w = http->w;
	struct http_step *s = http_step_new(http, "PUT", w->to);
	const struct azure_config *c = &azure_write_of(s)->azure->config;
	struct text source = { 0 };

	text_addf(&source, "%s/", c->url);
	text_encode(&source, c->prefix, strlen(c->prefix), true);
	text_encode(&source, w->path, strlen(w->path), true);
	http_step_add(s, "x-ms-copy-source", "%s", source.at);
	http_step_add(s, "x-ms-source-if-match", "\"%.*s\"",
		      (int)w->stat.version.len, w->stat.version.bytes);
	text_close(&source);
	step_publishes(s);
	http_step_start(s, on_copy_begun);
}

static void on_source_seen(struct http_step *s, int code)
{
	if (code)
		http_write_end(s->write, code);
	else
		publish_by(s->write, send_copy);
}

static void azure_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct azure_write *x = azure_write_new(u, w, done);
	struct azure_step *s;
	int rv = check_path(&x->azure->ufs, w->to, &w->err);

	x->target = w->to;
	if (!rv)
		rv = check_path(&x->azure->ufs, w->path, &w->err);
	if (rv) {
		http_write_end_soon(&x->http, rv);
	} else if (!ufs_write_is_tagged(w)) {
		publish_by(&x->http, send_copy);
	} else {
		s = http_step_new(&x->http, "HEAD", w->path);
		s->saves_metadata = true;
		http_step_start(&s->http, on_source_seen);
	}
}

/* ---- directories ---- */

static void on_directory_seen(struct http_step *s, int code)
{
	if (!code && !azure_op_found_directory(azure_step_op(s)))
		code = err_set(&s->write->w->err, -ENOTDIR,
			       "a file with this name exists");
	http_write_end(s->write, code_of_put(code));
}

static void on_marked(struct http_step *s, int code)
{
	const int status =
		code && code != -ECANCELED
			? azure_step_op(s)->http.call.req.answer.status
			: 0;

	if (status == 409 || status == 412)
		http_step_start(http_step_new(s->write, "HEAD", s->path),
				on_directory_seen);
	else
		http_write_end(s->write, code_of_put(code));
}

/* Creates a marker blob.  A hierarchical account makes it a directory. */
static void azure_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct azure_write *x = azure_write_new(u, w, done);
	struct http_step *s;
	int rv = 0;

	if (!S_ISDIR(w->stat.mode) ||
	    !(w->marker || x->azure->config.directory_markers) || !w->path[0])
		rv = err_set(&w->err, -EOPNOTSUPP,
			     "the storage can store only regular files");
	if (!rv)
		rv = check_path(&x->azure->ufs, w->path, &w->err);
	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	s = http_step_new(&x->http, "PUT", w->path);
	http_step_add(s, "If-None-Match", "*");
	http_step_add(s, "x-ms-blob-type", "BlockBlob");
	http_step_add(s, "x-ms-meta-hdi_isfolder", "true");
	http_step_publishes(s);
	http_step_start(s, on_marked);
}

static void azure_set_attrs(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done)
{
	struct azure_write *x = azure_write_new(u, w, done);

	http_write_end_soon(
		&x->http,
		err_set(&w->err, -EOPNOTSUPP,
			"the storage cannot store an owner, mode or time"));
}

/* ---- remove ---- */

static void on_removed(struct http_step *s, int code)
{
	http_step_end_part(s, code == -ENOENT || code == -ENOTEMPTY
				      ? 0
				      : code_of_put(code));
}

static void on_file_removed(struct http_step *s, int code)
{
	if (code != -ENOTEMPTY && http_removal_version(s->part))
		code = http_removal_code(status_of(s, code), code);
	on_removed(s, code);
}

static void send_delete(struct ufs_part *part, const char *path, bool slash,
			http_step_fn then)
{
	const struct ufs_version *version = http_removal_version(part);
	struct azure_step *s = http_step_for(part, "DELETE", path);

	s->slash = slash;
	if (version)
		http_step_add(&s->http, "If-Match", "\"%.*s\"",
			      (int)version->len, version->bytes);
	http_step_publishes(&s->http);
	http_step_start(&s->http, then);
}

/* A hierarchical account rejects a trailing slash with status 400. */
static void on_slash_removed(struct http_step *s, int code)
{
	on_removed(s, status_of(s, code) == 400 ? 0 : code);
}

/* In a flat account, other programs mark a directory with the blob "PATH/". */
static void on_marker_removed(struct http_step *s, int code)
{
	if (code && code != -ENOENT)
		on_removed(s, code);
	else
		send_delete(s->part, s->path, true, on_slash_removed);
}

static void on_marker_seen(struct http_step *s, int code)
{
	if (code)
		on_marker_removed(s, code);
	else if (azure_op_found_directory(azure_step_op(s)) ||
		 azure_step_op(s)->http.call.req.answer.length == 0)
		send_delete(s->part, s->path, false,
			    azure_step_op(s)->directory ? on_removed
							: on_marker_removed);
	else
		on_removed(s, 0);
}

static void remove_one(struct ufs_part *part)
{
	struct azure_write *x =
		container_of(part->parts, struct azure_write, http.parts);
	const char *path = x->http.w->paths[part->index];

	if (check_path(&x->azure->ufs, path, NULL))
		http_write_skip_part(part);
	else if (S_ISDIR(x->http.w->stat.mode))
		http_step_start(http_step_for(part, "HEAD", path),
				on_marker_seen);
	else
		send_delete(part, path, false, on_file_removed);
}

static void azure_remove(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	http_write_each_path(&azure_write_new(u, w, done)->http, remove_one);
}

const struct ufs_write_ops azure_writes = {
	.check_path = check_path,
	.put = azure_put,
	.stage = azure_stage,
	.stage_min_bytes = BLOCK_BYTES + 1,
	.publish = azure_publish,
	.discard = azure_discard,
	.recognize = azure_recognize,
	.make = azure_make,
	.set_attrs = azure_set_attrs,
	.copy = azure_copy,
	.remove = azure_remove,
	.cancel = http_write_cancel,
};
