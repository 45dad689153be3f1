/*
 * The entries that a storage lacks, or has otherwise.
 *
 * Each is in one of three lists, by what its struct lag says.  The directories
 * above it have it in their sums, so that a quota, a listing and `fs persist`
 * know at once what there is below.
 */

#include <string.h>

#include "core/namespace/condition.h"

static struct links *links_at(const struct namespace *ns, uint32_t ref,
			      size_t at)
{
	return (struct links *)(void *)((char *)at_ref(ns, ref) + at);
}

void chain_append(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at)
{
	*links_at(ns, ref, at) = (struct links){ .before = c->last };
	if (c->last)
		links_at(ns, c->last, at)->behind = ref;
	else
		c->first = ref;
	c->last = ref;
}

void chain_remove(struct namespace *ns, struct chain *c, uint32_t ref,
		  size_t at)
{
	const struct links *l = links_at(ns, ref, at);

	if (l->before)
		links_at(ns, l->before, at)->behind = l->behind;
	else
		c->first = l->behind;
	if (l->behind)
		links_at(ns, l->behind, at)->before = l->before;
	else
		c->last = l->before;
}

struct staged staged_view(const struct draft_place *p)
{
	return (struct staged){ p->draft,
				p->mark,
				{ p->workers, p->n_workers } };
}

void staged_set_workers(struct draft_place *p, const schema_u32_array *workers)
{
	assert(workers->n <= DURABLE_MAX);
	p->n_workers = (uint32_t)workers->n;
	for (size_t i = 0; i < DURABLE_MAX; i++)
		p->workers[i] = i < workers->n ? workers->at[i] : 0;
}

/* ---- sums ---- */

struct sums_below sums_of_one(const struct namespace *ns, uint32_t slot)
{
	const struct lag *l = lag_of(ns, slot);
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

/* Takes `s` from the sums of a directory and of all above it. */
static void sums_take(struct namespace *ns, uint32_t dir, struct sums_below s)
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

void sums_leave(struct namespace *ns, uint32_t slot)
{
	if (slot != ROOT_SLOT)
		sums_take(ns, inode_at(ns, slot)->parent, sums_of(ns, slot));
}

void sums_enter(struct namespace *ns, uint32_t slot)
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
	sums_take(
		ns, dir,
		(struct sums_below){ d->bytes, d->entries, d->files, d->kept });
	d->longest = 0;
}

/* ---- the lists ---- */

struct lag *backlog_need(struct namespace *ns, uint32_t slot, uint8_t needs)
{
	struct own *o = inode_own(ns, slot);
	struct lag *l;

	if (!o->lag) {
		o->lag = arena_alloc(&ns->arena, sizeof(*l));
		l = at_ref(ns, o->lag);
		l->slot = slot;
		l->type = WRITE_ASYNC_THROUGH;
		l->since = ns->image->applied;
	}
	l = at_ref(ns, o->lag);
	if (!l->needs)
		l->since_claim = ns->image->applied;
	l->needs |= needs;
	return l;
}

void backlog_drop(struct namespace *ns, struct own *o)
{
	struct lag *l;

	if (!o->lag)
		return;
	l = at_ref(ns, o->lag);
	conditions_free(ns, l);
	if (l->backlog)
		chain_remove(ns, &writing_of(ns)->backlog[l->backlog], o->lag,
			     offsetof(struct lag, links));
	arena_free(&ns->arena, o->lag, sizeof(*l));
	o->lag = 0;
}

void backlog_sort(struct namespace *ns, uint32_t slot)
{
	struct chain *backlogs = writing_of(ns)->backlog;
	struct own *o = own_of(ns, slot);
	struct lag *l = at_ref(ns, o->lag);
	const bool claimed = l->step || conditions_await_move(ns, l);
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
		chain_remove(ns, &backlogs[l->backlog], o->lag,
			     offsetof(struct lag, links));
	chain_append(ns, &backlogs[to], o->lag, offsetof(struct lag, links));
	l->backlog = to;
	l->since_ms = ns->now_ms;
}

void backlog_add(struct namespace *ns, uint32_t slot, uint8_t needs)
{
	sums_leave(ns, slot);
	backlog_need(ns, slot, needs);
	backlog_sort(ns, slot);
	sums_enter(ns, slot);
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
	const struct lag *l = lag_of(ns, slot);

	if (!mount_of(ns, slot))
		return NOT_PERSISTED;
	if (!l)
		return own_has(ns, slot, OWN_JOURNAL_ONLY) ? NOT_PERSISTED
							   : PERSISTED;
	return l->type == WRITE_MUST_CACHE || l->refused ? NOT_PERSISTED
							 : TO_BE_PERSISTED;
}

/* ---- views ---- */

static enum hold_reason resting_of(const struct namespace *ns,
				   const struct lag *l)
{
	if (l->writing)
		return HELD_UNCOMMITTED;
	if (!mount_of(ns, l->slot))
		return HELD_NO_MOUNT;
	return l->refused ? HELD_REFUSED : HELD_MUST_CACHE;
}

static void backlog_view(const struct namespace *ns, const struct lag *l,
			 struct backlog_view *out)
{
	*out = (struct backlog_view){
		.ino = own_of(ns, l->slot)->ino,
		.backlog = l->backlog,
		.resting = resting_of(ns, l),
		.since_ms = l->since_ms,
		.since = l->since,
	};
}

static const struct lag *lag_by_ino(const struct namespace *ns, uint64_t ino)
{
	uint32_t slot;

	return inode_find_ino(ns, ino, &slot) ? NULL : lag_of(ns, slot);
}

bool backlog_next(const struct namespace *ns, enum backlog backlog,
		  uint64_t after, struct backlog_view *out)
{
	const struct lag *l = lag_by_ino(ns, after);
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
	const struct lag *l = lag_by_ino(ns, ino);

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
