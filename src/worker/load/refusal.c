/* Tells a load job why this worker has not cached a file, and what helps. */

#include <inttypes.h>

#include "base/size.h"
#include "runtime/system/rlimits.h"
#include "worker/load/load_order.h"

#define MORE_SPACE "load fewer files, raise worker.capacity, or add a worker"

/* A refused range may have left memory already. */
static enum outcome refusal_outcome(const struct loads *loads,
				    const struct file *f, uint64_t at)
{
	const struct fetch *fetch = fetch_find(f, at);
	const struct history_entry *past =
		history_get(&loads->fetcher->history, f->id);

	if (fetch && fetch->state == FETCH_KEPT)
		return history_refine(fetch->outcome, fetch->fill.refusal);
	return past ? past->loss : OUTCOME_NEW;
}

static void refusal_explain_full(struct store *store, struct err *why)
{
	char capacity[32], taken[32];
	struct store_totals t;

	store_totals(store, &t);
	text_size(capacity, sizeof(capacity), t.capacity);
	if (t.withheld > t.pinned + t.kept) {
		text_size(taken, sizeof(taken), t.withheld);
		err_set(why, ERR_NOT_ADMITTED,
			"its cache is full, and its disk lacks %s of the "
			"cache's %s; free space on that disk, load fewer "
			"files, or add a worker",
			taken, capacity);
	} else if (t.pinned + t.kept) {
		text_size(taken, sizeof(taken), t.pinned + t.kept);
		err_set(why, ERR_NOT_ADMITTED,
			"its cache of %s is full, and pinned files hold %s of "
			"it; release some with `acached fs unpin`, " MORE_SPACE,
			capacity, taken);
	} else {
		err_set(why, ERR_NOT_ADMITTED,
			"its cache of %s is full of files that are open or "
			"unpersisted, or were read or loaded since the job "
			"began; " MORE_SPACE,
			capacity);
	}
}

static const char *refusal_text(enum outcome outcome)
{
	switch (outcome) {
	case OUTCOME_QUOTA:
		return "its share of the directory's quota is full; raise the "
		       "quota with `acached fs setQuota`, or load fewer files";
	case OUTCOME_DRAFTS:
		return "unpersisted data fills its cache; run `acached fs "
		       "persist /`, and load again";
	case OUTCOME_NEVER:
		return "the policy `fs setReplication --max 0` forbids it; "
		       "remove that with `acached fs setReplication --max -1`";
	case OUTCOME_DISK:
		return "a cache directory has failed; repair the disk that "
		       "`acached admin status` names, and load again";
	case OUTCOME_DISK_SLOW:
		return "its cache disk is too slow or hangs; check the disk, "
		       "and load again with --bandwidth";
	case OUTCOME_FREED:
	case OUTCOME_EXPIRED:
	case OUTCOME_SURPLUS:
		return "a command or a policy dropped the file meanwhile; "
		       "check its policies with `acached fs stat`, and load "
		       "again";
	default:
		return "the file was not kept; `acached fs explain` gives the "
		       "reason";
	}
}

void load_explain_refusal(const struct loads *loads, const struct file *f,
			  uint64_t at, struct err *why)
{
	const enum outcome outcome = refusal_outcome(loads, f, at);

	if (f->length > rlimits_file_size())
		err_set(why, ERR_NOT_ADMITTED,
			"the file exceeds its `ulimit -f`; raise that limit, "
			"and restart the worker");
	else if (outcome == OUTCOME_NOT_ADMITTED ||
		 outcome == OUTCOME_NO_SPACE || outcome == OUTCOME_PINS)
		refusal_explain_full(loads->store, why);
	else
		err_set(why, ERR_NOT_ADMITTED, "%s", refusal_text(outcome));
	err_wrap(why, ERR_NOT_ADMITTED, "worker %" PRIu32 " cannot cache it",
		 loads->env->id);
}
