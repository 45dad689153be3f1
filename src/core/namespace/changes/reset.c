/* Implements reset.h. */

#include "core/namespace/changes/reset.h"

#include <errno.h>

#include "base/time_ns.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/policy/rule_tree.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/known_dirs.h"
#include "core/namespace/tree/uncompared.h"

typedef bool (*reset_filter_fn)(const struct namespace *ns, uint32_t slot);

/* Returns the first child that passes the filter and follows the name of
 * `after`, which may be 0 or have just been removed.  Returns 0 at the end. */
static uint32_t reset_next_child(const struct namespace *ns, uint32_t dir,
				 uint32_t after, reset_filter_fn filter)
{
	const schema_bytes name =
		after ? inode_name(ns, after) : (schema_bytes){ "", 0 };
	struct index_place p;
	uint32_t slot;

	if (index_seek(ns, dir_of(ns, dir), name.ptr, name.len, &p))
		index_step(&p);
	while ((slot = index_at(ns, &p)) && !filter(ns, slot))
		index_step(&p);
	return slot;
}

/* Visits the root and the entries that pass the filter, children first. */
static void reset_walk(struct namespace *ns, reset_filter_fn filter,
		       void (*visit)(struct namespace *ns, uint32_t slot))
{
	uint32_t dir = ROOT_SLOT, slot = 0;

	while (slot != ROOT_SLOT) {
		slot = reset_next_child(ns, dir, slot, filter);
		if (slot && is_dir(ns, slot)) {
			dir = slot;
			slot = 0;
			continue;
		}
		if (!slot) {
			slot = dir;
			dir = inode_at(ns, dir)->parent;
		}
		visit(ns, slot);
	}
}

/* ---- RESET_ENTRIES ---- */

static int reset_check(const struct namespace *ns)
{
	const struct writing *w = writing_of(ns);
	const struct upgraded *u = &w->upgraded;
	const struct worker_id *worker;

	if (w->made != w->ended)
		return -EINPROGRESS;
	for (unsigned i = 0; i < BACKLOGS; i++)
		if (w->backlog[i].first)
			return -EINPROGRESS;
	if (ns->image->users || u->subjects || u->keys || u->conflicts ||
	    u->refusals || !tree_has_space(ns, CHANGE_SPACE, 0))
		return -ENOTEMPTY;
	for (uint32_t ref = ns->image->workers; ref; ref = worker->next) {
		worker = at_ref(ns, ref);
		if (worker->retired)
			return -ENOTEMPTY;
	}
	return 0;
}

static bool reset_is_dir_or_modified(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot) || own_of(ns, slot);
}

static bool reset_is_journal_only(const struct namespace *ns, uint32_t slot)
{
	if (!own_of(ns, slot) || slot == ROOT_SLOT ||
	    tree_leads_to_mount(ns, slot))
		return false;
	return !may_be_stored(ns, slot) || own_has(ns, slot, OWN_JOURNAL_ONLY);
}

static void reset_modified(struct namespace *ns, uint32_t slot)
{
	char version[VERSION_MAX];
	struct content c;

	inode_disown(ns, slot);
	if (!is_dir(ns, slot))
		return;
	uncompared_disown_all(ns, slot);
	c = inode_content(ns, slot, version);
	if (!c.mount)
		c.mode = MODE_DIR | 0755;
	inode_set_attrs(ns, slot, &c);
	/* Until the storage reports a time for it. */
	dir_of(ns, slot)->flags |= DIR_TIME_OURS;
}

/* Makes it look as if it were found or mounted just now. */
static void reset_dir(struct namespace *ns, uint32_t slot)
{
	const bool marks = ns->image->version >= FORMAT_0_6;
	struct dir *d = dir_of(ns, slot);

	known_dirs_drop(ns, slot);
	d->flags &= (uint8_t)~(DIR_SWEEPING | DIR_TIME_LISTED);
	if (marks)
		d->flags &= (uint8_t)~DIR_RESETTING;
	else if (d->complete_ms)
		d->flags |= DIR_RESETTING;
	if (d->flags & DIR_TIME_OURS)
		inode_at(ns, slot)->mtime_ns =
			ns->now_ms * (uint64_t)TIME_NS_MS;
	if (marks && mount_of(ns, slot) && tree_leads_to_mount(ns, slot))
		uncompared_mark_all(ns, slot);
}

static void reset_entry(struct namespace *ns, uint32_t slot)
{
	if (reset_is_journal_only(ns, slot)) {
		dir_of(ns, inode_at(ns, slot)->parent)->complete_ms = 0;
		tree_remove(ns, slot);
		return;
	}
	if (own_of(ns, slot) || slot == ROOT_SLOT)
		reset_modified(ns, slot);
	if (is_dir(ns, slot))
		reset_dir(ns, slot);
}

static int reset_entries(struct namespace *ns)
{
	const int rv = reset_check(ns);
	const struct mount *m;

	if (rv)
		return rv;
	if (ns->image->rules) {
		rule_free_all(ns, rule_table(ns)->top);
		ns->image->ruled_ms = ns->now_ms;
	}
	jobs_forget_ended(ns);
	dropped_clear(ns);
	refusals_reset(ns);
	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		m = at_ref(ns, ref);
		if (links_split(ns, m->root) != m->root)
			assert(!"a directory keeps its slot");
	}
	reset_walk(ns, reset_is_dir_or_modified, reset_entry);
	return 0;
}

/* ---- RESET_TIMES ---- */

static bool reset_is_dir(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot);
}

/* Repeats what the first listing does to the time (dir_time.c). */
static void reset_time(struct namespace *ns, uint32_t dir)
{
	struct dir *d = dir_of(ns, dir);

	if (!(d->flags & DIR_TIME_OURS))
		return;
	d->flags &= (uint8_t)~DIR_TIME_LISTED;
	if (!d->complete_ms)
		return;
	if (!d->n_children && mount_of(ns, dir) &&
	    !tree_is_mount_point(ns, dir)) {
		/* Only a listing shows the time of its marker. */
		d->complete_ms = 0;
		return;
	}
	dir_time_derive(ns, dir);
	dir_time_learned(ns, dir, dir_time_pending(ns, dir));
}

static void reset_finish_dir(struct namespace *ns, uint32_t dir)
{
	dir_of(ns, dir)->flags &= (uint8_t)~DIR_RESETTING;
	reset_time(ns, dir);
}

/* ---- RESET_SCRATCH ---- */

static bool reset_has_kept(const struct namespace *ns, uint32_t slot)
{
	return sums_of(ns, slot).kept != 0;
}

/* The entry may have hidden an object, which only a new listing shows. */
static void reset_scratch_entry(struct namespace *ns, uint32_t slot)
{
	if (!is_scratch(ns, slot))
		return;
	dir_of(ns, inode_at(ns, slot)->parent)->complete_ms = 0;
	tree_remove(ns, slot);
}

/* The files of a removed tree stay in the backlog until they are reclaimed. */
static int reset_scratch(struct namespace *ns)
{
	if (!tree_has_space(ns, 0, sums_of(ns, ROOT_SLOT).kept))
		return -ENOSPC;
	reset_walk(ns, reset_has_kept, reset_scratch_entry);
	reclaim(ns, UINT32_MAX);
	return 0;
}

int reset_apply(struct namespace *ns, const struct reset_record *r)
{
	int rv = 0;

	if (r->step == RESET_ENTRIES)
		rv = reset_entries(ns);
	else if (r->step == RESET_TIMES)
		reset_walk(ns, reset_is_dir, reset_finish_dir);
	else if (r->step == RESET_SCRATCH)
		rv = reset_scratch(ns);
	else
		rv = -EINVAL;
	if (!rv)
		ns->changed_all = true;
	return rv;
}
