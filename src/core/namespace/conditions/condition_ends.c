/*
 * Keeps a file's write-back conditions up to date while persist operations
 * start and end.
 *
 * A condition is what the storage must have at the file's path for the write to
 * proceed (condition.h).  Our own operations change the storage too, and must
 * not cause false conflicts.
 */

#include "core/namespace/conditions/condition_list.h"
#include "core/namespace/conditions/seen_table.h"

/* ---- exclusive puts of files that have left their names ---- */

/* Returns true if the stored object may be the result of an abandoned put. */
static bool may_have_landed(const struct persist_op *s,
			    const struct persist_op_end *end)
{
	return end->version.len ||
	       (mode_is_file(end->mode) && end->length == s->length);
}

/* Returns true if no put of ours can have reached the name so far. */
static bool is_first_at_name(const struct condition *c)
{
	return c->kind == REQUIRES_ABSENT && !c->attempt_op && !c->unsure;
}

struct persist_op *condition_exclusive_put(const struct namespace *ns,
					   uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	const struct condition *c =
		l && l->op ? condition_find(ns, slot, l->op) : NULL;

	return c && is_first_at_name(c) ? persist_op_find(ns, l->op) : NULL;
}

void condition_leave_name(struct namespace *ns, struct persist_op *put)
{
	const struct persist_op *last =
		put ? persist_op_find(ns, writing_of(ns)->made) : NULL;

	if (last && last->kind == PERSIST_OP_DELETE && last->ino == put->ino)
		put->cleanup = last->number;
}

bool condition_end_cleanup(struct namespace *ns, const struct persist_op *s,
			   const struct persist_op_end *end)
{
	struct persist_op *cleanup;

	if (s->kind != PERSIST_OP_PUT || !s->cleanup ||
	    end->result == PERSIST_OP_DONE ||
	    (end->result == PERSIST_OP_ABANDONED && may_have_landed(s, end)))
		return false;
	cleanup = persist_op_find(ns, s->cleanup);
	if (cleanup)
		persist_op_end(ns, cleanup);
	return true;
}

/* ---- puts of hard links whose name the primary has taken ---- */

void condition_adopt_put(struct namespace *ns, uint32_t primary, uint32_t heir)
{
	struct persist_op *put = persist_op_find(ns, dirty_of(ns, heir)->op);
	const struct condition *c =
		put ? condition_find(ns, heir, put->number) : NULL;
	struct dirty_state *l = dirty_of(ns, primary);
	struct condition *next;

	if (!l || !c || c->unsure || c->attempt_op ||
	    put->kind != PERSIST_OP_PUT || put->id != inode_id(ns, heir))
		return;
	if (conditions_await_move(ns, l)) {
		put->ino = own_of(ns, primary)->ino;
		put->id = inode_id(ns, primary);
		condition_insert(ns, l, c, c->bytes, condition_source(c).ptr);
	} else if (l->op > put->number &&
		   (next = condition_find(ns, primary, l->op))) {
		next->unsure = false;
		next->print = c->print;
		next->attempt_op = put->number;
		next->attempt_id = inode_id(ns, primary);
	}
}

bool condition_end_adopted(struct namespace *ns, uint32_t slot,
			   const struct persist_op *s,
			   const struct persist_op_end *end)
{
	const struct condition *own = condition_find(ns, slot, s->number);
	struct dirty_state *l = dirty_of(ns, slot);
	struct condition *move;

	if (!own || s->kind != PERSIST_OP_PUT || l->op == s->number)
		return false;
	move = condition_at(ns, l->conditions);
	while (move && !move->of_move)
		move = condition_at(ns, move->next);
	if (!move)
		return false;
	condition_remove(ns, l, own);
	if (end->result == PERSIST_OP_DONE) {
		move->unsure = !end->version.len;
		if (end->version.len)
			condition_set_version(ns, l, move, end->version);
	} else {
		move->unsure = end->result == PERSIST_OP_ABANDONED &&
			       may_have_landed(s, end);
	}
	return true;
}

/* ---- the ends of persist operations ---- */

void condition_claimed(struct namespace *ns, uint32_t slot, uint64_t op)
{
	struct condition *c = condition_find(ns, slot, 0);
	struct dirty_state *l = dirty_of(ns, slot);

	if (c && c->kind == REQUIRES_LAST_PUT) /* that put was superseded */
		condition_remove(ns, l, c);
	else if (c)
		c->op = op;
}

void condition_follow(struct namespace *ns, uint32_t slot, schema_bytes was,
		      schema_bytes version)
{
	struct dirty_state *l = dirty_of(ns, slot);
	struct condition *c = l ? condition_at(ns, l->conditions) : NULL, *next;

	for (; c; c = next) {
		next = condition_at(ns, c->next);
		if (c->kind != REQUIRES_VERSION)
			continue;
		if (!was.len || !version.len) {
			c->unsure = true;
			c->sure_before = false;
		} else if (has_version(c, was)) {
			condition_set_version(ns, l, c, version);
		}
	}
}

struct condition *condition_of_replaced_move(const struct namespace *ns,
					     const struct persist_op *s,
					     uint32_t *slot)
{
	if (s->kind != PERSIST_OP_MOVE || !mode_is_file(s->mode))
		return NULL;
	*slot = entry_at(ns, s->mount, persist_op_to(s));
	return *slot ? condition_find(ns, *slot, s->number) : NULL;
}

void condition_replaced_move_failed(struct namespace *ns, uint32_t slot,
				    const struct condition *kept)
{
	struct dirty_state *l = dirty_of(ns, slot);

	condition_remove(ns, l, kept);
	for (struct condition *c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next))
		c->unsure = false;
}

/* Only the ended operation, an attribute change or an abandoned one, had made
 * `c` unsure. */
static void make_sure_again(struct namespace *ns, struct dirty_state *l,
			    struct condition *c,
			    const struct persist_op_end *end)
{
	if (condition_was_attempted(end) || (end->version.len && !end->was.len))
		return;
	c->unsure = false;
	if (end->version.len && c->kind == REQUIRES_VERSION &&
	    has_version(c, end->was))
		condition_set_version(ns, l, c, end->version);
}

/* Returns true if a later operation deletes or moves what `s` wrote at
 * `path`. */
static bool is_vacated_later(const struct namespace *ns,
			     const struct persist_op *s, schema_bytes path)
{
	const struct persist_op *later;

	if (!persist_ops_above_path(ns, s->mount, path).covered)
		return false;
	for (uint32_t ref = s->links.behind; ref; ref = later->links.behind) {
		later = at_ref(ns, ref);
		if (later->mount == s->mount && persist_op_covers(later) &&
		    is_at_or_below(path, persist_op_path(later)))
			return true;
	}
	return false;
}

/* Returns the file's condition that depends on an operation of the file that it
 * has replaced, or NULL. */
static struct condition *condition_of_replacer(const struct namespace *ns,
					       uint32_t slot)
{
	const struct dirty_state *l = slot ? dirty_of(ns, slot) : NULL;
	struct condition *c = l ? condition_at(ns, l->conditions) : NULL;

	while (c && !c->replaced_op)
		c = condition_at(ns, c->next);
	return c;
}

void condition_replaced_op_ended(struct namespace *ns,
				 const struct persist_op *s,
				 const struct persist_op_end *end)
{
	const bool moves = s->kind == PERSIST_OP_MOVE,
		   attrs = s->kind == PERSIST_OP_ATTRS;
	const schema_bytes path = moves ? persist_op_to(s) : persist_op_path(s);
	struct condition *c;
	struct dirty_state *l;
	uint32_t slot;

	if (!mode_is_file(s->mode) ||
	    !(s->kind == PERSIST_OP_PUT || moves || attrs))
		return;
	/* The file or its directory may still have to be moved. */
	slot = entry_after_moves(ns, s, path);
	if (slot && end->result == PERSIST_OP_DONE && end->was.len &&
	    end->version.len)
		condition_follow(ns, slot, end->was, end->version);
	c = condition_of_replacer(ns, slot);
	if (!c || c->replaced_op != s->number)
		slot = entry_at(ns, s->mount, path);
	l = slot ? dirty_of(ns, slot) : NULL;
	if (l && moves && end->result != PERSIST_OP_CONFLICT)
		condition_remove(ns, l, condition_find(ns, slot, s->number));
	c = condition_of_replacer(ns, slot);
	if (!c)
		return;
	if (attrs ||
	    (end->result == PERSIST_OP_ABANDONED && !end->version.len)) {
		if (c->sure_before && c->replaced_op == s->number)
			make_sure_again(ns, l, c, end);
	} else if (end->result == PERSIST_OP_CONFLICT) {
		c->unsure = false; /* No file of ours has the name. */
	} else if (end->result != PERSIST_OP_NOT_STORABLE &&
		   (c->replaced_op == s->number ||
		    !is_vacated_later(ns, s, path))) {
		c->print = fingerprint_of(s);
		c->unsure = c->replaced_op != s->number || !end->version.len;
		if (end->version.len)
			condition_set_version(ns, l, c, end->version);
	}
}

/* Passes the condition of an abandoned put on to the next put. */
static void put_abandoned(struct namespace *ns, uint32_t slot,
			  const struct persist_op *s, struct condition *c,
			  const struct persist_op_end *end)
{
	c->op = 0;
	if (end->version.len) { /* The put has taken effect anyway. */
		c->attempt_op = c->attempt_id = 0;
		c->unsure = false;
		c->print = fingerprint_of(s);
		condition_set_version(ns, dirty_of(ns, slot), c, end->version);
		return;
	}
	if (may_have_landed(s, end) && c->attempt_id != s->id) {
		c->attempt_op = s->number;
		c->attempt_id = s->id;
	}
	if (is_first_at_name(c))
		own_of(ns, slot)->flags |= OWN_NOT_STORED;
}

/* `own` is the condition of the put, or NULL. */
static void put_ended(struct namespace *ns, uint32_t slot,
		      const struct persist_op *s, struct condition *own,
		      const struct persist_op_end *end)
{
	struct condition *next = condition_find(ns, slot, 0);
	struct dirty_state *l = dirty_of(ns, slot);

	if (next && next->kind != REQUIRES_LAST_PUT) {
		condition_remove(ns, l, own);
	} else if (end->result == PERSIST_OP_DONE) {
		condition_remove(ns, l, own);
		if (next)
			next->print = fingerprint_of(s);
		if (next && end->version.len)
			condition_set_version(ns, l, next, end->version);
		else
			condition_remove(ns, l, next);
	} else {
		condition_remove(ns, l, next);
		if (own)
			put_abandoned(ns, slot, s, own, end);
	}
}

/* If there was nothing to move, the condition passes to the file's put. */
static void move_ended(struct namespace *ns, uint32_t slot,
		       struct condition *own, const struct persist_op_end *end)
{
	struct dirty_state *l = dirty_of(ns, slot);

	if (!end->version.len && (l->needs & NEEDS_PUT) &&
	    !condition_find(ns, slot, 0)) {
		own->op = 0;
		own->of_move = false;
	} else {
		condition_remove(ns, l, own);
	}
	conditions_requeue(ns, slot);
}

void condition_op_ended(struct namespace *ns, uint32_t slot,
			const struct persist_op *s,
			const struct persist_op_end *end)
{
	struct condition *own = condition_find(ns, slot, s->number);
	const struct dirty_state *l = dirty_of(ns, slot);

	if (!l || !l->conditions)
		return;
	if (s->kind == PERSIST_OP_PUT && l->op == s->number)
		put_ended(ns, slot, s, own, end);
	else if (own && own->of_move)
		move_ended(ns, slot, own, end);
	else
		condition_remove(ns, dirty_of(ns, slot), own);
	/* An attribute change that the storage rejected has had no effect. */
	if (s->kind == PERSIST_OP_MOVE ||
	    (s->kind == PERSIST_OP_ATTRS &&
	     (end->version.len || end->result == PERSIST_OP_ABANDONED)))
		condition_follow(ns, slot, end->was, end->version);
}

schema_bytes persist_ops_base_version(const struct namespace *ns,
				      const struct persist_op_view *move)
{
	const struct persist_op *s = persist_op_find(ns, move->number);
	const uint32_t slot = s ? entry_after_moves(ns, s, move->to) : 0;
	const struct dirty_state *l = slot ? dirty_of(ns, slot) : NULL;
	const struct condition *c = l ? condition_at(ns, l->conditions) : NULL;
	const struct expectation *source =
		expectation_at(ns, seen_find(ns, SEEN_SOURCE, move->number));

	for (; c; c = condition_at(ns, c->next))
		if (c->kind == REQUIRES_VERSION && c->op != move->number &&
		    !persist_op_find(ns, c->replaced_op) &&
		    c->print.length == move->length &&
		    c->print.mtime_ns == move->mtime_ns)
			return (schema_bytes){ c->bytes, c->version_len };
	return source ? expectation_version(ns, source) : (schema_bytes){ 0 };
}

bool persist_ops_condition(const struct namespace *ns,
			   const struct persist_op_view *op,
			   struct persist_op_condition *out, uint64_t *tag_op)
{
	const struct persist_op *s = persist_op_find(ns, op->number);
	const struct condition *c;
	uint32_t slot;

	*out = (struct persist_op_condition){ 0 };
	*tag_op = op->number;
	if (s && s->kind == PERSIST_OP_DELETE && mode_is_file(s->mode)) {
		out->kind = s->target_len ? REQUIRES_VERSION : REQUIRES_NOTHING;
		out->version = op->target;
		return s->target_len > 0;
	}
	if (s && s->kind == PERSIST_OP_PUT && s->cleanup) {
		out->kind = REQUIRES_ABSENT;
		return true;
	}
	if (inode_lookup_ino(ns, op->ino, &slot) == 0)
		c = condition_find(ns, slot, op->number);
	else
		c = s ? condition_of_replaced_move(ns, s, &slot) : NULL;
	if (!c)
		return false;
	assert(c->kind == REQUIRES_ABSENT || c->kind == REQUIRES_VERSION);
	*out = (struct persist_op_condition){
		.kind = c->kind,
		.version = { c->bytes, c->version_len },
		.unsure = c->unsure,
		.length = c->print.length,
		.mtime_ns = c->print.mtime_ns,
	};
	if (c->attempt_id == op->id)
		*tag_op = c->attempt_op;
	return true;
}
