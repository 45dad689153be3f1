/*
 * Creates, finds, moves and frees the nodes of the policy tree (rule_tree.h).
 */

#include "core/namespace/policy/rule_tree.h"

#include <string.h>

#include "base/path.h"

static uint32_t *bucket_of(const struct namespace *ns, uint32_t up,
			   schema_bytes name)
{
	const unsigned char *at = name.ptr;
	uint64_t h = up;
	size_t i;

	for (i = 0; i < name.len; i++)
		h = (h ^ at[i]) * 0x100000001b3;
	h *= 0x9e3779b97f4a7c15;
	return &rule_table(ns)->bucket[h >> 32 & (RULE_BUCKETS - 1)];
}

static schema_bytes rule_name(const struct namespace *ns, const struct rule *r)
{
	return (schema_bytes){ r->name_len ? at_ref(ns, r->name) : NULL,
			       r->name_len };
}

uint32_t rule_below(const struct namespace *ns, uint32_t up, schema_bytes name)
{
	const struct rule *r;
	uint32_t ref;

	for (ref = *bucket_of(ns, up, name); ref; ref = r->next) {
		r = rule_at(ns, ref);
		if (r->up == up && r->name_len == name.len &&
		    memcmp(at_ref(ns, r->name), name.ptr, name.len) == 0)
			return ref;
	}
	return 0;
}

/* Links a node below `up`, which is 0 for the root node. */
static void link_rule(struct namespace *ns, uint32_t ref, uint32_t up,
		      schema_bytes name)
{
	struct rule *r = rule_at(ns, ref), *above;
	uint32_t *bucket = bucket_of(ns, up, name);

	r->name_len = (uint32_t)name.len;
	r->name = name.len ? arena_alloc(&ns->arena, name.len) : 0;
	if (name.len)
		memcpy(at_ref(ns, r->name), name.ptr, name.len);
	r->next = *bucket;
	*bucket = ref;
	r->up = up;
	r->before = r->beside = 0;
	if (!up)
		return;
	above = rule_at(ns, up);
	r->beside = above->below;
	if (r->beside)
		rule_at(ns, r->beside)->before = ref;
	above->below = ref;
}

static void unlink_rule(struct namespace *ns, uint32_t ref)
{
	struct rule *r = rule_at(ns, ref), *other;
	uint32_t *at = bucket_of(ns, r->up, rule_name(ns, r));

	for (; *at != ref; at = &other->next)
		other = rule_at(ns, *at);
	*at = r->next;
	if (r->beside)
		rule_at(ns, r->beside)->before = r->before;
	if (r->before)
		rule_at(ns, r->before)->beside = r->beside;
	else if (r->up)
		rule_at(ns, r->up)->below = r->beside;
	if (r->name)
		arena_free(&ns->arena, r->name, r->name_len);
}

static uint32_t new_rule(struct namespace *ns, uint32_t up, schema_bytes name)
{
	uint32_t ref = arena_alloc(&ns->arena, sizeof(struct rule));

	link_rule(ns, ref, up, name);
	rule_table(ns)->n++;
	return ref;
}

static void free_rule(struct namespace *ns, uint32_t ref)
{
	unlink_rule(ns, ref);
	arena_free(&ns->arena, ref, sizeof(struct rule));
	rule_table(ns)->n--;
}

static void begin_table(struct namespace *ns)
{
	const schema_bytes no_name = { NULL, 0 };

	ns->image->rules = arena_alloc(&ns->arena, sizeof(struct rule_table));
	rule_table(ns)->top = new_rule(ns, 0, no_name);
}

void rule_prune(struct namespace *ns, uint32_t ref)
{
	struct rule *r;
	uint32_t up;

	for (; ref; ref = up) {
		r = rule_at(ns, ref);
		if (r->values.kinds || r->below)
			return;
		up = r->up;
		free_rule(ns, ref);
	}
	arena_free(&ns->arena, ns->image->rules, sizeof(struct rule_table));
	ns->image->rules = 0;
}

void rule_free_all(struct namespace *ns, uint32_t top)
{
	uint32_t ref = top, up;
	struct rule *r;

	for (;;) {
		r = rule_at(ns, ref);
		if (r->below) {
			ref = r->below;
			continue;
		}
		if (ref == top)
			break;
		up = r->up;
		free_rule(ns, ref);
		ref = up;
	}
	r->values.kinds = 0;
	rule_prune(ns, top);
}

void rule_chain_of(const struct namespace *ns, uint32_t slot,
		   struct rule_chain *w)
{
	for (w->depth = 0; slot != ROOT_SLOT; slot = inode_at(ns, slot)->parent)
		w->slot[w->depth++ % RULE_DEPTH] = slot;
}

uint32_t rule_chain_at(const struct rule_chain *w, unsigned i)
{
	if (i >= w->depth || i >= RULE_DEPTH)
		return 0;
	return w->slot[(w->depth - 1 - i) % RULE_DEPTH];
}

uint32_t rule_of(const struct namespace *ns, uint32_t slot)
{
	uint32_t ref;
	struct rule_chain w;
	unsigned i;

	if (!ns->image->rules)
		return 0;
	rule_chain_of(ns, slot, &w);
	ref = rule_table(ns)->top;
	for (i = 0; ref && i < w.depth; i++)
		ref = rule_chain_at(&w, i)
			      ? rule_below(ns, ref,
					   inode_name(ns, rule_chain_at(&w, i)))
			      : 0;
	return ref;
}

uint32_t rule_make(struct namespace *ns, uint32_t slot)
{
	uint32_t ref, below;
	schema_bytes name;
	struct rule_chain w;
	unsigned i;

	if (!ns->image->rules)
		begin_table(ns);
	rule_chain_of(ns, slot, &w);
	ref = rule_table(ns)->top;
	for (i = 0; rule_chain_at(&w, i); i++, ref = below) {
		name = inode_name(ns, rule_chain_at(&w, i));
		below = rule_below(ns, ref, name);
		if (!below)
			below = new_rule(ns, ref, name);
	}
	return ref;
}

uint32_t rule_find(const struct namespace *ns, const schema_bytes *path,
		   bool *exact)
{
	uint32_t ref, below;
	schema_bytes name;
	size_t at = 0;

	*exact = false;
	if (!ns->image->rules)
		return 0;
	ref = rule_table(ns)->top;
	for (;
	     (name.ptr = path_component(path->ptr, path->len, &at, &name.len));
	     at += name.len) {
		below = rule_below(ns, ref, name);
		if (!below)
			return ref;
		ref = below;
	}
	*exact = true;
	return ref;
}

bool rule_path(const struct namespace *ns, uint32_t ref, char *path,
	       size_t size)
{
	const struct rule *r = rule_at(ns, ref);
	size_t at = size - 1, n;

	for (; r->up; r = rule_at(ns, r->up)) {
		if (at < r->name_len + (size_t)1)
			return false;
		at -= r->name_len;
		memcpy(path + at, at_ref(ns, r->name), r->name_len);
		path[--at] = '/';
	}
	if (at == size - 1)
		path[--at] = '/';
	n = size - 1 - at;
	memmove(path, path + at, n);
	path[n] = '\0';
	return true;
}

uint32_t rule_next(const struct namespace *ns, uint32_t ref, uint32_t top)
{
	if (rule_at(ns, ref)->below)
		return rule_at(ns, ref)->below;
	for (; ref != top; ref = rule_at(ns, ref)->up)
		if (rule_at(ns, ref)->beside)
			return rule_at(ns, ref)->beside;
	return 0;
}

void rule_move(struct namespace *ns, uint32_t ref, uint32_t up,
	       schema_bytes name)
{
	const uint32_t was = rule_at(ns, ref)->up;

	unlink_rule(ns, ref);
	link_rule(ns, ref, up, name);
	rule_prune(ns, was);
}
