/* Finds the changes that a journal record has made, and puts them all into one
 * step (steps.h). */

#include "base/mem.h"
#include "core/namespace/links/links.h"
#include "master/metadata/precheck.h"
#include "master/persist/checks/recheck.h"
#include "master/persist/checks/trees.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/stranded.h"

/* Handles the removal of the entry `id` from `dir`, or the rename of the
 * directory `id` into `dir`.  Neither need create an operation. */
static void name_taken(struct steps *all, uint64_t id,
		       const struct inode_view *dir, bool removes)
{
	struct step_change *old = map_get(&all->by_entry, (uint32_t)id);
	struct step_change event = {
		.kind = removes ? KIND_REMOVAL : KIND_FILE,
		.writer = steps_writer_of(all, dir->mount, all->client),
		.dir = dir->id,
		.since = steps_position(all),
		.at = steps_position(all),
		.ms = steps_now_ms(all),
		.destroys = removes,
		.is_renamed = !removes,
	};
	const struct step_mark *m;
	struct step *s;

	if (!node_of_dir(all, id) && (!old || old->state != CHANGE_HELD ||
				      old->step->state != STEP_OPEN))
		return;
	s = step_take_dir(step_new(all, dir->mount), id);
	if (old && old->step->state == STEP_OPEN &&
	    old->step->mount == s->mount)
		s = step_merge(s, old->step);
	m = mark_of_dir(s, id);
	if (m && m->first < event.since)
		event.since = m->first;
	step_take_change(s, &event);
}

static void entry_removed(struct steps *all, uint64_t id, uint64_t dir)
{
	struct step_change *c;
	struct inode_view v;

	if (namespace_get(steps_tree(all), dir, &v) || !v.mount)
		return;
	name_taken(all, id, &v, true);
	c = map_get(&all->by_entry, (uint32_t)id);
	if (c && c->state != CHANGE_LOST)
		change_refresh(c);
	else
		stranded_removed(all, dir, id);
}

static void add_new_ancestors(struct steps *all, uint64_t dir,
			      const struct journal_record *r)
{
	struct inode_view v;

	while (persist_ops_dir_is_new(steps_tree(all), dir) &&
	       !namespace_get(steps_tree(all), dir, &v) &&
	       !change_of_entry(all, v.ino)) {
		steps_entry_changed(all, v.ino, r, false);
		dir = v.parent;
	}
}

/* Whether the record has ended a version that a program may need. */
static bool record_replaces(const struct journal_record *r,
			    const struct namespace_result *res)
{
	return res->ended && res->ended->length &&
	       !(r->type == JOURNAL_commit &&
		 (r->commit.flags & COMMIT_EXTENDS));
}

static void entry_applied(struct steps *all, struct inode_view v,
			  const struct journal_record *r,
			  const struct namespace_result *res, bool replaces)
{
	/* An append requires the version that it extends. */
	const bool may_overwrite =
		replaces || !res->ended || !res->ended->length;
	const bool was_dirty = res->ended && res->ended->staged.draft;
	struct inode_view dir;

	if (!v.mount || v.is_mount_point)
		return;
	if (r->type == JOURNAL_create)
		add_new_ancestors(all, v.parent, r);
	if (S_ISDIR(v.mode) && r->type == JOURNAL_rename &&
	    !namespace_get(steps_tree(all), v.parent, &dir)) {
		name_taken(all, v.id, &dir, false);
		if (change_unclaimed(all, v.ino))
			change_note(change_unclaimed(all, v.ino));
		return;
	}
	do {
		steps_entry_changed(all, v.ino, r, replaces);
		if (may_overwrite)
			recheck_entry(all->p, &v, was_dirty);
	} while (r->type == JOURNAL_commit &&
		 !namespace_next_link(steps_tree(all), v.id, &v));
}

static void record_applied(struct steps *all, const struct journal_record *r,
			   const struct namespace_result *res)
{
	const struct namespace *ns = steps_tree(all);
	struct inode_view v = { 0 };
	struct step_change *c;

	if (r->type == JOURNAL_remove) {
		(void)precheck_follow(ns, &r->remove.at, &v, NULL);
		entry_removed(all, res->id, v.id);
	} else if (r->type == JOURNAL_link) {
		if (!precheck_follow(ns, &r->link.to, &v, NULL))
			entry_applied(all, v, r, res, false);
	} else if (r->type == JOURNAL_rename) {
		if ((r->rename.into ||
		     precheck_follow(ns, &r->rename.to, &v, NULL)) &&
		    namespace_get(ns, res->id, &v))
			return;
		if (res->ended)
			entry_removed(all, res->ended->id, v.parent);
		entry_applied(all, v, r, res, record_replaces(r, res));
		if (r->rename.exchange &&
		    !precheck_follow(ns, &r->rename.from, &v, NULL))
			entry_applied(all, v, r, res, true);
	} else if (!namespace_get(ns, res->id, &v)) {
		entry_applied(all, v, r, res, record_replaces(r, res));
	}
	if (S_ISREG(v.mode) && res->ended && res->ended->version.len &&
	    (c = change_unclaimed(all, v.ino)))
		c->overwrites = true;
}

/* When one name of a file goes, another may inherit its pending put. */
static void adopt_heirs(struct steps *all, const struct journal_record *r,
			const struct namespace_result *res)
{
	struct inode_view v;

	for (size_t i = 0; i < res->n_changes; i++)
		if (!namespace_get(steps_tree(all), res->changes[i].id, &v) &&
		    !S_ISDIR(v.mode) && !(v.flags & ATTR_PACED) &&
		    (r->type == JOURNAL_remove || v.id != res->id))
			steps_entry_changed(all, v.ino, r, false);
}

void steps_add_new_ops(struct persister *p, bool inherited)
{
	struct persist_op_view v;

	while (persist_ops_next(persister_tree(p), p->last_op, &v)) {
		if (inherited)
			steps_before_inherited(p, v.number);

		struct scheduled_op *op =
			op_new(persist_storage_get(p, v.mount), &v, inherited);

		op->part = mem_alloc(sizeof(*op->part));
		tree_listing_add(op);
		if (!inherited)
			vanished_note_source(op);
		steps_add_op(op, &v, inherited);
		op_unblock(op);
	}
}

void steps_applied(struct persister *p, const struct journal_record *r,
		   const struct namespace_result *res)
{
	struct steps *all = p->steps;

	all->client = r->stamp.client;
	all->by_client = r->type == JOURNAL_create ||
			 r->type == JOURNAL_commit || r->type == JOURNAL_link ||
			 r->type == JOURNAL_rename || r->type == JOURNAL_remove;
	steps_add_new_ops(p, false);
	if (all->by_client && !res->repeated)
		record_applied(all, r, res);
	if (r->type == JOURNAL_remove ||
	    (r->type == JOURNAL_rename && res->ended))
		adopt_heirs(all, r, res);
	all->by_client = false;
	all->current = NULL;
	for (size_t i = 0;
	     r->type == JOURNAL_persist && i < r->persist.wanted.n; i++) {
		struct step_change *c =
			change_adopt(all, r->persist.wanted.at[i]);

		if (c) {
			step_await(c->step, false);
			change_refresh(c);
		}
	}
}
