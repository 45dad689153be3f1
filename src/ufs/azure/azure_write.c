/*
 * Writes to a container at the Blob service, flat or hierarchical.
 *
 * When all goes well: what fits into one block is one Put Blob.  Else blocks go
 * side by side, and their list makes the blob.  A copy is Copy Blob, which
 * inside one account is over when it is answered, as a rule; else it is asked
 * after until it is.
 *
 * Blocks that no list has named cannot be deleted.  Nobody sees them, and they
 * go with the next write of that name, or after a week.
 */
#include "ufs/azure/azure_write.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "ufs/azure/azure_call.h"
#include "ufs/azure/azure_error.h"

enum {
	BLOCK_BYTES = 8 << 20,
	MAX_BLOCKS = 50000,
	MAX_NAME = 1024,
	POLL_MS = 250,
};

struct write {
	struct http_write http;
	struct azure *azure;
	struct timer poll;
};

struct step {
	struct http_step http;
	struct ufs_req req; /* It only gives the op its path. */
	struct azure_op *op;
};

static struct write *write_of(const struct http_step *s)
{
	return container_of(s->write, struct write, http);
}

static struct azure_op *op_of(struct http_step *s)
{
	return container_of(s, struct step, http)->op;
}

static bool was_refused(struct http_step *s, int code, const char *reason)
{
	return code && code != -ECANCELED &&
	       strcmp(op_of(s)->reason, reason) == 0;
}

/* ---- steps ---- */

static void step_digest(struct http_step *s)
{
	http_step_add_md5(s);
}

static bool on_data(struct http_call *c, const void *data, size_t len)
{
	return http_step_take(azure_op_of(http_op_of(c))->step, c, data, len);
}

static void on_done(struct http_call *c, int rv)
{
	struct azure_op *op = azure_op_of(http_op_of(c));

	if (rv && rv != -ECANCELED && c->req.answer.status >= 400)
		rv = azure_write_error(op->azure->config.auth, op->reason, rv,
				       &c->err);
	http_step_end(op->step, rv, &c->err);
}

static void step_start(struct http_step *http)
{
	struct step *s = container_of(http, struct step, http);
	struct http_call *c;

	s->req.path = http->path;
	s->op = azure_op_new(http->write->ufs, &s->req, NULL);
	s->op->step = http;
	c = &s->op->http.call;
	c->head = strcmp(http->method, "HEAD") == 0;
	c->unsized = true;
	c->on_data = on_data;
	c->done = on_done;
	http_call_start(c);
}

static void step_cancel(struct http_step *s)
{
	http_op_cancel(s->write->ufs, op_of(s)->http.req);
}

static void step_close(struct http_step *s)
{
	http_op_free(&op_of(s)->http);
}

static struct write *write_new(struct ufs *u, struct ufs_write *w,
			       ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct write),
		.step_size = sizeof(struct step),
		.digest = step_digest,
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
	};
	struct azure *a = container_of(u, struct azure, ufs);
	struct write *x = http_write_new(&ops, u, w, done, a->config.uri);

	x->azure = a;
	return x;
}

static int check_path(struct ufs *u, const char *path, struct err *err)
{
	const size_t used =
		strlen(container_of(u, struct azure, ufs)->config.prefix);
	size_t units = used;
	const char *at;

	if (!path[0])
		return err_set(err, -EISDIR, "the root is no blob");
	for (at = path; (unsigned char)*at >= ' ' && *at != 0x7f; at++)
		units += (*at & 0xc0) == 0x80   ? 0
			 : (*at & 0xf8) == 0xf0 ? 2
						: 1;
	if (*at || azure_is_rewritten(path))
		return err_set(
			err, -EILSEQ,
			"Azure takes no name with a backslash, a control "
			"character, or a dot at its end; rename it");
	if (units > MAX_NAME)
		return err_set(
			err, -ENAMETOOLONG,
			"Azure takes paths of %d characters at most; rename it",
			MAX_NAME);
	return http_check_key(path, SIZE_MAX, err);
}

static int take_version(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;

	if (!code &&
	    http_version(&w->version, op_of(s)->http.call.req.answer.etag))
		return err_set(&w->err, -EIO, "its answer has no ETag");
	return code;
}

/* Only the source of a copy can be missing, or have changed. */
static int code_of_put(int code)
{
	return code == -ENOENT || code == ERR_CHANGED ? -EIO : code;
}

/* ---- put ---- */

/* Hexadecimal digits are base64 too.  By the tag, blocks that another writer
 * has sent to this name are never taken for ours. */
static void add_block_id(struct text *t, const struct ufs_write *w,
			 uint64_t index)
{
	text_addf(t, "%016" PRIx64 "%08" PRIx64, w->tag, index);
}

static void on_committed(struct http_step *s, int code)
{
	http_write_end(s->write, code_of_put(take_version(s, code)));
}

static void on_blocks_ended(struct ufs_parts *parts, int code)
{
	struct http_write *x = http_write_of(parts);
	struct http_step *s;
	uint64_t i;

	if (code) {
		http_write_end(x, code);
		return;
	}
	s = http_step_new(x, "PUT", x->w->path);
	text_add(&s->query, "comp=blocklist");
	text_add(&s->body,
		 "<?xml version=\"1.0\" encoding=\"utf-8\"?><BlockList>");
	for (i = 0; i < ufs_parts_count(parts); i++) {
		text_add(&s->body, "<Latest>");
		add_block_id(&s->body, x->w, i);
		text_add(&s->body, "</Latest>");
	}
	text_add(&s->body, "</BlockList>");
	http_step_publishes(s);
	http_step_start(s, on_committed);
}

static void on_block_sent(struct http_step *s, int code)
{
	http_step_end_part(s, code_of_put(code));
}

static void send_block(struct ufs_part *part)
{
	struct http_step *s = http_step_for(part, "PUT", part->parts->w->path);

	text_add(&s->query, "blockid=");
	add_block_id(&s->query, part->parts->w, part->index);
	text_add(&s->query, "&comp=block");
	http_step_start(s, on_block_sent);
}

static void on_put(struct http_step *s, int code)
{
	http_step_end_part(s, code_of_put(take_version(s, code)));
}

static void send_whole(struct ufs_part *part)
{
	struct http_step *s = http_step_for(part, "PUT", part->parts->w->path);

	http_step_add(s, "x-ms-blob-type", "BlockBlob");
	http_step_publishes(s);
	http_step_start(s, on_put);
}

static void azure_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	struct ufs_parts *parts = &x->http.parts;
	const bool whole = w->stat.size <= BLOCK_BYTES;
	const int rv = check_path(&x->azure->ufs, w->path, &w->err);

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	parts->size = w->stat.size;
	parts->part_size = ufs_part_size(w->stat.size, BLOCK_BYTES, MAX_BLOCKS);
	parts->send = whole ? send_whole : send_block;
	parts->ended = whole ? http_write_on_parts_ended : on_blocks_ended;
	ufs_parts_start(parts);
}

static void azure_discard(struct ufs *u, struct ufs_write *w,
			  ufs_written_fn done)
{
	http_write_end_soon(&write_new(u, w, done)->http, 0);
}

/* ---- copy ---- */

static void on_copy_state(struct http_step *s, int code);

static void on_poll_due(struct timer *t)
{
	struct write *x = container_of(t, struct write, poll);

	http_step_start(http_step_new(&x->http, "HEAD", x->http.w->to),
			on_copy_state);
}

static void on_copy_state(struct http_step *s, int code)
{
	struct write *x = write_of(s);
	struct ufs_write *w = x->http.w;
	const bool polled = strcmp(s->method, "HEAD") == 0;

	if (code) {
		w->unsure |= polled; /* The storage goes on with it. */
		http_write_end(&x->http, polled ? code_of_put(code) : code);
	} else if (strcmp(op_of(s)->copy_status, "pending") == 0) {
		loop_timer_start(x->http.ufs->env.loop, &x->poll, POLL_MS,
				 on_poll_due);
	} else if (strcmp(op_of(s)->copy_status, "success") == 0) {
		http_write_end(&x->http, take_version(s, 0));
	} else {
		http_write_end(&x->http,
			       err_set(&w->err, -EIO,
				       "the state of its copy is \"%s\"",
				       op_of(s)->copy_status));
	}
}

static void on_copy_begun(struct http_step *s, int code)
{
	if (was_refused(s, code, "CannotVerifyCopySource") &&
	    op_of(s)->http.call.req.answer.status == 404)
		code = err_set(&s->write->w->err, -ENOENT, "%s",
			       err_text(-ENOENT));
	/* Other conditions, as a lease, are the target's. */
	if (code == ERR_CHANGED && strncmp(op_of(s)->reason, "Lease", 5) == 0)
		code = -EIO;
	on_copy_state(s, code);
}

static void azure_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	const struct azure_config *c = &x->azure->config;
	struct text source = { 0 };
	struct http_step *s;
	int rv = check_path(&x->azure->ufs, w->to, &w->err);

	if (!rv)
		rv = check_path(&x->azure->ufs, w->path, &w->err);
	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	text_addf(&source, "%s/", c->url);
	text_encode(&source, c->prefix, strlen(c->prefix), true);
	text_encode(&source, w->path, strlen(w->path), true);
	if (c->auth == AZURE_SAS)
		text_addf(&source, "?%s", c->secret);
	s = http_step_new(&x->http, "PUT", w->to);
	http_step_add(s, "x-ms-copy-source", "%s", source.at);
	http_step_add(s, "x-ms-source-if-match", "\"%.*s\"",
		      (int)w->stat.version.len, w->stat.version.bytes);
	text_close(&source);
	http_step_publishes(s);
	http_step_start(s, on_copy_begun);
}

/* ---- directories ---- */

static void on_directory_seen(struct http_step *s, int code)
{
	if (!code && !azure_op_found_directory(op_of(s)))
		code = err_set(&s->write->w->err, -ENOTDIR,
			       "a file has its name");
	http_write_end(s->write, code_of_put(code));
}

static void on_marked(struct http_step *s, int code)
{
	const int status = code && code != -ECANCELED
				   ? op_of(s)->http.call.req.answer.status
				   : 0;

	if (status == 409 || status == 412)
		http_step_start(http_step_new(s->write, "HEAD", s->path),
				on_directory_seen);
	else
		http_write_end(s->write, code_of_put(code));
}

/* A hierarchical account makes a directory of such a blob. */
static void azure_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	struct http_step *s;
	int rv = 0;

	if (!S_ISDIR(w->stat.mode) || !x->azure->config.directory_markers ||
	    !w->path[0])
		rv = err_set(&w->err, -EOPNOTSUPP,
			     "the storage holds only files");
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
	struct write *x = write_new(u, w, done);

	http_write_end_soon(
		&x->http, err_set(&w->err, -EOPNOTSUPP,
				  "the storage holds no owner, mode or time"));
}

/* ---- remove ---- */

static void on_removed(struct http_step *s, int code)
{
	http_step_end_part(s, code == -ENOENT || code == -ENOTEMPTY
				      ? 0
				      : code_of_put(code));
}

static void send_delete(struct ufs_part *part, const char *path)
{
	struct http_step *s = http_step_for(part, "DELETE", path);

	http_step_publishes(s);
	http_step_start(s, on_removed);
}

static void on_marker_seen(struct http_step *s, int code)
{
	if (!code && azure_op_found_directory(op_of(s)))
		send_delete(s->part, s->path);
	else
		on_removed(s, code);
}

static void remove_one(struct ufs_part *part)
{
	struct write *x = container_of(part->parts, struct write, http.parts);
	const char *path = x->http.w->paths[part->index];

	if (check_path(&x->azure->ufs, path, NULL))
		http_write_pass_over(part);
	else if (S_ISDIR(x->http.w->stat.mode))
		http_step_start(http_step_for(part, "HEAD", path),
				on_marker_seen);
	else
		send_delete(part, path);
}

static void azure_remove(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	http_write_each_path(&write_new(u, w, done)->http, remove_one);
}

const struct ufs_write_ops azure_writes = {
	.check_path = check_path,
	.put = azure_put,
	.discard = azure_discard,
	.make = azure_make,
	.set_attrs = azure_set_attrs,
	.copy = azure_copy,
	.remove = azure_remove,
	.cancel = http_write_cancel,
};
