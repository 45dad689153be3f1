/*
 * Decides on the next attempt at a persist operation (attempt.h).
 *
 * An upload or an attribute change can safely be abandoned, because its entry
 * is queued again if it still exists.  Its step decides that.  One without a
 * step is abandoned when the entry is removed, or when no live worker has its
 * data.  Either is abandoned when it has failed, and is outdated or blocks
 * others.  A move or a removal is never abandoned here.
 */

#include "core/policy/attempt.h"

#include <errno.h>

/* An upload that overtakes a removal finds the object that the job has removed.
 * So its explicit condition would fail, and it gets the implied one. */
static enum attempt_condition attempt_condition(const struct attempt_facts *f)
{
	if (f->link_gives_way)
		return CONDITION_OWN_LINK;
	if (f->has_explicit && !f->overtakes)
		return CONDITION_EXPLICIT;
	if (f->is_guarded)
		return CONDITION_NO_LOSS;
	if (f->has_admitted)
		return CONDITION_ADMITTED;
	if (f->has_implied && !f->overtakes_unseen)
		return CONDITION_IMPLIED;
	return CONDITION_NONE;
}

/* Whether the storage rejects the operation permanently, or its draft is
 * missing or may be damaged. */
static bool attempt_is_hopeless(const struct attempt_facts *f)
{
	return f->failures &&
	       (!f->error_is_transient || f->error == ENODATA ||
		(f->error == EIO && f->failures >= ATTEMPT_YIELD_FAILURES));
}

/* A later upload would mistake the object of a failed one for a conflict.  So
 * one with a strict condition is completed if it can be. */
static bool attempt_abandons(const struct attempt_facts *f,
			     enum attempt_condition condition)
{
	const bool is_strict = condition == CONDITION_EXPLICIT ||
			       condition == CONDITION_NO_LOSS;
	const bool is_hopeless = attempt_is_hopeless(f);
	const bool is_current = f->entry != ENTRY_REWRITTEN;

	if (f->entry == ENTRY_IRRELEVANT)
		return false;
	if (f->entry == ENTRY_REMOVED)
		return is_hopeless || !(f->in_step || f->is_parent);
	if (f->command == COMMAND_ABANDON)
		return true;
	if (f->command == COMMAND_ABANDON_RELEASED) {
		if (!is_strict || f->effect < EFFECT_TRIED)
			return true;
	} else if (f->completes_rename && is_current) {
		return false;
	}
	if (f->is_upload && !f->in_step && f->draft_is_lost)
		return true;
	if (!f->failures || (is_strict && !is_hopeless))
		return false;
	if (f->completes_rename)
		return is_hopeless;
	if (f->in_step && (is_current || f->step_has_others) && !is_hopeless)
		return false; /* Its step would be incomplete. */
	return f->entry != ENTRY_UNCHANGED ||
	       (f->failures >= ATTEMPT_YIELD_FAILURES && f->blocks_others);
}

static enum attempt_purpose attempt_purpose(const struct attempt_facts *f,
					    enum attempt_condition condition)
{
	if (f->is_journal_only)
		return PURPOSE_EXECUTE;
	if (f->source_is_gone || attempt_abandons(f, condition))
		return PURPOSE_ABANDON;
	if (f->command == COMMAND_STAGE)
		return PURPOSE_STAGE;
	return f->has_receipt ? PURPOSE_PUBLISH : PURPOSE_EXECUTE;
}

static bool attempt_may_wait_for(const struct attempt_facts *f,
				 const struct attempt *a,
				 enum attempt_wait reason)
{
	const bool sends = a->verdict == ATTEMPT_SEND;
	const bool is_visible =
		a->purpose == PURPOSE_EXECUTE || a->purpose == PURPOSE_PUBLISH;

	switch (reason) {
	case WAIT_ACL_RETRY:
		return f->command != COMMAND_STAGE;
	case WAIT_WORKER:
		return sends && a->purpose != PURPOSE_ABANDON &&
		       f->data_is_lost && !f->has_receipt;
	case WAIT_SLOT:
		return sends;
	case WAIT_READERS:
	case WAIT_ADMISSION:
		return sends && is_visible;
	default:
		return true;
	}
}

struct attempt attempt_decide(const struct attempt_facts *f)
{
	struct attempt a = { .verdict = ATTEMPT_SEND,
			     .condition = attempt_condition(f) };

	a.purpose = attempt_purpose(f, a.condition);
	a.never_ran = a.purpose == PURPOSE_ABANDON &&
		      (f->effect < EFFECT_TRIED || f->was_always_blocked);
	if (f->is_journal_only ||
	    (a.purpose == PURPOSE_ABANDON && f->effect == EFFECT_NONE))
		a.verdict = ATTEMPT_END;
	for (; a.reason < WAIT_REASONS; a.reason++)
		if (!(f->ruled_out >> a.reason & 1) &&
		    attempt_may_wait_for(f, &a, a.reason)) {
			a.verdict = ATTEMPT_WAIT;
			break;
		}
	return a;
}
