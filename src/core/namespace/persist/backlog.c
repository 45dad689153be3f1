/*
 * The backlog: the entries whose changes have not been written back to the
 * storage yet.
 *
 * Each such entry is in one of three lists (enum backlog), according to its
 * dirty state.  Every directory also keeps totals for its subtree, so quota
 * checks, listings and `fs persist` need no tree walk.
 */

#include <string.h>

#include "core/namespace/conditions/condition.h"

static struct list_links *links_at(const struct namespace *ns, uint32_t ref,
				   size_t at)
{
	return (struct list_links *)(void *)((char *)at_ref(ns, ref) + at);
}

void chain_append(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at)
{
	*links_at(ns, ref, at) = (struct list_links){ .before = c->last };
	if (c->last)
		links_at(ns, c->last, at)->behind = ref;
	else
		c->first = ref;
	c->last = ref;
}

void chain_remove(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at)
{
	const struct list_links *l = links_at(ns, ref, at);

	if (l->before)
		links_at(ns, l->before, at)->behind = l->behind;
	else
		c->first = l->behind;
	if (l->behind)
		links_at(ns, l->behind, at)->before = l->before;
	else
		c->last = l->before;
}

struct staged staged_view(const struct draft_ref *p)
{
	return (struct staged){ p->draft,
				p->mark,
				{ p->workers, p->n_workers } };
}

void staged_set_workers(struct draft_ref *p, const schema_u32_array *workers)
{
	assert(workers->n <= DURABLE_MAX);
	p->n_workers = (uint32_t)workers->n;
	for (size_t i = 0; i < DURABLE_MAX; i++)
		p->workers[i] = i < workers->n ? workers->at[i] : 0;
}

/* ---- sums ---- */

struct sums_below sums_of_one(const struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	const bool staged = l && l->staged.draft;

	return (struct sums_below){
		.bytes = staged ? inode_at(ns, slot)->length : 0,
		.entries = l != NULL,
		.files = staged,
		.kept = l || own_has(ns, slot, OWN_JOURNAL_ONLY),
	};
}

struct sums_below sums_of(const struct namespace *ns, uint32_t slot)
{
	const struct own_dir *d = own_dir_of(ns, slot);
	struct sums_below s = sums_of_one(ns, slot);

	if (d) {
		s.bytes += d->bytes;
		s.entries += d->entries;
		s.files += d->files;
		s.kept += d->kept;
	}
	return s;
}

/* Subtracts `s` from the sums of a directory and of all its ancestors. */
static void sums_decrease(struct namespace *ns, uint32_t dir,
			  struct sums_below s)
{
	struct own_dir *d;

	for (; s.kept; dir = inode_at(ns, dir)->parent) {
		d = own_dir_of(ns, dir);
		d->bytes -= s.bytes;
		d->entries -= s.entries;
		d->files -= s.files;
		d->kept -= s.kept;
		if (dir == ROOT_SLOT)
			return;
	}
}

void sums_subtract(struct namespace *ns, uint32_t slot)
{
	if (slot != ROOT_SLOT)
		sums_decrease(ns, inode_at(ns, slot)->parent,
			      sums_of(ns, slot));
}

void sums_add(struct namespace *ns, uint32_t slot)
{
	const struct sums_below s = sums_of(ns, slot);
	struct own_dir *d = own_dir_of(ns, slot);
	uint32_t reach = d ? d->longest : 0;

	if (!own_of(ns, slot))
		return;
	inode_own(ns, inode_at(ns, slot)->parent);
	for (; slot != ROOT_SLOT; slot = inode_at(ns, slot)->parent) {
		d = own_dir_of(ns, inode_at(ns, slot)->parent);
		d->bytes += s.bytes;
		d->entries += s.entries;
		d->files += s.files;
		d->kept += s.kept;
		reach += 1 + (uint32_t)inode_name(ns, slot).len;
		if (reach > d->longest)
			d->longest = reach;
	}
}

void sums_clear(struct namespace *ns, uint32_t dir)
{
	struct own_dir *d = own_dir_of(ns, dir);

	if (!d)
		return;
	sums_decrease(
		ns, dir,
		(struct sums_below){ d->bytes, d->entries, d->files, d->kept });
	d->longest = 0;
}

/* ---- the lists ---- */

struct dirty_state *backlog_mark_dirty(struct namespace *ns, uint32_t slot,
				       uint8_t needs)
{
	struct own *o = inode_own(ns, slot);
	struct dirty_state *l;

	if (!o->dirty) {
		o->dirty = arena_alloc(&ns->arena, sizeof(*l));
		l = at_ref(ns, o->dirty);
		l->slot = slot;
		l->type = WRITE_ASYNC_THROUGH;
		l->since = ns->image->applied;
	}
	l = at_ref(ns, o->dirty);
	if (!l->needs)
		l->since_claim = ns->image->applied;
	l->needs |= needs;
	if ((needs & NEEDS_PUT) && o->attrs.mount)
		notes_touch(ns, note_of_entry(o->dirty));
	return l;
}

void backlog_drop(struct namespace *ns, struct own *o)
{
	struct dirty_state *l;

	if (!o->dirty)
		return;
	l = at_ref(ns, o->dirty);
	conditions_free(ns, l);
	notes_drop(ns, note_of_entry(o->dirty));
	if (l->backlog)
		chain_remove(ns, &writing_of(ns)->backlog[l->backlog], o->dirty,
			     offsetof(struct dirty_state, links));
	arena_free(&ns->arena, o->dirty, sizeof(*l));
	o->dirty = 0;
}

void backlog_requeue(struct namespace *ns, uint32_t slot)
{
	struct chain *backlogs = writing_of(ns)->backlog;
	struct own *o = own_of(ns, slot);
	struct dirty_state *l = at_ref(ns, o->dirty);
	const bool claimed = l->op || conditions_await_move(ns, l);
	uint8_t to = BACKLOG_QUEUED;

	if (!claimed && !l->needs) {
		backlog_drop(ns, o);
		return;
	}
	if (claimed)
		to = BACKLOG_CLAIMED;
	else if (l->type == WRITE_MUST_CACHE || l->writing || l->refused ||
		 !o->attrs.mount)
		to = BACKLOG_HELD;
	if (to == l->backlog)
		return;
	if (l->backlog)
		chain_remove(ns, &backlogs[l->backlog], o->dirty,
			     offsetof(struct dirty_state, links));
	chain_append(ns, &backlogs[to], o->dirty,
		     offsetof(struct dirty_state, links));
	l->backlog = to;
	l->since_ms = ns->now_ms;
}

void backlog_add(struct namespace *ns, uint32_t slot, uint8_t needs)
{
	sums_subtract(ns, slot);
	backlog_mark_dirty(ns, slot, needs);
	backlog_requeue(ns, slot);
	sums_add(ns, slot);
}

uint64_t backlog_of_mount(const struct namespace *ns, const struct mount *m)
{
	uint64_t n = sums_of(ns, m->root).entries;
	const struct mount *inner;

	for (uint32_t ref = ns->image->mounts; ref; ref = inner->next) {
		inner = at_ref(ns, ref);
		if (inner != m &&
		    mount_of(ns, inode_at(ns, inner->root)->parent) == m)
			n -= sums_of(ns, inner->root).entries;
	}
	return n;
}

enum persistence persistence_of(const struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);

	if (!mount_of(ns, slot))
		return NOT_PERSISTED;
	if (!l)
		return own_has(ns, slot, OWN_JOURNAL_ONLY) ? NOT_PERSISTED
							   : PERSISTED;
	return l->type == WRITE_MUST_CACHE || l->refused ? NOT_PERSISTED
							 : TO_BE_PERSISTED;
}

/* ---- views ---- */

static enum hold_reason hold_reason_of(const struct namespace *ns,
				       const struct dirty_state *l)
{
	if (l->writing)
		return HELD_UNCOMMITTED;
	if (!mount_of(ns, l->slot))
		return HELD_NO_MOUNT;
	return l->refused ? HELD_REFUSED : HELD_MUST_CACHE;
}

static void backlog_view(const struct namespace *ns,
			 const struct dirty_state *l, struct backlog_view *out)
{
	*out = (struct backlog_view){
		.ino = own_of(ns, l->slot)->ino,
		.backlog = l->backlog,
		.hold_reason = hold_reason_of(ns, l),
		.since_ms = l->since_ms,
		.since = l->since,
		.refused_at = l->refused ? l->since_claim : 0,
		.changed = l->since_claim,
		.needs_put = is_unpersisted(ns, l->slot),
		.awaits_put = l->needs & NEEDS_PUT,
		.replaces = may_be_stored(ns, l->slot) &&
			    (!l->first || (l->op && (l->needs & NEEDS_PUT))),
		.op = l->op,
		.type = l->type,
	};
}

static const struct dirty_state *dirty_by_ino(const struct namespace *ns,
					      uint64_t ino)
{
	uint32_t slot;

	return inode_find_ino(ns, ino, &slot) ? NULL : dirty_of(ns, slot);
}

bool backlog_next(const struct namespace *ns, enum backlog backlog,
		  uint64_t after, struct backlog_view *out)
{
	const struct dirty_state *l = dirty_by_ino(ns, after);
	uint32_t ref;

	assert(backlog < BACKLOGS);
	if (!ns->image->writing)
		return false;
	ref = l && l->backlog == backlog
		      ? l->links.behind
		      : writing_of(ns)->backlog[backlog].first;
	if (ref)
		backlog_view(ns, at_ref(ns, ref), out);
	return ref != 0;
}

bool backlog_get(const struct namespace *ns, uint64_t ino,
		 struct backlog_view *out)
{
	const struct dirty_state *l = dirty_by_ino(ns, ino);

	if (l)
		backlog_view(ns, l, out);
	return l != NULL;
}

struct backlog_totals backlog_below(const struct namespace *ns, uint64_t ino)
{
	struct sums_below s = { 0 };
	uint32_t slot;

	if (inode_lookup_ino(ns, ino, &slot) == 0)
		s = sums_of(ns, slot);
	return (struct backlog_totals){ s.entries, s.files, s.bytes, s.kept };
}
