/* Tells a load job why this worker has not cached a file, and what helps. */

#include <inttypes.h>

#include "base/size.h"
#include "runtime/system/rlimits.h"
#include "store/tiers/placement.h"
#include "worker/load/load_order.h"

#define MORE_SPACE "load fewer files, raise worker.capacity, or add a worker"
#define MORE_DIR_SPACE \
	"load fewer files, raise its capacity in worker.dirs, or add a worker"

/* A refused range may have left memory already. */
static enum outcome refusal_outcome(const struct loads *loads,
				    const struct file *f, uint64_t at)
{
	const struct fetch *fetch = fetch_find(f, at);
	const struct history_entry *past =
		history_get(&loads->fetcher->history, f->id);

	if (!fetch || fetch->state != FETCH_KEPT)
		return past ? past->loss : OUTCOME_NEW;
	/* The failed directory may be another than the one that is full. */
	if (fetch->outcome == OUTCOME_DISK && fetch->fill.refusal)
		return history_refine(OUTCOME_NO_SPACE, fetch->fill.refusal);
	return history_refine(fetch->outcome, fetch->fill.refusal);
}

/* A file is never split across directories, so the others do not help. */
static void refusal_explain_full(const struct store_place *p, struct err *why)
{
	const char *more = p->is_only ? MORE_SPACE : MORE_DIR_SPACE;
	char capacity[32], taken[32];

	text_size(capacity, sizeof(capacity), p->capacity);
	if (p->lacks_inodes) {
		err_set(why, ERR_NOT_ADMITTED,
			"the disk of its cache directory %s has too few free "
			"inodes; free some on that disk, load fewer files, or "
			"add a worker",
			p->path);
	} else if (p->withheld > p->pinned) {
		text_size(taken, sizeof(taken), p->withheld);
		err_set(why, ERR_NOT_ADMITTED,
			"its cache directory %s is full, and its disk lacks %s "
			"of the directory's %s; free space on that disk, load "
			"fewer files, or add a worker",
			p->path, taken, capacity);
	} else if (p->pinned) {
		text_size(taken, sizeof(taken), p->pinned);
		err_set(why, ERR_NOT_ADMITTED,
			"its cache directory %s of %s is full, and pinned "
			"files hold %s of it; release some with `acached fs "
			"unpin`, %s",
			p->path, capacity, taken, more);
	} else {
		err_set(why, ERR_NOT_ADMITTED,
			"its cache directory %s of %s is full of files that "
			"are open or unpersisted, or were read or loaded since "
			"the job began; %s",
			p->path, capacity, more);
	}
}

static void refusal_explain_size(const struct store_place *p, uint64_t share,
				 struct err *why)
{
	char needed[32], capacity[32];

	text_size(needed, sizeof(needed), share);
	text_size(capacity, sizeof(capacity), p->capacity);
	err_set(why, ERR_NOT_ADMITTED,
		"%s, and is not split across directories: it needs %s here, "
		"and %s has %s in all; raise that capacity in %s, or add a "
		"worker",
		!p->fits_any ? "the file fits into no single cache directory"
			     : "the file does not fit into its cache directory",
		needed, p->path, capacity,
		p->is_only ? "worker.capacity or worker.dirs" : "worker.dirs");
}

static void refusal_explain_disk(struct store *store, struct err *why)
{
	char dirs[256];

	store_name_failed_dirs(store, dirs, sizeof(dirs));
	if (dirs[0])
		err_set(why, ERR_NOT_ADMITTED,
			"the disk of a cache directory is full, read-only or "
			"has failed (%s); free space on it or repair it, and "
			"load again",
			dirs);
	else
		err_set(why, ERR_NOT_ADMITTED,
			"a write to its cache has failed; check the worker's "
			"log and its limits on open files and memory, and load "
			"again");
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
	case OUTCOME_DAMAGED:
		return "its cached bytes were damaged or removed meanwhile; "
		       "check the worker's log, and load again";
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

static bool refusal_is_for_space(enum outcome outcome)
{
	return outcome == OUTCOME_NOT_ADMITTED || outcome == OUTCOME_NO_SPACE ||
	       outcome == OUTCOME_PINS;
}

void load_explain_refusal(const struct loads *loads, const struct file *f,
			  uint64_t share, uint64_t at, struct err *why)
{
	const enum outcome outcome = refusal_outcome(loads, f, at);
	const bool lacks_space = refusal_is_for_space(outcome);
	struct store_place p;
	const bool has_place =
		store_find_place(loads->store, f->id, f->length, share, &p) &&
		p.takes_fills;

	if (f->length > rlimits_file_size())
		err_set(why, ERR_NOT_ADMITTED,
			"the file exceeds its `ulimit -f`; raise that limit, "
			"and restart the worker");
	else if (outcome == OUTCOME_DISK || (lacks_space && !has_place))
		refusal_explain_disk(loads->store, why);
	else if (has_place && !p.fits &&
		 (lacks_space || outcome == OUTCOME_DRAFTS))
		refusal_explain_size(&p, share, why);
	else if (lacks_space)
		refusal_explain_full(&p, why);
	else
		err_set(why, ERR_NOT_ADMITTED, "%s", refusal_text(outcome));
	err_wrap(why, ERR_NOT_ADMITTED, "worker %" PRIu32 " cannot cache it",
		 loads->env->id);
}
