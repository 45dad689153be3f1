/*
 * Drops the blocks that exceed the replica limit of a policy, one file at a
 * time.  The leader chooses them (master/workers/replica_surplus.h).
 *
 * Failures: the other files are still dropped, and the call then fails, so that
 * the leader repeats it.  A job that shares its disk keeps the blocks.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicas.h"

struct surplus_drop {
	struct replicas *replicas;
	struct rpc_call *call;
	schema_block_list_array rest;
	struct drop_reply reply;
	struct store_req req;
	int code; /* the last failure */
	bool cancelled;
};

static void surplus_continue(struct surplus_drop *d);

static void on_surplus_dropped(struct store_req *req, ssize_t result)
{
	struct surplus_drop *d = container_of(req, struct surplus_drop, req);
	struct fetcher *fetcher = d->replicas->fetcher;
	struct store_file_state st;

	if (!result && store_file_state(d->replicas->store, req->file, &st))
		history_note_drop(fetcher, req->file, OUTCOME_SURPLUS);
	else if (!result)
		history_note(fetcher, req->file, OUTCOME_SURPLUS);
	else if (result != -ENOENT && result != -EOPNOTSUPP)
		d->code = (int)result;
	surplus_continue(d);
}

static void surplus_continue(struct surplus_drop *d)
{
	struct worker_env *env = d->replicas->env;

	if (d->rest.n && !d->cancelled && !env->stopping) {
		d->req = (struct store_req){
			.loop = env->loop,
			.file = d->rest.at->id,
			.buf = (void *)(uintptr_t)d->rest.at->blocks.at,
			.len = d->rest.at->blocks.n,
		};
		d->rest.at++;
		d->rest.n--;
		store_drop_blocks(env->store, &d->req, on_surplus_dropped);
		return;
	}
	if (d->rest.n)
		d->code = -ECANCELED;
	if (d->code)
		rpc_fail(d->call, d->code, "cannot drop surplus blocks: %s",
			 err_text(d->code));
	else
		rpc_reply(d->call, &d->reply);
	free(d);
	env_release(env);
}

static void on_surplus_cancel(void *owner)
{
	((struct surplus_drop *)owner)->cancelled = true;
}

void serve_drop_blocks(struct replicas *replicas, struct rpc_call *call,
		       schema_block_list_array blocks,
		       const struct drop_reply *reply)
{
	struct surplus_drop *d = mem_alloc(sizeof(*d));

	d->replicas = replicas;
	d->call = call;
	d->rest = blocks;
	d->reply = *reply;
	env_hold(replicas->env);
	rpc_call_on_cancel(call, on_surplus_cancel, d);
	surplus_continue(d);
}
