/*
 * The relations between steps (steps.h).
 *
 * Each change leaves a mark of its step on its writer, and on every directory
 * above it.  All relations derive from the marks that share a node, so they
 * stay right when steps merge:
 *
 * - Open steps merge if they change the same directory, or fill the same new
 *   one.  Different writers in its subdirectories stay apart until somebody
 *   changes, renames or removes that directory itself.
 * - A removal, replacement or rename also merges the open steps of its writer,
 *   and follows the writer's other steps.
 * - Such a change, or a small file, follows all earlier uploads below its
 *   directory.  That merges nothing.
 */

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/transition.h"
#include "master/persist/steps/step_graph.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

static const unsigned step_transitions[] = {
	[STEP_OPEN] = TO(STEP_OPEN) | TO(STEP_STAGING) | TO(STEP_STRANDED),
	[STEP_STAGING] = TO(STEP_OPEN) | TO(STEP_PUBLISHING),
	[STEP_PUBLISHING] = TO(STEP_OPEN),
	[STEP_STRANDED] = TO(STEP_OPEN),
};

static void keep_min(uint64_t *value, uint64_t other)
{
	if (other < *value)
		*value = other;
}

static void keep_max(uint64_t *value, uint64_t other)
{
	if (other > *value)
		*value = other;
}

void pointer_add(struct pointer_list *l, void *pointer)
{
	if (l->n == l->capacity) {
		l->capacity = l->capacity ? 2 * l->capacity : 8;
		l->at = mem_resize(l->at, l->capacity, sizeof(*l->at));
	}
	l->at[l->n++] = pointer;
}

uint64_t steps_position(const struct steps *all)
{
	struct namespace_totals totals;

	namespace_totals(steps_tree(all), &totals);
	return totals.applied;
}

uint64_t steps_count_stranded(const struct persister *p)
{
	return p->steps->n_stranded;
}

/* ---- nodes and marks ---- */

static uint64_t key_of(uint64_t a, uint64_t b)
{
	const uint64_t pair[] = { a, b };

	return XXH3_64bits(pair, sizeof(pair));
}

static uint64_t writer_key(const struct step *s, uint64_t writer)
{
	return key_of((uint64_t)s->mount << 32 | NODE_WRITER, writer);
}

struct step_node *node_of_dir(const struct steps *all, uint64_t dir)
{
	return map_get(&all->nodes, key_of(NODE_DIRECTORY, dir));
}

struct step_node *node_of_writer(const struct step *s, uint64_t writer)
{
	return map_get(&s->all->nodes, writer_key(s, writer));
}

/* The caller must give a new node a mark. */
static struct step_node *node_get(struct steps *all, enum node_kind kind,
				  uint64_t key)
{
	struct step_node *n = map_get(&all->nodes, key);

	if (n)
		return n;
	n = mem_alloc(sizeof(*n));
	n->key = key;
	n->kind = kind;
	for (unsigned i = 0; i < MARK_LISTS; i++)
		list_init(&n->marks[i]);
	list_init(&n->followers);
	map_put(&all->nodes, key, n);
	return n;
}

static bool step_is_joinable(const struct step *s)
{
	return s->state == STEP_OPEN && !s->is_closed;
}

/* Puts the mark into the right lists of its node. */
static void mark_link(struct step_mark *m)
{
	const bool stranded = m->step->state == STEP_STRANDED;
	struct list *list =
		&m->node->marks[stranded                    ? MARKS_STRANDED
				: step_is_joinable(m->step) ? MARKS_JOINABLE
							    : MARKS_OTHER];

	list_remove(&m->node_link);
	list_remove(&m->follower_link);
	if (m->first == NO_POSITION)
		list_push_back(list, &m->node_link);
	else
		list_push_front(list, &m->node_link);
	if (!stranded && (m->follows_at || m->is_direct))
		list_push_back(&m->node->followers, &m->follower_link);
}

struct step_mark *mark_find(const struct step *s, const struct step_node *n)
{
	return n ? map_get(&s->all->marks, key_of(s->id, n->key)) : NULL;
}

struct step_mark *mark_of_dir(const struct step *s, uint64_t dir)
{
	return mark_find(s, node_of_dir(s->all, dir));
}

struct step_mark *mark_get(struct step *s, struct step_node *n)
{
	struct step_mark *m = mark_find(s, n);

	if (m)
		return m;
	m = mem_alloc(sizeof(*m));
	m->step = s;
	m->node = n;
	m->first = NO_POSITION;
	m->began_ms = m->last_ms = steps_now_ms(s->all);
	list_init(&m->node_link);
	list_init(&m->follower_link);
	list_init(&m->unit_link);
	list_push_back(&s->marks, &m->step_link);
	map_put(&s->all->marks, key_of(s->id, n->key), m);
	s->n_marks++;
	n->n_marks++;
	mark_link(m);
	return m;
}

static void mark_free(struct step_mark *m)
{
	struct steps *all = m->step->all;

	list_remove(&m->step_link);
	list_remove(&m->node_link);
	list_remove(&m->follower_link);
	list_remove(&m->unit_link);
	map_remove(&all->marks, key_of(m->step->id, m->node->key));
	if (!--m->node->n_marks)
		free(map_remove(&all->nodes, m->node->key));
	free(m);
}

static void mark_set_filling(struct step_mark *m)
{
	if (list_empty(&m->unit_link))
		list_push_back(&m->step->units, &m->unit_link);
}

static void mark_absorb(struct step *s, const struct step_mark *from)
{
	const bool is_new = !mark_find(s, from->node);
	struct step_mark *m = mark_get(s, from->node);

	if (is_new)
		m->last_ms = from->last_ms;
	keep_min(&m->first, from->first);
	keep_max(&m->follows_at, from->follows_at);
	keep_min(&m->began_ms, from->began_ms);
	keep_max(&m->last_ms, from->last_ms);
	m->files += from->files;
	m->small_files += from->small_files;
	m->is_direct |= from->is_direct;
	m->takes |= from->takes;
	m->has_uploads |= from->has_uploads;
	m->has_data |= from->has_data;
	m->is_unit |= from->is_unit;
	m->is_partial |= from->is_partial;
	if (!list_empty(&from->unit_link))
		mark_set_filling(m);
	mark_link(m);
}

/* ---- steps ---- */

struct step *step_new(struct steps *all, uint32_t mount)
{
	struct step *s = mem_alloc(sizeof(*s));

	s->all = all;
	s->id = ++all->last_id;
	s->mount = mount;
	s->began_ms = steps_now_ms(all);
	for (unsigned i = 0; i < CHANGE_STATES; i++)
		list_init(&s->changes[i]);
	list_init(&s->marks);
	list_init(&s->units);
	list_push_back(&all->waiting, &s->link);
	return s;
}

void step_queue(struct step *s, struct list *list)
{
	list_remove(&s->link);
	list_push_back(list, &s->link);
}

void step_wake(struct step *s)
{
	if (s->cut_at)
		return;
	step_queue(s, &s->all->woken);
	persister_wake(s->all->p);
}

void step_free(struct step *s)
{
	assert(!s->n_changes && s != s->all->current);
	FOR_EACH_MARK (m, s)
		mark_free(m);
	list_remove(&s->link);
	free(s);
}

void step_set_state(struct step *s, enum step_state state, bool is_closed)
{
	static const char *const names[] = { "open", "staging", "publishing",
					     "stranded" };

	ASSERT_TRANSITION(step_transitions, s->state, state);
	log_debug("write-back step", "id=%" PRIx64 " state=%s changes=%zu",
		  s->id, names[state], s->n_changes);
	if (s->state == STEP_STRANDED)
		FOR_EACH_CHANGE (c, s, CHANGE_HELD)
			s->all->n_stranded -= c->kind != KIND_DIRECTORY;
	s->state = state;
	s->is_closed = is_closed;
	FOR_EACH_MARK (m, s)
		mark_link(m);
}

static bool change_is_stranded(const struct step_change *c)
{
	return c->step->state == STEP_STRANDED && c->state == CHANGE_HELD &&
	       c->kind != KIND_DIRECTORY;
}

void change_move(struct step_change *c, struct step *s, enum change_state state)
{
	if (c->step) {
		c->step->n_changes--;
		c->step->all->n_stranded -= change_is_stranded(c);
	}
	list_remove(&c->link);
	c->step = s;
	c->state = state;
	if (!s)
		return;
	list_push_back(&s->changes[state], &c->link);
	s->n_changes++;
	s->all->n_stranded += change_is_stranded(c);
}

static void step_absorb(struct step *s, struct step *from)
{
	for (unsigned i = 0; i < CHANGE_STATES; i++)
		FOR_EACH_CHANGE (c, from, i)
			change_move(c, s, c->state);
	FOR_EACH_MARK (m, from)
		mark_absorb(s, m);
	s->destroys |= from->destroys;
	s->has_new_priority |= from->awaited || (s->awaited && from->n_marks);
	s->awaited |= from->awaited;
	s->urgent |= from->urgent;
	s->has_loss |= from->has_loss;
	s->has_waited |= from->has_waited;
	s->small_files += from->small_files;
	keep_max(&s->destroyed_ms, from->destroyed_ms);
	keep_max(&s->filling_ms, from->filling_ms);
	keep_min(&s->began_ms, from->began_ms);
	keep_max(&s->last_ms, from->last_ms);
	keep_max(&s->advanced_ms, from->advanced_ms);
	keep_max(&s->noted_by, from->noted_by);
	if (!s->due_ms)
		s->due_ms = from->due_ms;
	if (from->cut_at) {
		keep_max(&s->cut_at, from->cut_at);
		list_remove(&s->link);
		list_push_back(&from->link, &s->link);
	}
	if (s->all->current == from)
		s->all->current = s;
	step_free(from);
}

struct step *step_merge(struct step *a, struct step *b)
{
	if (!a || !b || a == b)
		return a ? a : b;
	assert(a->state == STEP_OPEN && b->state == STEP_OPEN);
	assert(a->mount == b->mount);
	if (a->n_changes + a->n_marks < b->n_changes + b->n_marks)
		return step_merge(b, a);
	if (a->is_closed && !b->is_closed)
		step_set_state(a, STEP_OPEN, false);
	step_absorb(a, b);
	return a;
}

/* ---- marking ---- */

uint64_t dir_parent(const struct steps *all, uint64_t dir)
{
	struct inode_view v;

	return namespace_get(steps_tree(all), dir, &v) || v.is_mount_point ||
			       !v.mount
		       ? 0
		       : v.parent;
}

uint64_t dir_scope(const struct steps *all, uint64_t dir)
{
	struct inode_view v;

	while (!namespace_get(steps_tree(all), dir, &v) && !v.is_mount_point &&
	       name_is_hidden(v.name))
		dir = v.parent;
	return dir;
}

uint64_t step_unit_above(const struct step *s, uint64_t dir)
{
	uint64_t unit = 0;

	for (; dir; dir = dir_parent(s->all, dir)) {
		const struct step_mark *m = mark_of_dir(s, dir);

		if (m && m->is_unit && m->node->is_new)
			unit = dir;
	}
	return unit;
}

/* A new directory, or an uncommitted file, only shows that a job is active. */
static bool change_counts(const struct step_change *c)
{
	return c->kind != KIND_DIRECTORY && c->state != CHANGE_WRITING;
}

static void mark_add(struct step_mark *m, const struct step_change *c,
		     bool follows)
{
	if (change_counts(c) && !c->is_through)
		keep_min(&m->first, c->since);
	if (follows)
		keep_max(&m->follows_at, c->at);
	mark_link(m);
}

static struct step_mark *dir_mark_get(struct step *s, uint64_t dir)
{
	struct step_node *n =
		node_get(s->all, NODE_DIRECTORY, key_of(NODE_DIRECTORY, dir));

	if (!n->n_marks)
		n->is_new = persist_ops_dir_is_new(steps_tree(s->all), dir);
	return mark_get(s, n);
}

static void mark_add_activity(struct step_mark *m)
{
	struct step *s = m->step;

	m->is_unit |=
		step_is_joinable(s) && m->node->is_new && !m->node->was_cut;
	if (!m->is_unit)
		return;
	m->last_ms = steps_now_ms(s->all);
	mark_set_filling(m);
}

void step_mark(struct step *s, const struct step_change *c)
{
	const bool counts = change_counts(c);
	const bool is_file = counts && c->kind == KIND_FILE;
	const uint64_t scope = dir_scope(s->all, c->dir);
	struct steps *all = s->all;

	s->placed++;
	s->small_files += is_file && c->is_small;
	for (uint64_t dir = c->dir; dir; dir = dir_parent(all, dir)) {
		struct step_mark *m = dir_mark_get(s, dir);

		m->placed++;
		m->files += is_file;
		m->small_files += is_file && c->is_small;
		m->is_direct |= dir == c->dir && c->kind != KIND_DIRECTORY;
		m->has_uploads |= counts && c->kind != KIND_REMOVAL;
		m->has_data |= counts && (dir != c->dir || !c->is_small);
		keep_max(&m->node->largest, is_file ? c->length : 0);
		mark_add_activity(m);
		mark_add(m, c,
			 counts && dir == scope &&
				 (c->is_small || c->destroys));
	}
	mark_add(mark_get(s,
			  node_get(all, NODE_WRITER, writer_key(s, c->writer))),
		 c, c->destroys || c->is_renamed);
	if (c->destroys && node_of_writer(s, WRITER_UNKNOWN)) {
		struct step_mark *m =
			mark_get(s, node_of_writer(s, WRITER_UNKNOWN));

		keep_max(&m->follows_at, c->at);
		mark_link(m);
	}
	s->destroys |= c->destroys;
}

void change_each_overlap(const struct step_change *c, uint64_t key,
			 order_fn each, void *owner)
{
	const struct persister *p = c->step->all->p;
	char path[PERSIST_PATH];
	struct persist_op_view op = { .path = { path, 0 } };
	struct inode_view v;
	ssize_t len;

	if (c->op && !persist_ops_get(persister_tree(p), c->op->number, &op))
		return;
	if (!c->op) {
		if (namespace_get_ino(persister_tree(p), c->ino, &v) ||
		    (len = namespace_ufs_path(persister_tree(p), v.id, path,
					      sizeof(path))) < 0)
			return;
		op.path.len = (size_t)len;
	}
	order_each_once(&p->order, key, c->step->mount, op.path, each, owner);
	if (op.to.len)
		order_each_once(&p->order, key, c->step->mount, op.to, each,
				owner);
}

/* ---- merging ---- */

void step_collect(struct step *s, struct pointer_list *out)
{
	if (s->visit != s->all->visits)
		pointer_add(out, s);
	s->visit = s->all->visits;
}

struct step *step_merge_list(struct step *s, struct pointer_list *others)
{
	for (size_t i = 0; i < others->n; i++)
		s = step_merge(s, others->at[i]);
	free(others->at);
	return s;
}

static void collect_in_dir(const struct step_node *n,
			   const struct step_node *writer, bool is_direct,
			   struct pointer_list *out)
{
	if (n->is_new && !n->was_cut) {
		FOR_EACH (struct step_mark, m, &n->marks[MARKS_JOINABLE],
			  node_link)
			if (is_direct || m->is_direct ||
			    mark_find(m->step, writer))
				step_collect(m->step, out);
	} else if (is_direct) {
		FOR_EACH (struct step_mark, m, &n->followers, follower_link)
			if (m->is_direct && step_is_joinable(m->step))
				step_collect(m->step, out);
	}
}

struct step *step_join(struct step *s, const struct step_change *c)
{
	const struct step_node *writer = node_of_writer(s, c->writer), *n;
	struct pointer_list others = { 0 };

	s->visit = ++s->all->visits;
	for (uint64_t dir = c->dir; dir; dir = dir_parent(s->all, dir))
		if ((n = node_of_dir(s->all, dir)))
			collect_in_dir(n, writer,
				       dir == c->dir &&
					       c->kind != KIND_DIRECTORY,
				       &others);
	if (writer &&
	    (c->destroys || c->is_renamed || c->writer == WRITER_UNKNOWN))
		FOR_EACH (struct step_mark, m, &writer->marks[MARKS_JOINABLE],
			  node_link)
			step_collect(m->step, &others);
	return step_merge_list(s, &others);
}

struct step *step_take_dir(struct step *s, uint64_t dir)
{
	struct step_node *n = node_of_dir(s->all, dir);
	struct pointer_list others = { 0 };
	struct step_mark *own;

	if (!n)
		return s;
	s->visit = ++s->all->visits;
	for (unsigned i = 0; i < MARKS_STRANDED; i++)
		FOR_EACH (struct step_mark, m, &n->marks[i], node_link)
			if (m->step->state == STEP_OPEN)
				step_collect(m->step, &others);
	s = step_merge_list(s, &others);
	own = mark_get(s, n);
	own->takes = true;
	own->follows_at = steps_position(s->all);
	list_remove(&own->unit_link);
	mark_link(own);
	return s;
}

/* ---- following ---- */

void step_follow(struct step *later, struct step *earlier)
{
	struct step_node *n =
		node_get(later->all, NODE_STEP, key_of(NODE_STEP, earlier->id));
	struct step_mark *m = mark_get(earlier, n);

	m->first = 0;
	mark_link(m);
	m = mark_get(later, n);
	m->follows_at = 1;
	mark_link(m);
}

bool marks_are_peers(const struct step_mark *earlier,
		     const struct step_mark *later)
{
	return later->node->kind != NODE_DIRECTORY || later->takes ||
	       (later->is_direct && earlier->is_direct);
}

static bool mark_follows(const struct step_mark *earlier,
			 const struct step_mark *later, relation_fn counts)
{
	return earlier != later && earlier->first < later->follows_at &&
	       (earlier->has_uploads || later->node->kind != NODE_DIRECTORY ||
		(later->step->destroys && marks_are_peers(earlier, later))) &&
	       (!counts || counts(earlier, later));
}

static struct step *mark_earlier(const struct step_mark *own,
				 const struct list *marks, relation_fn counts,
				 struct pointer_list *out)
{
	FOR_EACH (struct step_mark, m, marks, node_link) {
		if (m->first == NO_POSITION)
			break;
		if (!mark_follows(m, own, counts))
			continue;
		if (!out)
			return m->step;
		step_collect(m->step, out);
	}
	return NULL;
}

struct step *step_earlier(struct step *s, relation_fn counts,
			  struct pointer_list *out)
{
	struct step *found;

	s->all->visits++;
	FOR_EACH_MARK (own, s)
		for (unsigned i = 0; own->follows_at && i < MARKS_STRANDED; i++)
			if ((found = mark_earlier(own, &own->node->marks[i],
						  counts, out)))
				return found;
	return out && out->n ? out->at[0] : NULL;
}

/* Continues the current search. */
static struct step *step_search_later(struct step *s, relation_fn counts,
				      struct pointer_list *out)
{
	FOR_EACH_MARK (own, s) {
		if (own->first == NO_POSITION)
			continue;
		FOR_EACH (struct step_mark, m, &own->node->followers,
			  follower_link) {
			if (!mark_follows(own, m, counts))
				continue;
			if (!out)
				return m->step;
			if (m->step->visit != s->all->visits || !m->step->via)
				m->step->via = s;
			step_collect(m->step, out);
		}
	}
	return out && out->n ? out->at[0] : NULL;
}

struct step *step_later(struct step *s, relation_fn counts,
			struct pointer_list *out)
{
	s->all->visits++;
	return step_search_later(s, counts, out);
}

struct step *step_closure(struct step *s, struct pointer_list *out)
{
	s->all->visits++;
	s->via = NULL;
	step_collect(s, out);
	for (size_t i = 0; i < out->n; i++)
		step_search_later(out->at[i], NULL, out);
	return s->via;
}
