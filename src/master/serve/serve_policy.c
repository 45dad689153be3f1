/* Serves the `set_rule` call, which journals a policy (pin, TTL, quota,
 * replication or write type) for a path. */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/size.h"
#include "core/namespace/policy/rules.h"
#include "master/policy/pin_space.h"
#include "master/serve/serve.h"

#define TTL_MAX_MS (UINT64_C(100) * 366 * 86400 * 1000)

struct rule_op {
	struct term *term;
	struct rpc_call *call;
	const struct set_rule_request *req;
	struct resolve resolve;
	struct pin_space space;
	struct journal_req journal;
};

static struct namespace *tree(const struct rule_op *op)
{
	return journal_namespace(op->term->o.journal);
}

/* Reports both limits, since one may be inherited from a parent directory. */
static void reject_replica_limits(const struct rule_op *op)
{
	const struct set_rule_request *req = op->req;
	struct rules now = { 0 };
	struct inode_view v;
	size_t rest;

	if (namespace_find(tree(op), req->path.ptr, req->path.len, &v, &rest) ||
	    namespace_rules(tree(op), v.id, &now))
		now = (struct rules){ 0 };
	if (req->given & GIVEN_MIN)
		now.min = req->rules.min;
	if (req->given & GIVEN_MAX)
		now.max = req->rules.max;
	rpc_fail(op->call, -EINVAL,
		 "the minimum number of replicas, %u, exceeds the maximum, %u",
		 now.min, now.max);
}

static void on_rule_set(struct journal_req *journal,
			const struct namespace_result *res)
{
	struct rule_op *op = container_of(journal, struct rule_op, journal);
	struct set_rule_reply reply = { 0 };

	if (op->req->given &
	    (GIVEN_MIN | GIVEN_MAX)) /* pins change their size */
		op->term->pin_estimate = (struct pin_estimate){ 0 };
	if (res->code == -ERANGE)
		reject_replica_limits(op);
	else if (res->code == -ENOTDIR)
		rpc_fail(op->call, res->code,
			 "a quota can be set only on a directory");
	else if (res->code == -ENOSPC)
		rpc_fail(op->call, res->code,
			 "too many paths have a policy: set it on a common "
			 "parent directory");
	else if (res->code)
		rpc_fail(op->call, res->code, "%s", err_text(res->code));
	/* If this is a retry, the path may have been removed meanwhile. */
	else if (!res->id || !namespace_rules(tree(op), res->id, &reply.rules))
		rpc_reply(op->call, &reply);
	else
		rpc_reply(op->call, &(struct set_rule_reply){ 0 });
	free(op);
}

static void submit_rule(struct rule_op *op)
{
	const struct set_rule_request *req = op->req;
	struct journal_record r = {
		.type = JOURNAL_rule,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.rule = { req->path, req->given, req->rules },
	};
	const struct term *t = op->term;

	r.rule.rules.ttl_end_ms =
		req->ttl_ms ? t->o.wall_ms(t->o.owner) + req->ttl_ms : 0;
	journal_submit(t->o.journal, &r, &op->journal, on_rule_set);
}

/* Rejects a pin that does not fit.  Without live workers the capacity is
 * unknown, and the pin is accepted. */
static void on_space_measured(struct pin_space *space)
{
	struct rule_op *op = container_of(space, struct rule_op, space);
	const struct workers *w = &op->term->workers;
	const uint64_t capacity = pin_capacity(w, space->tiers);
	char below[32], pinned[32], has[32];

	if (!w->n_live || space->below + space->pinned <= capacity) {
		submit_rule(op);
		return;
	}
	text_size(below, sizeof(below), space->below);
	text_size(pinned, sizeof(pinned), space->pinned);
	text_size(has, sizeof(has), capacity);
	rpc_fail(op->call, -ENOSPC,
		 "not enough cache space: the pin needs %s, %s are already "
		 "pinned, and the "
		 "workers have %s%s",
		 below, pinned, has, space->tiers ? " in these tiers" : "");
	free(op);
}

static void on_rule_resolved(struct resolve *r, int code, const struct err *err)
{
	struct rule_op *op = container_of(r, struct rule_op, resolve);

	if (!code && (op->req->given & GIVEN_PIN) && op->req->rules.pinned) {
		op->space = (struct pin_space){
			.loop = op->term->o.loop,
			.journal = op->term->o.journal,
			.loader = &op->term->loader,
			.tiers = op->req->rules.tiers,
			.capacity = pin_capacity(&op->term->workers,
						 op->req->rules.tiers),
			.estimate = &op->term->pin_estimate,
			.done = on_space_measured,
		};
		pin_space_measure(&op->space, &r->at);
		return;
	}
	/* A removed path may still have a policy, which can be cleared. */
	if (!code || code == -ENOENT) {
		submit_rule(op);
		return;
	}
	rpc_fail_err(op->call, code, err);
	free(op);
}

void serve_set_rule(void *role, struct rpc_call *call, const void *request)
{
	const struct set_rule_request *req = request;
	struct rule_op *op;

	if (wait_for_reports(role, call, request, serve_set_rule))
		return;
	if (req->ttl_ms > TTL_MAX_MS) {
		rpc_fail(call, -EINVAL, "a TTL cannot exceed 100 years");
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = role;
	op->call = call;
	op->req = req;
	resolve_start(&op->resolve, &op->term->loader, req->path.ptr,
		      req->path.len, false, on_rule_resolved);
}
