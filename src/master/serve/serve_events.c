/* Answers call look_at: who says that objects have changed.  One key is looked
 * at after the other. */

#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/key_look.h"
#include "master/serve/serve.h"

#define KEYS_MAX 1000

struct look_at {
	struct term *term;
	struct rpc_call *call;
	const struct look_at_request *req;
	size_t next; /* key */
	struct look_at_reply reply;
	struct key_look look;
};

static void look_on(struct look_at *op);

static void on_looked(struct key_look *k, int code)
{
	struct look_at *op = container_of(k, struct look_at, look);

	op->reply.asked += k->asked;
	if (!code) {
		look_on(op);
		return;
	}
	rpc_fail(op->call, code, "under-storage was not reached: %s",
		 err_text(code));
	free(op);
}

static void look_on(struct look_at *op)
{
	const struct look_at_request *req = op->req;

	if (op->next < req->keys.n && op->next < KEYS_MAX) {
		key_look_start(&op->look, &op->term->loader, req->bucket,
			       req->keys.at[op->next++], req->removed,
			       on_looked);
		return;
	}
	rpc_reply(op->call, &op->reply);
	free(op);
}

void serve_look_at(void *role, struct rpc_call *call, const void *request)
{
	struct look_at *op = mem_alloc(sizeof(*op));

	op->term = role;
	op->call = call;
	op->req = request;
	sessions_hold_answer(&op->term->sessions, call);
	look_on(op);
}
