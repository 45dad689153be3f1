/* Serves the `set_rule` call, which journals a policy (pin, TTL, quota,
 * replication or write type) for a path. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/size.h"
#include "core/namespace/policy/rules.h"
#include "master/policy/pin_space.h"
#include "master/serve/serve.h"

#define TTL_MAX_MS     (UINT64_C(100) * 366 * 86400 * 1000)
#define EXCEPTIONS_MAX 100 /* paths in a reply */

struct rule_op {
	struct term *term;
	struct rpc_call *call;
	const struct set_rule_request *req;
	struct resolve resolve;
	struct pin_space space;
	bool is_partial; /* The pin does not fit. */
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

static int by_path(const void *a, const void *b)
{
	return strcmp(((const schema_bytes *)a)->ptr,
		      ((const schema_bytes *)b)->ptr);
}

/* `id` is that of the path, or 0 if it does not exist. */
static void reply_with_rules(const struct rule_op *op, uint64_t id)
{
	const struct set_rule_request *req = op->req;
	schema_bytes exceptions[EXCEPTIONS_MAX];
	struct set_rule_reply reply = { .exceptions.at = exceptions };
	char *paths[EXCEPTIONS_MAX];
	size_t n;

	/* If this is a retry, the path may have been removed meanwhile. */
	if (id && namespace_rules(tree(op), id, &reply.rules))
		reply.rules = (struct rules){ 0 };
	if (op->is_partial) {
		reply.needs = op->space.sums.below;
		reply.keeps = pin_keeps(&op->space.sums, op->space.capacity);
		reply.sharing = op->space.sums.partial_pins;
	}
	if (req->given & GIVEN_PIN)
		reply.n_exceptions = namespace_pins_below(
			tree(op), &req->path, !req->rules.pinned, paths,
			EXCEPTIONS_MAX);
	for (n = 0; n < reply.n_exceptions && n < EXCEPTIONS_MAX; n++)
		exceptions[n] = (schema_bytes){ paths[n], strlen(paths[n]) };
	qsort(exceptions, n, sizeof(*exceptions), by_path);
	reply.exceptions.n = n;
	rpc_reply(op->call, &reply);
	while (n)
		free(paths[--n]);
}

static void on_rule_set(struct journal_req *journal,
			const struct namespace_result *res)
{
	struct rule_op *op = container_of(journal, struct rule_op, journal);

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
	else
		reply_with_rules(op, res->id);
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

	r.rule.rules.partial = op->is_partial;
	r.rule.rules.pinned &= !op->is_partial;
	r.rule.rules.ttl_end_ms =
		req->ttl_ms ? t->o.wall_ms(t->o.owner) + req->ttl_ms : 0;
	journal_submit(t->o.journal, &r, &op->journal, on_rule_set);
}

static void reject_large_pin(const struct rule_op *op)
{
	const struct pin_space *space = &op->space;
	char below[32], pinned[32], has[32];

	text_size(below, sizeof(below), space->sums.below);
	text_size(pinned, sizeof(pinned), space->sums.pinned);
	text_size(has, sizeof(has), space->capacity.usable);
	rpc_fail(op->call, -ENOSPC,
		 "not enough cache space: the pin needs %s, %s are already "
		 "pinned, and the workers have %s%s; name other tiers, or add "
		 "cache space",
		 below, pinned, has, space->tiers ? " in these tiers" : "");
}

/* A pin that does not fit becomes partial.  Without
 * workers the capacity is unknown, and the pin is whole whatever its size. */
static void on_space_measured(struct pin_space *space)
{
	struct rule_op *op = container_of(space, struct rule_op, space);
	const struct workers *w = &op->term->workers;
	const bool has_workers = w->n_live || pin_capacity(w, 0).total;

	space->capacity = pin_capacity(w, space->tiers);
	op->is_partial =
		has_workers && !pin_fits(&space->sums, space->capacity);
	if (has_workers && space->err.code) {
		rpc_fail(op->call, space->err.code,
			 "cannot tell whether the pin fits, so no pin was "
			 "changed; pin again when the storage can be listed: "
			 "%s",
			 space->err.msg);
	} else if (op->is_partial && !space->capacity.total) {
		/* Tiers that no worker has can keep nothing. */
		reject_large_pin(op);
	} else {
		submit_rule(op);
		return;
	}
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
