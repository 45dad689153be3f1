/*
 * Resolves the effective policies of a path, and applies the journal records
 * that set a policy or expire a TTL (rules.h).
 */

#include "core/namespace/policy/rules.h"

#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_table.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/policy/rule_tree.h"
#include "core/policy/tiers.h"

#define MAX_RULES  100000
#define PATH_LIMIT 4096
#define RULES_SPACE                                              \
	(UINT64_C(2) << 20) /* the table, and nodes for one path \
			     */

#define BUCKETS_PER_CALL (RULE_BUCKETS / 4)

#define KIND(kind) (1U << (kind))
#define GIVEN_ALL                                                      \
	(GIVEN_PIN | GIVEN_MIN | GIVEN_MAX | GIVEN_TTL | GIVEN_QUOTA | \
	 GIVEN_WRITE_TYPE)
#define TIERS_ALL (IN_MEMORY | IN_SSD | IN_HDD)

static_assert(IN_MEMORY == 1 << TIER_MEMORY && IN_SSD == 1 << TIER_SSD &&
		      IN_HDD == 1 << TIER_HDD,
	      "a tier is a bit");

/* Overrides `all` with the policies of a more specific path. */
static void override_with(struct rule_values *all,
			  const struct rule_values *nearer)
{
	if (nearer->kinds & KIND(RULE_PIN)) {
		all->pinned = nearer->pinned;
		all->tiers = nearer->tiers;
	}
	if (nearer->kinds & KIND(RULE_REPLICAS)) {
		all->min = nearer->min;
		all->max = nearer->max;
		all->never = nearer->never;
	}
	if (nearer->kinds & KIND(RULE_TTL)) {
		all->ttl_end_ms = nearer->ttl_end_ms;
		all->ttl_delete = nearer->ttl_delete;
	}
	if (nearer->kinds & KIND(RULE_QUOTA))
		all->quota = nearer->quota;
	if (nearer->kinds & KIND(RULE_WRITE_TYPE))
		all->write_type = nearer->write_type;
	all->kinds |= nearer->kinds;
}

/* Computes an inode's effective policies, and the inodes they are set on. */
static void find_effective(const struct namespace *ns, uint32_t slot,
			   struct rule_values *values, uint64_t by[RULE_KINDS])
{
	uint32_t ref, at = ROOT_SLOT;
	const struct rule *r;
	struct rule_chain w;
	unsigned i, kind;

	memset(values, 0, sizeof(*values));
	memset(by, 0, RULE_KINDS * sizeof(*by));
	if (!ns->image->rules)
		return;
	rule_chain_of(ns, slot, &w);
	ref = rule_table(ns)->top;
	for (i = 0; ref; i++) {
		r = rule_at(ns, ref);
		override_with(values, &r->values);
		for (kind = 0; kind < RULE_KINDS; kind++)
			if (r->values.kinds & KIND(kind))
				by[kind] = inode_id(ns, at);
		at = rule_chain_at(&w, i);
		ref = at ? rule_below(ns, ref, inode_name(ns, at)) : 0;
	}
}

/* All names of a file share its cached blocks, so the strongest pin of any name
 * counts.  `pin` is that of the name `slot`. */
static enum pin_kind pin_of_any_name(const struct namespace *ns, uint32_t slot,
				     enum pin_kind pin)
{
	struct rule_values values;
	uint64_t by[RULE_KINDS];

	if (!ns->image->rules || !is_linked(ns, slot))
		return pin;
	for (slot = link_primary(ns, slot); slot && pin != PIN_WHOLE;
	     slot = link_next(ns, slot)) {
		find_effective(ns, slot, &values, by);
		if (values.pinned)
			pin = values.pinned;
	}
	return pin;
}

int namespace_rules(const struct namespace *ns, uint64_t id, struct rules *out)
{
	uint64_t by[RULE_KINDS];
	struct rule_values values;
	enum pin_kind pin;
	uint32_t slot;
	int rv = inode_lookup(ns, id, &slot);

	if (rv)
		return rv;
	find_effective(ns, slot, &values, by);
	pin = pin_of_any_name(ns, slot, values.pinned);
	*out = (struct rules){
		.pinned = pin == PIN_WHOLE,
		.partial = pin == PIN_PARTIAL,
		.tiers = values.tiers,
		.min = values.min,
		.max = values.max,
		.never = values.never,
		.ttl_end_ms = values.ttl_end_ms,
		.ttl_delete = values.ttl_delete,
		.quota_dir = values.quota ? by[RULE_QUOTA] : 0,
		.quota = values.quota,
		.write_type = values.write_type,
	};
	return 0;
}

uint32_t rules_quota(const struct namespace *ns, uint32_t slot, uint64_t *quota)
{
	uint64_t by[RULE_KINDS];
	struct rule_values values;

	find_effective(ns, slot, &values, by);
	*quota = values.quota;
	return (uint32_t)by[RULE_QUOTA];
}

uint64_t namespace_ruled_ms(const struct namespace *ns)
{
	return ns->image->ruled_ms;
}

int namespace_ruled_by(const struct namespace *ns, uint64_t id,
		       uint64_t by[RULE_KINDS])
{
	struct rule_values values;
	uint32_t slot;
	int rv = inode_lookup(ns, id, &slot);

	if (!rv)
		find_effective(ns, slot, &values, by);
	return rv;
}

/* Whether the cached files of two directories inherit different policies. */
static bool rules_differ(const struct namespace *ns, uint32_t one,
			 uint32_t other)
{
	uint64_t a[RULE_KINDS], b[RULE_KINDS];
	struct rule_values values;

	if (!ns->image->rules || one == other)
		return false;
	find_effective(ns, one, &values, a);
	find_effective(ns, other, &values, b);
	/* The write type does not concern cached files. */
	a[RULE_WRITE_TYPE] = b[RULE_WRITE_TYPE];
	return memcmp(a, b, sizeof(a)) != 0;
}

bool namespace_move_changes_rules(const struct namespace *ns,
				  const struct change *c)
{
	struct inode_view v;
	uint32_t from, to;

	if (!ns->image->rules || !c->gone || namespace_get(ns, c->id, &v) ||
	    inode_lookup(ns, v.parent, &to))
		return false;
	return inode_lookup(ns, c->dir, &from) || rules_differ(ns, from, to);
}

/* ---- commands ---- */

/* Returns the effective policies of a node, including inherited ones. */
static struct rule_values effective_at(const struct namespace *ns, uint32_t ref)
{
	struct rule_values all = { 0 }, farther;

	for (; ref; ref = rule_at(ns, ref)->up) {
		farther = rule_at(ns, ref)->values;
		override_with(&farther, &all);
		all = farther;
	}
	return all;
}

/* Marks a kind as set.  Callers keep it set for a zero value too, if that
 * overrides an inherited policy. */
static void set_kind(struct rule_values *s, enum rule_kind kind, bool is_set)
{
	s->kinds = (s->kinds & ~KIND(kind)) | (is_set ? KIND(kind) : 0);
}

/* Returns -ERANGE if the minimum number of replicas exceeds the maximum. */
static int set_replication(struct rule_values *s,
			   const struct rule_values *above,
			   const struct rule_record *r)
{
	struct rule_values all = *above;

	override_with(&all, s);
	s->min = r->given & GIVEN_MIN ? r->rules.min : all.min;
	s->max = r->given & GIVEN_MAX ? r->rules.max : all.max;
	s->never = r->given & GIVEN_MAX ? r->rules.never : all.never;
	if (s->never ? s->min || s->max : s->max && s->min > s->max)
		return -ERANGE;
	set_kind(s, RULE_REPLICAS,
		 s->min || s->max || s->never || above->min || above->max ||
			 above->never);
	return 0;
}

static int set_values(struct rule_values *s, const struct rule_values *above,
		      const struct rule_record *r)
{
	if (r->given & GIVEN_PIN) {
		s->pinned = r->rules.pinned ? PIN_WHOLE : PIN_NONE;
		if (r->rules.partial)
			s->pinned = PIN_PARTIAL;
		s->tiers = s->pinned ? r->rules.tiers : 0;
		set_kind(s, RULE_PIN, s->pinned || above->pinned);
	}
	if (r->given & GIVEN_TTL) {
		s->ttl_end_ms = r->rules.ttl_end_ms;
		s->ttl_delete = s->ttl_end_ms && r->rules.ttl_delete;
		set_kind(s, RULE_TTL, s->ttl_end_ms || above->ttl_end_ms);
	}
	if (r->given & GIVEN_QUOTA) {
		s->quota = r->rules.quota;
		set_kind(s, RULE_QUOTA, s->quota);
	}
	if (r->given & GIVEN_WRITE_TYPE) {
		if (r->rules.write_type > WRITE_MUST_CACHE)
			return -EINVAL;
		s->write_type = r->rules.write_type;
		set_kind(s, RULE_WRITE_TYPE, s->write_type);
	}
	return r->given & (GIVEN_MIN | GIVEN_MAX) ? set_replication(s, above, r)
						  : 0;
}

/* Returns whether the node has a pin or, unless `pin`, an exclusion. */
static bool sets_pin(const struct rule *r, bool pin)
{
	return (r->values.kinds & KIND(RULE_PIN)) &&
	       (r->values.pinned != PIN_NONE) == pin;
}

/* Removes the exclusions below a path that no pin covers.  They would be holes
 * in a later pin. */
static void remove_exclusions(struct namespace *ns, const schema_bytes *path)
{
	uint32_t top, ref, next;
	struct rule *r;
	bool exact;

	top = rule_find(ns, path, &exact);
	if (!exact || !namespace_has_format(ns, FORMAT_0_10))
		return;
	/* Pruning frees only nodes that the walk has left behind. */
	for (ref = rule_next(ns, top, top); ref; ref = next) {
		next = rule_next(ns, ref, top);
		r = rule_at(ns, ref);
		if (!sets_pin(r, false) || effective_at(ns, r->up).pinned)
			continue;
		set_kind(&r->values, RULE_PIN, false);
		rule_prune(ns, ref);
	}
}

int rule_apply(struct namespace *ns, const struct rule_record *r,
	       uint64_t time_ms, struct namespace_result *res)
{
	struct rule_values values = { 0 }, above;
	struct inode_view v;
	bool there, exact;
	uint32_t ref;
	size_t rest;
	int rv = r->path.len > PATH_LIMIT
			 ? -ENAMETOOLONG
			 : namespace_find(ns, r->path.ptr, r->path.len, &v,
					  &rest);

	there = !rv;
	if (rv && rv != -ENOENT && rv != -ENOTDIR)
		return rv;
	if (!r->given || (r->given & ~GIVEN_ALL) ||
	    (r->rules.tiers & ~TIERS_ALL))
		return -EINVAL;
	ref = rule_find(ns, &r->path, &exact);
	if (!there && !exact)
		return rv;
	if (there && r->rules.quota && !mode_is_dir(v.mode))
		return -ENOTDIR;
	if (exact)
		values = rule_at(ns, ref)->values;
	above = effective_at(ns, exact ? rule_at(ns, ref)->up : ref);
	rv = set_values(&values, &above, r);
	if (rv)
		return rv;
	if (!exact && values.kinds) {
		if (!tree_has_space(ns, RULES_SPACE, 0) ||
		    (ref && rule_table(ns)->n >= MAX_RULES))
			return -ENOSPC;
		ref = rule_make(ns, (uint32_t)v.id);
		exact = true;
	}
	if (exact) {
		rule_at(ns, ref)->values = values;
		rule_prune(ns, ref);
	}
	if ((r->given & GIVEN_PIN) && !values.pinned)
		remove_exclusions(ns, &r->path);
	ns->image->ruled_ms = time_ms;
	res->id = there ? v.id : 0;
	return 0;
}

void rules_move(struct namespace *ns, uint32_t slot, uint32_t dir,
		schema_bytes name)
{
	const uint32_t ref = rule_of(ns, slot);
	uint32_t up, waiting;

	if (namespace_has_format(ns, FORMAT_0_3) &&
	    rules_differ(ns, inode_at(ns, slot)->parent, dir))
		ns->image->ruled_ms = ns->now_ms;
	if (!ref)
		return;
	/* Policies that were left at the new path are replaced. */
	up = ns->image->writing ? rule_of(ns, dir) : 0;
	waiting = up ? rule_below(ns, up, name) : 0;
	if (waiting)
		rule_free_all(ns, waiting);
	up = rule_make(ns, dir);
	rule_move(ns, ref, up, name);
}

void rules_remove(struct namespace *ns, uint32_t slot)
{
	const uint32_t ref = rule_of(ns, slot);

	if (ref)
		rule_free_all(ns, ref);
}

/* ---- finding policies ---- */

/* The cursor has a bucket in its upper half, and the number of that bucket's
 * visited nodes in its lower half. */
bool namespace_next_ruled(const struct namespace *ns, uint64_t *at,
			  struct ruled_path *out)
{
	uint32_t bucket = (uint32_t)(*at >> 32), seen = (uint32_t)*at, ref, i;
	const uint32_t end = (bucket / BUCKETS_PER_CALL + 1) * BUCKETS_PER_CALL;
	const struct rule *r;
	bool replicas;

	for (; ns->image->rules && bucket < end; bucket++, seen = 0) {
		ref = rule_table(ns)->bucket[bucket];
		for (i = 0; ref; ref = r->next, i++) {
			r = rule_at(ns, ref);
			out->partial = sets_pin(r, true) &&
				       r->values.pinned == PIN_PARTIAL;
			out->pinned = sets_pin(r, true) && !out->partial;
			out->ttl_end_ms = r->values.kinds & KIND(RULE_TTL)
						  ? r->values.ttl_end_ms
						  : 0;
			replicas = r->values.kinds & KIND(RULE_REPLICAS);
			out->min = replicas ? r->values.min : 0;
			out->max = replicas ? r->values.max : 0;
			if (i < seen ||
			    (!sets_pin(r, true) && !out->ttl_end_ms &&
			     !out->min && !out->max) ||
			    !rule_path(ns, ref, out->path, sizeof(out->path)))
				continue;
			*at = (uint64_t)bucket << 32 | (i + 1);
			return true;
		}
	}
	*at = ns->image->rules && bucket < RULE_BUCKETS ? (uint64_t)bucket << 32
							: 0;
	return false;
}

bool namespace_has_pin(const struct namespace *ns, uint64_t id, char *path,
		       size_t size)
{
	uint64_t by[RULE_KINDS];
	struct rule_values values;
	uint32_t slot, top, ref;

	if (inode_lookup(ns, id, &slot))
		return false;
	find_effective(ns, slot, &values, by);
	if (values.pinned)
		return namespace_path(ns, by[RULE_PIN], path, size) > 0;
	top = rule_of(ns, slot);
	for (ref = top; ref; ref = rule_next(ns, ref, top))
		if (sets_pin(rule_at(ns, ref), true))
			return rule_path(ns, ref, path, size);
	return false;
}

uint32_t namespace_pins_below(const struct namespace *ns,
			      const schema_bytes *path, bool pins, char **paths,
			      uint32_t max)
{
	char found[PATH_LIMIT + 1];
	uint32_t n = 0;
	bool exact;
	const uint32_t top = rule_find(ns, path, &exact);

	for (uint32_t ref = top; exact && (ref = rule_next(ns, ref, top));) {
		if (!sets_pin(rule_at(ns, ref), pins) ||
		    (n < max && !rule_path(ns, ref, found, sizeof(found))))
			continue;
		if (n < max)
			paths[n] = mem_strn(found, strlen(found));
		n++;
	}
	return n;
}

/* ---- TTL expiry ---- */

static bool has_ttl(const struct rule *r)
{
	return r->values.kinds & KIND(RULE_TTL);
}

/* Removes the cache-only entries at and below a path, unless a descendant has
 * its own TTL.  Mounts, written data and their ancestors are kept. */
static void remove_expired(struct namespace *ns, uint32_t slot, uint32_t ref,
			   uint64_t time_ms)
{
	const uint32_t up = inode_at(ns, slot)->parent;
	uint32_t at = ref;

	if (attrs_of(ns, inode_at(ns, slot))->mount)
		return;
	while ((at = rule_next(ns, at, ref)))
		if (has_ttl(rule_at(ns, at)))
			return;
	if (sums_of(ns, slot).kept) {
		tree_prune(ns, slot);
		return;
	}
	if (slot == ROOT_SLOT || tree_leads_to_mount(ns, slot)) {
		tree_clear(ns, slot);
		return;
	}
	rule_free_all(ns, ref);
	tree_remove(ns, slot);
	dir_time_changed(ns, up, time_ms);
}

int expire_apply(struct namespace *ns, const struct expire_record *r,
		 uint64_t time_ms, struct namespace_result *res)
{
	struct inode_view v;
	struct rule_values *values;
	bool exact, deletes, unpins;
	uint32_t ref = rule_find(ns, &r->path, &exact);
	size_t rest;

	if (!exact || !has_ttl(rule_at(ns, ref)) ||
	    rule_at(ns, ref)->values.ttl_end_ms != r->ttl_end_ms)
		return -ENOENT;
	values = &rule_at(ns, ref)->values;
	deletes = values->ttl_delete;
	unpins = sets_pin(rule_at(ns, ref), true);
	ns->image->ruled_ms = time_ms;
	set_kind(values, RULE_TTL, false);
	if (values->pinned)
		set_kind(values, RULE_PIN, false);
	if (namespace_find(ns, r->path.ptr, r->path.len, &v, &rest) == 0) {
		res->id = v.id;
		if (deletes)
			remove_expired(ns, (uint32_t)v.id, ref, time_ms);
	}
	/* The removal may have freed the node. */
	ref = rule_find(ns, &r->path, &exact);
	if (exact)
		rule_prune(ns, ref);
	if (unpins)
		remove_exclusions(ns, &r->path);
	return 0;
}
