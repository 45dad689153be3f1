/* Whether what writing has added to a tree is consistent; see check.c. */

#include <string.h>

#include "core/namespace/condition.h"
#include "core/namespace/index.h"

struct findings {
	const struct namespace *ns;
	uint64_t bytes;
	uint64_t lags;
	/* What steps have of the nodes of their paths. */
	uint64_t uses, covers, moves;

	void (*found)(void *owner, const char *what, uint64_t id);
	void *owner;
};

static void want(struct findings *f, bool good, uint64_t id, const char *what)
{
	if (!good)
		f->found(f->owner, what, id);
}

static void check_sums(struct findings *f, uint32_t dir)
{
	const struct namespace *ns = f->ns;
	const struct own_dir *d = own_dir_of(ns, dir);
	struct sums_below all = { 0 }, one;
	struct index_place p;
	uint32_t child;

	index_seek(ns, dir_of(ns, dir), "", 0, &p);
	for (; (child = index_at(ns, &p)); index_step(&p)) {
		one = sums_of(ns, child);
		all.bytes += one.bytes;
		all.entries += one.entries;
		all.files += one.files;
		all.kept += one.kept;
	}
	want(f,
	     all.bytes == d->bytes && all.entries == d->entries &&
		     all.files == d->files && all.kept == d->kept,
	     inode_id(ns, dir), "a directory counts wrong what is unpersisted");
}

static void check_lag(struct findings *f, uint32_t slot)
{
	const struct lag *l = lag_of(f->ns, slot);
	const struct step *s = step_find(f->ns, l->step);
	const struct mount *m = mount_of(f->ns, slot);
	const uint64_t id = inode_id(f->ns, slot);
	const bool moves = conditions_await_move(f->ns, l);

	want(f, l->slot == slot && (l->needs || l->step || moves), id,
	     "a file is in a backlog for no reason");
	want(f,
	     l->step ? s && s->ino == own_of(f->ns, slot)->ino &&
			       l->backlog == BACKLOG_CLAIMED
		     : (l->backlog == BACKLOG_CLAIMED) == moves,
	     id, "a file is claimed by no step");
	want(f, !l->staged.draft || is_unput(f->ns, slot), id,
	     "a file is staged and not to be persisted");
	want(f, !m || m->writable, id,
	     "a file is to be written to a storage that takes no writes");
}

static void check_own(struct findings *f, uint32_t slot)
{
	const struct namespace *ns = f->ns;
	const struct own *o = own_of(ns, slot);
	const uint32_t up = inode_at(ns, slot)->parent;
	const uint64_t id = inode_id(ns, slot);
	uint32_t by_ino;

	f->bytes += arena_round(own_size(o->attrs.mode));
	if (o->attrs.xattrs)
		f->bytes += arena_round(xattrs_size(ns, o));
	if (o->lag) {
		f->bytes += arena_round(sizeof(struct lag));
		f->bytes += conditions_size(ns, lag_of(ns, slot));
		f->lags++;
	}
	if (is_cut_off(ns, slot))
		return;
	want(f, inode_find_ino(ns, o->ino, &by_ino) == 0 && by_ino == slot, id,
	     "a file is not found by its ino");
	want(f, own_of(ns, up), id, "a directory does not know of a change");
	want(f, !is_placed(ns, slot) || is_dir(ns, slot) || is_placed(ns, up),
	     id, "a file is in the storage, and its directory is not");
	want(f, !(o->flags & OWN_UNPLACED) || sums_of_one(ns, slot).kept, id,
	     "a file is neither in the storage nor on its way");
	if (o->lag)
		check_lag(f, slot);
	if (is_dir(ns, slot))
		check_sums(f, slot);
}

static void check_backlogs(struct findings *f)
{
	const struct lag *l;
	uint64_t n = 0;

	for (unsigned b = 0; b < BACKLOGS; b++)
		for (uint32_t ref = writing_of(f->ns)->backlog[b].first; ref;
		     ref = l->links.behind, n++) {
			l = at_ref(f->ns, ref);
			want(f, l->backlog == b && lag_of(f->ns, l->slot) == l,
			     inode_id(f->ns, l->slot),
			     "a file is in another backlog");
		}
	want(f, n == f->lags, 0, "files are missing in their backlogs");
}

/* How many steps a list has. */
static uint64_t check_steps(struct findings *f, const struct chain *c)
{
	const struct step *s;
	uint64_t n = 0, last = 0, order;
	unsigned paths;

	for (uint32_t ref = c->first; ref; ref = s->links.behind, n++) {
		s = at_ref(f->ns, ref);
		order = s->end_order ? s->end_order : s->number;
		want(f, order > last, s->id, "steps are out of order");
		want(f, (step_find(f->ns, s->number) == s) == !s->end_order,
		     s->id, "a step is not found by its number");
		last = order;
		paths = s->kind == PERSIST_OP_MOVE ? 2 : 1;
		f->bytes += arena_round(step_size(s));
		f->uses += paths;
		f->covers += step_covers(s) ? paths : 0;
		f->moves += s->kind == PERSIST_OP_MOVE && !s->end_order;
	}
	return n;
}

static void check_nodes(struct findings *f)
{
	uint64_t uses = 0, covers = 0, moves = 0;
	const struct path_node *n;

	for (unsigned b = 0; b < NODE_BUCKETS; b++)
		for (uint32_t ref = writing_of(f->ns)->node_bucket[b]; ref;
		     ref = n->next) {
			n = node_of(f->ns, ref);
			want(f, n->uses, 0, "a path that no step has");
			f->bytes += arena_round(node_bytes(n->name_len));
			uses += (uint64_t)n->uses - (n->up != 0);
			covers += n->covers;
			moves += n->moves_out;
		}
	want(f, uses == f->uses && covers == f->covers && moves == f->moves, 0,
	     "the paths of steps are counted wrong");
}

uint64_t check_written(const struct namespace *ns,
		       void (*found)(void *owner, const char *what,
				     uint64_t id),
		       void *owner)
{
	struct findings f = { .ns = ns, .found = found, .owner = owner };
	const struct writing *w;
	uint64_t waiting, unsettled;

	if (!ns->image->writing)
		return 0;
	w = writing_of(ns);
	for (uint32_t slot = ROOT_SLOT; slot < ns->image->n_slots; slot++)
		if (inode_at(ns, slot)->attrs && own_of(ns, slot))
			check_own(&f, slot);
	check_backlogs(&f);
	waiting = check_steps(&f, &w->waiting);
	unsettled = check_steps(&f, &w->unsettled);
	want(&f,
	     waiting == w->made - w->ended &&
		     unsettled == w->ended - w->settled &&
		     f.moves == w->n_moves,
	     0, "steps are counted wrong");
	check_nodes(&f);
	f.bytes += conflicts_size(ns);
	return f.bytes + arena_round(sizeof(*w));
}
