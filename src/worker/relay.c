/*
 * Serves the `storage_read` call: reads from a storage for a worker that is cut
 * off from it (common/storage_watch.h).
 *
 * The storage's error becomes the reply.  The caller may cancel at any time.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "base/path.h"
#include "worker/common/storage_access.h"
#include "worker/state.h"

struct relayed_read {
	struct worker *w;
	struct rpc_call *call;
	const struct storage_read_request *req;
	struct read_buffer buf;
	char byte; /* A probe does not wait for a buffer. */
	struct storage_access access;
};

static void relay_free(void *owner)
{
	struct relayed_read *r = owner;

	read_buffer_close(&r->w->budget, &r->buf);
	env_release(&r->w->env);
	free(r);
}

static void relay_on_read(struct storage_access *a, ssize_t n)
{
	struct relayed_read *r = container_of(a, struct relayed_read, access);
	const struct ufs_stat *st = &a->req.stat;
	const struct storage_read_reply reply = { st->version.len > 0, st->size,
						  st->unsettled,
						  st->server_time };

	if (n >= 0) {
		rpc_reply_data(r->call, &reply, a->req.buf, (size_t)n,
			       relay_free, r);
		return;
	}
	rpc_fail_err(r->call, (int)n, &a->req.err);
	relay_free(r);
}

static void relay_on_buffer(struct read_buffer *b)
{
	struct relayed_read *r = container_of(b, struct relayed_read, buf);

	r->access.done = relay_on_read;
	storage_access_start(&r->w->mounts, &r->access, r->req,
			     b->at ? b->at : &r->byte);
}

static void relay_on_cancel(void *owner)
{
	struct relayed_read *r = owner;

	if (r->access.done) {
		storage_access_cancel(&r->access);
		return;
	}
	rpc_fail_err(r->call, -ECANCELED, NULL);
	relay_free(r);
}

static bool relay_is_valid(const struct storage_read_request *req)
{
	const char *name;
	size_t at = 0, len;

	for (; (name = path_component(req->path.ptr, req->path.len, &at, &len));
	     at += len)
		if (!path_name_ok(name, len))
			return false;
	return (!req->path.len || *(const char *)req->path.ptr != '/') &&
	       req->len && req->len <= STORAGE_READ_MAX &&
	       req->offset <= INT64_MAX - STORAGE_READ_MAX &&
	       req->version.len < sizeof(struct ufs_version);
}

void serve_storage_read(void *role, struct rpc_call *call, const void *request)
{
	const struct storage_read_request *req = request;
	struct worker *w = role;
	struct relayed_read *r;

	if (!relay_is_valid(req)) {
		rpc_fail(call, -EINVAL, "storage_read: malformed request");
		return;
	}
	if (w->env.stopping ||
	    storage_watch_has_fault(&w->mounts, req->mount)) {
		rpc_fail(call, -EHOSTUNREACH,
			 "worker %u cannot use the storage either", w->env.id);
		return;
	}
	r = mem_alloc(sizeof(*r));
	r->w = w;
	r->call = call;
	r->req = req;
	r->buf.granted = relay_on_buffer;
	env_hold(&w->env);
	rpc_call_on_cancel(call, relay_on_cancel, r);
	if (req->len == 1 ||
	    read_buffer_take(&w->budget, &r->buf, ~(uint64_t)req->mount << 2,
			     req->len))
		relay_on_buffer(&r->buf);
}
