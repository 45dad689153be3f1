/*
 * Tracks the parallel WebHDFS calls of one stat, list or read request, and
 * cancels the remaining calls when one fails.
 */
#include "ufs/hdfs/hdfs_op.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

struct hdfs_op_call {
	struct hdfs_call call;
	struct list link; /* in the op's `calls` */
	struct hdfs_op *op;
	hdfs_op_fn take;
	void *arg;
};

static void op_free(struct http_op *http)
{
	struct hdfs_op *op = container_of(http, struct hdfs_op, http);

	if (op->close)
		op->close(op);
	free(op->path);
	free(op);
}

void *hdfs_op_new(size_t size, struct ufs *u, struct ufs_req *req,
		  ufs_done_fn done)
{
	static const struct http_op_ops ops = { .free = op_free };
	struct hdfs_session *s = container_of(u, struct hdfs_session, ufs);
	struct hdfs_op *op = mem_alloc(size);
	const char *root = s->config.root;

	http_op_init(&op->http, &s->storage, &ops, req, done);
	op->session = s;
	op->path = root[0] && !req->path[0]
			   ? mem_str(root)
			   : mem_printf("%s/%s", root, req->path);
	list_init(&op->calls);
	return op;
}

static void op_fail(struct hdfs_op *op, int code, const char *why)
{
	struct list *l;

	if (op->failure)
		return;
	op->failure = err_set(&op->http.call.err, code, "%s", why);
	for (l = op->calls.next; l != &op->calls; l = l->next)
		hdfs_call_cancel(
			&list_entry(l, struct hdfs_op_call, link)->call);
}

static void op_on_call(struct hdfs_call *c, int rv)
{
	struct hdfs_op_call *ended = container_of(c, struct hdfs_op_call, call);
	struct hdfs_op *op = ended->op;

	list_remove(&ended->link);
	if (!op->failure)
		rv = ended->take(op, c, rv, ended->arg);
	if (rv && !op->failure) {
		op->http.call.is_rejected = c->http.is_rejected;
		op_fail(op, rv, c->http.err.msg);
	}
	hdfs_call_close(c);
	free(ended);
	if (!list_empty(&op->calls))
		return;
	if (op->failure)
		http_op_answer(&op->http, op->failure);
	else
		op->next(op);
}

void hdfs_op_call(struct hdfs_op *op, struct hdfs_request q, hdfs_op_fn take,
		  void *arg)
{
	struct hdfs_op_call *c = mem_alloc(sizeof(*c));

	c->op = op;
	c->take = take;
	c->arg = arg;
	list_push_back(&op->calls, &c->link);
	if (!q.path)
		q.path = op->path;
	q.owner = &op->http.call;
	q.background = op->http.req->background;
	q.awaited = op->http.req->awaited;
	if (!q.attempts)
		q.attempts = op->http.req->attempts;
	hdfs_call_start(&c->call, op->session, &q, op_on_call);
}

void hdfs_op_cancel(struct ufs *, struct ufs_req *req)
{
	struct http_op *http = req->state;

	if (http)
		op_fail(container_of(http, struct hdfs_op, http), -ECANCELED,
			"cancelled");
}
