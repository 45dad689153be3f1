/* Implements calls.h. */

#include "master/persist/attempts/calls.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/tags.h"
#include "master/persist/attempts/outcome.h"
#include "master/persist/steps/steps.h"
#include "runtime/report/metrics.h"
#include "wire/persist_errors.h"

enum {
	TOKEN_TERM_SHIFT = 24, /* bits of the counter in a fencing token */
	AVOID_MS = 10000, /* how long to prefer other workers after a failure */
	SAMPLE = 8, /* workers compared for an operation without a draft */
};

/* A worker in its role of executing persist operations. */
struct op_executor {
	uint32_t id;
	uint64_t token;
	/* No request sent under this token takes effect after this time. 0: the
	 * worker has not received the token. */
	uint64_t clear_ms;
	uint64_t avoid_until_ms;
	struct list calls;
	unsigned n_calls;
};

struct persist_call {
	struct persister *p;
	struct op_executor *executor;
	struct persist_storage *storage;
	struct persist_slot slot;
	uint64_t sent_ms;
	bool is_timed; /* It changes one small file in the storage. */
	struct list link;
	struct list ops;
	struct rpc_pending pending;
	uint64_t token, clear_ms; /* the worker's last values for this call */
	uint64_t bytes;           /* to upload */
	struct attempt attempt;   /* of its first operation */
};

/* Lease times use the real clock instead of the loop's cached time, because the
 * process may have been suspended during this loop iteration. */
static uint64_t clock_ms(const struct persister *p)
{
	return loop_clock_us(p->o.loop) / 1000;
}

static struct op_executor *executor_of(struct persister *p, uint32_t worker)
{
	struct op_executor *c = map_get(&p->executors, worker);
	struct journal_numbers numbers;

	if (c)
		return c;
	journal_numbers(p->o.journal, &numbers);
	c = mem_alloc(sizeof(*c));
	c->id = worker;
	/* The upper bits grow with each new leader. */
	c->token = (numbers.begun << TOKEN_TERM_SHIFT) + 1;
	list_init(&c->calls);
	map_put(&p->executors, worker, c);
	return c;
}

/* The least busy of the workers that were considered so far. */
struct executor_choice {
	uint32_t mount;
	struct known_worker *best;
	uint64_t cost;
	unsigned considered;
};

static void consider(struct persister *p, struct executor_choice *choice,
		     struct known_worker *k)
{
	const struct op_executor *c;
	uint64_t cost;

	if (!k || !k->live)
		return;
	c = executor_of(p, k->id);
	cost = c->n_calls;
	/* Among workers that have failed, prefer the earliest failure. */
	if (persister_now_ms(p) < c->avoid_until_ms)
		cost = (UINT64_C(1) << 32) + c->avoid_until_ms;
	if (workers_is_cut_off(k, choice->mount))
		cost = UINT64_MAX;
	else
		choice->considered++;
	if (!choice->best || cost < choice->cost) {
		choice->cost = cost;
		choice->best = k;
	}
}

/* The sample moves on only if all its workers are busy.  So occasional
 * operations go to a worker that already has its fencing lease. */
static struct known_worker *choose_from_sample(struct persister *p,
					       struct executor_choice choice)
{
	const struct workers *all = p->o.workers;
	size_t i;

	for (i = 0; i < all->n && choice.considered < SAMPLE; i++)
		consider(p, &choice, all->at[(p->next_executor + i) % all->n]);
	if (choice.cost)
		p->next_executor = (p->next_executor + i) % all->n;
	return choice.best;
}

struct known_worker *calls_choose(struct persister *p,
				  const struct staged *staged, uint32_t mount)
{
	const struct executor_choice none = { .mount = mount };
	struct executor_choice choice = none;

	if (!staged->draft)
		return choose_from_sample(p, none);
	for (size_t i = 0; i < staged->workers.n; i++)
		consider(p, &choice,
			 workers_get(p->o.workers, staged->workers.at[i]));
	/* Any worker can read the draft from one that is cut off. */
	if (choice.best && !choice.considered)
		return choose_from_sample(p, none);
	return choice.best;
}

void calls_avoid(struct persister *p, uint32_t worker)
{
	executor_of(p, worker)->avoid_until_ms = persister_now_ms(p) + AVOID_MS;
}

/* ---- calls ---- */

/* The worker cannot use the new token before it has renewed its lease. */
static void executor_next_token(struct op_executor *c)
{
	c->token++;
	c->clear_ms = 0;
}

static void call_unanswered(struct persist_call *call, int code,
			    struct err *err)
{
	struct op_executor *c = call->executor;
	struct known_worker *k = workers_get(call->p->o.workers, c->id);

	if (call->token == c->token)
		executor_next_token(c);
	if (!call->pending.answered && code != -ECANCELED && !call->p->stopped)
		peer_unreached(&k->peer, &call->pending, code);
	err_set(err, -EHOSTUNREACH, "worker %" PRIu32 " did not reply: %s",
		c->id,
		call->pending.err.code ? call->pending.err.msg
				       : err_text(code));
}

/* Whether the `index`th delete of the call has left its file, because that was
 * another writer's.  `next` is the position in the reply's list. */
static bool delete_is_kept(const struct carry_out_reply *r, uint32_t index,
			   size_t *next)
{
	if (r->trouble || *next == r->kept.n || r->kept.at[*next] != index)
		return false;
	++*next;
	return true;
}

static void call_end(struct persist_call *call)
{
	struct persister *p = call->p;

	list_remove(&call->link);
	call->executor->n_calls--;
	slots_release(&call->storage->slots, &call->slot);
	p->calls--;
	free(call);
	persister_wake(p);
}

static void on_executed(struct rpc_pending *pending, int code,
			const void *reply)
{
	struct persist_call *call =
		container_of(pending, struct persist_call, pending);
	const struct carry_out_reply *r = code ? nullptr : reply;
	struct attempt_outcome o = { .attempt = &call->attempt, .reply = r };
	struct persister *p = call->p;
	struct list *link;
	size_t next_kept = 0;

	if (!r) {
		o.clear_ms = call->clear_ms;
		call_unanswered(call, code, &o.err);
	} else if (r->unsure) {
		o.clear_ms = clock_ms(p) + LANDING_MS;
	}
	if (r && r->trouble)
		err_set(&o.err, r->trouble < 4096 ? -(int)r->trouble : -EIO,
			"%.*s", (int)r->why.len, r->why.len ? r->why.ptr : "");
	if (call->is_timed &&
	    (!o.err.code || persist_error_is_transient((uint32_t)-o.err.code)))
		slots_adapt(&call->storage->slots, call->sent_ms,
			    persister_now_ms(p), o.err.code != 0);
	if (!r || r->trouble)
		calls_avoid(p, call->executor->id);
	else if (call->attempt.purpose != PURPOSE_STAGE || r->receipt.len)
		metric_add(METRIC_persisted_bytes, call->bytes);
	for (uint32_t i = 0; (link = list_pop_front(&call->ops)); i++) {
		struct scheduled_op *s =
			list_entry(link, struct scheduled_op, link);

		assert(op_state(s) == OP_RUNNING && s->call == call);
		s->call = nullptr;
		o.is_kept = r && s->kind == PERSIST_OP_DELETE &&
			    delete_is_kept(r, i, &next_kept);
		outcome_apply(s, &o);
	}
	call_end(call);
}

void calls_begin(struct known_worker *k, struct list *ops,
		 const struct attempt *attempt, struct carry_out_request *req)
{
	const struct scheduled_op *first =
		list_entry(ops->next, struct scheduled_op, link);
	struct persister *p = first->p;
	struct persist_call *call = mem_alloc(sizeof(*call));
	struct op_executor *c = executor_of(p, k->id);
	struct namespace_totals totals;

	/* The worker may be restarting.  With a new token, a call that does not
	 * reach it needs no pause. */
	if (c->clear_ms && !c->n_calls &&
	    !rpc_client_is_ready(peer_rpc(&k->peer)))
		executor_next_token(c);
	*call = (struct persist_call){
		.p = p,
		.executor = c,
		.storage = first->storage,
		.slot = slots_take(&first->storage->slots, first, k->id),
		.sent_ms = persister_now_ms(p),
		.is_timed = first->extent == EXTENT_SMALL &&
			    S_ISREG(req->mode) && !req->others.n &&
			    !req->give_up && req->stage == STAGE_NONE,
		.pending.fd = -1,
		.token = c->token,
		.clear_ms = c->clear_ms,
		.bytes = req->staged.draft && !req->receipt.len ? req->length
								: 0,
		.attempt = *attempt,
	};
	list_take(&call->ops, ops);
	FOR_EACH (struct scheduled_op, s, &call->ops, link) {
		op_sent(s, attempt->purpose);
		s->call = call;
	}
	list_push_back(&c->calls, &call->link);
	c->n_calls++;
	p->calls++;

	namespace_totals(persister_tree(p), &totals);
	req->permit = c->token;
	req->tag = tag_of_op(totals.uuid, req->tag);
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(carry_out_seen),
		 &call->pending, req, on_executed);
}

void calls_cancel_all(struct persister *p)
{
	struct map_slot *slot;
	struct op_executor *c;
	struct list *l;
	size_t at = 0;

	while ((slot = map_next(&p->executors, &at))) {
		c = slot->value;
		for (l = c->calls.next; l != &c->calls; l = l->next)
			rpc_cancel(&list_entry(l, struct persist_call, link)
					    ->pending);
	}
}

void calls_close(struct persister *p)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&p->executors, &at)))
		free(slot->value);
	map_close(&p->executors);
}

/* ---- calls from workers ---- */

/* Whether the operation is obsolete: its storage was unmounted, or it uploads a
 * file that was removed. */
static bool is_obsolete(const struct persist_call *call,
			const struct scheduled_op *s)
{
	const enum attempt_purpose purpose = call->attempt.purpose;
	const struct op_role role = steps_role(s);
	struct inode_view entry;
	struct persist_op_view v;

	return !op_view(s, &v) ||
	       (s->kind == PERSIST_OP_PUT && purpose != PURPOSE_ABANDON &&
		!role.in_step && !role.is_parent &&
		(purpose == PURPOSE_STAGE ||
		 namespace_get_ino(persister_tree(s->p), v.ino, &entry)));
}

/* A storage reports no progress while it completes a large file. */
enum { SILENT_MS = 5000, SILENT_BYTES_PER_MS = 8 << 10 };

/* An upload that has failed twice may keep resending the same bytes, so its
 * transfers do not count as progress. */
static void call_advanced(struct persist_call *call)
{
	FOR_EACH (struct scheduled_op, s, &call->ops, link) {
		op_expect_advance(s, persister_now_ms(call->p) + SILENT_MS +
					     call->bytes / SILENT_BYTES_PER_MS);
		if (op_failures(s) <= 1)
			op_note_advance(s);
	}
}

static void note_advanced(struct persister *p, const struct op_executor *c,
			  const struct permit_request *req)
{
	struct scheduled_op *s;
	size_t i;

	for (i = 0; i < req->advanced.n; i++) {
		s = map_get(&p->ops, req->advanced.at[i]);
		if (s && s->call && s->call->executor == c)
			call_advanced(s->call);
	}
	for (i = 0; i < req->copied.n; i++) {
		s = map_get(&p->ops, req->copied.at[i]);
		if (s && s->call && s->call->executor == c)
			steps_op_copied(s);
	}
}

uint64_t *calls_renew_lease(struct persister *p,
			    const struct permit_request *req,
			    struct permit_reply *reply)
{
	struct op_executor *c = executor_of(p, req->worker);
	uint64_t *unwanted = mem_array(c->n_calls + 1, sizeof(*unwanted));
	const struct scheduled_op *s;
	size_t n = 0;

	note_advanced(p, c, req);
	c->clear_ms = clock_ms(p) + FENCING_LEASE_MS + LANDING_MS;
	FOR_EACH (struct persist_call, call, &c->calls, link) {
		s = list_entry(call->ops.next, struct scheduled_op, link);
		if (call->token == c->token)
			call->clear_ms = c->clear_ms;
		if (is_obsolete(call, s))
			unwanted[n++] = s->number;
	}
	*reply = (struct permit_reply){ c->token, { unwanted, n } };
	return unwanted;
}

struct scheduled_op *calls_find_op(const struct persister *p,
				   const struct moved_request *req)
{
	struct scheduled_op *s = map_get(&p->ops, req->step);

	return s && s->call && s->call->executor->id == req->worker &&
			       s->call->token == req->permit
		       ? s
		       : NULL;
}
