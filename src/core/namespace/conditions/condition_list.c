/* Adds, finds and frees the write-back conditions of a file (condition.h). */

#include "core/namespace/conditions/condition_list.h"

#include <string.h>

static size_t condition_size(const struct condition *c)
{
	return sizeof(*c) + c->version_len + c->source_len;
}

struct condition *condition_find(const struct namespace *ns, uint32_t slot,
				 uint64_t op)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	struct condition *c = l ? condition_at(ns, l->conditions) : NULL;

	while (c && c->op != op)
		c = condition_at(ns, c->next);
	return c;
}

bool conditions_await_move(const struct namespace *ns,
			   const struct dirty_state *l)
{
	const struct condition *c = condition_at(ns, l->conditions);

	while (c && !c->of_move)
		c = condition_at(ns, c->next);
	return c != NULL;
}

size_t conditions_size(const struct namespace *ns, const struct dirty_state *l)
{
	const struct condition *c = condition_at(ns, l->conditions);
	size_t size = 0;

	for (; c; c = condition_at(ns, c->next))
		size += arena_round(condition_size(c));
	return size;
}

struct condition *condition_insert(struct namespace *ns, struct dirty_state *l,
				   const struct condition *head,
				   const void *version, const void *source)
{
	const uint32_t ref = arena_alloc(&ns->arena, condition_size(head));
	struct condition *c = condition_at(ns, ref);

	/* Copy field by field, because padding is part of the digest. */
	c->op = head->op;
	c->attempt_op = head->attempt_op;
	c->attempt_id = head->attempt_id;
	c->replaced_op = head->replaced_op;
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

struct condition *condition_add(struct namespace *ns, struct dirty_state *l,
				const struct new_condition *n)
{
	const struct condition head = {
		.replaced_op = n->replaced_op,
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
		.op = n->move.op,
		.print = n->move.print,
		.version_len = n->move.version_len,
		.kind = n->move.kind,
		.unsure = n->move.unsure,
	};

	if (move.op)
		condition_insert(ns, l, &move, n->move.version, "");
	return condition_insert(ns, l, &head, n->version, n->source);
}

void condition_remove(struct namespace *ns, struct dirty_state *l,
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

void condition_set_version(struct namespace *ns, struct dirty_state *l,
			   struct condition *c, schema_bytes version)
{
	struct condition head = *c;

	head.kind = REQUIRES_VERSION;
	head.version_len = (uint8_t)version.len;
	condition_insert(ns, l, &head, version.ptr, condition_source(c).ptr);
	condition_remove(ns, l, c);
}

void conditions_free(struct namespace *ns, struct dirty_state *l)
{
	while (l->conditions)
		condition_remove(ns, l, condition_at(ns, l->conditions));
}

void conditions_requeue(struct namespace *ns, uint32_t slot)
{
	sums_subtract(ns, slot);
	backlog_requeue(ns, slot);
	sums_add(ns, slot);
	note_attrs(ns, slot);
}

void conditions_drop(struct namespace *ns, uint32_t slot)
{
	struct own *o = own_of(ns, slot);
	struct dirty_state *l = dirty_of(ns, slot);
	bool moved;

	if (o)
		o->flags &= ~(uint32_t)OWN_CONFLICT;
	if (!l || !l->conditions)
		return;
	moved = conditions_await_move(ns, l);
	conditions_free(ns, l);
	if (moved)
		conditions_requeue(ns, slot);
}
