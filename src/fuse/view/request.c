#include "fuse/view/request.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/memory/buffer.h"

struct request *request_new(fuse_req_t req, const struct request_ops *ops,
			    fuse_ino_t node, const char *text)
{
	struct request *r = mem_alloc(sizeof(*r));

	r->env = env_of(req);
	r->view = view_of(req);
	r->modules = modules_of(req);
	r->req = req;
	r->ops = ops;
	r->node = node;
	r->urgent = (struct urgent_watch){
		.env = r->env,
		.call = &r->call,
		.pid = fuse_req_ctx(req)->pid,
	};
	r->text = text ? mem_str(text) : NULL;
	return r;
}

void request_free(struct request *r)
{
	if (r->link.next)
		list_remove(&r->link);
	buffer_put(r->buffer, r->size);
	free(r->more);
	free(r->text);
	free(r);
}

/* What raised r->depth has ended. */
static void leave(struct request *r)
{
	if (--r->depth == 0 && !r->calling)
		request_free(r);
}

static void on_cancel(struct wait *w)
{
	if (!w->steadfast)
		client_cancel(&container_of(w, struct request, wait)->call);
}

uint64_t request_id(const struct request *r)
{
	return view_id(r->view, r->node);
}

static void fail(struct request *r, int code)
{
	if (r->ops->fail)
		r->ops->fail(r, code);
	else
		fs_reply_error(r->req, r->node, r->ops->name, code,
			       &r->call.err);
}

static void begin(struct request *r);

/* What it has waited for has ended.  False: it was interrupted meanwhile. */
static bool still_wanted(struct request *r)
{
	r->calling = false;
	wait_over(&r->wait);
	urgent_watch_stop(&r->urgent);
	return r->wait.req != NULL;
}

static void on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct request *r = container_of(call, struct request, call);

	r->depth++;
	if (r->changed)
		r->changed(r, code, reply);
	r->changed = NULL;
	if (r->may_be_gone && code == -ESTALE && call->heard)
		code = 0;
	r->may_be_gone = false;
	if (!still_wanted(r)) {
		leave(r);
		return;
	}
	if (code == -ESTALE && r->node == FUSE_ROOT_ID && !r->retried &&
	    r->env->o.path[1]) {
		r->retried = true; /* the directory was made anew? */
		view_set_root(r->view, 0);
		begin(r);
	} else if (code) {
		fail(r, code);
	} else {
		r->ops->answer(r, reply);
	}
	leave(r);
}

void *request_hold(struct request *r)
{
	assert(r->wait.steadfast);
	r->calling = true;
	wait_begun(&r->wait);
	return r;
}

void request_go_on(void *held, int result)
{
	struct request *r = held;

	r->call.err.msg[0] = '\0';
	on_reply(&r->call, result < 0 ? result : 0, &result);
}

void request_call(struct request *r, struct client_operation operation)
{
	r->calling = true;
	wait_begun(&r->wait);
	urgent_watch_start(&r->urgent);
	if (!shared_names_run(r->view->shared_names, &r->call, &operation,
			      on_reply))
		client_run(r->env->client, &r->call, operation, on_reply);
}

static void on_root(struct cluster_call *call, int code, const void *reply)
{
	struct request *r = container_of(call, struct request, call);
	const struct stat_reply *stat = reply;

	r->depth++;
	if (!code && !S_ISDIR(stat->attr.mode))
		code = -ENOTDIR;
	if (!code)
		view_set_root(r->view, stat->attr.id);
	if (still_wanted(r)) {
		if (code)
			fail(r, code);
		else
			r->ops->ask(r);
	}
	leave(r);
}

/* Node 1 may have to be found first. */
static void begin(struct request *r)
{
	if (r->node != FUSE_ROOT_ID || r->view->root) {
		r->ops->ask(r);
		return;
	}
	r->calling = true;
	wait_begun(&r->wait);
	urgent_watch_start(&r->urgent);
	client_run(r->env->client, &r->call, client_stat(r->env->o.path, false),
		   on_root);
}

void request_start(struct request *r)
{
	r->depth++;
	if (wait_init(&r->wait, r->env->loop, r->req, on_cancel))
		begin(r); /* else the interrupt was quicker */
	leave(r);
}
