/*
 * Checks the consistency of the namespace's write-back state (written.h), as
 * part of namespace_fsck().
 */

#include <string.h>

#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/tree/index.h"

struct findings {
	const struct namespace *ns;
	uint64_t bytes;
	uint64_t dirty_states;
	/* The references that operations hold to path nodes. */
	uint64_t uses, covers, moves;

	void (*found)(void *owner, const char *what, uint64_t id);
	void *owner;
};

static void check_that(struct findings *f, bool good, uint64_t id,
		       const char *what)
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
	check_that(f,
		   all.bytes == d->bytes && all.entries == d->entries &&
			   all.files == d->files && all.kept == d->kept,
		   inode_id(ns, dir),
		   "a directory has wrong totals of unpersisted entries");
}

static void check_dirty_state(struct findings *f, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(f->ns, slot);
	const struct persist_op *s = persist_op_find(f->ns, l->op);
	const struct mount *m = mount_of(f->ns, slot);
	const uint64_t id = inode_id(f->ns, slot);
	const bool moves = conditions_await_move(f->ns, l);

	check_that(f, l->slot == slot && (l->needs || l->op || moves), id,
		   "a file is in a persist backlog but has no pending change");
	check_that(f,
		   l->op ? s && s->ino == own_of(f->ns, slot)->ino &&
				   l->backlog == BACKLOG_CLAIMED
			 : (l->backlog == BACKLOG_CLAIMED) == moves,
		   id, "a file's claim does not match any persist operation");
	check_that(f, !l->staged.draft || is_unpersisted(f->ns, slot), id,
		   "a file has a draft but is not marked as unpersisted");
	check_that(f, !m || m->writable, id,
		   "a file on a read-only mount has unpersisted changes");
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
	if (o->dirty) {
		f->bytes += arena_round(sizeof(struct dirty_state));
		f->bytes += conditions_size(ns, dirty_of(ns, slot));
		f->dirty_states++;
	}
	if (is_cut_off(ns, slot))
		return;
	check_that(f,
		   inode_find_ino(ns, o->ino, &by_ino) == 0 && by_ino == slot,
		   id, "a file cannot be found by its inode number");
	check_that(f, own_of(ns, up), id,
		   "the parent of a modified file is not marked as modified");
	check_that(f,
		   !may_be_stored(ns, slot) || is_dir(ns, slot) ||
			   may_be_stored(ns, up),
		   id, "a file is in the storage, but its directory is not");
	check_that(
		f, !(o->flags & OWN_NOT_STORED) || sums_of_one(ns, slot).kept,
		id,
		"a file is neither in the storage nor waiting to be persisted");
	check_that(f,
		   mount_of(ns, slot) ||
			   is_scratch(ns, slot) == dir_has_scratch(ns, up),
		   id, "a scratch entry and its directory do not match");
	if (o->dirty)
		check_dirty_state(f, slot);
	if (is_dir(ns, slot))
		check_sums(f, slot);
}

static void check_backlogs(struct findings *f)
{
	const struct dirty_state *l;
	uint64_t n = 0;

	for (unsigned b = 0; b < BACKLOGS; b++)
		for (uint32_t ref = writing_of(f->ns)->backlog[b].first; ref;
		     ref = l->links.behind, n++) {
			l = at_ref(f->ns, ref);
			check_that(f,
				   l->backlog == b &&
					   dirty_of(f->ns, l->slot) == l,
				   inode_id(f->ns, l->slot),
				   "a file is in the wrong persist backlog");
		}
	check_that(f, n == f->dirty_states, 0,
		   "some files are missing from the persist backlogs");
}

/* Checks a list of operations, and returns its length. */
static uint64_t check_ops(struct findings *f, const struct chain *c)
{
	const struct persist_op *s;
	uint64_t n = 0, last = 0, order;
	unsigned paths;

	for (uint32_t ref = c->first; ref; ref = s->links.behind, n++) {
		s = at_ref(f->ns, ref);
		order = s->end_order ? s->end_order : s->number;
		check_that(f, order > last, s->id,
			   "persist operations are out of order");
		check_that(f,
			   (persist_op_find(f->ns, s->number) == s) ==
				   !s->end_order,
			   s->id,
			   "a persist operation cannot be found by its number");
		last = order;
		paths = s->kind == PERSIST_OP_MOVE ? 2 : 1;
		f->bytes += arena_round(persist_op_size(s));
		f->uses += paths;
		f->covers += persist_op_covers(s) ? paths : 0;
		f->moves += s->kind == PERSIST_OP_MOVE && !s->end_order;
	}
	return n;
}

static void check_nodes(struct findings *f)
{
	const uint32_t *buckets = writing_of(f->ns)->node_bucket;
	uint64_t uses = 0, covers = 0, moves = 0;
	const struct path_node *n;

	for (unsigned b = 0; b < NODE_BUCKETS; b++)
		for (uint32_t ref = buckets[b]; ref; ref = n->next) {
			n = node_of(f->ns, ref);
			check_that(
				f, n->uses, 0,
				"a path node belongs to no persist operation");
			f->bytes += arena_round(node_bytes(n->name_len));
			uses += (uint64_t)n->uses - (n->up != 0);
			covers += n->covers;
			moves += n->moves_out;
		}
	check_that(f,
		   uses == f->uses && covers == f->covers && moves == f->moves,
		   0, "the reference counts of path nodes are wrong");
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
	for (uint32_t slot = ROOT_SLOT; slot; slot = slot_after(ns, slot))
		if (inode_at(ns, slot)->attrs && own_of(ns, slot))
			check_own(&f, slot);
	check_backlogs(&f);
	waiting = check_ops(&f, &w->waiting);
	unsettled = check_ops(&f, &w->unsettled);
	check_that(&f,
		   waiting == w->made - w->ended &&
			   unsettled == w->ended - w->settled &&
			   f.moves == w->n_moves,
		   0, "the count of persist operations is wrong");
	check_nodes(&f);
	f.bytes += conflicts_size(ns) + refusals_size(ns) + dropped_size(ns) +
		   notes_size(ns) + seen_size(ns) + seen_trees_size(ns);
	return f.bytes + arena_round(sizeof(*w));
}
