/*
 * Knows which drafts are needed, and has workers told when that may have ended.
 *
 * The tree says what a file is staged in, but not which steps name a draft: the
 * keeper follows them as they are made and end.  After the last it remembers
 * which version the draft was, until its workers have asked.
 */
#include "master/retention/retention.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/rules.h"

/* A draft whose writer has died is closed and asked about within this time. */
#define PERSISTED_MS (2 * (uint64_t)DRAFT_SILENT_MS)

/* A step that puts a staged version, and has not ended. */
struct staged_step {
	uint64_t number, id, ino, draft, mark;
	enum write_type type;
};

struct named_draft {
	uint64_t draft;
	unsigned steps; /* that name it */
	uint32_t workers[DURABLE_MAX];
	size_t n_workers; /* that have not been let go of it */

	/* The version that was persisted from it last; 0: none. */
	uint64_t id, mark;
	enum write_type type;
	struct list link; /* in keeper.persisted, while no step names it */
	uint64_t until_ms;
};

static const struct namespace *tree(const struct retention *k)
{
	return journal_namespace(k->journal);
}

static void forget_draft(struct retention *k, struct named_draft *d)
{
	list_remove(&d->link);
	map_remove(&k->drafts, d->draft);
	free(d);
}

static void take_workers(struct named_draft *d, const schema_u32_array *workers)
{
	for (d->n_workers = 0;
	     d->n_workers < workers->n && d->n_workers < DURABLE_MAX;
	     d->n_workers++)
		d->workers[d->n_workers] = workers->at[d->n_workers];
}

/* ---- steps ---- */

static void step_made(struct retention *k, const struct persist_op_view *v)
{
	struct named_draft *d = map_get(&k->drafts, v->staged.draft);
	const struct staged_step step = {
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
	d->steps++;
	take_workers(d, &v->staged.workers);
	map_put(&k->steps, v->number, mem_copy(&step, sizeof(step)));
}

static void follow_steps(struct retention *k)
{
	struct persist_op_view v = { .number = k->seen.made };

	while (persist_ops_next(tree(k), v.number, &v))
		if (v.staged.draft)
			step_made(k, &v);
}

static void forget_old_drafts(struct retention *k)
{
	struct named_draft *d;

	while (!list_empty(&k->persisted)) {
		d = list_entry(k->persisted.next, struct named_draft, link);
		if (d->until_ms > loop_now_ms(k->workers->o.loop))
			return;
		forget_draft(k, d);
	}
}

static void step_may_have_ended(struct retention *k, uint64_t number)
{
	struct staged_step *step = map_get(&k->steps, number);
	struct named_draft *d;
	struct persist_op_view there;
	struct inode_view v;

	if (!step || persist_ops_get(tree(k), number, &there))
		return;
	d = map_get(&k->drafts, step->draft);
	if (!namespace_get(tree(k), step->id, &v) && !v.staged.draft) {
		d->id = step->id;
		d->mark = step->mark;
		d->type = step->type;
	}
	/* It may have changed its backlog behind the back of a scan. */
	durable_check(&k->durable, step->ino);
	spare_tell(&k->spare, &(struct staged){
				      .draft = d->draft,
				      .workers = { d->workers, d->n_workers },
			      });
	free(map_remove(&k->steps, number));
	if (--d->steps)
		return;
	d->until_ms = loop_now_ms(k->workers->o.loop) + PERSISTED_MS;
	list_push_back(&k->persisted, &d->link);
	if (!d->id)
		forget_draft(k, d);
	forget_old_drafts(k);
}

static void any_step_may_have_ended(struct retention *k)
{
	uint64_t *numbers = mem_array(k->steps.used + 1, sizeof(*numbers));
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(&k->steps, &at)))
		numbers[n++] = slot->key;
	while (n > 0)
		step_may_have_ended(k, numbers[--n]);
	free(numbers);
}

/* ---- records ---- */

static void restaged(struct retention *k, uint64_t id)
{
	struct named_draft *d;
	struct inode_view v;

	if (namespace_get(tree(k), id, &v))
		return;
	d = map_get(&k->drafts, v.staged.draft);
	if (d)
		take_workers(d, &v.staged.workers);
}

/* Such a record does not say which versions it has ended. */
static bool removes_a_tree(const struct journal_record *record,
			   const struct namespace_result *res)
{
	return record->type == JOURNAL_unmount ||
	       record->type == JOURNAL_expire ||
	       (record->type == JOURNAL_remove && !res->ended &&
		record->remove.what == REMOVE_ALL);
}

void retention_applied(struct retention *k, const struct journal_record *record,
		       const struct namespace_result *res)
{
	const struct persist_ops_totals now = persist_ops_totals(tree(k));
	size_t i;

	if (now.made != k->seen.made)
		follow_steps(k);
	if (record->type == JOURNAL_persist)
		for (i = 0; i < record->persist.ends.n; i++)
			step_may_have_ended(k, record->persist.ends.at[i].step);
	else if (record->type == JOURNAL_unmount || now.ended != k->seen.ended)
		any_step_may_have_ended(k);
	k->seen = now;

	if (res->ended)
		replaced_add(&k->replaced, res->ended);
	if (removes_a_tree(record, res))
		spare_tell_all(&k->spare);
	/* Of the other types the writer waits for the storage. */
	if (record->type == JOURNAL_commit &&
	    (record->commit.type == WRITE_ASYNC_THROUGH ||
	     record->commit.type == WRITE_MUST_CACHE))
		durable_check(&k->durable, record->commit.ino);
	if (record->type == JOURNAL_restage)
		restaged(k, record->restage.id);
}

/* ---- what workers ask ---- */

/* A worker that is to leave caches nothing more. */
static bool stays_cached(const struct retention *k, uint32_t worker,
			 const struct named_draft *d, struct file_info *as)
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

bool retention_lets_go(struct retention *k, uint32_t worker,
		       struct draft_info *d, struct file_info *as)
{
	struct named_draft *named = map_get(&k->drafts, d->draft);
	struct inode_view v;
	size_t i;

	if (!namespace_get_ino(tree(k), d->ino, &v) &&
	    v.staged.draft == d->draft) {
		repairs_told(&k->durable.repairs, &v, worker, d);
		return false;
	}
	if (d->open || (named && named->steps) ||
	    replaced_is_in(&k->replaced, d->draft))
		return false;
	d->id = 0;
	for (i = 0; named && i < named->n_workers; i++) {
		if (named->workers[i] != worker)
			continue;
		if (!d->damaged && stays_cached(k, worker, named, as)) {
			d->id = named->id;
			d->mark = named->mark;
		}
		named->workers[i] = named->workers[--named->n_workers];
		if (!named->n_workers)
			forget_draft(k, named);
		break;
	}
	return true;
}

/* ---- the ends ---- */

void retention_init(struct retention *k, struct journal *journal,
		    struct workers *workers, struct audience audience,
		    unsigned durable)
{
	*k = (struct retention){ .journal = journal, .workers = workers };
	map_init(&k->steps);
	map_init(&k->drafts);
	list_init(&k->persisted);
	spare_init(&k->spare, workers);
	replaced_init(&k->replaced, workers, &k->spare, audience);
	durable_init(&k->durable, journal, workers, durable);
	follow_steps(k);
	k->seen = persist_ops_totals(tree(k));
}

void retention_stop(struct retention *k)
{
	spare_stop(&k->spare);
	replaced_stop(&k->replaced);
	durable_stop(&k->durable);
}

bool retention_idle(const struct retention *k)
{
	return spare_idle(&k->spare) && replaced_idle(&k->replaced) &&
	       durable_idle(&k->durable);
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
	spare_close(&k->spare);
	free_values(&k->steps);
	free_values(&k->drafts);
}
