/* Looks up and reads link objects (link_batch.h). */

#include "ufs/links/link_batch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/links/links.h"

enum { QUERIES_AT_ONCE = 32, READS_MAX = 8 };

/* Examines one item after another. */
struct link_query {
	struct link_batch *batch;
	struct link_item *item; /* NULL: no request is in flight */
	struct ufs_req req;
	unsigned reads;
};

struct link_item *link_batch_add(struct link_batch *b, char *path,
				 const struct ufs_stat *listed)
{
	struct link_item *item;

	assert(!b->queries);
	if (!(b->n & (b->n - 1)))
		b->items = mem_resize(b->items, 2 * b->n + 1, sizeof(*item));
	item = &b->items[b->n++];
	*item = (struct link_item){ .object = link_object_path(path) };
	item->path = path;
	if (listed)
		item->stat = *listed;
	return item;
}

static struct link_query *query_of(struct ufs_req *req)
{
	return container_of(req, struct link_query, req);
}

static struct ufs_req *query_request(struct link_query *q, const char *path)
{
	ufs_req_close(&q->req);
	q->req = (struct ufs_req){ .path = path,
				   .attempts = q->batch->attempts };
	return &q->req;
}

static bool is_missing(ssize_t code)
{
	return code == -ENOENT || code == -ENOTDIR;
}

static void query_start(struct link_query *q);

static void query_end(struct link_query *q, enum link_state state)
{
	struct link_batch *b = q->batch;

	q->item->state = state;
	q->item = NULL;
	if (!b->err.code && b->next < b->n)
		query_start(q);
	else if (!--b->busy)
		b->done(b);
}

/* Ends the query and returns true if it, or another one, has failed. */
static bool query_has_failed(struct link_query *q, ssize_t result)
{
	struct err *err = &q->batch->err;

	if (result < 0 && !is_missing(result) && !err->code)
		err_set(err, (int)result, "%s",
			q->req.err.msg[0] ? q->req.err.msg
					  : err_text((int)result));
	if (!err->code)
		return false;
	query_end(q, LINK_MISSING);
	return true;
}

static void query_read(struct link_query *q);

static void on_object_stat(struct ufs_req *req, ssize_t result)
{
	struct link_query *q = query_of(req);

	if (query_has_failed(q, result))
		return;
	q->item->stat = req->stat;
	if (result < 0)
		query_end(q, LINK_MISSING);
	else
		query_read(q);
}

/* If the object exists, it is the first key with its own path as a prefix. */
static void on_object_listed(struct ufs_req *req, ssize_t result)
{
	struct link_query *q = query_of(req);
	struct ufs *inner = q->batch->inner;

	if (query_has_failed(q, result))
		return;
	if (!result && !req->n_entries && req->more) {
		inner->ops->list(inner, req, on_object_listed);
	} else if (result || !req->n_entries ||
		   strcmp(req->entries[0].name, q->item->object) != 0) {
		query_end(q, LINK_MISSING);
	} else {
		q->item->stat = req->entries[0].stat;
		query_read(q);
	}
}

/* In an object store, the stat of a missing key would take two requests. */
static void query_find(struct link_query *q)
{
	struct ufs *inner = q->batch->inner;
	struct ufs_req *req = query_request(q, q->item->object);

	if (!inner->ops->lists_recursively) {
		inner->ops->stat(inner, req, on_object_stat);
		return;
	}
	req->path = "";
	req->stem = q->item->object;
	req->limit = 1;
	inner->ops->list(inner, req, on_object_listed);
}

static void on_real_stat(struct ufs_req *req, ssize_t result)
{
	if (!query_has_failed(query_of(req), result))
		query_end(query_of(req), result ? LINK_FOUND : LINK_HIDDEN);
}

static void query_take_target(struct link_query *q)
{
	struct ufs *inner = q->batch->inner;
	struct link_item *item = q->item;

	if (strlen(item->target) != item->stat.size) {
		query_end(q, LINK_ORDINARY);
		return;
	}
	item->stat.mode = S_IFLNK | 0777;
	item->stat.target = item->target;
	item->stat.version = ufs_version_live(&item->stat.version);
	if (item->may_be_hidden)
		inner->ops->stat(inner, query_request(q, item->path),
				 on_real_stat);
	else
		query_end(q, LINK_FOUND);
}

static void on_object_read(struct ufs_req *req, ssize_t result)
{
	struct link_query *q = query_of(req);
	const bool changed = result == ERR_CHANGED || is_missing(result) ||
			     (result >= 0 && (size_t)result != req->len);

	if (changed && ++q->reads == READS_MAX)
		result = err_set(&req->err, -EIO,
				 "%s keeps changing in the storage: stop the "
				 "program that writes it",
				 req->path);
	else if (changed)
		result = 0;
	if (query_has_failed(q, result))
		return;
	if (changed)
		query_find(q);
	else
		query_take_target(q);
}

static void query_read(struct link_query *q)
{
	struct ufs *inner = q->batch->inner;
	struct link_item *item = q->item;
	struct ufs_req *req;

	if (!link_object_fits(&item->stat)) {
		query_end(q, LINK_ORDINARY);
		return;
	}
	free(item->target);
	req = query_request(q, item->object);
	req->len = (size_t)item->stat.size;
	req->buf = item->target = mem_alloc(req->len + 1);
	req->version = &item->stat.version;
	req->whole = true;
	inner->ops->read(inner, req, on_object_read);
}

/* Always sends a request. */
static void query_start(struct link_query *q)
{
	q->item = &q->batch->items[q->batch->next++];
	q->reads = 0;
	if (link_object_fits(&q->item->stat))
		query_read(q);
	else
		query_find(q);
}

void link_batch_run(struct link_batch *b, void (*done)(struct link_batch *b))
{
	if (!b->n) {
		done(b);
		return;
	}
	b->done = done;
	b->busy = b->n_queries =
		b->n < QUERIES_AT_ONCE ? b->n : QUERIES_AT_ONCE;
	b->queries = mem_array(b->n_queries, sizeof(*b->queries));
	for (size_t i = 0; i < b->n_queries; i++) {
		b->queries[i].batch = b;
		query_start(&b->queries[i]);
	}
}

void link_batch_cancel(struct link_batch *b)
{
	if (!b->busy || b->err.code == -ECANCELED)
		return;
	err_set(&b->err, -ECANCELED, "%s", err_text(-ECANCELED));
	for (size_t i = 0; i < b->n_queries; i++)
		if (b->queries[i].item)
			b->inner->ops->cancel(b->inner, &b->queries[i].req);
}

void link_batch_close(struct link_batch *b)
{
	assert(!b->busy);
	for (size_t i = 0; i < b->n; i++) {
		free(b->items[i].path);
		free(b->items[i].object);
		free(b->items[i].target);
	}
	for (size_t i = 0; i < b->n_queries; i++)
		ufs_req_close(&b->queries[i].req);
	free(b->items);
	free(b->queries);
}
