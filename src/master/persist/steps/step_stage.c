/*
 * Stages the uploads of a step (step_order.h).
 *
 * If a key is written or deleted while an upload to it is open, Amazon S3 may
 * keep that result and still accept the completion.  A put is therefore
 * *contested* while an earlier operation has yet to change its key, and an
 * object store then declines to stage it.  It is offered again before each
 * wave.
 *
 * A move or recursive removal of the put's own step is no contest if it
 * *spares* the key: it omits that delete, because the put will replace the
 * object.  The put is that object's *heir*, and then requires its version.
 *
 * Staging costs requests, so a file is normally staged only if it needs several
 * parts anyway.  A smaller file is staged if its loss could mix two saves: it
 * has one replica, is in no series, and is one of several replacements in its
 * step or a marker that waits for one.
 */

#include "core/namespace/conditions/conflicts.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"

enum {
	STAGED_MIN_BYTES = 1 << 20, /* No storage needs parts for less. */
	SPARED_BYTES = 256 << 10,   /* of the paths in one request */
};

/* Whether an earlier operation will change a key, or is doing so. */
enum key_state { KEY_FREE, KEY_CONTESTED, KEY_BUSY };

/* What the earlier operations do to the key of a put. */
struct contest {
	struct persist_op_view view;
	const struct scheduled_op
		*remover; /* the last one that could spare it */
	uint64_t last_move;
	enum key_state state;
};

static bool contest_add(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct contest *t = owner;
	struct persist_op_view v;

	if (!op_view(op, &v) || op->journal_only ||
	    (S_ISDIR(v.mode) &&
	     (op_is_claimed(op) || v.kind == PERSIST_OP_DELETE)))
		return true;
	if (op_state(op) != OP_BLOCKED)
		t->state = KEY_BUSY;
	if ((v.kind == PERSIST_OP_MOVE || v.kind == PERSIST_OP_DELETE_TREE) &&
	    !t->remover && is_at_or_below(t->view.path, v.path)) {
		t->remover = op;
		return true;
	}
	if (v.kind == PERSIST_OP_MOVE && t->last_move < v.number)
		t->last_move = v.number;
	if (t->state == KEY_FREE)
		t->state = KEY_CONTESTED;
	return v.kind != PERSIST_OP_MOVE;
}

/* A spared object would fail the put's condition, and a later move would take
 * it along. */
static struct contest contest_of(const struct scheduled_op *put)
{
	struct contest t = { 0 };
	struct persist_op_condition condition;
	uint64_t tag;

	if (op_view(put, &t.view))
		order_walk(&put->order, ORDER_EARLIER, contest_add, &t);
	if (t.remover && (t.view.guarded || t.last_move > t.remover->number ||
			  persist_ops_condition(persister_tree(put->p), &t.view,
						&condition, &tag))) {
		t.remover = NULL;
		t.state = t.state == KEY_FREE ? KEY_CONTESTED : t.state;
	}
	return t;
}

static enum key_state steps_key_state(const struct scheduled_op *put)
{
	const struct contest t = contest_of(put);
	const struct step_change *c =
		t.remover ? t.remover->part->change : NULL;

	if (t.state != KEY_FREE || !t.remover)
		return t.state;
	return c && put->part->change && c->step == put->part->change->step
		       ? KEY_FREE
		       : KEY_CONTESTED;
}

/* Giving up a put counts as a change, because it may abort all uploads to its
 * path. */
bool steps_key_is_busy(struct scheduled_op *op)
{
	const enum stage_mode mode = op_stage_mode(op);
	const enum key_state key = mode ? steps_key_state(op) : KEY_FREE;

	op->part->declined = key == KEY_CONTESTED ? mode : STAGE_NONE;
	return key == KEY_BUSY;
}

struct sparing {
	const struct scheduled_op *remover;
	schema_bytes *paths;
	size_t n, bytes;
};

/* A move spares only what it must, so that a loss mixes no versions. */
static void sparing_add(void *owner, struct order_entry *e)
{
	struct scheduled_op *op = op_of_order(e);
	const struct step_change *c = op->part->change;
	struct sparing *s = owner;
	struct contest t;

	if (!c || c->kind != KIND_FILE || !S_ISREG(op->mode) ||
	    (!op_receipt(op).len && (s->remover->kind == PERSIST_OP_MOVE ||
				     c->step->state != STEP_PUBLISHING)))
		return;
	t = contest_of(op);
	if (t.remover != s->remover)
		return;
	if (s->n + 1 == PERSIST_BATCH || s->bytes > SPARED_BYTES) {
		/* Its next attempt aborts the upload, and begins again. */
		if (op_receipt(op).len)
			op->part->declined = STAGE_IF_FREE;
		op_set_receipt(op, (schema_bytes){ 0 });
		c->step->is_staged = false;
		change_note(op->part->change);
		return;
	}
	op->part->overtakes = true;
	op->part->overtakes_unseen |= s->remover->part->spares_unseen;
	op->part->spared_by = s->remover->number;
	s->paths[s->n++] = t.view.path;
	s->bytes += t.view.path.len;
}

size_t steps_list_spared(struct scheduled_op *remover,
			 const struct persist_op_view *v, bool is_checked,
			 schema_bytes *paths)
{
	struct sparing s = { remover, paths, 0, 0 };

	remover->part->spares_unseen =
		remover->kind == PERSIST_OP_DELETE_TREE && !is_checked;
	order_each(&remover->p->order, v->mount, v->path, sparing_add, &s);
	remover->part->spares |= s.n > 0;
	return s.n;
}

struct heir_search {
	uint64_t remover, put;
	size_t path_len;
};

static void heir_check(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct heir_search *search = owner;
	struct persist_op_view v;

	if (op->part->spared_by == search->remover &&
	    (!search->put || op->number < search->put) && op_view(op, &v) &&
	    v.path.len == search->path_len)
		search->put = op->number;
}

uint64_t steps_heir(const struct scheduled_op *remover, schema_bytes path)
{
	struct heir_search search = { remover->number, 0, path.len };

	if (remover->part->spares)
		order_each(&remover->p->order, remover->storage->mount, path,
			   heir_check, &search);
	return search.put;
}

static bool shorten_to_stable(void *owner, struct order_entry *e)
{
	schema_bytes *path = owner;
	struct persist_op_view v;

	if (!op_view(op_of_order(e), &v) || v.kind == PERSIST_OP_ATTRS)
		return true;
	if (v.path.len && is_at_or_below(*path, v.path))
		path->len = v.path.len;
	if (v.to.len && is_at_or_below(*path, v.to))
		path->len = v.to.len;
	return false;
}

/* Returns the `stage_dir` of the deepest directory above the path that no
 * operation creates, moves or removes. */
static uint32_t find_stage_dir(const struct scheduled_op *put,
			       schema_bytes path)
{
	order_walk(&put->order, ORDER_EARLIER, shorten_to_stable, &path);
	order_walk(&put->order, ORDER_LATER, shorten_to_stable, &path);
	while (path.len && ((const char *)path.ptr)[path.len - 1] != '/')
		path.len--;
	return path.len ? (uint32_t)path.len : 1;
}

/* Such a put can be made from the storage, by any worker. */
static bool change_is_hard_link(const struct step_change *c)
{
	struct inode_view v;

	return c->kind == KIND_FILE &&
	       !namespace_get_ino(steps_tree(c->step->all), c->ino, &v) &&
	       v.id != v.file_id;
}

/* Staging triples the requests for a small file.  That pays only if the loss of
 * one worker could otherwise stop the step between two replacements.  A marker
 * that must follow one of them counts as one. */
void step_choose_staging(struct step *s)
{
	struct persist_op_view v;
	size_t replacements = 0;

	for (unsigned i = 0; i <= CHANGE_STAGING; i++)
		FOR_EACH_CHANGE (c, s, i)
			replacements +=
				(c->replaces && !change_is_hard_link(c)) ||
				(c->makes_way && c->kind == KIND_REMOVAL);
	s->must_stage = true;
	s->is_staged = false;
	if (s->is_single && !step_earlier(s, NULL, NULL))
		return;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		if ((!s->is_atomic && c->wave == WAVE_DATA) ||
		    op_receipt(c->op).len || !op_view(c->op, &v) ||
		    !v.staged.draft)
			continue;
		if (v.staged.workers.n < 2 && !c->in_series &&
		    c->wave >= WAVE_REPLACEMENTS && replacements > 1)
			op_plan_staging(c->op, STAGE_ALWAYS);
		else if (v.length >= STAGED_MIN_BYTES)
			op_plan_staging(c->op, STAGE_IF_FREE);
		else
			continue;
		if (!c->op->part->stage_dir)
			c->op->part->stage_dir = find_stage_dir(c->op, v.path);
		change_move(c, s, CHANGE_STAGING);
		change_note(c);
	}
}

bool step_stage_declined(struct step *s)
{
	if (s->is_staged)
		return false;
	s->is_staged = true;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		s->is_staged &= !c->op->part->declined;
		if (!c->op->part->declined ||
		    steps_key_state(c->op) == KEY_CONTESTED)
			continue;
		op_plan_staging(c->op, c->op->part->declined);
		change_move(c, s, CHANGE_STAGING);
		op_stage(c->op);
	}
	if (list_empty(&s->changes[CHANGE_STAGING]))
		step_sort(s);
	return !list_empty(&s->changes[CHANGE_STAGING]);
}
