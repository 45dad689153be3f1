/*
 * Dispatches ioctls, and serves those of wire/file_cached.h and
 * wire/local_reads.h.
 *
 * FILE_CACHED_IOCTL queries each live worker in turn, because the master learns
 * of newly cached blocks only after a delay.  A worker that does not reply
 * promptly counts as having nothing.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/mem.h"
#include "fuse/fs.h"
#include "fuse/programs/certifier.h"
#include "fuse/view/request.h"
#include "fuse/write/deferred.h"
#include "fuse/write/open_writes.h"
#include "wire/file_cached.h"
#include "wire/local_certificate.h"
#include "wire/local_reads.h"
#include "wire/open_writes.h"
#include "wire/prefetch_list.h"

/* The result collected so far; stored in the request's `text`. */
struct cached_query {
	struct file_cached out;
	size_t n, next, n_blocks;
	/* The ids of `n` workers.  Then, for each block, the cached bytes of
	 * its most complete replica. */
	uint64_t at[];
};

static struct cached_query *query_of(const struct request *r)
{
	return (void *)r->text;
}

static void ask_next_worker(struct request *r);

static struct cached_query *add_blocks(struct cached_query *a,
				       const schema_u64_array *has)
{
	uint64_t *most;
	size_t i;

	if (has->n > a->n_blocks) {
		a = mem_resize(a, 1,
			       sizeof(*a) + (a->n + has->n) * sizeof(a->at[0]));
		for (; a->n_blocks < has->n; a->n_blocks++)
			a->at[a->n + a->n_blocks] = 0;
	}
	for (i = 0; i < has->n; i++) {
		most = &a->at[a->n + i];
		if (has->at[i] <= *most)
			continue;
		a->out.present += has->at[i] - *most;
		*most = has->at[i];
	}
	return a;
}

static void worker_answer(struct request *r, const void *reply)
{
	const struct explain_reply *p = reply;
	struct cached_query *a = add_blocks(query_of(r), &p->blocks);

	r->text = (void *)a;
	if (!a->out.why[0] || (p->home && p->why.len))
		snprintf(a->out.why, sizeof(a->out.why), "%.*s",
			 (int)p->why.len, p->why.ptr);
	ask_next_worker(r);
}

static void worker_fail(struct request *r, int)
{
	ask_next_worker(r);
}

static void ask_next_worker(struct request *r)
{
	static const struct request_ops next = {
		"ioctl",
		NULL,
		worker_answer,
		worker_fail,
	};
	struct cached_query *a = query_of(r);

	if (a->next == a->n) {
		fuse_reply_ioctl(r->req, 0, &a->out, sizeof(a->out));
		return;
	}
	r->ops = &next;
	request_call(r, client_explain((uint32_t)a->at[a->next++],
				       request_id(r), true));
}

static void workers_ask(struct request *r)
{
	request_call(r, client_workers());
}

static void workers_answer(struct request *r, const void *reply)
{
	const struct workers_reply *p = reply;
	struct cached_query *a =
		mem_alloc(sizeof(*a) + p->workers.n * sizeof(a->at[0]));
	size_t i;

	for (i = 0; i < p->workers.n; i++)
		if (p->workers.at[i].live)
			a->at[a->n++] = p->workers.at[i].id;
	r->text = (void *)a;
	ask_next_worker(r);
}

static void ioctl_reply_host(fuse_req_t req)
{
	struct local_host out = { .is_read_only = !env_of(req)->o.writable };

	snprintf(out.name, sizeof(out.name), "%s",
		 client_host(env_of(req)->client));
	fuse_reply_ioctl(req, 0, &out, sizeof(out));
}

/* A node without an entry has always stood for one version.  Unless the
 * mountpoint is writable, an open node can only grow (tail.h). */
static void ioctl_reply_version(fuse_req_t req, fuse_ino_t node)
{
	const struct fs_view *view = view_of(req);
	const struct node *n = nodes_get(&view->nodes, node);
	struct local_version out = {
		.unchanged_us = n ? node_unchanged_us(n) : UINT64_MAX,
		.is_final = !view->env->o.writable,
	};

	if (out.unchanged_us && !open_files_count(&view->open, node).writers)
		out.id = view_id(view, node);
	fuse_reply_ioctl(req, 0, &out, sizeof(out));
}

/* Returns false unless `cmd` is one of those that only directories take. */
static bool ioctl_serve_dir(fuse_req_t req, fuse_ino_t ino, unsigned cmd,
			    const void *in, size_t in_size)
{
	if (cmd == (unsigned)LOCAL_CERTIFICATE_IOCTL)
		certifier_serve(fs_from(modules_of(req))->certifier, req, ino,
				in, in_size);
	else if (cmd == (unsigned)LOCAL_HOST_IOCTL)
		ioctl_reply_host(req);
	else if (cmd == (unsigned)DEFERRED_STATUS_IOCTL)
		deferred_reply_status(req);
	else if (cmd == (unsigned)OPEN_WRITES_IOCTL)
		open_writes_reply_list(req, in, in_size);
	else if (cmd == (unsigned)OPEN_WRITE_COMMIT_IOCTL)
		open_writes_reply_commit(req, in, in_size);
	else
		return false;
	return true;
}

void fs_ioctl(fuse_req_t req, fuse_ino_t ino, unsigned cmd, void *,
	      struct fuse_file_info *, unsigned flags, const void *in,
	      size_t in_size, size_t out_size)
{
	static const struct request_ops ops = {
		"ioctl",
		workers_ask,
		workers_answer,
		NULL,
	};

	if (flags & FUSE_IOCTL_DIR &&
	    ioctl_serve_dir(req, ino, cmd, in, in_size))
		return;
	if (cmd == (unsigned)PREFETCH_STATUS_IOCTL)
		prefetch_ioctl(reads_of(req)->prefetch, req, cmd, in, in_size);
	else if (cmd == (unsigned)LOCAL_VERSION_IOCTL &&
		 !(flags & FUSE_IOCTL_DIR))
		ioctl_reply_version(req, ino);
	else if (cmd != (unsigned)FILE_CACHED_IOCTL || flags & FUSE_IOCTL_DIR ||
		 out_size < sizeof(struct file_cached))
		fuse_reply_err(req, ENOTTY);
	else
		request_start(request_new(req, &ops, ino, NULL));
}
