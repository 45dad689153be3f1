/* Which conditions a file has, and how commands and steps change them. */

#include "core/namespace/condition.h"

#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/link_table.h"

static struct condition *condition_at(const struct namespace *ns, uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static size_t condition_size(const struct condition *c)
{
	return sizeof(*c) + c->version_len + c->source_len;
}

static bool has_version(const struct condition *c, schema_bytes version)
{
	return c->version_len == version.len &&
	       memcmp(c->bytes, version.ptr, version.len) == 0;
}

static struct fingerprint print_of(const struct step *s)
{
	return (struct fingerprint){ s->length, s->mtime_ns };
}

/* ---- the list ---- */

struct condition *condition_find(const struct namespace *ns, uint32_t slot,
				 uint64_t step)
{
	const struct lag *l = lag_of(ns, slot);
	struct condition *c = l ? condition_at(ns, l->conditions) : NULL;

	while (c && c->step != step)
		c = condition_at(ns, c->next);
	return c;
}

bool conditions_await_move(const struct namespace *ns, const struct lag *l)
{
	const struct condition *c = condition_at(ns, l->conditions);

	while (c && !c->of_move)
		c = condition_at(ns, c->next);
	return c != NULL;
}

size_t conditions_size(const struct namespace *ns, const struct lag *l)
{
	const struct condition *c = condition_at(ns, l->conditions);
	size_t size = 0;

	for (; c; c = condition_at(ns, c->next))
		size += arena_round(condition_size(c));
	return size;
}

/* `head` has the lengths of both strings. */
static struct condition *condition_insert(struct namespace *ns, struct lag *l,
					  const struct condition *head,
					  const void *version,
					  const void *source)
{
	const uint32_t ref = arena_alloc(&ns->arena, condition_size(head));
	struct condition *c = condition_at(ns, ref);

	/* Field by field: the padding is part of the tree's digest. */
	c->step = head->step;
	c->attempt_step = head->attempt_step;
	c->attempt_id = head->attempt_id;
	c->replaced_step = head->replaced_step;
	c->print = head->print;
	c->source_dir = head->source_dir;
	c->source_len = head->source_len;
	c->version_len = head->version_len;
	c->kind = head->kind;
	c->outcome = head->outcome;
	c->unsure = head->unsure;
	c->of_move = head->of_move;
	c->sure_before = head->sure_before;
	memcpy(c->bytes, version, c->version_len);
	memcpy(c->bytes + c->version_len, source, c->source_len);
	c->next = l->conditions;
	l->conditions = ref;
	return c;
}

static struct condition *condition_add(struct namespace *ns, struct lag *l,
				       const struct new_condition *n)
{
	const struct condition head = {
		.replaced_step = n->replaced_step,
		.print = n->print,
		.source_dir = n->source_dir,
		.source_len = (uint16_t)n->source_len,
		.version_len = (uint8_t)n->version_len,
		.kind = n->kind,
		.outcome = (uint8_t)n->outcome,
		.unsure = n->unsure,
		.sure_before = n->sure_before,
	};
	const struct condition move = {
		.step = n->move.step,
		.print = n->move.print,
		.version_len = n->move.version_len,
		.kind = n->move.kind,
		.unsure = n->move.unsure,
	};

	if (move.step)
		condition_insert(ns, l, &move, n->move.version, "");
	return condition_insert(ns, l, &head, n->version, n->source);
}

/* `c` may be NULL. */
static void condition_remove(struct namespace *ns, struct lag *l,
			     const struct condition *c)
{
	uint32_t *at = &l->conditions, ref;

	if (!c)
		return;
	while (condition_at(ns, *at) != c)
		at = &condition_at(ns, *at)->next;
	ref = *at;
	*at = c->next;
	arena_free(&ns->arena, ref, condition_size(c));
}

/* Replaces `c` by one that requires `version`. */
static void condition_set_version(struct namespace *ns, struct lag *l,
				  struct condition *c, schema_bytes version)
{
	struct condition head = *c;

	head.kind = REQUIRES_VERSION;
	head.version_len = (uint8_t)version.len;
	condition_insert(ns, l, &head, version.ptr, condition_source(c).ptr);
	condition_remove(ns, l, c);
}

void conditions_free(struct namespace *ns, struct lag *l)
{
	while (l->conditions)
		condition_remove(ns, l, condition_at(ns, l->conditions));
}

static void sort_again(struct namespace *ns, uint32_t slot)
{
	sums_leave(ns, slot);
	backlog_sort(ns, slot);
	sums_enter(ns, slot);
	note_attrs(ns, slot);
}

void conditions_drop(struct namespace *ns, uint32_t slot)
{
	struct own *o = own_of(ns, slot);
	struct lag *l = lag_of(ns, slot);
	bool moved;

	if (o)
		o->flags &= ~(uint32_t)OWN_CONFLICT;
	if (!l || !l->conditions)
		return;
	moved = conditions_await_move(ns, l);
	conditions_free(ns, l);
	if (moved)
		sort_again(ns, slot);
}

/* ---- commands ---- */

static bool takes_conditions(const struct namespace *ns, uint32_t slot)
{
	return namespace_is_upgraded(ns) && mount_of(ns, slot) &&
	       mode_is_file(mode_of(ns, slot));
}

void condition_require_absent(struct namespace *ns, uint32_t slot,
			      enum conflict_outcome outcome)
{
	const struct condition head = { .kind = REQUIRES_ABSENT,
					.outcome = (uint8_t)outcome };
	struct lag *l = lag_of(ns, slot);

	if (!takes_conditions(ns, slot))
		return;
	assert(l && (l->needs & NEEDS_PUT) && !l->conditions);
	assert(outcome != CONFLICT_UNDO);
	condition_insert(ns, l, &head, "", "");
}

/* Requires the version that the storage has of a persisted file. */
static void require_stored(const struct namespace *ns, uint32_t slot,
			   struct new_condition *out)
{
	const struct content c = inode_content(ns, slot, out->version);

	out->unsure = own_has(ns, slot, OWN_UNSURE) &&
		      !own_has(ns, slot, OWN_FOREIGN);
	if (!c.version.len)
		return;
	out->kind = REQUIRES_VERSION;
	out->print = (struct fingerprint){ c.length, c.mtime_ns };
	out->version_len = c.version.len;
	memmove(out->version, c.version.ptr, c.version.len);
}

/* An overwrite needs no version.  A name that was created exclusively still has
 * to be free, and a conditional rename keeps its condition. */
static void forget_versions(struct namespace *ns, struct lag *l)
{
	struct condition *c = condition_at(ns, l->conditions), *next;

	for (; c; c = next) {
		next = condition_at(ns, c->next);
		if (c->kind != REQUIRES_ABSENT && !c->of_move &&
		    c->outcome != CONFLICT_UNDO)
			condition_remove(ns, l, c);
	}
}

void condition_before_commit(struct namespace *ns, uint32_t slot,
			     const struct commit_record *r)
{
	struct new_condition edit = { .outcome = CONFLICT_DROP };
	struct condition *c;
	struct lag *l;

	if (!takes_conditions(ns, slot))
		return;
	l = backlog_need(ns, slot, 0);
	own_of(ns, slot)->flags &= ~(uint32_t)OWN_CONFLICT;
	if (!r->base)
		forget_versions(ns, l);
	else if (!is_unput(ns, slot))
		require_stored(ns, slot, &edit);
	else if (!(l->needs & NEEDS_PUT))
		edit.kind = REQUIRES_LAST_PUT;
	if (edit.kind != REQUIRES_NOTHING)
		condition_add(ns, l, &edit);
	if (write_type_waits(r->type))
		return;
	/* These bytes are acknowledged now, and must outlast a conflict. */
	for (c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next))
		if (c->outcome == CONFLICT_DROP)
			c->outcome = CONFLICT_SET_ASIDE;
}

/* Requires what the storage has at the name of `old`, which is replaced.  The
 * steps of `old` that are under way may still give that another version. */
static void require_replaced(const struct namespace *ns, uint32_t old,
			     struct new_condition *out)
{
	const struct lag *l = lag_of(ns, old);
	const struct step *s = l ? step_find(ns, l->step) : NULL;
	const struct condition *c = condition_find(
		ns, old, s && s->kind == PERSIST_OP_PUT ? l->step : 0);
	struct storage_path path;

	if (!is_unput(ns, old)) {
		require_stored(ns, old, out);
	} else if (c && c->kind != REQUIRES_LAST_PUT) {
		out->kind = c->kind;
		out->unsure = c->unsure || c->attempt_step;
		out->replaced_step = c->replaced_step;
		out->print = c->print;
		out->version_len = c->version_len;
		memcpy(out->version, c->bytes, c->version_len);
	}
	if (s) {
		/* If it is given up, an earlier put is the last to land. */
		if (!(s->kind == PERSIST_OP_PUT && c && c->unsure))
			out->print = print_of(s);
		out->sure_before = !out->unsure;
		out->unsure = true;
		out->replaced_step = s->number;
	}
	if (storage_path_of(ns, old, &path) &&
	    persist_ops_above_path(ns, mount_of(ns, old)->id, path_bytes(&path))
		    .move_in) {
		out->unsure = true;
		out->sure_before = false;
	}
}

/* Takes over the condition of the first pending move to the name of `old`,
 * unless that condition still depends on the end of another step. */
static void keep_move(const struct namespace *ns, uint32_t old,
		      struct new_condition *out)
{
	const struct lag *l = lag_of(ns, old);
	const struct condition *c, *first = NULL;
	const struct step *s, *put;

	if (!l || is_linked(ns, old))
		return;
	for (c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next)) {
		s = step_find(ns, c->step);
		if (s && s->kind == PERSIST_OP_MOVE &&
		    (!first || c->step < first->step))
			first = c;
	}
	if (!first || step_find(ns, first->replaced_step))
		return;
	out->move.step = first->step;
	out->move.print = first->print;
	out->move.kind = first->kind;
	out->move.unsure = first->unsure;
	out->move.version_len = first->version_len;
	memcpy(out->move.version, first->bytes, first->version_len);
	/* The bytes that it moves may still be on their way to its source. */
	put = step_find(ns, l->step);
	if (out->kind == REQUIRES_NOTHING && first->kind == REQUIRES_ABSENT &&
	    put && put->id == step_find(ns, first->step)->id)
		out->kind = REQUIRES_ABSENT;
}

void condition_of_heir(const struct namespace *ns, uint32_t heir,
		       struct new_condition *out)
{
	*out = (struct new_condition){ .outcome = CONFLICT_SET_ASIDE };
	if (takes_conditions(ns, heir))
		require_replaced(ns, heir, out);
}

void condition_of_rename(const struct namespace *ns,
			 const struct rename_record *r, uint32_t slot,
			 uint32_t old, struct new_condition *out)
{
	const schema_bytes name = inode_name(ns, slot);
	const uint32_t dir = inode_at(ns, slot)->parent;
	const struct own *o = own_of(ns, dir);

	*out = (struct new_condition){ .outcome = CONFLICT_SET_ASIDE };
	if (!takes_conditions(ns, slot))
		return;
	if (r->keep) {
		out->kind = REQUIRES_ABSENT;
	} else if (r->only && takes_conditions(ns, old)) {
		require_replaced(ns, old, out);
		keep_move(ns, old, out);
	}
	/* The caller waits for the primary, and would miss the conflict. */
	if (!r->undo || link_primary(ns, slot) != slot)
		return;
	out->outcome = CONFLICT_UNDO;
	out->source_dir = o ? o->ino : inode_id(ns, dir);
	out->source_len = name.len;
	memcpy(out->source, name.ptr, name.len);
}

void condition_after_rename(struct namespace *ns, uint32_t slot,
			    const struct new_condition *n, uint64_t made)
{
	const struct step *last;
	struct lag *l;

	conditions_drop(ns, slot);
	if (n->kind == REQUIRES_NOTHING)
		return;
	sums_leave(ns, slot);
	l = backlog_need(ns, slot, 0);
	condition_add(ns, l, n);
	last = step_find(ns, writing_of(ns)->made);
	if (l->step > made)
		condition_claimed(ns, slot, l->step);
	else if (last && last->number > made && last->kind == PERSIST_OP_MOVE)
		condition_bind_move(ns, slot);
	backlog_sort(ns, slot);
	sums_enter(ns, slot);
}

/* Whether the file keeps `c` for the move of a file that it has replaced. */
static bool is_kept_move(const struct namespace *ns, uint32_t slot,
			 const struct condition *c)
{
	const struct step *s = step_find(ns, c->step);

	return s && s->kind == PERSIST_OP_MOVE &&
	       s->ino != own_of(ns, slot)->ino && !c->of_move;
}

void condition_bind_move(struct namespace *ns, uint32_t slot)
{
	const uint64_t move = writing_of(ns)->made;
	struct lag *l = lag_of(ns, slot);
	struct condition *c, *next;

	condition_claimed(ns, slot, move);
	for (c = condition_at(ns, l->conditions); c; c = next) {
		next = condition_at(ns, c->next);
		if (c->step == move)
			c->of_move = true;
		else if (!is_kept_move(ns, slot, c)) /* it is superseded */
			condition_remove(ns, l, c);
	}
}

/* ---- exclusive puts of files that have left their names ---- */

/* Whether the storage has what may be the work of a put that was given up. */
static bool may_have_landed(const struct step *s,
			    const struct persist_op_end *end)
{
	return end->version.len ||
	       (mode_is_file(end->mode) && end->length == s->length);
}

/* Whether the storage has nothing of ours at the name, so far. */
static bool is_first_at_name(const struct condition *c)
{
	return c->kind == REQUIRES_ABSENT && !c->attempt_step && !c->unsure;
}

struct step *condition_exclusive_put(const struct namespace *ns, uint32_t slot)
{
	const struct lag *l = lag_of(ns, slot);
	const struct condition *c =
		l && l->step ? condition_find(ns, slot, l->step) : NULL;

	return c && is_first_at_name(c) ? step_find(ns, l->step) : NULL;
}

void condition_leave_name(struct namespace *ns, struct step *put)
{
	const struct step *last =
		put ? step_find(ns, writing_of(ns)->made) : NULL;

	if (last && last->kind == PERSIST_OP_DELETE && last->ino == put->ino)
		put->cleanup = last->number;
}

bool condition_end_cleanup(struct namespace *ns, const struct step *s,
			   const struct persist_op_end *end)
{
	struct step *cleanup;

	if (s->kind != PERSIST_OP_PUT || !s->cleanup ||
	    end->result == PERSIST_OP_DONE ||
	    (end->result == PERSIST_OP_GIVEN_UP && may_have_landed(s, end)))
		return false;
	cleanup = step_find(ns, s->cleanup);
	if (cleanup)
		persist_op_end(ns, cleanup);
	return true;
}

/* ---- puts of hard links whose name the primary has taken ---- */

void condition_adopt_put(struct namespace *ns, uint32_t primary, uint32_t heir)
{
	struct step *put = step_find(ns, lag_of(ns, heir)->step);
	const struct condition *c =
		put ? condition_find(ns, heir, put->number) : NULL;
	struct lag *l = lag_of(ns, primary);
	struct condition *next;

	if (!l || !c || c->unsure || c->attempt_step ||
	    put->kind != PERSIST_OP_PUT || put->id != inode_id(ns, heir))
		return;
	if (conditions_await_move(ns, l)) {
		put->ino = own_of(ns, primary)->ino;
		put->id = inode_id(ns, primary);
		condition_insert(ns, l, c, c->bytes, condition_source(c).ptr);
	} else if (l->step > put->number &&
		   (next = condition_find(ns, primary, l->step))) {
		next->unsure = false;
		next->print = c->print;
		next->attempt_step = put->number;
		next->attempt_id = inode_id(ns, primary);
	}
}

bool condition_end_adopted(struct namespace *ns, uint32_t slot,
			   const struct step *s,
			   const struct persist_op_end *end)
{
	const struct condition *own = condition_find(ns, slot, s->number);
	struct lag *l = lag_of(ns, slot);
	struct condition *move;

	if (!own || s->kind != PERSIST_OP_PUT || l->step == s->number)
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
		move->unsure = end->result == PERSIST_OP_GIVEN_UP &&
			       may_have_landed(s, end);
	}
	return true;
}

/* ---- steps ---- */

void condition_claimed(struct namespace *ns, uint32_t slot, uint64_t step)
{
	struct condition *c = condition_find(ns, slot, 0);
	struct lag *l = lag_of(ns, slot);

	if (c && c->kind == REQUIRES_LAST_PUT) /* that put was superseded */
		condition_remove(ns, l, c);
	else if (c)
		c->step = step;
}

void condition_follow(struct namespace *ns, uint32_t slot, schema_bytes was,
		      schema_bytes version)
{
	struct lag *l = lag_of(ns, slot);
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
					     const struct step *s,
					     uint32_t *slot)
{
	if (s->kind != PERSIST_OP_MOVE || !mode_is_file(s->mode))
		return NULL;
	*slot = entry_at(ns, s->mount, step_to(s));
	return *slot ? condition_find(ns, *slot, s->number) : NULL;
}

void condition_replaced_move_failed(struct namespace *ns, uint32_t slot,
				    const struct condition *kept)
{
	struct lag *l = lag_of(ns, slot);

	condition_remove(ns, l, kept);
	for (struct condition *c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next))
		c->unsure = false;
}

/* `s` alone has made `c` unsure, and is new attributes or was given up. */
static void make_sure_again(struct namespace *ns, struct lag *l,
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

/* Whether a later step deletes or moves what `s` has written at `path`. */
static bool is_vacated_later(const struct namespace *ns, const struct step *s,
			     schema_bytes path)
{
	const struct step *later;

	if (!persist_ops_above_path(ns, s->mount, path).covered)
		return false;
	for (uint32_t ref = s->links.behind; ref; ref = later->links.behind) {
		later = at_ref(ns, ref);
		if (later->mount == s->mount && step_covers(later) &&
		    is_at_or_below(path, step_path(later)))
			return true;
	}
	return false;
}

/* The condition of a file that depends on steps of a replaced one, or NULL. */
static struct condition *condition_of_replacer(const struct namespace *ns,
					       uint32_t slot)
{
	const struct lag *l = slot ? lag_of(ns, slot) : NULL;
	struct condition *c = l ? condition_at(ns, l->conditions) : NULL;

	while (c && !c->replaced_step)
		c = condition_at(ns, c->next);
	return c;
}

void condition_replaced_step_ended(struct namespace *ns, const struct step *s,
				   const struct persist_op_end *end)
{
	const bool moves = s->kind == PERSIST_OP_MOVE,
		   attrs = s->kind == PERSIST_OP_ATTRS;
	const schema_bytes path = moves ? step_to(s) : step_path(s);
	struct condition *c;
	struct lag *l;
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
	if (!c || c->replaced_step != s->number)
		slot = entry_at(ns, s->mount, path);
	l = slot ? lag_of(ns, slot) : NULL;
	if (l && moves && end->result != PERSIST_OP_CONFLICT)
		condition_remove(ns, l, condition_find(ns, slot, s->number));
	c = condition_of_replacer(ns, slot);
	if (!c)
		return;
	if (attrs ||
	    (end->result == PERSIST_OP_GIVEN_UP && !end->version.len)) {
		if (c->sure_before && c->replaced_step == s->number)
			make_sure_again(ns, l, c, end);
	} else if (end->result == PERSIST_OP_CONFLICT) {
		c->unsure = false; /* The name has nothing of ours. */
	} else if (end->result != PERSIST_OP_NOT_STORABLE &&
		   (c->replaced_step == s->number ||
		    !is_vacated_later(ns, s, path))) {
		c->print = print_of(s);
		c->unsure = c->replaced_step != s->number || !end->version.len;
		if (end->version.len)
			condition_set_version(ns, l, c, end->version);
	}
}

/* The condition waits for the next put. */
static void put_given_up(struct namespace *ns, uint32_t slot,
			 const struct step *s, struct condition *c,
			 const struct persist_op_end *end)
{
	c->step = 0;
	if (end->version.len) { /* It has landed. */
		c->attempt_step = c->attempt_id = 0;
		c->unsure = false;
		c->print = print_of(s);
		condition_set_version(ns, lag_of(ns, slot), c, end->version);
		return;
	}
	if (may_have_landed(s, end) && c->attempt_id != s->id) {
		c->attempt_step = s->number;
		c->attempt_id = s->id;
	}
	if (is_first_at_name(c))
		own_of(ns, slot)->flags |= OWN_UNPLACED;
}

/* `own` is the condition of the put, or NULL. */
static void put_ended(struct namespace *ns, uint32_t slot, const struct step *s,
		      struct condition *own, const struct persist_op_end *end)
{
	struct condition *next = condition_find(ns, slot, 0);
	struct lag *l = lag_of(ns, slot);

	if (next && next->kind != REQUIRES_LAST_PUT) {
		condition_remove(ns, l, own);
	} else if (end->result == PERSIST_OP_DONE) {
		condition_remove(ns, l, own);
		if (next)
			next->print = print_of(s);
		if (next && end->version.len)
			condition_set_version(ns, l, next, end->version);
		else
			condition_remove(ns, l, next);
	} else {
		condition_remove(ns, l, next);
		if (own)
			put_given_up(ns, slot, s, own, end);
	}
}

/* If there was nothing to move, the name is still to be taken by the put. */
static void move_ended(struct namespace *ns, uint32_t slot,
		       struct condition *own, const struct persist_op_end *end)
{
	struct lag *l = lag_of(ns, slot);

	if (!end->version.len && (l->needs & NEEDS_PUT) &&
	    !condition_find(ns, slot, 0)) {
		own->step = 0;
		own->of_move = false;
	} else {
		condition_remove(ns, l, own);
	}
	sort_again(ns, slot);
}

void condition_step_ended(struct namespace *ns, uint32_t slot,
			  const struct step *s,
			  const struct persist_op_end *end)
{
	struct condition *own = condition_find(ns, slot, s->number);
	const struct lag *l = lag_of(ns, slot);

	if (!l || !l->conditions)
		return;
	if (s->kind == PERSIST_OP_PUT && l->step == s->number)
		put_ended(ns, slot, s, own, end);
	else if (own && own->of_move)
		move_ended(ns, slot, own, end);
	else
		condition_remove(ns, lag_of(ns, slot), own);
	/* Attributes that the storage has refused have changed nothing. */
	if (s->kind == PERSIST_OP_MOVE ||
	    (s->kind == PERSIST_OP_ATTRS &&
	     (end->version.len || end->result == PERSIST_OP_GIVEN_UP)))
		condition_follow(ns, slot, end->was, end->version);
}

bool persist_ops_condition(const struct namespace *ns,
			   const struct persist_op_view *step,
			   struct persist_op_condition *out, uint64_t *tag_step)
{
	const struct step *s = step_find(ns, step->number);
	const struct condition *c;
	uint32_t slot;

	*out = (struct persist_op_condition){ 0 };
	*tag_step = step->number;
	if (s && s->kind == PERSIST_OP_DELETE && mode_is_file(s->mode)) {
		out->kind = s->target_len ? REQUIRES_VERSION : REQUIRES_NOTHING;
		out->version = step->target;
		return s->target_len > 0;
	}
	if (s && s->kind == PERSIST_OP_PUT && s->cleanup) {
		out->kind = REQUIRES_ABSENT;
		return true;
	}
	if (inode_lookup_ino(ns, step->ino, &slot) == 0)
		c = condition_find(ns, slot, step->number);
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
	if (c->attempt_id == step->id)
		*tag_step = c->attempt_step;
	return true;
}
