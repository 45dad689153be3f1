/*
 * The index of pending uploads and moves (holds.h).
 *
 * Each change is in a sorted list of every directory above it, so the earlier
 * changes of a tree are found without a search.  Commits, renames and removals
 * update the index at once.  A sweep finds the effects of other records.
 */

#include <assert.h>
#include <stdlib.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/links/links.h"
#include "master/persist/holds.h"

enum {
	SMALL_BYTES = 1 << 20,
	SMALL_RATIO = 8,
	SMALL_MAX_BYTES = 256 << 20,
	SERIES_MIN = 8,
	/* From this size on, an open log has ATTR_PACED. */
	LOG_BYTES = 16 << 20,
};

uint64_t pending_next_position(struct holds *h)
{
	const uint64_t now = POSITION(persister_wall_ms(h->p));

	h->position = now > h->position ? now : h->position + 1;
	return h->position;
}

unsigned pending_size_class(uint64_t length)
{
	unsigned n = 0;

	while ((length >>= 2) && n < SIZE_CLASSES - 1)
		n++;
	return n;
}

static void unmap(struct map *m, uint64_t key, const void *value)
{
	if (map_get(m, key) == value)
		map_remove(m, key);
}

static bool is_hidden(schema_bytes name)
{
	const char *bytes = name.ptr;

	return name.len && (bytes[0] == '.' || bytes[0] == '_');
}

/* ---- lists ---- */

static void place_insert(struct change_list *l, struct change_place *place)
{
	const uint64_t since = place->change->since;
	struct list *head = &l->places, *after = head->prev;

	if (after != head && change_at(after)->since > since) {
		after = l->inserted == head ? after : l->inserted;
		while (after != head && change_at(after)->since > since)
			after = after->prev;
		while (change_at(after->next)->since <= since)
			after = after->next;
		l->inserted = &place->link;
		l->stuck_sweep = 0;
	}
	place->list = l;
	list_push_front(after, &place->link);
}

unsigned pending_list_of(const struct pending_change *c,
			 const struct pending_tree *t)
{
	if (c->class == CLASS_LARGE)
		return LIST_REST;
	if (t == c->dir)
		return LIST_SMALL;
	return t == pending_scope(c->dir) ? LIST_HIDDEN : LIST_REST;
}

static void change_link(struct pending_change *c)
{
	struct change_place *place;
	struct pending_tree *t;

	assert(!c->places && c->since <= c->at);
	if (c->unlisted)
		return;
	for (t = c->dir; t; t = t->parent)
		c->n_places++;
	place = c->places = mem_array(c->n_places, sizeof(*place));
	for (t = c->dir; t; t = t->parent, place++) {
		if (list_empty(&t->lists[LIST_REST].places) ||
		    c->length > t->largest)
			t->largest = c->length;
		if (t->added_at < c->at)
			t->added_at = c->at;
		place->change = c;
		place_insert(&t->lists[pending_list_of(c, t)], place);
	}
}

static void change_unlink(struct holds *h, struct pending_change *c)
{
	for (; c->n_places; c->n_places--) {
		struct list *link = &c->places[c->n_places - 1].link;
		struct change_list *l = c->places[c->n_places - 1].list;

		if (l->inserted == link)
			l->inserted = link->prev;
		if (l->claimed == link)
			l->claimed = link->prev;
		if (l->stuck_end == link)
			l->stuck_end = link->prev;
		list_remove(link);
	}
	free(c->places);
	c->places = NULL;
	while (!list_empty(&c->waiters))
		waiter_wake(h,
			    list_entry(c->waiters.next, struct waiter, link));
}

struct pending_change *pending_before(const struct pending_tree *t, uint64_t at)
{
	for (unsigned i = 0; i < LISTS; i++) {
		const struct list *head = &t->lists[i].places;

		if (!list_empty(head) && change_at(head->next)->since < at)
			return change_at(head->next);
	}
	return NULL;
}

/* ---- trees ---- */

void pending_tree_put(struct holds *h, struct pending_tree *t)
{
	struct pending_tree *parent;

	for (; t && !--t->refs; t = parent) {
		assert(!pending_before(t, UINT64_MAX));
		assert(!t->removals && list_empty(&t->pinning));
		parent = t->parent;
		unmap(&h->trees, (uint32_t)t->ino, t);
		free(t);
	}
}

/* Takes over the reference to `parent`. */
static void tree_set_parent(struct holds *h, struct pending_tree *t,
			    struct pending_tree *parent, bool hidden)
{
	struct pending_tree *old = t->parent;
	struct pending_change *c;
	struct list moved, *link;

	list_init(&moved);
	while ((old != parent || hidden != t->hidden) &&
	       (c = pending_before(t, UINT64_MAX))) {
		change_unlink(h, c);
		list_remove(&c->link);
		list_push_back(&moved, &c->link);
	}
	t->parent = parent;
	t->hidden = hidden;
	while ((link = list_pop_front(&moved))) {
		list_push_back(&h->changes, link);
		change_link(list_entry(link, struct pending_change, link));
	}
	pending_tree_put(h, old);
}

/* Returns the tree of an existing directory, with a reference.  Also follows
 * renames of it and of its ancestors. */
static struct pending_tree *tree_get(struct holds *h, uint64_t id)
{
	struct pending_tree *t = map_get(&h->trees, (uint32_t)id);
	struct inode_view v;
	const int rv = namespace_get(persister_tree(h->p), id, &v);

	assert(!rv && v.mount);
	if (!t || t->ino != v.ino) {
		t = mem_alloc(sizeof(*t));
		t->ino = v.ino;
		list_init(&t->pinning);
		for (struct change_list *l = t->lists; l < t->lists + LISTS;
		     l++) {
			list_init(&l->places);
			l->inserted = l->claimed = l->stuck_end = &l->places;
		}
		map_put(&h->trees, (uint32_t)id, t);
	}
	t->refs++;
	tree_set_parent(h, t, v.is_mount_point ? NULL : tree_get(h, v.parent),
			is_hidden(v.name));
	return t;
}

struct pending_tree *pending_tree_above(struct holds *h, uint32_t mount,
					schema_bytes path)
{
	const struct namespace *ns = persister_tree(h->p);
	struct inode_view v;
	struct mount_view m;
	const int rv = namespace_mount(ns, mount, &m);
	const char *name;
	size_t at = 0, len;
	uint64_t dir;

	assert(!rv);
	for (dir = m.root;
	     (name = path_component(path.ptr, path.len, &at, &len));
	     dir = v.id) {
		at += len;
		if (at == path.len || namespace_child(ns, dir, name, len, &v) ||
		    !S_ISDIR(v.mode) || v.is_mount_point)
			break;
	}
	return tree_get(h, dir);
}

struct pending_tree *pending_scope(struct pending_tree *t)
{
	while (t->hidden && t->parent)
		t = t->parent;
	return t;
}

/* ---- names ---- */

/* Files are similar if they have the same extension, and agree in being
 * numbered, hidden and empty. */
static uint64_t shape_of(const struct pending_change *c, schema_bytes name)
{
	const unsigned char *bytes = name.ptr;
	uint8_t shape[] = { 0, false, is_hidden(name), !c->length };
	unsigned extension = 0;

	for (size_t i = 0; i < name.len; i++) {
		if (bytes[i] >= '0' && bytes[i] <= '9')
			shape[1] = true;
		else if (bytes[i] == '.')
			extension = 1;
		else if (extension)
			extension = extension * 33 + bytes[i];
	}
	/* Random extensions must form a series too. */
	shape[0] = (uint8_t)(extension % 31);
	return XXH3_64bits_withSeed(shape, sizeof(shape),
				    c->dir->ino ^ c->former_dir);
}

bool pending_is_series(struct holds *h, struct pending_change *c)
{
	const uint64_t *similar = map_get(&h->shapes, c->shape);

	if (c->class == CLASS_SMALL && *similar >= SERIES_MIN)
		c->class = CLASS_SERIES;
	/* The last file of a directory may be a marker, whatever its name. */
	return c->class == CLASS_SERIES && c->places &&
	       c->places->link.next != &c->places->list->places;
}

static bool is_small(const struct pending_change *c, schema_bytes name)
{
	const struct pending_tree *t = pending_scope(c->dir);

	if (c->length < SMALL_BYTES || c->state == CHANGE_MOVE)
		return true;
	return c->length < SMALL_MAX_BYTES &&
	       (is_hidden(name) || (!list_empty(&t->lists[LIST_REST].places) &&
				    c->length < t->largest / SMALL_RATIO));
}

static void change_leave_name(struct holds *h, struct pending_change *c)
{
	uint64_t *similar = map_get(&h->shapes, c->shape);

	if (!c->dir)
		return;
	change_unlink(h, c);
	unmap(&h->by_name, c->name, c);
	unmap(&h->former, c->name, c);
	if (!--*similar)
		free(map_remove(&h->shapes, c->shape));
	pending_tree_put(h, c->dir);
}

/* Takes over the reference to `dir`. */
static void change_set_name(struct holds *h, struct pending_change *c,
			    struct pending_tree *dir, schema_bytes name)
{
	uint64_t *similar;

	change_leave_name(h, c);
	c->dir = dir;
	c->name = XXH3_64bits_withSeed(name.ptr, name.len, dir->ino);
	c->shape = shape_of(c, name);
	similar = map_get(&h->shapes, c->shape);
	if (!similar) {
		similar = mem_alloc(sizeof(*similar));
		map_put(&h->shapes, c->shape, similar);
	}
	++*similar;
	c->class = !is_small(c, name)      ? CLASS_LARGE
		   : *similar < SERIES_MIN ? CLASS_SMALL
					   : CLASS_SERIES;
	change_link(c);
}

/* ---- the end of a change ---- */

void pending_free(struct holds *h, struct pending_change *c)
{
	if (c->op)
		c->op->hold.change = NULL;
	change_leave_name(h, c);
	unmap(&h->by_entry, (uint32_t)c->ino, c);
	list_remove(&c->link);
	h->n_changes--;
	free(c);
}

/* The job has given up the file for something that it wrote in the meantime.
 * So removals wait for that instead, and outdated pointers are not stored.  A
 * pointer that stayed in use after the removal does not refer to the file. */
static void note_vanished(struct holds *h, struct pending_change *c)
{
	const bool lost = stranded_lost_at(h, c);

	for (struct pending_tree *t = c->dir; t; t = t->parent) {
		struct removal_group *g = t->removals;

		if (t->vanished_at < c->gone_at)
			t->vanished_at = c->gone_at;
		if (g && c->since < g->cut && g->cut < c->gone_at) {
			/* Its successor may have vanished already. */
			g->cut = t->vanished_at;
			waiter_wake(h, &g->waiter);
		}
		for (struct list *l = t->pinning.next; l != &t->pinning;
		     l = l->next) {
			struct op_hold *o = list_entry(l, struct op_hold, link);

			if (c->since < o->successors_before)
				o->successors_before = t->vanished_at;
			if (o->change->at <= c->since ||
			    o->change->at >= c->gone_at)
				continue;
			if (lost)
				o->successors_before = t->vanished_at;
			if (o->change->gone_at &&
			    o->change->outlived < c->gone_at) {
				o->abandons = true;
				waiter_wake(h, &o->waiter);
			}
		}
	}
}

void pending_drop(struct holds *h, struct pending_change *c)
{
	struct pending_change *next = map_get(&h->by_name, c->name);

	assert(c->gone_at && next != c);
	if (c->op)
		hold_abandon(c->op);
	if (next && !c->unlisted && c->since < next->since) {
		/* This also leaves the lists' `inserted` at the right place. */
		change_unlink(h, next);
		for (unsigned i = 0; i < c->n_places; i++)
			c->places[i].list->inserted = &c->places[i].link;
		next->since = c->since;
		next->unlisted &= !c->length;
		next->leads_until = c->state == CHANGE_TOMBSTONE
					    ? c->lost_at
					    : c->leads_until;
		change_link(next);
		/* A name whose file is replaced all the time is never quiet. */
		if (next->at - next->since >= POSITION(CLAIM_LATEST_MS))
			number_add(&h->claims, next->ino);
	} else if (!next && !c->unlisted) {
		note_vanished(h, c);
	}
	pending_free(h, c);
}

/* Whether the entry of the change's operation still exists. */
static bool entry_exists(const struct holds *h, const struct pending_change *c)
{
	const struct namespace *ns = persister_tree(h->p);
	struct persist_op_view op;
	struct inode_view v;

	return c->op && persist_ops_get(ns, c->op->number, &op) &&
	       !namespace_get_ino(ns, op.ino, &v);
}

/* Handles a change that is no longer the current version of its entry.  Of the
 * replaced versions of a name, one at a time is stored. */
static void change_retire(struct holds *h, struct pending_change *c)
{
	const bool lost = !c->unlisted && stranded_lost_at(h, c);
	bool replaced;

	assert(c->state == CHANGE_CURRENT);
	unmap(&h->by_entry, (uint32_t)c->ino, c);
	unmap(&h->by_name, c->name, c);
	replaced = map_get(&h->by_name, c->name) || entry_exists(h, c);
	c->gone_at = pending_next_position(h);
	c->outlived = pending_scope(c->dir)->added_at;
	c->state = lost       ? CHANGE_TOMBSTONE
		   : replaced ? CHANGE_REPLACED
			      : CHANGE_REMOVED;
	if (lost && !replaced) {
		if (c->op) {
			hold_abandon(c->op);
			c->op->hold.change = NULL;
			c->op = NULL;
		}
		map_put(&h->former, c->name, c);
		h->next_sweep_ms = 0;
		return;
	}
	if (replaced && !map_get(&h->former, c->name)) {
		map_put(&h->former, c->name, c);
		c->finishes = true;
	}
	c->finishes |= entry_exists(h, c) && !c->op->hold.held;
	if (!holds_need(h, c))
		pending_drop(h, c);
}

/* ---- entries ---- */

static struct pending_change *change_new(struct holds *h, uint64_t ino,
					 uint64_t id, uint64_t length)
{
	struct pending_change *c = mem_alloc(sizeof(*c));

	c->ino = ino;
	c->id = id;
	c->length = length;
	c->since = c->at = pending_next_position(h);
	list_init(&c->waiters);
	list_push_back(&h->changes, &c->link);
	h->n_changes++;
	return c;
}

static void change_set_workers(struct pending_change *c,
			       const struct staged *staged)
{
	c->n_workers = staged->draft ? (int)staged->workers.n : -1;
	for (int i = 0; i < c->n_workers; i++)
		c->workers[i] = staged->workers.at[i];
}

/* Estimates the positions of a change from an earlier term.  An entry that was
 * queued again after its last change had its upload abandoned then. */
static void change_backdate(struct holds *h, struct pending_change *c,
			    const struct backlog_view *b,
			    const struct inode_view *v)
{
	const uint64_t ms = v->ctime_ns / 1000000;
	const uint64_t at = POSITION(ms) + b->changed % POSITION(1);

	c->at = at < h->began_at ? at : h->began_at;
	c->since = b->since_ms < ms && POSITION(b->since_ms) < c->at
			   ? POSITION(b->since_ms)
			   : c->at;
	if (b->backlog != BACKLOG_CLAIMED)
		c->lost_at = POSITION(b->since_ms > ms ? b->since_ms + 1
						       : ms + CLAIM_LATEST_MS);
}

static bool awaits_upload(const struct holds *h, uint64_t ino,
			  struct backlog_view *b, struct inode_view *v)
{
	const struct namespace *ns = persister_tree(h->p);

	return backlog_get(ns, ino, b) && b->needs_put &&
	       !namespace_get_ino(ns, ino, v) && v->mount &&
	       !S_ISDIR(v->mode) && !(v->flags & ATTR_PACED) &&
	       (b->hold_reason == HELD_REFUSED ||
		(b->hold_reason != HELD_UNCOMMITTED &&
		 b->type != WRITE_MUST_CACHE));
}

static struct pending_change *change_of_entry(struct holds *h,
					      const struct backlog_view *b,
					      const struct inode_view *v)
{
	struct pending_change *c = change_new(h, v->ino, v->id, v->length);

	/* The writer of a write-through file waits for the storage itself. */
	c->unlisted = ((v->flags & ATTR_GROWING) && v->length < LOG_BYTES) ||
		      (b->type != WRITE_ASYNC_THROUGH && S_ISREG(v->mode) &&
		       v->length < SMALL_BYTES);
	if (!h->indexed && POSITION(v->ctime_ns / 1000000) < h->began_at)
		change_backdate(h, c, b, v);
	map_put(&h->by_entry, (uint32_t)c->ino, c);
	return c;
}

/* A rename publishes a file, so it counts as a commit if no move follows.  The
 * rename of a refused file only repairs its name. */
static void change_follow_name(struct holds *h, struct pending_change *c,
			       const struct inode_view *v)
{
	struct pending_tree *dir = tree_get(h, v->parent);
	struct pending_change *former;

	if (dir == c->dir &&
	    c->name ==
		    XXH3_64bits_withSeed(v->name.ptr, v->name.len, dir->ino)) {
		pending_tree_put(h, dir);
		return;
	}
	if (c->dir && !c->was_refused && !entry_exists(h, c))
		c->at = pending_next_position(h);
	change_set_name(h, c, dir, v->name);
	map_put(&h->by_name, c->name, c);
	former = map_get(&h->former, c->name);
	if (former && former->state == CHANGE_TOMBSTONE)
		pending_drop(h, former);
	for (; dir && !c->unlisted; dir = dir->parent)
		for (unsigned i = pending_size_class(c->length) + 1;
		     i-- && dir->committed_at[i] < c->since;)
			dir->committed_at[i] = c->since;
}

/* With `renew`, the entry gets a new change even if it has the same version. */
static struct pending_change *entry_update(struct holds *h, uint64_t ino,
					   bool renew)
{
	struct pending_change *old = map_get(&h->by_entry, (uint32_t)ino);
	struct pending_change *c = NULL;
	struct backlog_view b;
	struct inode_view v;

	if (awaits_upload(h, ino, &b, &v)) {
		old = map_get(&h->by_entry, (uint32_t)v.ino);
		c = old && old->id == v.id && !renew
			    ? old
			    : change_of_entry(h, &b, &v);
		c->refused = b.hold_reason == HELD_REFUSED;
		c->was_refused |= c->refused;
		change_set_workers(c, &v.staged);
		change_follow_name(h, c, &v);
		stranded_lost_at(h, c);
	} else if (old && old->ino != ino) {
		entry_update(h, old->ino, false);
		return NULL;
	}
	if (old && old != c)
		change_retire(h, old);
	return c;
}

struct pending_change *pending_update(struct holds *h, uint64_t ino)
{
	return entry_update(h, ino, false);
}

static void inherit_entry(void *h, const struct backlog_view *b,
			  const struct inode_view *v ATTR_UNUSED)
{
	pending_update(h, b->ino);
}

void pending_inherit(struct holds *h)
{
	h->indexed =
		backlog_walk(&h->walk, persister_tree(h->p), inherit_entry, h);
}

static void update_below(struct holds *h, const struct pending_tree *t)
{
	struct number_list inos = { 0 };

	for (const struct change_list *l = t->lists; l < t->lists + LISTS; l++)
		for (struct list *at = l->places.next; at != &l->places;
		     at = at->next)
			number_add(&inos, change_at(at)->ino);
	for (size_t i = 0; i < inos.n; i++)
		pending_update(h, inos.at[i]);
	free(inos.at);
}

static void op_restaged(struct persister *p, const struct restage_record *r)
{
	const struct scheduled_op *s = map_get(&p->ops, r->op);
	struct persist_op_view v;

	if (s && s->hold.change &&
	    persist_ops_get(persister_tree(p), r->op, &v))
		change_set_workers(s->hold.change, &v.staged);
}

void holds_applied(struct persister *p, const struct journal_record *r,
		   const struct namespace_result *res)
{
	const struct namespace *ns = persister_tree(p);
	struct holds *h = p->holds;
	const struct pending_tree *t = map_get(&h->trees, (uint32_t)res->id);
	struct inode_view v;

	if (r->type == JOURNAL_restage && r->restage.op) {
		op_restaged(p, &r->restage);
		return;
	}
	if (r->type != JOURNAL_create && r->type != JOURNAL_commit &&
	    r->type != JOURNAL_rename && r->type != JOURNAL_remove &&
	    r->type != JOURNAL_link && r->type != JOURNAL_restage)
		return;
	if (namespace_get(ns, res->id, &v)) {
		if (t)
			update_below(h, t);
		pending_update(h, res->id);
	} else if (!S_ISDIR(v.mode)) {
		do
			pending_update(h, v.ino);
		while (!namespace_next_link(ns, v.id, &v));
	} else if (t && v.mount) {
		pending_tree_put(h, tree_get(h, v.id));
	}
	if (res->ended && r->type == JOURNAL_rename)
		pending_update(h, res->ended->id);
}

/* ---- operations ---- */

static schema_bytes last_name(schema_bytes path)
{
	const char *bytes = path.ptr;
	size_t at = path.len;

	while (at && bytes[at - 1] != '/')
		at--;
	return (schema_bytes){ bytes + at, path.len - at };
}

/* The previous leader may have pinned the upload of a removed file.  Returns
 * NULL if the file or another of its name exists. */
static struct pending_change *change_of_removed(struct holds *h,
						const struct persist_op_view *v)
{
	const struct namespace *ns = persister_tree(h->p);
	const schema_bytes name = last_name(v->path);
	const uint64_t at = POSITION(v->mtime_ns / 1000000) + SIZE_CLASSES -
			    pending_size_class(v->length);
	struct pending_tree *dir = pending_tree_above(h, v->mount, v->path);
	struct pending_change *c;
	struct inode_view now;

	if (!namespace_get_ino(ns, v->ino, &now) || at >= h->began_at ||
	    namespace_get_ino(ns, dir->ino, &now) ||
	    !namespace_child(ns, now.id, name.ptr, name.len, &now)) {
		pending_tree_put(h, dir);
		return NULL;
	}
	c = change_new(h, v->ino, v->id, v->length);
	c->state = CHANGE_REMOVED;
	c->since = c->at = at;
	c->gone_at = h->began_at;
	c->former_dir = XXH3_64bits(v->path.ptr, v->path.len - name.len);
	change_set_workers(c, &v->staged);
	change_set_name(h, c, dir, name);
	return c;
}

static struct pending_change *change_of_move(struct holds *h,
					     const struct persist_op_view *v,
					     bool inherited)
{
	struct pending_change *c = change_new(h, v->ino, v->id, v->length);
	struct inode_view now;

	c->state = CHANGE_MOVE;
	c->n_workers = -1;
	if (inherited) {
		/* Later changes in a directory have raised its ctime. */
		c->since = c->at = v->number;
		if (!namespace_get_ino(persister_tree(h->p), v->ino, &now))
			c->at += POSITION(now.ctime_ns / 1000000);
		if (S_ISDIR(v->mode))
			c->leads_until = c->at;
		else
			c->since = c->at;
	}
	change_set_name(h, c, pending_tree_above(h, v->mount, v->to),
			last_name(v->to));
	return c;
}

void pending_add_op(struct holds *h, struct scheduled_op *s,
		    const struct persist_op_view *v, bool inherited)
{
	struct pending_change *c = v->kind == PERSIST_OP_MOVE
					   ? change_of_move(h, v, inherited)
					   : pending_update(h, v->ino);

	if (!c && inherited && S_ISREG(v->mode) && !s->order.blocked)
		c = change_of_removed(h, v);
	if (!c)
		return;
	if (c->id != v->id) {
		/* The files that this older version refers to may be gone. */
		s->hold.abandons = c->class != CLASS_LARGE;
		return;
	}
	if (c->op)
		c = entry_update(h, v->ino, true);
	assert(c && !c->op);
	c->op = s;
	s->hold.change = c;
}

void pending_end_op(struct holds *h, struct scheduled_op *s)
{
	struct pending_change *c = s->hold.change;

	if (c) {
		assert(c->op == s);
		c->op = NULL;
		s->hold.change = NULL;
		if (c->state == CHANGE_MOVE ||
		    (s->has_end && s->end.result == PERSIST_OP_DONE))
			pending_free(h, c);
		else if (c->gone_at)
			pending_drop(h, c);
	}
	if (s->kind == PERSIST_OP_PUT)
		pending_update(h, s->ino);
}
