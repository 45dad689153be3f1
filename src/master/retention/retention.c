/*
 * Tracks which drafts are still needed, and notifies workers when one may be
 * released (retention.h).
 *
 * The namespace maps a file to its draft, but not a draft to the persist
 * operations that refer to it.  This module builds that index as operations are
 * created and finish.  After the last one it remembers which version the draft
 * contained, until the draft's workers have asked about it.
 */
#include "master/retention/retention.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/policy/rules.h"

/* Within this time, even a dead writer's draft is closed and asked about. */
#define PERSISTED_MS (2 * (uint64_t)DRAFT_SILENT_MS)

/* An unfinished persist operation that uploads a version from a draft. */
struct draft_op {
	uint64_t number, id, ino, draft, mark;
	enum write_type type;
};

struct tracked_draft {
	uint64_t draft;
	unsigned ops; /* persist operations that refer to it */
	uint32_t workers[DURABLE_MAX];
	size_t n_workers; /* that have not released it yet */

	/* The last version persisted from this draft; 0: none. */
	uint64_t id, mark;
	enum write_type type;
	struct list
		link; /* in retention.persisted, while it has no operations */
	uint64_t until_ms;
};

static const struct namespace *tree(const struct retention *k)
{
	return journal_namespace(k->journal);
}

static void forget_draft(struct retention *k, struct tracked_draft *d)
{
	list_remove(&d->link);
	map_remove(&k->drafts, d->draft);
	free(d);
}

static void take_workers(struct tracked_draft *d,
			 const schema_u32_array *workers)
{
	for (d->n_workers = 0;
	     d->n_workers < workers->n && d->n_workers < DURABLE_MAX;
	     d->n_workers++)
		d->workers[d->n_workers] = workers->at[d->n_workers];
}

/* ---- persist operations ---- */

static void op_created(struct retention *k, const struct persist_op_view *v)
{
	struct tracked_draft *d = map_get(&k->drafts, v->staged.draft);
	const struct draft_op op = {
		.number = v->number,
		.id = v->id,
		.ino = v->ino,
		.draft = v->staged.draft,
		.mark = v->staged.mark,
		.type = v->type,
	};

	if (!d) {
		d = mem_alloc(sizeof(*d));
		d->draft = v->staged.draft;
		list_init(&d->link);
		map_put(&k->drafts, d->draft, d);
	}
	list_remove(&d->link);
	d->ops++;
	take_workers(d, &v->staged.workers);
	map_put(&k->ops, v->number, mem_copy(&op, sizeof(op)));
}

static void index_new_ops(struct retention *k)
{
	struct persist_op_view v = { .number = k->seen.made };

	while (persist_ops_next(tree(k), v.number, &v))
		if (v.staged.draft)
			op_created(k, &v);
}

static void forget_old_drafts(struct retention *k)
{
	struct tracked_draft *d;

	while (!list_empty(&k->persisted)) {
		d = list_entry(k->persisted.next, struct tracked_draft, link);
		if (d->until_ms > loop_now_ms(k->workers->o.loop))
			return;
		forget_draft(k, d);
	}
}

static void op_may_have_ended(struct retention *k, uint64_t number)
{
	struct draft_op *op = map_get(&k->ops, number);
	struct tracked_draft *d;
	struct persist_op_view there;
	struct inode_view v;

	if (!op || persist_ops_get(tree(k), number, &there))
		return;
	d = map_get(&k->drafts, op->draft);
	if (!namespace_get(tree(k), op->id, &v) && !v.staged.draft) {
		d->id = v.file_id; /* The operation may be a hard link's. */
		d->mark = op->mark;
		d->type = op->type;
	}
	/* The file may have moved to a backlog that a running scan has passed.
	 */
	durable_check(&k->durable, op->ino);
	reclaimable_notify(&k->reclaimable,
			   &(struct staged){
				   .draft = d->draft,
				   .workers = { d->workers, d->n_workers },
			   });
	free(map_remove(&k->ops, number));
	if (--d->ops)
		return;
	d->until_ms = loop_now_ms(k->workers->o.loop) + PERSISTED_MS;
	list_push_back(&k->persisted, &d->link);
	if (!d->id)
		forget_draft(k, d);
	forget_old_drafts(k);
}

static void any_op_may_have_ended(struct retention *k)
{
	uint64_t *numbers = mem_array(k->ops.used + 1, sizeof(*numbers));
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(&k->ops, &at)))
		numbers[n++] = slot->key;
	while (n > 0)
		op_may_have_ended(k, numbers[--n]);
	free(numbers);
}

/* ---- records ---- */

static void restaged(struct retention *k, const struct restage_record *r)
{
	const struct draft_op *op = r->op ? map_get(&k->ops, r->op) : NULL;
	struct tracked_draft *d;
	struct inode_view v;

	if (op)
		take_workers(map_get(&k->drafts, op->draft), &r->workers);
	if (namespace_get(tree(k), r->id, &v))
		return;
	durable_index(&k->durable, v.ino);
	d = map_get(&k->drafts, v.staged.draft);
	if (d)
		take_workers(d, &v.staged.workers);
}

static uint64_t count_drafted(const struct retention *k)
{
	return backlog_below(tree(k), NAMESPACE_ROOT).files;
}

bool retention_has_drafts(const struct retention *k)
{
	return k->drafted || k->drafts.used || k->replaced.drafts.used;
}

/* Such a record does not list the versions that it removes. */
static bool removes_a_tree(const struct journal_record *record,
			   const struct namespace_result *res)
{
	return record->type == JOURNAL_unmount ||
	       record->type == JOURNAL_expire ||
	       record->type == JOURNAL_recover ||
	       record->type == JOURNAL_reset ||
	       (record->type == JOURNAL_remove && !res->ended &&
		record->remove.what == REMOVE_ALL);
}

void retention_applied(struct retention *k, const struct journal_record *record,
		       const struct namespace_result *res)
{
	const struct persist_ops_totals now = persist_ops_totals(tree(k));
	size_t i;

	if (now.made != k->seen.made)
		index_new_ops(k);
	if (record->type == JOURNAL_persist)
		for (i = 0; i < record->persist.ends.n; i++)
			op_may_have_ended(k, record->persist.ends.at[i].step);
	else if (record->type == JOURNAL_unmount || now.ended != k->seen.ended)
		any_op_may_have_ended(k);
	k->seen = now;

	if (res->ended)
		replaced_add(&k->replaced, res->ended, res->ended_entry);
	if (removes_a_tree(record, res) && count_drafted(k) < k->drafted)
		reclaimable_notify_all(&k->reclaimable);
	k->drafted = count_drafted(k);
	/* With the other write types, the writer waits for the storage. */
	if (record->type == JOURNAL_commit &&
	    (record->commit.type == WRITE_ASYNC_THROUGH ||
	     record->commit.type == WRITE_MUST_CACHE))
		durable_check(&k->durable, record->commit.ino);
	else if (record->type == JOURNAL_commit)
		durable_index(&k->durable, record->commit.ino);
	if (record->type == JOURNAL_restage)
		restaged(k, &record->restage);
	if (record->type == JOURNAL_decommission)
		durable_decommissioned(&k->durable,
				       record->decommission.worker);
	durable_changed(&k->durable, res);
}

/* ---- the workers' `keep` calls ---- */

/* A decommissioned worker caches nothing new. */
static bool stays_cached(const struct retention *k, uint32_t worker,
			 const struct tracked_draft *d, struct file_info *as)
{
	const struct known_worker *w = workers_get(k->workers, worker);
	struct inode_view v;

	if (!d->id || !w || w->retired || namespace_get(tree(k), d->id, &v) ||
	    !v.length)
		return false;
	*as = (struct file_info){
		.id = v.id,
		.mount = v.mount,
		.length = v.length,
	};
	if (namespace_rules(tree(k), v.id, &as->rules))
		return false;
	as->rules.write_type = d->type;
	return true;
}

bool retention_may_release(struct retention *k, uint32_t worker,
			   struct draft_info *d, struct file_info *as)
{
	struct tracked_draft *tracked = map_get(&k->drafts, d->draft);
	struct inode_view v;
	size_t i;

	if (!namespace_get_ino(tree(k), d->ino, &v) &&
	    v.staged.draft == d->draft) {
		repairs_reported(&k->durable.repairs, &v, worker, d);
		return false;
	}
	if (d->open || (tracked && tracked->ops) ||
	    replaced_is_in(&k->replaced, d->draft))
		return false;
	d->id = 0;
	for (i = 0; tracked && i < tracked->n_workers; i++) {
		if (tracked->workers[i] != worker)
			continue;
		if (!d->damaged && stays_cached(k, worker, tracked, as)) {
			d->id = tracked->id;
			d->mark = tracked->mark;
		}
		tracked->workers[i] = tracked->workers[--tracked->n_workers];
		if (!tracked->n_workers)
			forget_draft(k, tracked);
		break;
	}
	return true;
}

/* ---- lifecycle ---- */

void retention_init(struct retention *k, struct journal *journal,
		    struct workers *workers,
		    struct invalidation_progress invalidations,
		    unsigned durable)
{
	*k = (struct retention){ .journal = journal, .workers = workers };
	map_init(&k->ops);
	map_init(&k->drafts);
	list_init(&k->persisted);
	reclaimable_init(&k->reclaimable, workers);
	replaced_init(&k->replaced, workers, &k->reclaimable, invalidations);
	durable_init(&k->durable, journal, workers, durable);
	index_new_ops(k);
	k->seen = persist_ops_totals(tree(k));
	k->drafted = count_drafted(k);
}

void retention_stop(struct retention *k)
{
	reclaimable_stop(&k->reclaimable);
	replaced_stop(&k->replaced);
	durable_stop(&k->durable);
}

bool retention_idle(const struct retention *k)
{
	return reclaimable_idle(&k->reclaimable) &&
	       replaced_idle(&k->replaced) && durable_idle(&k->durable);
}

static void free_values(struct map *m)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(m, &at)))
		free(slot->value);
	map_close(m);
}

void retention_close(struct retention *k)
{
	durable_close(&k->durable);
	replaced_close(&k->replaced);
	reclaimable_close(&k->reclaimable);
	free_values(&k->ops);
	free_values(&k->drafts);
}
