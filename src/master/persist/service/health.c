/*
 * Detects when write-back makes no progress, and reports it in warnings and
 * metrics.
 *
 * A persist operation is watched from the time it is first attempted, or
 * deliberately delayed, until its result is journalled.  If it makes no
 * progress for STALL_MS, it is stalled, whatever the reason; its state only
 * determines the reported cause.  Entries that have no operation yet can be
 * stalled by a lost worker, by the lack of any worker, or by the journal.
 *
 * A periodic walk over the backlogs finds the age of the oldest unpersisted
 * data.  The namespace only records the number of the command that wrote it,
 * which command_times.h maps to a time.  For a command from before this master
 * started, the entry's own timestamps may be a better estimate, although they
 * can be later than the write, which underestimates the age.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/scratch.h"
#include "master/metadata/own_options.h"
#include "master/persist/service/refusals.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/steps.h"
#include "runtime/report/metrics.h"

enum {
	CLUSTER_STALL_MS = 10000,

	UPDATE_MS = 1000,
	ENTRIES_PER_MS = 100, /* entries that delay the next walk by 1 ms */
};

static const enum metric stall_metrics[STALLS] = {
	[STALL_ERROR] = METRIC_stalled_error,
	[STALL_SILENT] = METRIC_stalled_silent,
	[STALL_LOST] = METRIC_stalled_lost,
	[STALL_WORKERLESS] = METRIC_stalled_workerless,
	[STALL_READERS] = METRIC_stalled_readers,
	[STALL_JOURNAL] = METRIC_stalled_journal,
};

static const char *const stall_texts[STALLS] = {
	[STALL_SILENT] = "the storage does not respond, or is very slow; check "
			 "the storage and the workers' connection to it",
	[STALL_WORKERLESS] = "no worker is live; start one",
	[STALL_READERS] = "a program still reads a version that the change "
			  "replaces; wait until that version is cached, or "
			  "close the file",
	[STALL_JOURNAL] = "the journal rejects new records; check the masters' "
			  "disks, memory and logs",
};

/* ---- stalls ---- */

static enum stall op_stall_cause(const struct scheduled_op *s)
{
	if (op_result(s))
		return STALL_JOURNAL;
	if (!s->p->o.workers->n_live)
		return STALL_WORKERLESS;
	if (op_awaits_readers(s))
		return STALL_READERS;
	if (op_error(s))
		return op_error(s) == ENODATA ? STALL_LOST : STALL_ERROR;
	return STALL_SILENT;
}

const char *health_op_stall(const struct scheduled_op *s)
{
	return op_is_stalled(s) ? stall_texts[op_stall_cause(s)] : NULL;
}

/* Whether all attempts have failed for a long time, even if they were for
 * different operations. */
static bool keeps_failing(const struct persister *p,
			  const struct persist_storage *st)
{
	return st->failing_since_ms &&
	       persister_now_ms(p) >= st->failing_since_ms + STALL_MS &&
	       st->failures_in_a_row > 1;
}

/* Whether closed files wait for longer than any step should, whatever the
 * cause. */
static bool uploads_nothing(const struct persister *p,
			    const struct persist_storage *st)
{
	const uint64_t ms =
		persister_now_ms(p) - (st->waiting_ms > st->uploaded_ms
					       ? st->waiting_ms
					       : st->uploaded_ms);

	return st->waiting_ms && ms / 2 >= BUSY_MS &&
	       ms / 2 >= own_options_of(persister_tree(p), st->mount)
				 .step_wait_ms;
}

static bool cluster_stall(const struct persister *p, enum stall cause)
{
	const uint64_t since_ms = p->health.since_ms[cause];

	return since_ms && persister_now_ms(p) >= since_ms + CLUSTER_STALL_MS;
}

const char *health_journal_stall(const struct persister *p)
{
	return cluster_stall(p, STALL_JOURNAL) ? stall_texts[STALL_JOURNAL]
					       : NULL;
}

bool persister_is_stalled(const struct persister *p, uint32_t mount)
{
	return persist_storage_is_stalled(persist_storage_find(p, mount));
}

static uint64_t count_lost(const struct persister *p)
{
	uint64_t lost = 0;
	struct list *l;

	for (l = p->storages.next; l != &p->storages; l = l->next)
		lost += list_entry(l, struct persist_storage, link)
				->pass.were_lost;
	return lost;
}

static void note_cause(struct persister *p, enum stall cause, bool applies)
{
	uint64_t *since_ms = &p->health.since_ms[cause];

	if (!applies)
		*since_ms = 0;
	else if (!*since_ms)
		*since_ms = persister_now_ms(p) + 1;
}

static void note_causes(struct persister *p)
{
	const bool work = persister_has_work(p);

	if (!work)
		p->health.refusal = 0;
	note_cause(p, STALL_LOST, count_lost(p));
	note_cause(p, STALL_WORKERLESS, work && !p->o.workers->n_live);
	note_cause(p, STALL_JOURNAL, p->health.refusal);
}

/* ---- the oldest unpersisted data ---- */

static void survey_entry(void *owner, const struct backlog_view *b,
			 const struct inode_view *v)
{
	struct persister *p = owner;
	struct health_survey *s = &p->health.partial;
	const uint64_t times_ms[] = { command_time(p->o.times, b->since),
				      b->since_ms, v->ctime_ns / 1000000 };
	struct persist_storage *st = persist_storage_find(p, v->mount);
	size_t i;

	if (st && S_ISREG(v->mode) && b->needs_put &&
	    b->backlog != BACKLOG_HELD && !(v->flags & ATTR_PACED))
		st->has_waiting = true;
	s->refused |= b->refused_at != 0;
	if (!v->staged.draft || flags_are_scratch(v->flags))
		return;
	for (i = 0; i < ARRAY_SIZE(times_ms); i++)
		if (!s->oldest_ms || times_ms[i] < s->oldest_ms)
			s->oldest_ms = times_ms[i];
	s->lost += draft_is_lost(p, &v->staged);
}

static void survey(struct persister *p)
{
	struct health *h = &p->health;

	if (!h->walk.stage)
		h->partial =
			(struct health_survey){ .live_workers =
							p->o.workers->n_live };
	if (!backlog_walk(&h->walk, persister_tree(p), survey_entry, p)) {
		persister_wake_at(p, persister_now_ms(p) + 1);
		return;
	}
	h->survey = h->partial;
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		if (!st->has_waiting || !st->waiting_ms)
			st->waiting_ms =
				st->has_waiting ? persister_now_ms(p) : 0;
		st->has_waiting = false;
	}
	h->next_walk_ms =
		persister_now_ms(p) + h->walk.visited / ENTRIES_PER_MS;
}

/* ---- numbers ---- */

struct persist_numbers persister_numbers(const struct persister *p)
{
	const struct backlog_totals all =
		backlog_without_scratch(persister_tree(p), NAMESPACE_ROOT);
	const struct health_survey *last = &p->health.survey;
	const uint64_t oldest_ms = last->oldest_ms;
	struct persist_numbers n = {
		.ops = p->ops.used,
		.files = all.files,
		.bytes = all.bytes,
	};
	unsigned cause;

	/* A worker that has registered since the survey may have the files.  A
	 * new leader's first survey precedes all registrations. */
	if (p->o.workers->n_live <= last->live_workers)
		n.lost = last->lost < all.files ? last->lost : all.files;
	if (all.files && oldest_ms && oldest_ms < persister_wall_ms(p))
		n.age_s = (persister_wall_ms(p) - oldest_ms) / 1000;
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		n.failing += st->failing;
		if (persist_storage_stalled_op(st))
			n.stalls |= 1u << op_stall_cause(
					    persist_storage_stalled_op(st));
		else if (keeps_failing(p, st))
			n.stalls |= 1u << STALL_ERROR;
	}
	if (last->refused && all.entries)
		n.stalls |= 1u << STALL_ERROR;
	for (cause = 0; cause < STALLS; cause++)
		n.stalls |= (unsigned)cluster_stall(p, cause) << cause;
	FOR_EACH (struct persist_storage, each, &p->storages, link)
		if (!n.stalls && uploads_nothing(p, each))
			n.stalls = 1u << STALL_SILENT;
	return n;
}

static void set_metrics(struct persist_numbers n)
{
	unsigned cause;

	metric_set(METRIC_persist_steps, n.ops);
	metric_set(METRIC_persist_failing, n.failing);
	metric_set(METRIC_unpersisted_files, n.files);
	metric_set(METRIC_unpersisted_bytes, n.bytes);
	metric_set(METRIC_unpersisted_age, n.age_s);
	for (cause = 0; cause < STALLS; cause++)
		metric_set(stall_metrics[cause], n.stalls >> cause & 1);
}

/* Clears the failure state of a mount whose failed changes were all removed. */
static void clear_old_failures(struct persister *p)
{
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		if (!st->ops && persister_now_ms(p) >= st->progress_ms +
							       CLAIM_LATEST_MS +
							       2 * UPDATE_MS)
			st->failing_since_ms = st->failures_in_a_row = 0;
	}
}

void health_update(struct persister *p)
{
	struct health *h = &p->health;
	const uint64_t now_ms = persister_now_ms(p);
	const bool due = now_ms >= h->next_metrics_ms;

	if (h->walk.stage || (due && now_ms >= h->next_walk_ms))
		survey(p);
	if (due) {
		h->next_metrics_ms = now_ms + UPDATE_MS;
		clear_old_failures(p);
		note_causes(p);
		set_metrics(persister_numbers(p));
	}
	if (!due || p->ops.used ||
	    backlog_below(persister_tree(p), NAMESPACE_ROOT).entries)
		persister_wake_at(p, h->next_metrics_ms);
}

void health_stop(void)
{
	set_metrics((struct persist_numbers){ 0 });
}

/* ---- warnings ---- */

static char *mount_warning(const struct persister *p,
			   const struct persist_storage *st)
{
	const struct scheduled_op *s = persist_storage_stalled_op(st);
	char path[PERSIST_PATH];
	struct mount_view m;

	if (namespace_mount(persister_tree(p), st->mount, &m) ||
	    namespace_path(persister_tree(p), m.root, path, sizeof(path)) < 0)
		return NULL;
	if (st->failing && st->full && st->held_removals)
		return mem_printf("the storage of %s is full, and %" PRIu64
				  " removals are held until earlier files are "
				  "stored: make space, or run `acached fs "
				  "persist --release %s`: %s",
				  path, st->held_removals, path, st->why);
	if (st->failing)
		return mem_printf("%" PRIu64
				  " changes below %s are not persisted, and "
				  "are being retried: %s",
				  st->failing, path, st->why);
	if (s)
		return mem_printf(
			"persisting below %s has made no progress "
			"for %" PRIu64 " s: %s",
			path, (persister_now_ms(p) - op_progress_ms(s)) / 1000,
			health_op_stall(s));
	if (keeps_failing(p, st))
		return mem_printf("changes below %s are not persisted, and are "
				  "being retried: %s",
				  path, st->why);
	if (uploads_nothing(p, st) && !st->pass.were_lost &&
	    p->o.workers->n_live)
		return mem_printf(
			"closed files below %s are waiting, and nothing is "
			"being uploaded: run `acached fs persist %s`",
			path, path);
	return NULL;
}

unsigned persister_warnings(struct persister *p, char **out, unsigned max)
{
	struct health *h = &p->health;
	struct list *l;
	unsigned n = 0;
	uint64_t lost;

	if (!p->stopped && !h->walk.stage &&
	    backlog_below(persister_tree(p), NAMESPACE_ROOT).entries <
		    WALK_SLICE / 2)
		survey(p);
	lost = persister_numbers(p).lost;
	if (lost && n < max)
		out[n++] = mem_printf("%" PRIu64
				      " files are not persisted until a worker "
				      "that has their data returns",
				      lost);
	if (steps_count_stranded(p) && n < max)
		out[n++] = mem_printf(
			"%" PRIu64
			" changes are held behind lost or refused files: "
			"`acached fs recover --dry-run PATH` lists them",
			steps_count_stranded(p));
	if (cluster_stall(p, STALL_JOURNAL) && h->refusal && n < max)
		out[n++] = mem_printf("nothing is persisted: %s: %s",
				      err_text(h->refusal),
				      stall_texts[STALL_JOURNAL]);
	if (cluster_stall(p, STALL_WORKERLESS) && !p->o.workers->n_live &&
	    n < max)
		out[n++] = mem_printf("nothing is persisted: %s",
				      stall_texts[STALL_WORKERLESS]);
	for (l = p->storages.next; l != &p->storages && n < max; l = l->next) {
		out[n] = mount_warning(
			p, list_entry(l, struct persist_storage, link));
		n += out[n] != NULL;
	}
	if (n < max && (out[n] = persister_refusal_warning(p)))
		n++;
	if (n < max && (out[n] = persister_conflict_warning(p)))
		n++;
	if (n < max && (out[n] = not_removed_warning(p)))
		n++;
	return n;
}
