/* Serves the `look_at` call, which carries the object keys of an S3 event
 * notification.  The keys are revalidated against the storage one at a time. */

#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/key_refresh.h"
#include "master/serve/serve.h"

#define KEYS_MAX 1000

struct look_at_op {
	struct term *term;
	struct rpc_call *call;
	const struct look_at_request *req;
	size_t next; /* index of the next key */
	struct look_at_reply reply;
	struct key_refresh refresh;
};

static void revalidate_next(struct look_at_op *op);

static void on_revalidated(struct key_refresh *k, int code)
{
	struct look_at_op *op = container_of(k, struct look_at_op, refresh);

	op->reply.asked += k->asked;
	if (!code) {
		revalidate_next(op);
		return;
	}
	rpc_fail(op->call, code, "cannot reach the storage: %s",
		 err_text(code));
	free(op);
}

static void revalidate_next(struct look_at_op *op)
{
	const struct look_at_request *req = op->req;

	if (op->next < req->keys.n && op->next < KEYS_MAX) {
		key_refresh_start(&op->refresh, &op->term->loader, req->bucket,
				  req->keys.at[op->next++], req->removed,
				  on_revalidated);
		return;
	}
	rpc_reply(op->call, &op->reply);
	free(op);
}

void serve_look_at(void *role, struct rpc_call *call, const void *request)
{
	struct look_at_op *op = mem_alloc(sizeof(*op));

	op->term = role;
	op->call = call;
	op->req = request;
	sessions_hold_answer(&op->term->sessions, call);
	revalidate_next(op);
}
