/*
 * Implements snapshot_names.h.
 *
 * A query is repeated until the reader has all blocks that it needs.  Queries
 * that need the same block share one read.
 *
 * Failures: a missing, changed or damaged manifest gives -EIO, and never
 * -ENOENT, which the master would take for a missing name.
 */

#include "ufs/snapshot/snapshot_names.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "manifest/manifest.h"

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

enum { CACHE_BYTES = 16 << 20, READS_MAX = 64 };

#define FIX "restore it, or run `acached fs snapshot mount` again with a copy"

struct snapshot_names {
	struct snapshot_names_options o;
	struct manifest *reader;
	struct map reads;   /* struct block_read, by offset + 1 */
	struct list queued; /* queries that wait because of READS_MAX */
};

struct query {
	struct list link;
	struct task start;
	struct snapshot_names *names;
	struct ufs_req *req;
	struct ufs_entry *entries;
	/* Fills the request, or returns MANIFEST_NEED or an error. */
	int (*answer)(struct query *q, struct manifest_range *need);
};

struct block_read {
	struct snapshot_names *names;
	struct list queries;
	struct manifest_range range;
	struct ufs_version version;
	struct ufs_req req;
	bool repeated;
	char bytes[];
};

static void query_run(struct query *q);

/* ---- entries ---- */

static struct ufs_stat entry_stat(const struct snapshot_names *n,
				  const struct manifest_entry *e)
{
	struct ufs_stat st = {
		.size = e->size,
		.mtime_ns = e->mtime_ns,
		.mode = e->mode,
		.uid = e->uid,
		.gid = e->gid,
		.version.len = (uint8_t)e->etag_len,
		.target = S_ISLNK(e->mode) ? e->target : NULL,
	};

	assert(e->etag_len <= sizeof(st.version.bytes));
	memcpy(st.version.bytes, e->etag, e->etag_len);
	if (n->o.pins)
		ufs_version_pin(&st.version, e->version_id);
	return st;
}

static int query_stat(struct query *q, struct manifest_range *need)
{
	struct ufs_req *req = q->req;
	const struct manifest_entry *e;
	const int rv =
		manifest_find(q->names->reader, req->path, &e, need, &req->err);

	if (rv)
		return rv;
	if (manifest_link_leaves(e))
		return -ENOENT;
	req->stat = entry_stat(q->names, e);
	return 0;
}

/* The token is the last name of the page. */
static int query_list(struct query *q, struct manifest_range *need)
{
	struct ufs_req *req = q->req;
	struct manifest_page page;
	const int rv = manifest_list(q->names->reader, req->path,
				     req->token ? req->token : "", &page, need,
				     &req->err);

	if (rv)
		return rv;
	if (req->limit && page.n > req->limit) {
		page.n = req->limit;
		page.more = true;
	}
	req->entries = q->entries = mem_array(page.n + 1, sizeof(*q->entries));
	req->n_entries = req->skipped = 0;
	for (size_t i = 0; i < page.n; i++) {
		const struct manifest_entry *e = &page.entries[i];

		if (manifest_link_leaves(e)) {
			req->skipped++;
			log_warn("name skipped",
				 "manifest=%s name=%s reason=\"the symbolic "
				 "link leads out of the snapshot\"",
				 q->names->o.shown, e->path);
			continue;
		}
		q->entries[req->n_entries++] =
			(struct ufs_entry){ manifest_name(e),
					    entry_stat(q->names, e) };
	}
	free(req->token);
	req->token = page.more
			     ? mem_str(manifest_name(&page.entries[page.n - 1]))
			     : NULL;
	req->more = page.more;
	return 0;
}

static void query_end(struct query *q, int code)
{
	struct ufs_req *req = q->req;

	if (code == -ENOENT || code == -ENOTDIR) {
		err_set(&req->err, code, "%s: %s", req->path, err_text(code));
	} else if (code) {
		err_wrap(&req->err, code, "manifest %s", q->names->o.shown);
		if (code != -EACCES && code != -ETIMEDOUT)
			code = req->err.code = -EIO;
	}
	req->done(req, code);
	free(q->entries);
	free(q);
}

/* ---- blocks ---- */

static void on_block_read(struct ufs_req *req, ssize_t result);

static void block_read_send(struct block_read *r, unsigned attempts)
{
	const struct snapshot_names_options *o = &r->names->o;

	r->req = (struct ufs_req){
		.path = o->path,
		.attempts = attempts,
		.offset = r->range.offset,
		.buf = r->bytes,
		.len = r->range.len,
		.version = &r->version,
	};
	o->storage->ops->read(o->storage, &r->req, on_block_read);
}

static int block_read_supply(struct block_read *r, ssize_t result)
{
	struct err *err = &r->req.err;

	if (result == ERR_CHANGED || result == -ENOENT || result == -ENOTDIR)
		return err_set(err, -EIO,
			       "it was %s after the snapshot was mounted: " FIX,
			       result == ERR_CHANGED ? "changed" : "deleted");
	if (result < 0)
		return (int)result;
	r->names->o.version = r->version;
	return manifest_supply(r->names->reader, &r->range, r->bytes,
			       (size_t)result, err);
}

static void on_block_read(struct ufs_req *req, ssize_t result)
{
	struct block_read *r = container_of(req, struct block_read, req);
	struct snapshot_names *n = r->names;
	struct list *link;
	int rv;

	ufs_req_close(req);
	/* Even chmod changes a file's version.  The digest guards the bytes. */
	if (result == ERR_CHANGED && !r->repeated && req->stat.version.len &&
	    req->stat.size == n->o.size) {
		r->repeated = true;
		r->version = req->stat.version;
		block_read_send(r, req->attempts);
		return;
	}
	rv = block_read_supply(r, result);
	map_remove(&n->reads, r->range.offset + 1);
	while (n->reads.used < READS_MAX && (link = list_pop_front(&n->queued)))
		query_run(list_entry(link, struct query, link));
	/* The last of these callbacks may free `n`. */
	while ((link = list_pop_front(&r->queries))) {
		struct query *q = list_entry(link, struct query, link);

		if (rv) {
			q->req->err = req->err;
			q->req->is_rejected = req->is_rejected;
			query_end(q, rv);
		} else {
			query_run(q);
		}
	}
	free(r);
}

/* ---- queries ---- */

static void query_await(struct query *q, const struct manifest_range *need)
{
	struct snapshot_names *n = q->names;
	struct block_read *r = map_get(&n->reads, need->offset + 1);

	if (!r && n->reads.used < READS_MAX) {
		r = mem_alloc(sizeof(*r) + need->len);
		r->names = n;
		r->range = *need;
		r->version = n->o.version;
		list_init(&r->queries);
		map_put(&n->reads, need->offset + 1, r);
		block_read_send(r, q->req->attempts);
	}
	list_push_back(r ? &r->queries : &n->queued, &q->link);
}

static void query_run(struct query *q)
{
	struct snapshot_names *n = q->names;
	const struct manifest_info *info;
	struct manifest_range need;
	int rv = manifest_open(n->reader, &info, &need, &q->req->err);

	if (!rv && strcmp(info->digest, n->o.digest) != 0)
		rv = err_set(&q->req->err, -EIO,
			     "its digest has changed to %s: " FIX,
			     info->digest);
	if (rv < 0 && !n->reads.used) { /* The right file may come back. */
		manifest_free(n->reader);
		n->reader = manifest_new(n->o.size, CACHE_BYTES);
	}
	if (!rv)
		rv = q->answer(q, &need);
	if (rv == MANIFEST_NEED)
		query_await(q, &need);
	else
		query_end(q, rv);
}

static void on_query_start(struct task *t)
{
	query_run(container_of(t, struct query, start));
}

static void query_begin(struct snapshot_names *n, struct ufs_req *req,
			ufs_done_fn done,
			int (*answer)(struct query *q,
				      struct manifest_range *need))
{
	struct query *q = mem_alloc(sizeof(*q));

	q->names = n;
	q->req = req;
	q->answer = answer;
	req->done = done;
	loop_post(n->o.loop, &q->start, on_query_start);
}

void snapshot_names_stat(struct snapshot_names *n, struct ufs_req *req,
			 ufs_done_fn done)
{
	query_begin(n, req, done, query_stat);
}

void snapshot_names_list(struct snapshot_names *n, struct ufs_req *req,
			 ufs_done_fn done)
{
	query_begin(n, req, done, query_list);
}

struct snapshot_names *snapshot_names_new(
	const struct snapshot_names_options *o)
{
	struct snapshot_names *n = mem_alloc(sizeof(*n));

	n->o = *o;
	n->o.path = mem_str(o->path);
	n->o.shown = mem_str(o->shown);
	n->o.digest = mem_str(o->digest);
	n->reader = manifest_new(o->size, CACHE_BYTES);
	map_init(&n->reads);
	list_init(&n->queued);
	return n;
}

void snapshot_names_free(struct snapshot_names *n)
{
	assert(!n->reads.used && list_empty(&n->queued));
	n->o.storage->ops->close(n->o.storage);
	manifest_free(n->reader);
	map_close(&n->reads);
	free((char *)(uintptr_t)n->o.path);
	free((char *)(uintptr_t)n->o.shown);
	free((char *)(uintptr_t)n->o.digest);
	free(n);
}
