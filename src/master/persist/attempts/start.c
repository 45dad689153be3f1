/*
 * Starts the next attempt at a persist operation.
 *
 * core/policy/attempt.h decides whether it waits, ends or is sent.  This file
 * has the check for each reason to wait, and carries out the decision.
 */

#include "master/persist/attempts/start.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/persist/refusals.h"
#include "master/persist/attempts/calls.h"
#include "master/persist/attempts/request.h"
#include "master/persist/checks/recheck.h"
#include "master/persist/checks/trees.h"
#include "master/persist/steps/steps.h"

constexpr uint64_t POLL_MS = 100;
constexpr uint64_t SLOW_POLL_MS = 250;
/* Most readers hold an operation only for a round trip.  So one that is awaited
 * is polled often at first. */
constexpr uint64_t BRIEF_HOLD_MS = 2000;
constexpr uint64_t BRIEF_POLL_MS = 5;

constexpr uint64_t DELETES_MS = 50; /* time to collect deletes for one call */
constexpr size_t DELETES_BYTES = 256 << 10;

/* ---- the reasons to wait ---- */

enum check_result : uint8_t {
	CHECK_PASSED,
	CHECK_WAITS,
	CHECK_TOOK_OVER, /* It has paused, failed, ended or queued it. */
};

static enum check_result waits_if(bool condition)
{
	return condition ? CHECK_WAITS : CHECK_PASSED;
}

static enum check_result check_fail(const struct preparation *a, int code,
				    const char *why)
{
	op_failed(a->op, (uint32_t)err_errno(code), why, 0);
	return CHECK_TOOK_OVER;
}

static enum check_result check_recovery(struct preparation *a)
{
	if (op_is_undoing(a->op))
		op_note_readers(a->op, true, 0);
	return waits_if(op_is_undoing(a->op));
}

static enum check_result check_acl_retry(struct preparation *a)
{
	struct err err;

	return stored_acls_retry(a->op->p->o.loader, &a->view, &err)
		       ? check_fail(a, -EAGAIN, err.msg)
		       : CHECK_PASSED;
}

static enum check_result check_recheck(struct preparation *a)
{
	return waits_if(recheck_is_pending(a->op, &a->view));
}

static enum check_result check_guard(struct preparation *a)
{
	return waits_if(refusals_delay(persister_tree(a->op->p), &a->view));
}

static enum check_result check_acl(struct preparation *a)
{
	return waits_if(stored_acls_delay(a->op->p->o.loader, &a->view));
}

static enum check_result check_own_call(struct preparation *a)
{
	if (!a->view.guarded || a->op->kind != PERSIST_OP_DELETE ||
	    op_checks_version(a->op))
		return CHECK_PASSED;
	op_leave_batch(a->op);
	return CHECK_TOOK_OVER;
}

static enum check_result check_key(struct preparation *a)
{
	return waits_if(steps_key_is_busy(a->op));
}

static enum check_result check_listing(struct preparation *a)
{
	struct err err;
	const int rv = tree_listing_check(a->op, &err);

	if (rv == -EINPROGRESS)
		op_watch(a->op);
	else if (rv)
		return check_fail(a, rv, err.msg);
	return waits_if(rv);
}

/* A step strands its put if the worker does not return. */
static enum check_result check_worker(struct preparation *a)
{
	return a->facts.in_step
		       ? CHECK_WAITS
		       : check_fail(a, -ENODATA,
				    "a renamed or linked file is LOST until a "
				    "worker that has its data returns, or "
				    "until it is removed");
}

/* After many failures any worker will do, because those with the draft may be
 * unable to reach the storage.  A delete that joins a batch has its worker. */
static enum check_result check_slot(struct preparation *a)
{
	struct scheduled_op *s = a->op;
	const struct staged draft = preparation_draft(a), any = { 0 };

	if (!a->worker)
		a->worker = calls_choose(
			s->p,
			op_failures(s) < ATTEMPT_YIELD_FAILURES ? &draft : &any,
			a->view.mount);
	return draft.draft && op_priority(s) != PRIORITY_URGENT &&
			       slots_park(&s->storage->slots, a->worker->id, s)
		       ? CHECK_TOOK_OVER
		       : CHECK_PASSED;
}

static enum check_result check_readers(struct preparation *a)
{
	struct scheduled_op *s = a->op;
	const struct persister_options *o = &s->p->o;
	const bool holds =
		o->holds && op_may_await_readers(s) &&
		o->holds(o->owner, &a->view, op_priority(s) != PRIORITY_NORMAL);
	const bool is_loading = holds && o->is_loading(o->owner, &a->view);

	op_note_readers(s, holds,
			is_loading ? persister_now_ms(s->p) + 2 * SLOW_POLL_MS
				   : 0);
	return waits_if(holds);
}

static enum check_result check_admission(struct preparation *a)
{
	const struct persister_options *o = &a->op->p->o;
	struct persist_op_condition *found = &a->conditions[CONDITION_ADMITTED];
	struct err err = { 0 };
	const int rv = o->admit ? o->admit(o->owner, &a->view, found, &err) : 0;

	a->facts.has_admitted = found->kind != REQUIRES_NOTHING;
	if (!rv || rv == -EINPROGRESS)
		return waits_if(rv);
	if (rv != ERR_REFUSED && rv != ERR_CONFLICT)
		return check_fail(a, rv, err.msg);
	op_ended(a->op,
		 &(struct persist_op_end){
			 .result = PERSIST_OP_REFUSED,
			 .trouble = rv == ERR_CONFLICT ? EEXIST : EPERM,
			 .why = { err.msg, strlen(err.msg) },
		 },
		 0);
	return CHECK_TOOK_OVER;
}

static const struct {
	enum check_result (*check)(struct preparation *a);
	uint64_t poll_ms; /* for CHECK_WAITS */
} reasons[WAIT_REASONS] = {
	[WAIT_RECOVERY] = { check_recovery, SLOW_POLL_MS },
	[WAIT_ACL_RETRY] = { check_acl_retry, 0 },
	[WAIT_RECHECK] = { check_recheck, 10 },
	[WAIT_GUARD] = { check_guard, POLL_MS },
	[WAIT_ACL] = { check_acl, POLL_MS },
	[WAIT_OWN_CALL] = { check_own_call, 0 },
	[WAIT_KEY] = { check_key, POLL_MS },
	[WAIT_LISTING] = { check_listing, 20 },
	[WAIT_WORKER] = { check_worker, SLOW_POLL_MS },
	[WAIT_SLOT] = { check_slot, 0 },
	[WAIT_READERS] = { check_readers, SLOW_POLL_MS },
	[WAIT_ADMISSION] = { check_admission, 25 },
};

static uint64_t attempt_poll_ms(const struct scheduled_op *s,
				enum attempt_wait reason)
{
	return (reason == WAIT_READERS || reason == WAIT_RECOVERY) &&
			       op_priority(s) != PRIORITY_NORMAL &&
			       op_readers_wait_ms(s) < BRIEF_HOLD_MS
		       ? BRIEF_POLL_MS
		       : reasons[reason].poll_ms;
}

/* Returns whether to send the attempt.  Otherwise the operation has moved to
 * its next state, or was freed. */
static bool attempt_prepare(struct preparation *a)
{
	if (!preparation_gather(a)) {
		op_forget(a->op);
		return false;
	}
	while ((a->attempt = attempt_decide(&a->facts)).verdict ==
	       ATTEMPT_WAIT) {
		const enum attempt_wait reason = a->attempt.reason;
		const enum check_result result = reasons[reason].check(a);

		if (result == CHECK_WAITS)
			op_wait(a->op, reason, attempt_poll_ms(a->op, reason));
		if (result != CHECK_PASSED)
			return false;
		a->facts.ruled_out |= 1u << reason;
	}
	if (a->attempt.verdict == ATTEMPT_END)
		op_ended(a->op,
			 &(struct persist_op_end){
				 .result = a->attempt.purpose == PURPOSE_ABANDON
						   ? PERSIST_OP_ABANDONED
						   : PERSIST_OP_DONE },
			 0);
	return a->attempt.verdict == ATTEMPT_SEND;
}

/* ---- sending ---- */

/* Moves further deletes from their queue to `ops`, and adds them to the
 * request.  A batch can only carry implied conditions. */
static void batch_fill(const struct preparation *first, struct list *ops,
		       struct carry_out_request *req, schema_bytes *paths,
		       struct persist_op_condition *conditions)
{
	struct persist_storage *st = first->op->storage;
	struct list *queue = &st->queues[QUEUE_DELETES], *link;
	size_t n = 0, bytes = 0;
	bool has_conditions = false;

	while (n + 1 < PERSIST_BATCH && bytes < DELETES_BYTES &&
	       (link = list_pop_front(queue))) {
		struct file_strings strings;
		struct preparation a = {
			.op = list_entry(link, struct scheduled_op, link),
			.worker = first->worker,
			.strings = &strings,
		};

		if (!attempt_prepare(&a))
			continue;
		list_push_back(ops, link);
		conditions[n] = a.conditions[CONDITION_IMPLIED];
		has_conditions |= conditions[n].kind != REQUIRES_NOTHING;
		bytes += a.view.path.len + conditions[n].version.len;
		paths[n++] = a.view.path;
	}
	if (list_empty(queue))
		st->next_deletes_ms = persister_now_ms(st->p) + DELETES_MS;
	req->others = (schema_bytes_array){ paths, n };
	req->other_conditions =
		(schema_persist_op_condition_array){ conditions,
						     has_conditions ? n : 0 };
}

static void attempt_send(struct preparation *a)
{
	struct scheduled_op *s = a->op;
	struct persist_op_condition *conditions = nullptr;
	schema_bytes paths[PERSIST_BATCH];
	struct put_acls acls;
	struct carry_out_request req = preparation_request(a, &acls);
	struct list ops;

	list_init(&ops);
	list_push_back(&ops, &s->link);
	if (s->kind == PERSIST_OP_DELETE_TREE || s->kind == PERSIST_OP_MOVE) {
		const size_t n = steps_list_spared(
			s, &a->view, req.condition.implied, paths);

		*(s->kind == PERSIST_OP_MOVE ? &req.spared : &req.others) =
			(schema_bytes_array){ paths, n };
	} else if (op_is_batchable(s) &&
		   (a->attempt.condition == CONDITION_IMPLIED ||
		    a->attempt.condition == CONDITION_NONE)) {
		conditions = mem_array(PERSIST_BATCH, sizeof(*conditions));
		batch_fill(a, &ops, &req, paths, conditions);
	}
	calls_begin(a->worker, &ops, &a->attempt, &req);
	free(conditions);
}

void attempt_start(struct scheduled_op *s)
{
	struct file_strings strings;
	struct preparation a = { .op = s, .strings = &strings };

	if (attempt_prepare(&a))
		attempt_send(&a);
}
