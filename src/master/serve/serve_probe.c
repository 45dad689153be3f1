/* Answers the calls that ask a mount's storage for its state. */

#include <stdlib.h>

#include "base/mem.h"
#include "master/health/fitness.h"
#include "master/serve/serve.h"

struct probe_op {
	struct rpc_call *call;
	struct storage *storage;
	struct storage_req list;
};

/* Returns NULL if the call has failed. */
static struct probe_op *probe_begin(struct term *t, struct rpc_call *call,
				    uint32_t mount)
{
	struct probe_op op = { .call = call };
	struct err err = { 0 };
	int rv = mounts_storage(&t->mounts, journal_namespace(t->o.journal),
				mount, &op.storage, &err);

	if (rv) {
		rpc_fail_err(call, rv, &err);
		return NULL;
	}
	storage_get(op.storage);
	return mem_copy(&op, sizeof(op));
}

static void probe_end(struct storage_req *list, const void *reply)
{
	struct probe_op *op = container_of(list, struct probe_op, list);

	if (list->code)
		rpc_fail_err(op->call, list->code, &list->err);
	else
		rpc_reply(op->call, reply);
	storage_req_close(list);
	storage_put(op->storage);
	free(op);
}

static void on_answered(struct storage_req *list)
{
	probe_end(list, &(struct probe_reply){ true, list->page.n > 0, 0 });
}

void serve_probe(void *role, struct rpc_call *call, const void *request)
{
	const struct probe_request *req = request;
	const struct master *m = ((struct term *)role)->o.owner;
	struct probe_op *op;

	if (req->member && req->member != m->o.member)
		fitness_probe_follower(m->fitness, call, req);
	else if ((op = probe_begin(role, call, req->mount)))
		storage_list(op->storage, &op->list, "", 1, on_answered);
}

static void on_root_found(struct storage_req *stat)
{
	struct storage_root_reply reply = { 0 };

	if (stat->page.n)
		reply.version = stat->page.at[0].version;
	probe_end(stat, &reply);
}

void serve_storage_root(void *role, struct rpc_call *call, const void *request)
{
	const struct storage_root_request *req = request;
	struct probe_op *op = probe_begin(role, call, req->mount);

	if (op)
		storage_stat(op->storage, &op->list, "", on_root_found);
}
