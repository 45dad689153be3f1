/*
 * Serves the `pool_list` and `pool_read` calls from this worker's pool.
 *
 * Failures: while the disk stalls, further calls fail at once.  Otherwise each
 * worker of the job would have to wait in order to find that out.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "store/cache/sharing.h"
#include "worker/pools/pools.h"

#define STALL_MS timeout_scaled(2000)
/* After so many names or blocks, a listing starts no further subdirectory. */
#define LIST_ENOUGH 2048

/* Fails the call and returns false if the work has stalled. */
static bool pool_work_admit(const struct pools *pools,
			    const struct pool_work *work, struct rpc_call *call)
{
	const uint64_t now_ms = loop_now_ms(pools->env->loop);

	if (work->running && now_ms > work->progress_ms + STALL_MS) {
		rpc_fail(call, -EBUSY, "the worker's disk has stalled");
		return false;
	}
	return true;
}

static void pool_work_begin(const struct pools *pools, struct pool_work *work)
{
	if (!work->running++)
		work->progress_ms = loop_now_ms(pools->env->loop);
}

static void pool_work_end(const struct pools *pools, struct pool_work *work)
{
	work->running--;
	work->progress_ms = loop_now_ms(pools->env->loop);
}

/* ---- listing ---- */

struct served_list {
	struct pools *pools;
	struct rpc_call *call;
	schema_bytes subdirs;
	struct pool_list list;
	struct task task;
};

static ssize_t served_list_work(struct task *t)
{
	struct served_list *l = container_of(t, struct served_list, task);
	const uint8_t *subdirs = l->subdirs.ptr;
	size_t done = 0;

	while (done < l->subdirs.len && l->list.names < LIST_ENOUGH &&
	       l->list.n < LIST_ENOUGH)
		pool_list_subdir(store_pool(l->pools->env->store),
				 subdirs[done++], &l->list);
	return (ssize_t)done;
}

static void served_list_on_done(struct task *t)
{
	struct served_list *l = container_of(t, struct served_list, task);
	const struct pool_list_reply reply = { (uint32_t)t->status,
					       { l->list.blocks, l->list.n } };

	pool_work_end(l->pools, &l->pools->lists);
	rpc_reply(l->call, &reply);
	env_release(l->pools->env);
	free(l->list.blocks);
	free(l);
}

void serve_pool_list(struct pools *pools, struct rpc_call *call,
		     const struct pool_list_request *req)
{
	struct served_list *l;

	if (!pools_admit(pools, call))
		return;
	if (!req->subdirs.len || req->subdirs.len > POOL_SUBDIRS) {
		rpc_fail(call, -EINVAL, "pool_list: malformed request");
		return;
	}
	if (!pools->env->block_size || !pools_threads(pools)) {
		rpc_fail(call, -EBUSY, "the worker cannot list its pool now");
		return;
	}
	if (!pool_work_admit(pools, &pools->lists, call))
		return;
	pool_work_begin(pools, &pools->lists);
	env_hold(pools->env);
	l = mem_alloc(sizeof(*l));
	l->pools = pools;
	l->call = call;
	l->subdirs = req->subdirs;
	l->list.first = req->first;
	l->list.last = req->last;
	l->list.block_size = pools->env->block_size;
	workpool_submit(pools->threads, pools->env->loop, &l->task,
			served_list_work, served_list_on_done);
}

/* ---- reading ---- */

struct served_read {
	struct pools *pools;
	struct rpc_call *call;
	struct read_buffer buf;
	struct store_pool_read read;
};

static void served_read_free(void *owner)
{
	struct served_read *r = owner;

	read_buffer_close(r->pools->budget, &r->buf);
	env_release(r->pools->env);
	free(r);
}

static void served_read_on_read(struct store_req *req, ssize_t)
{
	struct served_read *r = container_of(req, struct served_read, read.req);
	const struct pool_found found = r->read.found;
	const struct pool_read_reply reply = { (uint32_t)found.tail };

	pool_work_end(r->pools, &r->pools->reads);
	memmove(r->buf.at + found.head, r->buf.at + req->len - found.tail,
		found.tail);
	rpc_reply_data(r->call, &reply, r->buf.at, found.head + found.tail,
		       served_read_free, r);
}

static void served_read_on_buffer(struct read_buffer *b)
{
	struct served_read *r = container_of(b, struct served_read, buf);

	pool_work_begin(r->pools, &r->pools->reads);
	r->read.req.buf = b->at;
	store_read_pool(r->pools->env->store, &r->read, served_read_on_read);
}

static void served_read_on_cancel(void *owner)
{
	struct served_read *r = owner;

	if (r->buf.at) /* The disk has the buffer. */
		return;
	rpc_fail_err(r->call, -ECANCELED, NULL);
	served_read_free(r);
}

static bool served_read_is_valid(const struct pool_read_request *req)
{
	return req->size <= INT64_MAX && req->offset < req->size &&
	       req->offset % POOL_PAGE == 0 && req->len &&
	       req->len <= POOL_READ_MAX && req->len <= req->size - req->offset;
}

void serve_pool_read(struct pools *pools, struct rpc_call *call,
		     const struct pool_read_request *req)
{
	/* The parties of read/read.c have one of the low two bits set. */
	const uint64_t party = rpc_call_caller(call) << 2;
	struct served_read *r;

	if (!pools_admit(pools, call))
		return;
	if (!served_read_is_valid(req)) {
		rpc_fail(call, -EINVAL, "pool_read: malformed request");
		return;
	}
	if (!pool_work_admit(pools, &pools->reads, call))
		return;
	env_hold(pools->env);
	r = mem_alloc(sizeof(*r));
	r->pools = pools;
	r->call = call;
	r->buf.granted = served_read_on_buffer;
	r->read.req = (struct store_req){
		.loop = pools->env->loop,
		.key = { req->key_high, req->key_low },
		.server_time = req->server_time,
		.file_size = req->size,
		.offset = req->offset,
		.len = req->len,
	};
	rpc_call_on_cancel(call, served_read_on_cancel, r);
	if (read_buffer_take(pools->budget, &r->buf, party, req->len))
		served_read_on_buffer(&r->buf);
}
