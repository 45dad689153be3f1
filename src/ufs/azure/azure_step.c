/*
 * Sends the individual HTTP requests of a write operation to Azure, and saves
 * the blob metadata in their responses.
 */
#include "ufs/azure/azure_step.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "ufs/azure/azure_error.h"
#include "ufs/http/http_original.h"

#define METADATA "x-ms-meta-"

/* The header of each property in a response and in a request. */
static const struct {
	const char *shown, *set;
} properties[AZURE_PROPERTIES] = {
	{ "x-ms-encryption-scope", "x-ms-encryption-scope" },
	{ "Cache-Control", "x-ms-blob-cache-control" },
	{ "Content-Disposition", "x-ms-blob-content-disposition" },
	{ "Content-Encoding", "x-ms-blob-content-encoding" },
	{ "Content-Language", "x-ms-blob-content-language" },
	{ "Content-Type", "x-ms-blob-content-type" },
};

static void step_add_property(struct http_step *s, size_t i)
{
	const char *value = azure_write_of(s)->properties[i];

	if (value)
		http_step_add(s, properties[i].set, "%s", value);
}

void azure_step_add_scope(struct http_step *s)
{
	step_add_property(s, 0);
}

void azure_step_add_original(struct http_step *s)
{
	const struct azure_write *x = azure_write_of(s);

	for (size_t i = 0; i < AZURE_PROPERTIES; i++)
		step_add_property(s, i);
	for (size_t i = 0; i < x->n_kept; i++)
		http_step_add(s, x->kept[i].name, "%s", x->kept[i].value);
}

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
	const char *reason = op->reason;

	if (strcmp(reason, "CannotVerifyCopySource") == 0 && c->refusal.len &&
	    strstr(c->refusal.at, "archived blob"))
		reason = "BlobArchived";
	if (rv && rv != -ECANCELED && c->req.answer.status >= 400)
		rv = azure_write_error(op->login->credential->auth, reason, rv,
				       &c->err);
	http_step_end(op->step, rv, &c->err);
}

static void on_metadata(struct azure_op *op, const char *name,
			const char *value)
{
	struct azure_step *s = azure_step_of(op->step);
	struct azure_write *x = azure_write_of(op->step);
	const struct ufs_write *w = x->http.w;
	size_t i;

	if (strcasecmp(name, AZURE_TAG_HEADER) == 0) {
		snprintf(s->tag, sizeof(s->tag), "%s", value);
		return;
	}
	if (!s->saves_metadata || !value[0])
		return;
	for (i = 0; w->original && i < AZURE_PROPERTIES; i++)
		if (!x->properties[i] && !strcasecmp(name, properties[i].shown))
			x->properties[i] = mem_str(value);
	if (strncasecmp(name, METADATA, strlen(METADATA)) != 0 ||
	    http_original_drops(w, name + strlen(METADATA)))
		return;
	for (i = 0; i < x->n_kept; i++)
		if (strcasecmp(x->kept[i].name, name) == 0)
			return; /* saved from an interrupted response */
	if (x->n_kept ==
	    AZURE_MAX_METADATA - (w->original ? AZURE_PROPERTIES : 0U))
		x->kept_overflow = true;
	else
		x->kept[x->n_kept++] =
			(struct http_field){ mem_str(name), mem_str(value) };
}

static void step_start(struct http_step *http)
{
	struct azure_step *s = container_of(http, struct azure_step, http);
	struct http_call *c;

	s->req.path = http->path;
	s->op = azure_op_new(http->write->ufs, &s->req, NULL);
	s->op->step = http;
	s->op->on_metadata = on_metadata;
	if (s->slash)
		text_add(&s->op->key, "/");
	c = &s->op->http.call;
	c->head = strcmp(http->method, "HEAD") == 0;
	c->unsized = true;
	c->on_data = on_data;
	c->done = on_done;
	http_call_start(c);
}

static void step_cancel(struct http_step *s)
{
	http_op_cancel(s->write->ufs, azure_step_op(s)->http.req);
}

static void step_close(struct http_step *s)
{
	http_op_free(&azure_step_op(s)->http);
}

static void write_close(struct http_write *http)
{
	struct azure_write *x = container_of(http, struct azure_write, http);

	for (size_t i = 0; i < AZURE_PROPERTIES; i++)
		free(x->properties[i]);
	while (x->n_kept--) {
		free(x->kept[x->n_kept].name);
		free(x->kept[x->n_kept].value);
	}
}

struct azure_write *azure_write_new(struct ufs *u, struct ufs_write *w,
				    ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct azure_write),
		.step_size = sizeof(struct azure_step),
		.digest = step_digest,
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
		.close = write_close,
	};
	struct azure *a = container_of(u, struct azure, ufs);
	struct azure_write *x = http_write_new(&ops, u, w, done, a->config.uri);

	x->azure = a;
	x->target = w->path;
	return x;
}
