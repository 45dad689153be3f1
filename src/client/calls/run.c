/*
 * Sends an operation (client/operations.h) to the cluster.  client_run() sends
 * it to the leader or a worker, with retries.  client_run_at() sends it once to
 * the process at a given address.
 */

#include <stddef.h>

#include "client/internal.h"
#include "client/operations.h"
#include "runtime/loop/timeout.h"

/* Timeout of an operation that must fail fast. */
#define NOW_MS timeout_scaled(2000)

/* Every mutating request starts with its origin, so client_run() can set it
 * through `request.origin`. */
#define ORIGIN_IS_FIRST(name) \
	static_assert(offsetof(struct name##_request, origin) == 0, #name)

ORIGIN_IS_FIRST(cancel_job);
ORIGIN_IS_FIRST(mount);
ORIGIN_IS_FIRST(set_token);
ORIGIN_IS_FIRST(set_user);
ORIGIN_IS_FIRST(submit_job);
ORIGIN_IS_FIRST(unmount);
ORIGIN_IS_FIRST(update_mount);

/* How long the leader delays its reply to a call that is always in flight. */
static uint64_t client_held_ms(const struct rpc_method *method)
{
	if (method == RPC_MASTER_METHOD(renew) ||
	    method == RPC_MASTER_METHOD(renew_locks))
		return LEASE_MS / 5;
	return method == RPC_MASTER_METHOD(announce_face) ? GATEWAY_HOLD_MS : 0;
}

void client_run(struct client *c, struct cluster_call *call,
		struct client_operation operation, cluster_done_fn done)
{
	struct cluster_call_options how = {
		.target = operation.worker ? CLUSTER_WORKER : CLUSTER_MASTER,
		.worker = operation.worker,
		.endless = operation.endless,
		.held_ms = client_held_ms(operation.method),
		.data = operation.data,
		.data_len = operation.data_len,
	};

	if (!operation.worker && referrals_run(c, call, &operation, done))
		return;
	if (operation.now) {
		how.target = CLUSTER_WORKER_NOW;
		how.once = true;
		how.answer_ms = NOW_MS;
	}
	if (operation.changes && !operation.request.origin.client)
		operation.request.origin = (struct origin){
			.client = c->id,
			.sequence = ++c->sequence,
		};
	cluster_send(&c->cluster, call, &how, operation.method,
		     &operation.request, done);
}

static void on_answer(struct rpc_pending *pending, int code, const void *reply)
{
	struct cluster_call *call =
		container_of(pending, struct cluster_call, pending);
	struct rpc_client *rpc = pending->client;

	call->err = pending->err;
	call->done(call, code, reply);
	rpc_client_close(rpc);
}

void client_run_at(const struct client_process *process,
		   struct cluster_call *call, struct client_operation operation,
		   cluster_done_fn done)
{
	call->done = done;
	call->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(process->loop) + process->answer_ms,
		.fd = -1,
	};
	rpc_call(rpc_client_new(process->loop, process->address,
				process->identity),
		 operation.method, &call->pending, &operation.request,
		 on_answer);
}
