/* Implements outcome.h. */

#include "master/persist/attempts/outcome.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/refusals.h"
#include "master/persist/attempts/history.h"
#include "master/persist/attempts/link_races.h"
#include "master/persist/checks/trees.h"
#include "master/persist/steps/steps.h"

/*
 * An object store moves a file by a copy and a delete.  If only the response to
 * the delete is lost, the next attempt finds no source and reports no version.
 * The file's next conditional put would then take our own copy for another
 * writer's.  So remember the copy, unless a later attempt may have repeated it.
 * This covers the copies that a worker cannot recognize by their tag.
 */
static void note_failed_move(struct scheduled_op *s,
			     const struct attempt_outcome *o)
{
	const struct persist_op_end *end = o->reply ? &o->reply->end : nullptr;
	struct op_history *h = op_history(s);

	if (end && end->was.len && end->version.len &&
	    end->was.len <= VERSION_MAX && end->version.len <= VERSION_MAX) {
		h->was_len = end->was.len;
		h->version_len = end->version.len;
		memcpy(h->was, end->was.ptr, end->was.len);
		memcpy(h->version, end->version.ptr, end->version.len);
	} else if (o->clear_ms) {
		h->was_len = h->version_len = 0;
	}
}

static void take_failure(struct scheduled_op *s,
			 const struct attempt_outcome *o)
{
	if (o->reply && o->reply->copied && !s->p->stopped)
		steps_op_copied(s);
	if (s->kind == PERSIST_OP_MOVE)
		note_failed_move(s, o);
	op_failed(s, (uint32_t)-o->err.code, o->err.msg, o->clear_ms);
}

static void take_refusal(struct scheduled_op *s,
			 const struct attempt_outcome *o)
{
	const struct persist_op_end end = {
		.result = PERSIST_OP_REFUSED,
		.trouble = (uint32_t)-o->err.code,
		.why = { o->err.msg, strlen(o->err.msg) },
	};

	static_assert(sizeof(o->err.msg) <= REFUSAL_WHY_MAX,
		      "a cause must fit");
	op_ended(s, &end, o->clear_ms);
}

/* The worker has aborted the staged upload, if there was one. */
static void start_afresh(struct scheduled_op *s, const char *why,
			 uint64_t clear_ms)
{
	op_set_receipt(s, (schema_bytes){ 0 });
	op_failed(s, EAGAIN, why, clear_ms);
}

/* The move of a file reports no version if its source has vanished. */
static void end_move(struct scheduled_op *s, struct persist_op_end end,
		     uint64_t clear_ms)
{
	const struct op_history *h = s->history;
	struct persist_op_view v;

	if (h && h->was_len && end.result == PERSIST_OP_DONE && !end.was.len) {
		end.was = (schema_bytes){ h->was, h->was_len };
		end.version = (schema_bytes){ h->version, h->version_len };
	}
	if (S_ISDIR(s->mode)) {
		vanished_end_dir_move(s, &end, clear_ms);
		return;
	}
	if (end.result == PERSIST_OP_DONE && S_ISREG(s->mode) &&
	    op_view(s, &v)) {
		end.heir = steps_heir(s, v.path);
		if (!end.version.len)
			end.result = PERSIST_OP_VANISHED;
	}
	op_ended(s, &end, clear_ms);
}

/* For an operation without a condition, the worker does not check what earlier
 * attempts have left.  If they may have changed the stored version, record that
 * in the result, so that the conditions of later operations allow for it
 * (core/namespace/conditions/condition.h). */
static void take_result(struct scheduled_op *s, const struct attempt_outcome *o)
{
	const bool is_put = s->kind == PERSIST_OP_PUT;
	struct persist_op_end end = o->reply->end;
	struct persist_op_condition condition;
	struct persist_op_view v;
	uint64_t tag_op;

	if ((op_effect(s) == EFFECT_UNKNOWN || op_failures(s)) && !end.mode &&
	    (s->kind == PERSIST_OP_ATTRS ||
	     (is_put && end.result == PERSIST_OP_ABANDONED)) &&
	    op_view(s, &v) &&
	    !persist_ops_condition(persister_tree(s->p), &v, &condition,
				   &tag_op)) {
		end.mode = acl_limited_mode(v.mode);
		end.length = v.length;
	}
	/* Whatever looks like its result is then an earlier upload. */
	if (is_put && o->attempt->never_ran)
		end = (struct persist_op_end){ .result = end.result };
	if (s->kind == PERSIST_OP_MOVE)
		end_move(s, end, o->clear_ms);
	else
		op_ended(s, &end, o->clear_ms);
}

void outcome_apply(struct scheduled_op *s, const struct attempt_outcome *o)
{
	const struct carry_out_reply *r = o->reply;

	if (o->is_kept)
		op_ended(s,
			 &(struct persist_op_end){
				 .result = PERSIST_OP_CONFLICT },
			 o->clear_ms);
	else if (r && r->trouble && r->end.result == PERSIST_OP_REFUSED &&
		 refusals_may_end(persister_tree(s->p), s->number))
		take_refusal(s, o);
	else if (o->attempt->purpose == PURPOSE_PUBLISH &&
		 o->err.code == -ESTALE)
		start_afresh(s, o->err.msg, o->clear_ms);
	else if (!r || r->trouble)
		take_failure(s, o);
	else if (r->end.result == PERSIST_OP_CONFLICT &&
		 o->attempt->condition == CONDITION_ADMITTED)
		start_afresh(s, "another writer has just changed the object",
			     o->clear_ms);
	else if (r->staged)
		op_staged(s, r->receipt);
	else if (!link_race_takes_reply(s, r, o->clear_ms))
		take_result(s, o);
}
