/*
 * The life cycle of a persist operation, which writes one change back to the
 * storage: it is created, is pending, ends, and is settled (persist_ops.h).
 *
 * A pending operation is in a list ordered by number, and in a hash table.  A
 * move (a rename in the storage) is also in the list of moves, which locate.c
 * follows.  An ended operation waits in a queue until a `settle` record frees
 * it.  It holds references to its path nodes until then.
 */

#include <string.h>

#include "base/acl_limits.h"
#include "core/namespace/changes/comeback.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"

#define LINKS offsetof(struct persist_op, links)
#define MOVES offsetof(struct persist_op, moves)

static const schema_bytes no_path = { "", 0 };

static struct persist_op *op_at(const struct namespace *ns, uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static uint32_t *op_bucket(const struct namespace *ns, uint64_t number)
{
	return &writing_of(ns)->op_bucket[number & (OP_BUCKETS - 1)];
}

size_t persist_op_size(const struct persist_op *s)
{
	return sizeof(*s) + s->path_len + s->to_len + s->target_len;
}

struct persist_op *persist_op_find(const struct namespace *ns, uint64_t number)
{
	struct persist_op *s;

	if (!ns->image->writing)
		return NULL;
	s = op_at(ns, *op_bucket(ns, number));
	while (s && s->number != number)
		s = op_at(ns, s->next);
	return s;
}

uint64_t persist_op_space(const struct namespace *ns, uint32_t slot)
{
	uint64_t depth = 1, len = 0;

	for (; slot != ROOT_SLOT; slot = inode_at(ns, slot)->parent, depth++)
		len += 1 + inode_name(ns, slot).len;
	return depth * (1024 + 2 * len) + 8 * PATH_BYTES_MAX;
}

static void op_link(struct namespace *ns, uint32_t ref)
{
	struct writing *w = writing_of(ns);
	struct persist_op *s = op_at(ns, ref);

	s->number = ++w->made;
	notes_touch(ns, note_of_op(s->number));
	s->next = *op_bucket(ns, s->number);
	*op_bucket(ns, s->number) = ref;
	chain_append(ns, &w->waiting, ref, LINKS);
	s->node = node_get(ns, s->mount, persist_op_path(s));
	node_of(ns, s->node)->covers += persist_op_covers(s);
	if (s->kind != PERSIST_OP_MOVE)
		return;
	chain_append(ns, &w->moves, ref, MOVES);
	w->n_moves++;
	node_of(ns, s->node)->moves_out++;
	s->to_node = node_get(ns, s->mount, persist_op_to(s));
	node_of(ns, s->to_node)->covers++;
	node_of(ns, s->to_node)->move_in = ref;
}

/* An operation may outlive its entry, so it keeps the limits of the ACL. */
static uint32_t op_mode_of(const struct namespace *ns, uint32_t slot,
			   uint32_t mode)
{
	const schema_bytes acl = namespace_access_acl(ns, inode_id(ns, slot));

	if (!acl.len || !namespace_has_format(ns, FORMAT_0_10))
		return mode;
	return (mode & ~ACL_LIMITS) | acl_limits_of_posix(acl.ptr, acl.len);
}

static struct persist_op *op_create_from(struct namespace *ns, uint32_t slot,
					 enum persist_op_kind kind,
					 schema_bytes path, schema_bytes to,
					 struct content c)
{
	const struct own *o = own_of(ns, slot);
	const struct dirty_state *l = dirty_of(ns, slot);
	const uint32_t ref =
		arena_alloc(&ns->arena, sizeof(struct persist_op) + path.len +
						to.len + c.target.len);
	struct persist_op *s = op_at(ns, ref);

	s->kind = (uint8_t)kind;
	s->type = l ? l->type : WRITE_ASYNC_THROUGH;
	s->guarded = own_has(ns, slot, OWN_SHADOWS) && kind != PERSIST_OP_ATTRS;
	s->mount = mount_of(ns, slot)->id;
	s->id = inode_id(ns, slot);
	s->ino = o ? o->ino : s->id;
	s->mode = op_mode_of(ns, slot, c.mode);
	s->uid = c.uid;
	s->gid = c.gid;
	s->length = c.length;
	s->mtime_ns = c.mtime_ns;
	/* A hard link must be stored even if its file changes meanwhile. */
	if (namespace_has_format(ns, FORMAT_0_5))
		l = dirty_of(ns, link_primary(ns, slot));
	if (l && kind == PERSIST_OP_PUT)
		s->staged = l->staged;
	comeback_op_created(ns, s, slot);
	s->path_len = (uint16_t)path.len;
	s->to_len = (uint16_t)to.len;
	s->target_len = (uint16_t)c.target.len;
	memcpy(s->bytes, path.ptr, path.len);
	memcpy(s->bytes + path.len, to.ptr, to.len);
	memcpy(s->bytes + path.len + to.len, c.target.ptr, c.target.len);
	op_link(ns, ref);
	return s;
}

static struct persist_op *op_create(struct namespace *ns, uint32_t slot,
				    enum persist_op_kind kind,
				    schema_bytes path, schema_bytes to)
{
	char version[VERSION_MAX];

	return op_create_from(ns, slot, kind, path, to,
			      inode_content(ns, slot, version));
}

/* Creates an operation on the entry's current path.  The path fits, because
 * commands reject changes to entries with longer paths. */
static struct persist_op *op_create_in_place(struct namespace *ns,
					     uint32_t slot,
					     enum persist_op_kind kind,
					     schema_bytes to)
{
	struct storage_path path;
	const bool fits = storage_path_of(ns, slot, &path);

	assert(fits);
	return op_create(ns, slot, kind, path_bytes(&path), to);
}

static void claim_one(struct namespace *ns, uint32_t slot, schema_bytes to)
{
	struct dirty_state *l = dirty_of(ns, slot);

	if (l->type == WRITE_MUST_CACHE) {
		l->type = WRITE_ASYNC_THROUGH;
		note_attrs(ns, slot);
	}
	l->op = op_create_in_place(ns, slot,
				   l->needs & NEEDS_PUT ? PERSIST_OP_PUT
							: PERSIST_OP_ATTRS,
				   to)
			->number;
	seen_op_created(ns, slot, persist_op_find(ns, l->op));
	notes_copy(ns, note_of_entry(own_of(ns, slot)->dirty),
		   note_of_op(l->op));
	l->claimed = l->needs;
	if (l->needs & NEEDS_PUT)
		condition_claimed(ns, slot, l->op);
	l->needs = 0;
	l->renamed = l->refused = false;
	l->first = !may_be_stored(ns, slot);
	own_of(ns, slot)->flags &= ~(uint32_t)OWN_NOT_STORED;
	backlog_requeue(ns, slot);
}

/* Claims the ancestors of an entry that still need a put, from the top down. */
static void claim_above(struct namespace *ns, uint32_t slot)
{
	uint32_t dirs[PATH_BYTES_MAX / 2 + 1];
	const struct dirty_state *l;
	size_t n = 0;

	while (!tree_is_mount_point(ns, slot)) {
		slot = inode_at(ns, slot)->parent;
		l = dirty_of(ns, slot);
		assert(n < ARRAY_SIZE(dirs));
		if (l && !l->op && (l->needs & NEEDS_PUT))
			dirs[n++] = slot;
	}
	while (n > 0)
		claim_one(ns, dirs[--n], no_path);
}

void persist_op_claim(struct namespace *ns, uint32_t slot)
{
	struct storage_path source;

	links_claim_source(ns, slot, &source);
	claim_above(ns, slot);
	claim_one(ns, slot, path_bytes(&source));
}

void persist_op_move(struct namespace *ns, uint32_t slot, schema_bytes from,
		     schema_bytes to)
{
	const struct persist_op *s;

	claim_above(ns, slot);
	s = op_create(ns, slot, PERSIST_OP_MOVE, from, to);
	seen_op_created(ns, slot, s);
	seen_tree_move(ns, s);
}

/* An operation that had claimed the entry continues, but its end no longer
 * affects the entry. */
void persist_op_put_and_delete(struct namespace *ns, uint32_t slot,
			       schema_bytes from, schema_bytes to)
{
	struct dirty_state *l = dirty_of(ns, slot);

	l->needs |= l->claimed;
	claim_above(ns, slot);
	claim_one(ns, slot, from);
	persist_op_delete_source(ns, slot, from, to);
}

void persist_op_delete_source(struct namespace *ns, uint32_t slot,
			      schema_bytes from, schema_bytes to)
{
	op_create(ns, slot, PERSIST_OP_DELETE, from, to);
}

void persist_op_delete(struct namespace *ns, uint32_t slot,
		       enum persist_op_kind kind)
{
	seen_op_created(ns, slot, op_create_in_place(ns, slot, kind, no_path));
}

/* A link whose put is in progress may yet turn out to be journal-only. */
void persist_op_retire_link(struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);

	if (namespace_has_format(ns, FORMAT_0_5) && !is_scratch(ns, slot) &&
	    mode_is_link(mode_of(ns, slot)) &&
	    (own_has(ns, slot, OWN_JOURNAL_ONLY) ||
	     (l && (l->claimed & NEEDS_PUT))))
		op_create_in_place(ns, slot, PERSIST_OP_DELETE, no_path)
			->staged.mark = DELETES_NOTHING;
}

void persist_op_delete_version(struct namespace *ns, uint32_t slot)
{
	char version[VERSION_MAX];
	struct content c = inode_content(ns, slot, version);
	struct storage_path path;
	const bool fits = storage_path_of(ns, slot, &path);

	assert(fits);
	c.target = c.version;
	seen_op_created(ns, slot,
			op_create_from(ns, slot, PERSIST_OP_DELETE,
				       path_bytes(&path), no_path, c));
}

void persist_op_set_aside(struct namespace *ns, uint32_t slot,
			  schema_bytes source)
{
	op_create_in_place(ns, slot, PERSIST_OP_SET_ASIDE, source);
}

void persist_op_end(struct namespace *ns, struct persist_op *s)
{
	struct writing *w = writing_of(ns);
	uint32_t *at = op_bucket(ns, s->number), ref;

	seen_tree_op_ended(ns, s);
	while (op_at(ns, *at) != s)
		at = &op_at(ns, *at)->next;
	ref = *at;
	*at = s->next;
	chain_remove(ns, &w->waiting, ref, LINKS);
	chain_append(ns, &w->unsettled, ref, LINKS);
	s->end_order = ++w->ended;
	notes_drop(ns, note_of_op(s->number));
	seen_op_release(ns, s);
	if (s->kind != PERSIST_OP_MOVE)
		return;
	chain_remove(ns, &w->moves, ref, MOVES);
	w->n_moves--;
	node_of(ns, s->node)->moves_out--;
	/* Earlier moves to that path overlap this one, so they have ended. */
	if (node_of(ns, s->to_node)->move_in == ref)
		node_of(ns, s->to_node)->move_in = 0;
}

/* Replaces a member of the list by `ref`, which is a copy of it. */
static void chain_take_place(struct namespace *ns, struct chain *c,
			     uint32_t ref, size_t at)
{
	const struct list_links *l =
		(const void *)((char *)at_ref(ns, ref) + at);
	struct list_links *before, *behind;

	before =
		l->before ? (void *)((char *)at_ref(ns, l->before) + at) : NULL;
	behind =
		l->behind ? (void *)((char *)at_ref(ns, l->behind) + at) : NULL;
	*(before ? &before->behind : &c->first) = ref;
	*(behind ? &behind->before : &c->last) = ref;
}

/* Replaces the operation by a copy with other paths, whose ref it returns.  The
 * caller updates the path nodes, and frees `old`. */
static uint32_t op_replace(struct namespace *ns, struct persist_op *s,
			   schema_bytes path, schema_bytes to, uint32_t *old)
{
	const uint32_t ref = arena_alloc(
		&ns->arena, sizeof(*s) + path.len + to.len + s->target_len);
	uint32_t *at = op_bucket(ns, s->number);
	struct persist_op *n = op_at(ns, ref);

	memcpy(n, s, offsetof(struct persist_op, bytes));
	memcpy(n->bytes, path.ptr, path.len);
	memcpy(n->bytes + path.len, to.ptr, to.len);
	memcpy(n->bytes + path.len + to.len, s->bytes + s->path_len + s->to_len,
	       s->target_len);
	n->path_len = (uint16_t)path.len;
	n->to_len = (uint16_t)to.len;
	while (op_at(ns, *at) != s)
		at = &op_at(ns, *at)->next;
	*old = *at;
	*at = ref;
	chain_take_place(ns, &writing_of(ns)->waiting, ref, LINKS);
	if (s->kind == PERSIST_OP_MOVE)
		chain_take_place(ns, &writing_of(ns)->moves, ref, MOVES);
	return ref;
}

void persist_op_redirect(struct namespace *ns, struct persist_op *s,
			 schema_bytes to)
{
	uint32_t old;
	const uint32_t ref = op_replace(ns, s, persist_op_path(s), to, &old);
	struct persist_op *n = op_at(ns, ref);

	assert(s->kind == PERSIST_OP_MOVE);
	n->to_node = node_get(ns, n->mount, to);
	node_of(ns, n->to_node)->covers++;
	node_of(ns, n->to_node)->move_in = ref;
	node_of(ns, s->to_node)->covers--;
	if (node_of(ns, s->to_node)->move_in == old)
		node_of(ns, s->to_node)->move_in = 0;
	node_put(ns, s->to_node);
	arena_free(&ns->arena, old, persist_op_size(s));
	seen_op_redirected(ns, n, to);
}

void persist_op_repath(struct namespace *ns, struct persist_op *s,
		       schema_bytes path)
{
	uint32_t old;
	const uint32_t ref = op_replace(ns, s, path, persist_op_to(s), &old);
	struct persist_op *n = op_at(ns, ref);
	const bool moves = s->kind == PERSIST_OP_MOVE;

	n->node = node_get(ns, n->mount, persist_op_path(n));
	node_of(ns, n->node)->covers += persist_op_covers(s);
	node_of(ns, s->node)->covers -= persist_op_covers(s);
	node_of(ns, n->node)->moves_out += moves;
	node_of(ns, s->node)->moves_out -= moves;
	if (moves && node_of(ns, s->to_node)->move_in == old)
		node_of(ns, s->to_node)->move_in = ref;
	node_put(ns, s->node);
	arena_free(&ns->arena, old, persist_op_size(s));
}

static void op_put_nodes(struct namespace *ns, const struct persist_op *s)
{
	node_of(ns, s->node)->covers -= persist_op_covers(s);
	if (s->to_node)
		node_of(ns, s->to_node)->covers--;
	node_put(ns, s->node);
	node_put(ns, s->to_node);
}

/* An attribute change of the root hides no name. */
void persist_op_unhide(struct namespace *ns, struct persist_op *s)
{
	assert(s->end_order);
	if (s->leaves) /* refusals.h needs its paths */
		return;
	op_put_nodes(ns, s);
	s->kind = PERSIST_OP_ATTRS;
	s->node = node_get(ns, s->mount, no_path);
	s->to_node = 0;
}

static void op_free(struct namespace *ns, uint32_t ref)
{
	const struct persist_op *s = op_at(ns, ref);

	if (s->leaves)
		refusals_settle(ns, ref);
	chain_remove(ns, &writing_of(ns)->unsettled, ref, LINKS);
	op_put_nodes(ns, s);
	arena_free(&ns->arena, ref, persist_op_size(s));
}

int settle_apply(struct namespace *ns, const struct settle_record *r)
{
	struct writing *w = writing_of(ns);
	const uint64_t ended = r->ended < w->ended ? r->ended : w->ended;

	while (w->unsettled.first &&
	       op_at(ns, w->unsettled.first)->end_order <= ended)
		op_free(ns, w->unsettled.first);
	if (ended > w->settled)
		w->settled = ended;
	return 0;
}

/* Returns the mount's first pending operation, starting at `ref`. */
static struct persist_op *next_of_mount(const struct namespace *ns,
					uint32_t ref, uint32_t mount)
{
	struct persist_op *s = op_at(ns, ref);

	while (s && s->mount != mount)
		s = op_at(ns, s->links.behind);
	return s;
}

bool persist_ops_of_mount(const struct namespace *ns, uint32_t mount)
{
	return next_of_mount(ns, writing_of(ns)->waiting.first, mount) != NULL;
}

/* The operations count as ended, and are settled like any others. */
void persist_ops_drop_mount(struct namespace *ns, uint32_t mount)
{
	uint32_t ref = writing_of(ns)->waiting.first;
	struct persist_op *s;

	while ((s = next_of_mount(ns, ref, mount))) {
		ref = s->links.behind;
		persist_op_end(ns, s);
	}
}

/* ---- views ---- */

static bool persist_op_view(const struct persist_op *s,
			    struct persist_op_view *out)
{
	if (!s)
		return false;
	*out = (struct persist_op_view){
		.number = s->number,
		.kind = s->kind,
		.mount = s->mount,
		.path = persist_op_path(s),
		.to = persist_op_to(s),
		.id = s->id,
		.ino = s->ino,
		.mode = s->mode,
		.uid = s->uid,
		.gid = s->gid,
		.length = s->length,
		.mtime_ns = s->mtime_ns,
		.target = { s->bytes + s->path_len + s->to_len, s->target_len },
		.orphaned = s->orphaned,
		.staged = staged_view(&s->staged),
		.type = s->type,
		.guarded = s->guarded,
		.journal_only = s->kind == PERSIST_OP_DELETE &&
				s->staged.mark == DELETES_NOTHING,
	};
	return true;
}

bool persist_ops_get(const struct namespace *ns, uint64_t number,
		     struct persist_op_view *out)
{
	return persist_op_view(persist_op_find(ns, number), out);
}

bool persist_ops_store_links(const struct namespace *ns, uint32_t mount)
{
	struct mount_view m;

	return !namespace_mount(ns, mount, &m) &&
	       mount_of(ns, (uint32_t)m.root)->stores_links;
}

bool persist_op_is_first(const struct namespace *ns,
			 const struct persist_op_view *put)
{
	const struct dirty_state *l;
	uint32_t slot;

	l = inode_lookup_ino(ns, put->ino, &slot) ? NULL : dirty_of(ns, slot);
	return l && l->op == put->number && l->first;
}

bool persist_ops_next(const struct namespace *ns, uint64_t after,
		      struct persist_op_view *out)
{
	const struct persist_op *s, *next = NULL;

	if (!ns->image->writing || after >= writing_of(ns)->made)
		return false;
	s = op_at(ns, writing_of(ns)->waiting.first);
	if (!s || s->number > after)
		return persist_op_view(s, out);
	s = persist_op_find(ns, after + 1);
	if (s)
		return persist_op_view(s, out);
	s = persist_op_find(ns, after);
	if (s)
		return persist_op_view(op_at(ns, s->links.behind), out);
	for (s = op_at(ns, writing_of(ns)->waiting.last); s->number > after;
	     s = op_at(ns, s->links.before))
		next = s;
	return persist_op_view(next, out);
}

struct persist_ops_totals persist_ops_totals(const struct namespace *ns)
{
	const struct writing *w;

	if (!ns->image->writing)
		return (struct persist_ops_totals){ 0 };
	w = writing_of(ns);
	return (struct persist_ops_totals){ w->made, w->ended, w->settled };
}
