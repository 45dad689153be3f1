/*
 * The changes of steps (steps.h): creates them for entries and operations, and
 * keeps them in line with the namespace.
 *
 * Background commits of open files, attribute changes and `must_cache` files
 * *bypass* the steps: they wait for nothing, nothing waits for them, and
 * claims.c schedules them.
 *
 * We cannot know which files announce others, so every *small* file is ordered
 * as a marker.  A file is small below 1 MiB.  Below 256 MiB, it is also small
 * if its name is hidden, or if a pending file in or below its directory is over
 * eight times as large.
 */

#include <assert.h>
#include <stdlib.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/links/links.h"
#include "core/temp_name.h"
#include "master/metadata/own_options.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"
#include "master/persist/steps/stranded.h"

enum {
	SMALL_BYTES = 1 << 20,
	SMALL_RATIO = 8,
	SMALL_MAX_BYTES = 256 << 20,
};

static void unmap(struct map *m, uint64_t key, const void *value)
{
	if (map_get(m, key) == value)
		map_remove(m, key);
}

struct step_change *step_change_new(struct steps *all, enum change_kind kind,
				    uint64_t ino)
{
	struct step_change *c = mem_alloc(sizeof(*c));

	c->kind = kind;
	c->ino = ino;
	c->since = c->at = steps_position(all);
	c->ms = steps_now_ms(all);
	list_init(&c->link);
	list_init(&c->note_link);
	list_push_back(&all->changes, &c->sweep_link);
	all->n_changes++;
	return c;
}

static void change_detach(struct step_change *c)
{
	if (!c->op)
		return;
	c->op->storage->held_removals -= c->kind == KIND_REMOVAL;
	c->op->part->change = NULL;
	c->op = NULL;
}

void step_change_free(struct step_change *c)
{
	struct step *s = c->step;
	const enum change_state state = c->state;

	change_detach(c);
	change_move(c, NULL, state);
	unmap(&s->all->by_entry, (uint32_t)c->ino, c);
	unmap(&s->all->tombstones, c->name, c);
	list_remove(&c->note_link);
	list_remove(&c->sweep_link);
	s->all->n_changes--;
	s->n_tombstones -= c->kind == KIND_TOMBSTONE;
	free(c);
	if (list_empty(&s->changes[state]))
		step_wake(s);
}

struct step_change *change_unclaimed(const struct steps *all, uint64_t ino)
{
	struct step_change *c = map_get(&all->by_entry, (uint32_t)ino);

	return c && c->ino == ino ? c : NULL;
}

struct step_change *change_of_entry(const struct steps *all, uint64_t ino)
{
	const struct scheduled_op *op;
	struct backlog_view b;

	if (!backlog_get(steps_tree(all), ino, &b))
		return NULL;
	op = b.awaits_put ? NULL : map_get(&all->p->ops, b.op);
	return op && op->part->change ? op->part->change
				      : change_unclaimed(all, b.ino);
}

/* ---- describing a change ---- */

/* Files are similar if they have the same extension, and agree in being
 * numbered, hidden and empty.  All temporary files are similar. */
static uint64_t shape_of(const struct step_change *c, schema_bytes name)
{
	const unsigned char *bytes = name.ptr;
	uint8_t shape[] = { 0, false, name_is_hidden(name), !c->length };
	unsigned extension = 0;

	if (c->is_temporary)
		return XXH3_64bits_withSeed("", 0, c->dir);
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
	return XXH3_64bits_withSeed(shape, sizeof(shape), c->dir);
}

static void change_set_name(const struct steps *all, struct step_change *c,
			    schema_bytes name)
{
	const struct step_node *n = node_of_dir(all, dir_scope(all, c->dir));

	c->name = XXH3_64bits_withSeed(name.ptr, name.len, c->dir);
	c->is_temporary = temp_name_is_generated(name.ptr, name.len);
	c->shape = shape_of(c, name);
	c->is_small = c->kind == KIND_MOVE;
	if (c->kind == KIND_FILE && c->length < SMALL_MAX_BYTES)
		c->is_small = c->length < SMALL_BYTES || name_is_hidden(name) ||
			      (n && c->length < n->largest / SMALL_RATIO);
}

/* A new directory counts as a change within itself, so that making it does not
 * relate its job to those in the sibling directories. */
static void change_set_entry(const struct steps *all, struct step_change *c,
			     const struct inode_view *v)
{
	c->length = v->length;
	c->ctime_ms = v->ctime_ns / 1000000;
	c->dir = S_ISDIR(v->mode) ? v->id : v->parent;
	change_set_name(all, c, v->name);
}

/* Returns the deepest existing directory above a storage path, and sets `name`
 * to the last component. */
static uint64_t dir_above(const struct steps *all, uint32_t mount,
			  schema_bytes path, schema_bytes *name)
{
	struct inode_view v;
	struct mount_view m;
	bool exists = !namespace_mount(steps_tree(all), mount, &m);
	uint64_t dir = exists ? m.root : 0;

	*name = path;
	for (size_t at = 0; at < path.len;) {
		name->ptr = path_component(path.ptr, path.len, &at, &name->len);
		at += name->len;
		exists = exists && at < path.len &&
			 !namespace_child(steps_tree(all), dir, name->ptr,
					  name->len, &v) &&
			 S_ISDIR(v.mode) && !v.is_mount_point;
		if (exists)
			dir = v.id;
	}
	return dir;
}

void change_set_op(const struct steps *all, struct step_change *c,
		   const struct persist_op_view *op)
{
	struct inode_view v;
	schema_bytes name;

	if (op->kind == PERSIST_OP_PUT &&
	    !namespace_get_ino(steps_tree(all), op->ino, &v)) {
		change_set_entry(all, c, &v);
		return;
	}
	c->length = op->length;
	c->dir = dir_above(all, op->mount,
			   op->kind == PERSIST_OP_MOVE ? op->to : op->path,
			   &name);
	change_set_name(all, c, name);
}

void change_locate(struct step_change *c)
{
	const struct steps *all = c->step->all;
	struct persist_op_view op;
	struct inode_view v;
	schema_bytes name;

	if (c->op && namespace_get(steps_tree(all), c->dir, &v) &&
	    persist_ops_get(steps_tree(all), c->op->number, &op))
		c->dir = dir_above(all, op.mount, op.path, &name);
}

uint64_t steps_writer_of(const struct steps *all, uint32_t mount,
			 uint64_t client)
{
	return !client || own_options_of(steps_tree(all), mount).one_writer
		       ? WRITER_SHARED
		       : client | ~ORIGIN_WRITER_BITS;
}

/* Whether the entry will need a put that it does not have yet. */
static bool entry_awaits_put(const struct steps *all, uint64_t ino,
			     struct backlog_view *b, struct inode_view *v)
{
	const struct scheduled_op *op;

	if (!backlog_get(steps_tree(all), ino, b) || !b->needs_put ||
	    namespace_get_ino(steps_tree(all), ino, v) || !v->mount ||
	    b->type == WRITE_MUST_CACHE)
		return false;
	op = map_get(&all->p->ops, b->op);
	if (!b->awaits_put && !(op && op_is_abandoned(op)))
		return false;
	return !S_ISDIR(v->mode) ||
	       (b->type == WRITE_ASYNC_THROUGH && b->backlog != BACKLOG_HELD &&
		persist_ops_dir_is_new(steps_tree(all), v->id));
}

/* ---- placing a change ---- */

struct step *step_take_change(struct step *s, const struct step_change *c)
{
	struct steps *all = s->all;

	if (c->is_through && !s->n_marks) {
		step_set_state(s, STEP_OPEN, true);
	} else if (!c->is_through) {
		s = step_join(step_merge(s, all->current), c);
		all->current = all->by_client ? s : NULL;
	}
	step_mark(s, c);
	if (s->began_ms > c->ms)
		s->began_ms = c->ms;
	if (all->by_client || s->last_ms < c->ms)
		s->last_ms = all->by_client ? steps_now_ms(all) : c->ms;
	if (all->by_client && c->destroys)
		s->destroyed_ms = s->last_ms;
	if (!s->is_blocked)
		step_wake(s);
	return s;
}

void change_place(struct steps *all, struct step_change *c, uint32_t mount,
		  enum change_state state)
{
	struct step_change placed = *c;
	struct step *s = c->step;

	if (s && (s->state != STEP_OPEN || (c->is_through && !s->is_closed &&
					    c->state == CHANGE_WRITING))) {
		step_wake(s);
		s = NULL;
	}
	placed.state = state;
	if (all->by_client)
		c->changed_ms = steps_now_ms(all);
	change_move(c, step_take_change(s ? s : step_new(all, mount), &placed),
		    state);
}

void change_place_again(struct step_change *c)
{
	change_place(c->step->all, c, c->step->mount, c->state);
}

/* ---- entries ---- */

static struct step_change *change_for_entry(struct steps *all,
					    const struct inode_view *v)
{
	struct step_change *c = step_change_new(
		all, S_ISDIR(v->mode) ? KIND_DIRECTORY : KIND_FILE, v->ino);

	map_put(&all->by_entry, (uint32_t)v->ino, c);
	return c;
}

/* Returns the state for the change of an entry, or CHANGE_STATES if the entry
 * bypasses the steps. */
static enum change_state entry_state(const struct steps *all,
				     const struct backlog_view *b,
				     const struct inode_view *v,
				     bool may_be_log)
{
	const struct step_node *n = node_of_dir(all, v->parent);

	if (b->hold_reason != HELD_UNCOMMITTED)
		return may_be_log && (v->flags & ATTR_PACED) ? CHANGE_STATES
							     : CHANGE_HELD;
	return !write_type_waits(b->type) && n && n->is_new ? CHANGE_WRITING
							    : CHANGE_STATES;
}

struct step_change *change_adopt(struct steps *all, uint64_t ino)
{
	struct step_change *c = change_of_entry(all, ino);
	enum change_state state;
	struct backlog_view b;
	struct note_view note;
	struct inode_view v;

	if (c && c->state == CHANGE_WRITING) {
		change_refresh(c);
		c = change_of_entry(all, ino);
	}
	if (c || !entry_awaits_put(all, ino, &b, &v))
		return c;
	notes_get(steps_tree(all), false, ino, &note);
	state = entry_state(all, &b, &v, !note.leader.step);
	if (state == CHANGE_STATES)
		return NULL;
	c = change_for_entry(all, &v);
	if (!all->indexed)
		c->since = c->at = b.refused_at ? b.since : b.changed;
	else if (c->ms > QUIET_MS)
		c->ms -= QUIET_MS;
	c->was_overdue = !all->indexed && !note.at && !b.op &&
			 v.ctime_ns / 1000000 + CLAIM_LATEST_MS <
				 persister_wall_ms(all->p);
	c->destroys = state == CHANGE_HELD && c->kind == KIND_FILE &&
		      (b.replaces || (v.flags & ATTR_GROWING));
	c->is_through = S_ISREG(v.mode) && write_type_waits(b.type);
	change_set_entry(all, c, &v);
	change_place_noted(all, c, v.mount, state, &note);
	return c;
}

void steps_entry_changed(struct steps *all, uint64_t ino,
			 const struct journal_record *r, bool replaces)
{
	struct step_change *c = change_unclaimed(all, ino);
	enum change_state state = CHANGE_STATES;
	struct backlog_view b;
	struct inode_view v;

	if (entry_awaits_put(all, ino, &b, &v))
		state = entry_state(all, &b, &v, r->type == JOURNAL_commit);
	if (c && c->step->state == STEP_STRANDED && r->type != JOURNAL_commit &&
	    (c->state == CHANGE_LOST || c->kind == KIND_DIRECTORY)) {
		change_note(c);
		state = CHANGE_STATES;
	}
	if (state == CHANGE_STATES) {
		if (c)
			change_refresh(c);
		return;
	}
	if (c && c->state == CHANGE_LOST) {
		stranded_bury(c);
		c = NULL;
	}
	if (!c)
		c = change_for_entry(all, &v);
	c->at = steps_position(all);
	if (c->state == CHANGE_WRITING || state == CHANGE_WRITING ||
	    (c->step && c->step->state == STEP_STRANDED)) {
		c->since = c->at;
		c->ms = steps_now_ms(all);
	}
	c->writer = steps_writer_of(all, v.mount, all->client);
	c->destroys = state == CHANGE_HELD && c->kind == KIND_FILE &&
		      (b.replaces || replaces || (v.flags & ATTR_GROWING));
	c->is_through = S_ISREG(v.mode) && write_type_waits(b.type);
	c->is_renamed = r->type == JOURNAL_rename && state == CHANGE_HELD &&
			!c->is_through;
	c->overwrites &= r->type == JOURNAL_commit;
	c->is_lost = c->is_refused = c->is_delayed = false;
	change_set_entry(all, c, &v);
	change_place(all, c, v.mount, state);
	if (state == CHANGE_HELD && c->kind == KIND_FILE)
		stranded_committed(c);
}

/* ---- keeping up with the namespace ---- */

/* Turns the change of a put back into that of its entry, if there is none. */
static void change_unclaim(struct step_change *c)
{
	struct steps *all = c->step->all;
	struct step_change *newer = change_unclaimed(all, c->ino);
	struct backlog_view b;
	struct inode_view v;

	change_detach(c);
	c->precedes_move = false;
	c->unit_len = 0;
	if (newer && newer->state == CHANGE_HELD && newer->since > c->since)
		newer->since = c->since;
	if (newer || !entry_awaits_put(all, c->ino, &b, &v) ||
	    b.hold_reason == HELD_UNCOMMITTED) {
		step_change_free(c);
		return;
	}
	map_put(&all->by_entry, (uint32_t)c->ino, c);
	change_set_entry(all, c, &v);
	if (c->state != CHANGE_LOST)
		change_move(c, c->step, CHANGE_HELD);
	if (c->step->state == STEP_STRANDED)
		change_note(c);
}

/* A recovery must not restore a link that was never published. */
static void skip_retirement(const struct scheduled_op *put)
{
	struct scheduled_op *op = map_get(&put->p->ops, put->part->retirement);

	if (op && op_is_abandoned(put))
		op->part->is_needless = true;
}

static bool find_remover(void *owner, struct order_entry *e)
{
	struct scheduled_op **first = owner, *op = op_of_order(e);

	if (op_is_claimed(op))
		return true;
	if (!*first || op->number < (*first)->number)
		*first = op;
	return false;
}

/* The put's unit stays incomplete, which a recovery must know if it undoes the
 * removal or move. */
static void change_hand_over_unit(struct step_change *c)
{
	struct scheduled_op *op = NULL;
	struct persist_op_view put, v;

	if (c->unit_len && !c->op->part->overtakes)
		order_walk(&c->op->order, ORDER_LATER, find_remover, &op);
	if (op && op->part->change && !op->part->change->unit_len &&
	    op_view(c->op, &put) && op_view(op, &v) &&
	    is_at_or_below(put.path, v.path)) {
		op->part->change->unit_len = c->unit_len;
		change_note_at_once(op->part->change);
	}
}

void change_abandon(struct step_change *c)
{
	struct scheduled_op *op = c->op;
	struct persist_op_view v;

	if (persist_ops_get(persister_tree(op->p), op->number, &v))
		c->ino = v.ino;
	change_hand_over_unit(c);
	op_abandon(op);
	skip_retirement(op);
	change_unclaim(c);
}

static bool step_needs_earlier(const struct step_mark *,
			       const struct step_mark *later)
{
	return later->step->destroys && later->step->state != STEP_OPEN;
}

static bool name_exists(const struct steps *all,
			const struct persist_op_view *op)
{
	struct inode_view v;
	schema_bytes name;
	const uint64_t dir = dir_above(all, op->mount, op->path, &name);

	return !namespace_child(steps_tree(all), dir, name.ptr, name.len, &v);
}

/* Whether a step that is cut still stores a file that the job has removed.  It
 * does unless it only adds files, no other step needs it, and its directory has
 * not begun to appear. */
static bool step_pins(struct step *s, const struct persist_op_view *op)
{
	const bool has_begun = s->is_atomic &&
			       (s->state == STEP_PUBLISHING || s->is_inherited);

	if (s->is_spoilt)
		return false;
	if (s->is_single ? name_exists(s->all, op) : s->destroys || has_begun)
		return true;
	s->is_needed = s->is_needed || step_later(s, step_needs_earlier, NULL);
	return s->is_needed;
}

static bool draft_is_crowded(const struct steps *all,
			     const struct staged *draft)
{
	for (size_t i = 0; all->crowded.used && i < draft->workers.n; i++) {
		const uint64_t *until_ms =
			map_get(&all->crowded, draft->workers.at[i]);

		if (until_ms && steps_now_ms(all) < *until_ms)
			return true;
	}
	return false;
}

/* Whether an outdated version is lost, or only takes the space of writers.  A
 * hard link without a draft has lost its source. */
static bool put_is_hopeless(const struct step_change *c,
			    const struct persist_op_view *op)
{
	const struct steps *all = c->step->all;
	struct inode_view link;

	if (op_is_held(c->op) && persist_op_needs_source(op) &&
	    namespace_get(steps_tree(all), op->id, &link))
		return true;
	return (!op_receipt(c->op).len &&
		stranded_draft_is_gone(all, &op->staged)) ||
	       (op_failures(c->op) && draft_is_crowded(all, &op->staged));
}

static void put_refresh(struct step_change *c, const struct persist_op_view *op)
{
	struct step *s = c->step;
	const struct namespace *ns = steps_tree(s->all);
	struct backlog_view b;
	struct inode_view v;
	const bool exists = !namespace_get_ino(ns, op->ino, &v);
	const bool is_cut =
		s->state == STEP_STAGING || s->state == STEP_PUBLISHING;

	if (exists && v.id == op->id && backlog_get(ns, v.ino, &b) &&
	    b.op == op->number) {
		c->ino = op->ino;
		stranded_check(c);
		if (s->state == STEP_STRANDED)
			change_abandon(c);
	} else if (!is_cut) {
		if (exists || !c->precedes_move || s->state == STEP_STRANDED ||
		    put_is_hopeless(c, op))
			change_abandon(c);
	} else if (c->kind == KIND_FILE &&
		   (put_is_hopeless(c, op) ||
		    (!exists && !c->precedes_move && !step_pins(s, op)))) {
		s->is_spoilt = true;
		step_wake(s);
		change_abandon(c);
	}
}

static void entry_refresh(struct step_change *c)
{
	struct step *s = c->step;
	struct backlog_view b;
	struct inode_view v;

	if (c->state == CHANGE_LOST &&
	    namespace_get_ino(steps_tree(s->all), c->ino, &v)) {
		stranded_bury(c);
	} else if (!entry_awaits_put(s->all, c->ino, &b, &v) ||
		   (b.hold_reason == HELD_UNCOMMITTED) !=
			   (c->state == CHANGE_WRITING) ||
		   (c->state == CHANGE_WRITING &&
		    steps_now_ms(s->all) >=
			    c->ms + own_options_of(steps_tree(s->all), s->mount)
					    .step_wait_ms)) {
		step_change_free(c);
	} else if (c->state != CHANGE_WRITING) {
		stranded_check(c);
		if (draft_is_crowded(s->all, &v.staged))
			step_await(s, false);
	}
}

void change_refresh(struct step_change *c)
{
	struct persist_op_view op;

	if (c->kind == KIND_TOMBSTONE || (c->op && op_result(c->op)))
		return;
	if (!c->op)
		entry_refresh(c);
	else if (c->op->part->is_needless)
		steps_skip_op(c->op, SKIP_NEEDLESS, 0);
	else if (!persist_ops_get(steps_tree(c->step->all), c->op->number,
				  &op)) {
		if (op_is_held(c->op)) /* The namespace has ended it. */
			steps_release_op(c->op);
	} else if (op.kind == PERSIST_OP_PUT)
		put_refresh(c, &op);
}

void step_refresh(struct step *s)
{
	struct pointer_list changes = { 0 };

	for (unsigned i = 0; i < CHANGE_STATES; i++)
		FOR_EACH_CHANGE (c, s, i)
			pointer_add(&changes, c);
	for (size_t i = 0; i < changes.n; i++)
		change_refresh(changes.at[i]);
	free(changes.at);
}

/* ---- operations ---- */

enum change_kind change_kind_of_op(const struct persist_op_view *v)
{
	if (v->kind == PERSIST_OP_PUT)
		return S_ISDIR(v->mode) ? KIND_DIRECTORY : KIND_FILE;
	return v->kind == PERSIST_OP_MOVE ? KIND_MOVE : KIND_REMOVAL;
}

void change_attach(struct step_change *c, struct scheduled_op *op)
{
	c->op = op;
	op->part->change = c;
	op_hold(op);
	op->storage->held_removals += c->kind == KIND_REMOVAL;
}

/* An earlier move of the same directory has marked the rest. */
static bool note_precedes_move(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	const schema_bytes *path = owner;
	struct persist_op_view v;

	if (op->part->change)
		op->part->change->precedes_move = true;
	return op->kind != PERSIST_OP_MOVE || !S_ISDIR(op->mode) ||
	       !op_view(op, &v) || !is_at_or_below(*path, v.path);
}

/* A move also changes the directory that it leaves. */
void move_mark_source(struct step_change *c, const struct persist_op_view *v)
{
	struct step_change source = *c;
	schema_bytes name = v->path;

	if (S_ISDIR(v->mode))
		order_walk(&c->op->order, ORDER_EARLIER, note_precedes_move,
			   &name);
	source.dir = dir_above(c->step->all, v->mount, v->path, &name);
	if (source.dir != c->dir && c->step->state == STEP_OPEN)
		step_take_change(c->step, &source);
}

static bool mount_is_idle(const struct steps *all, uint32_t mount)
{
	struct mount_view m;

	return all->indexed && !namespace_mount(steps_tree(all), mount, &m) &&
	       !node_of_dir(all, m.root);
}

void steps_add_op(struct scheduled_op *op, const struct persist_op_view *v,
		  bool inherited)
{
	struct steps *all = op->p->steps;
	const enum change_kind kind = change_kind_of_op(v);
	struct step_change *entry = change_unclaimed(all, v->ino);
	struct step_change *c = v->kind == PERSIST_OP_PUT ? entry : NULL;
	struct scheduled_op *put = map_get(&op->p->by_ino, v->ino);

	if (v->journal_only && put) {
		put->part->retirement = op->number;
		skip_retirement(put);
	}
	if (v->kind == PERSIST_OP_ATTRS || v->kind == PERSIST_OP_SET_ASIDE ||
	    (kind == KIND_REMOVAL && mount_is_idle(all, v->mount)))
		return;
	if (inherited) {
		op_inherit_note(op, v);
		return;
	}
	if (c) {
		map_remove(&all->by_entry, (uint32_t)c->ino);
		change_attach(c, op);
		if (c->state == CHANGE_WRITING)
			change_move(c, c->step, CHANGE_HELD);
		if (!all->by_client || kind == KIND_DIRECTORY ||
		    c->state == CHANGE_LOST)
			return;
	} else if (!all->by_client || kind == KIND_DIRECTORY) {
		op_release_directories(op);
		return;
	} else {
		c = step_change_new(all, kind, v->ino);
		change_attach(c, op);
	}
	c->at = steps_position(all);
	c->writer = steps_writer_of(all, v->mount, all->client);
	c->destroys = true;
	c->is_through = c->overwrites = false;
	c->removes_lost = !v->to.len && entry && entry->state == CHANGE_LOST;
	change_set_op(all, c, v);
	change_place(all, c, v->mount, CHANGE_HELD);
	if (stranded_has_unit(all, v->id)) {
		c->unit_len = (uint16_t)v->path.len;
		change_note(c);
	}
	if (kind == KIND_MOVE)
		move_mark_source(c, v);
}

void steps_op_staged(struct scheduled_op *op)
{
	struct step_change *c = op->part->change;

	if (op_receipt(op).len)
		op->part->declined = STAGE_NONE;
	if (!c || c->state != CHANGE_STAGING)
		return;
	change_move(c, c->step, CHANGE_HELD);
	if (op_receipt(op).len)
		change_note(c);
	if (list_empty(&c->step->changes[CHANGE_STAGING]))
		step_wake(c->step);
}

void steps_op_copied(struct scheduled_op *op)
{
	if (op->kind == PERSIST_OP_MOVE && op->part->change)
		step_change_free(op->part->change);
}

/* A conflicting file is left out of its step.  A refused one holds back what
 * depends on it, and an abandoned one must be claimed again. */
void steps_remove_op(struct scheduled_op *op)
{
	struct step_change *c = op->part->change;
	struct steps *all = op->p->steps;
	struct step *s = c ? c->step : NULL;
	struct backlog_view b;
	uint64_t ino = c ? c->ino : op->ino;

	if (c && c->kind == KIND_FILE && op_result(op) &&
	    op_result(op)->result != PERSIST_OP_DONE &&
	    op_result(op)->result != PERSIST_OP_CONFLICT &&
	    (op_result(op)->result != PERSIST_OP_NOT_STORABLE ||
	     S_ISREG(op->mode))) {
		if (s->state == STEP_STAGING || s->state == STEP_PUBLISHING)
			s->is_spoilt |=
				!backlog_get(steps_tree(all), ino, &b) ||
				b.hold_reason != HELD_REFUSED;
		change_unclaim(c);
		step_wake(s);
	} else if (c) {
		step_change_free(c);
	}
	if (op->p->stopped || !(s || op->part->blocks_cut) ||
	    !(c = change_unclaimed(all, ino)))
		return;
	step_wake(c->step);
	change_refresh(c);
}

void steps_skip_op(struct scheduled_op *op, enum op_skip why, uint64_t heir)
{
	steps_remove_op(op);
	op_skip(op, why, heir);
}
