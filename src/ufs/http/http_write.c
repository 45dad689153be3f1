/*
 * The common part of write operations on HTTP-based storages: it runs their
 * steps (HTTP calls), and handles checksums, cancellation and errors.
 */
#include "ufs/http/http_write.h"

#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "runtime/secrets/crypto.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

enum {
	/* Bytes; larger bodies are hashed in the pool. */
	DIGEST_ON_LOOP = 32 << 10,
	MAX_ANSWER = 16 << 20,
};

/* ---- the write ---- */

void *http_write_new(const struct http_write_ops *ops, struct ufs *u,
		     struct ufs_write *w, ufs_written_fn done, const char *uri)
{
	struct http_write *x = mem_alloc(ops->write_size);

	x->ufs = u;
	x->w = x->parts.w = w;
	x->parts.loop = u->env.loop;
	x->ops = ops;
	x->uri = mem_str(uri);
	x->failed_path = w->path ? w->path : "";
	list_init(&x->steps);
	ufs_write_begin(w, done, x);
	return x;
}

void http_write_end(struct http_write *x, int code)
{
	const bool slash = *x->failed_path && x->uri[strlen(x->uri) - 1] != '/';
	struct ufs_write *w = x->w;

	assert(list_empty(&x->steps));
	if (code == -ECANCELED)
		err_set(&w->err, code, "cancelled");
	if (code)
		err_wrap(&w->err, code, "%s%s%s", x->uri, slash ? "/" : "",
			 x->failed_path);
	if (x->ops->close)
		x->ops->close(x);
	free(x->uri);
	free(x);
	ufs_write_end(w, code);
}

static void on_end_due(struct task *t)
{
	struct http_write *x = container_of(t, struct ufs_write, task)->state;

	http_write_end(x, x->result);
}

void http_write_end_soon(struct http_write *x, int code)
{
	x->result = code;
	loop_post(x->ufs->env.loop, &x->w->task, on_end_due);
}

void http_write_begin_cleanup(struct http_write *x, int result)
{
	x->result = result;
	x->cleaning_up = true;
}

static void cancel_steps(struct http_write *x)
{
	struct http_step *s;
	struct list *l;

	if ((x->cancelled || x->cleaning_up) && !x->w->skip_cleanup)
		return;
	x->cancelled = true;
	for (l = x->steps.next; l != &x->steps; l = l->next) {
		s = list_entry(l, struct http_step, link);
		if (s->started)
			x->ops->cancel(s);
	}
}

void http_write_cancel(struct ufs *, struct ufs_write *w)
{
	struct http_write *x = w->state;

	if (!x)
		return;
	ufs_parts_cancel(&x->parts);
	cancel_steps(x);
}

void http_write_end_part(struct ufs_part *part, int code)
{
	if (code)
		cancel_steps(http_write_of(part->parts));
	ufs_part_done(part, code);
}

void http_write_on_parts_ended(struct ufs_parts *parts, int code)
{
	http_write_end(http_write_of(parts), code);
}

void http_write_each_path(struct http_write *x,
			  void (*send)(struct ufs_part *part))
{
	if (!x->w->n_paths) {
		http_write_end_soon(x, 0);
		return;
	}
	x->parts.size = x->w->n_paths;
	x->parts.part_size = 1;
	x->parts.copy = true;
	x->parts.send = send;
	x->parts.ended = http_write_on_parts_ended;
	ufs_parts_start(&x->parts);
}

const struct ufs_version *http_removal_version(const struct ufs_part *part)
{
	return ufs_removal_version(part->parts->w, part->index);
}

/* A server may not know the header, or may demand the right to read for it. */
int http_removal_code(int status, int code)
{
	return code && code != -ECANCELED && status >= 400 && status != 404 &&
			       !http_status_is_transient(status)
		       ? ERR_CONFLICT
		       : code;
}

static void on_part_skipped(struct task *t)
{
	ufs_part_done(container_of(t, struct ufs_part, task), 0);
}

void http_write_skip_part(struct ufs_part *part)
{
	loop_post(part->parts->loop, &part->task, on_part_skipped);
}

int http_check_key(const char *key, size_t max_bytes, struct err *err)
{
	const size_t len = strlen(key);
	size_t at, n;

	for (at = 0; at < len; at += n) {
		n = utf8_length(key + at, len - at);
		if (!n)
			return err_set(err, -EILSEQ,
				       "the storage accepts only UTF-8 names; "
				       "use another name");
	}
	if (len > max_bytes)
		return err_set(err, -ENAMETOOLONG,
			       "the storage limits paths to %zu bytes, and "
			       "this one has %zu; use a shorter path",
			       max_bytes, len);
	return 0;
}

/* ---- steps ---- */

void *http_step_new(struct http_write *x, const char *method, const char *path)
{
	struct http_step *s = mem_alloc(x->ops->step_size);

	s->write = x;
	s->method = method;
	s->path = path;
	text_add(&s->query, "");
	text_add(&s->answer, "");
	list_push_back(&x->steps, &s->link);
	return s;
}

void *http_step_for(struct ufs_part *part, const char *method, const char *path)
{
	struct http_step *s =
		http_step_new(http_write_of(part->parts), method, path);

	s->part = part;
	s->upload.body = part->bytes.buf;
	s->upload.len = part->bytes.buf ? part->bytes.len : 0;
	if (s->write->w->progress)
		s->upload.in_flight = &s->write->w->progress->in_flight;
	return s;
}

void http_step_add(struct http_step *s, const char *name, const char *fmt, ...)
{
	struct http_field *f = &s->fields[s->n_fields];
	va_list args;

	assert(s->n_fields < HTTP_STEP_MAX_FIELDS);
	s->n_fields++;
	f->name = mem_str(name);
	va_start(args, fmt);
	if (vasprintf(&f->value, fmt, args) < 0)
		abort();
	va_end(args);
}

const char *http_step_field(const struct http_step *s, const char *name)
{
	size_t i;

	for (i = 0; i < s->n_fields; i++)
		if (strcasecmp(s->fields[i].name, name) == 0)
			return s->fields[i].value;
	return NULL;
}

bool http_step_add_md5(struct http_step *s)
{
	unsigned char md5[EVP_MAX_MD_SIZE], text[HTTP_MD5_TEXT];
	unsigned len;

	if (!EVP_Digest(s->upload.body, (size_t)s->upload.len, md5, &len,
			crypto_checksum_md5(), NULL))
		return false;
	EVP_EncodeBlock(text, md5, (int)len);
	http_step_add(s, "Content-MD5", "%s", text);
	return true;
}

static bool step_may_publish(struct http_upload *u)
{
	struct http_write *x = container_of(u, struct http_step, upload)->write;

	return !x->cancelled && ufs_write_may_publish(x->w);
}

void http_step_publishes(struct http_step *s)
{
	s->upload.may_publish = step_may_publish;
}

static bool always(struct http_upload *)
{
	return true;
}

void http_step_needs_cleanup(struct http_step *s)
{
	s->upload.may_publish = always;
}

static void on_ready(struct task *t)
{
	struct http_step *s = container_of(t, struct http_step, task);
	struct http_write *x = s->write;

	if (t->status || x->w->skip_cleanup ||
	    (x->cancelled && !x->cleaning_up)) {
		http_step_end(s, -ECANCELED, NULL);
		return;
	}
	s->started = true;
	x->ops->start(s);
}

static ssize_t digest_work(struct task *t)
{
	struct http_step *s = container_of(t, struct http_step, task);

	s->write->ops->digest(s);
	return 0;
}

static bool has_body(const struct http_step *s)
{
	return strcmp(s->method, "PUT") == 0 || strcmp(s->method, "POST") == 0;
}

void http_step_start(struct http_step *s, http_step_fn then)
{
	const struct ufs_env *env = &s->write->ufs->env;
	bool digests;

	s->then = then;
	/* Adding it to the step gets it signed, which Ceph requires. */
	if (has_body(s) && !http_step_field(s, "Content-Type"))
		http_step_add(s, "Content-Type", "application/octet-stream");
	if (s->body.len) {
		s->upload.body = s->body.at;
		s->upload.len = s->body.len;
	}
	digests = s->upload.body && s->write->ops->digest;
	if (digests && env->pool && s->upload.len > DIGEST_ON_LOOP) {
		workpool_submit(env->pool, env->loop, &s->task, digest_work,
				on_ready);
		return;
	}
	if (digests)
		digest_work(&s->task);
	loop_post(env->loop, &s->task, on_ready);
}

void http_step_end_part(struct http_step *s, int code)
{
	http_write_end_part(s->part, code);
}

void http_step_make(struct http_step *s, struct http_call *c)
{
	size_t i;

	c->req.method = s->method;
	c->req.upload = &s->upload;
	/* Only http_publish_sent() may retry it, after checking the condition
	 * again. */
	if (s->upload.may_publish == step_may_publish &&
	    http_publish_is_checked_before(s->write)) {
		c->max_attempts = 1;
		c->refusals = &s->write->publish.throttled;
		c->req.urgent = true; /* The check would age in the queue. */
	}
	text_clear(&s->answer);
	for (i = 0; i < s->n_fields; i++)
		http_call_add(c, s->fields[i].name, s->fields[i].value);
	if (!has_body(s))
		return;
	c->req.body = "";
	/* Disable "Expect: 100-continue", with which curl waits for a round
	 * trip, or for one second, before it sends a long body. */
	http_call_add(c, "Expect", "");
}

bool http_step_take(struct http_step *s, struct http_call *c, const void *data,
		    size_t len)
{
	if (s->answer.len + len > MAX_ANSWER) {
		err_set(&c->err, -EIO, "the response is longer than %u MiB",
			MAX_ANSWER >> 20);
		return false;
	}
	text_addn(&s->answer, data, len);
	return true;
}

void http_step_end(struct http_step *s, int code, const struct err *err)
{
	struct http_write *x = s->write;
	const struct http_write_ops *ops = x->ops;

	list_remove(&s->link);
	if (s->upload.may_publish == step_may_publish)
		x->w->unsure |= s->upload.unsure;
	if (code && err && !x->cleaning_up && !ufs_parts_failed(&x->parts)) {
		x->w->err = *err;
		if (s->path && !ufs_is_temporary(s->path))
			x->failed_path = s->path;
	}
	s->then(s, code);
	if (s->started)
		ops->close_step(s);
	while (s->n_fields--) {
		free(s->fields[s->n_fields].name);
		free(s->fields[s->n_fields].value);
	}
	text_close(&s->query);
	text_close(&s->body);
	text_close(&s->answer);
	free(s);
}
