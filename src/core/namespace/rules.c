#include "core/namespace/rules.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/link_table.h"
#include "core/namespace/rule_tree.h"
#include "core/namespace/written.h"
#include "core/policy/tiers.h"

#define MAX_RULES  100000
#define PATH_LIMIT 4096
#define RULES_ROOM (UINT64_C(2) << 20) /* the table, a path of nodes */

#define BUCKETS_A_LOOK (RULE_BUCKETS / 4)

#define KIND(kind) (1U << (kind))
#define GIVEN_ALL                                                      \
	(GIVEN_PIN | GIVEN_MIN | GIVEN_MAX | GIVEN_TTL | GIVEN_QUOTA | \
	 GIVEN_WRITE_TYPE)
#define TIERS_ALL (IN_MEMORY | IN_SSD | IN_HDD)

_Static_assert(IN_MEMORY == 1 << TIER_MEMORY && IN_SSD == 1 << TIER_SSD &&
		       IN_HDD == 1 << TIER_HDD,
	       "a tier is a bit");

/* What is said nearer counts. */
static void lay_over(struct said *all, const struct said *nearer)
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

/* What holds for an inode, and whose rule it is. */
static void find_said(const struct namespace *ns, uint32_t slot,
		      struct said *said, uint64_t by[RULE_KINDS])
{
	uint32_t ref, at = ROOT_SLOT;
	const struct rule *r;
	struct rule_way w;
	unsigned i, kind;

	memset(said, 0, sizeof(*said));
	memset(by, 0, RULE_KINDS * sizeof(*by));
	if (!ns->image->rules)
		return;
	rule_find_way(ns, slot, &w);
	ref = rule_table(ns)->top;
	for (i = 0; ref; i++) {
		r = rule_at(ns, ref);
		lay_over(said, &r->said);
		for (kind = 0; kind < RULE_KINDS; kind++)
			if (r->said.kinds & KIND(kind))
				by[kind] = inode_id(ns, at);
		at = rule_way_at(&w, i);
		ref = at ? rule_below(ns, ref, inode_name(ns, at)) : 0;
	}
}

/* All names of a file share its cached blocks, so a pin of any name counts. */
static bool has_pinned_name(const struct namespace *ns, uint32_t slot)
{
	struct said said = { 0 };
	uint64_t by[RULE_KINDS];

	if (!ns->image->rules || !is_linked(ns, slot))
		return false;
	for (slot = link_primary(ns, slot); slot && !said.pinned;
	     slot = link_next(ns, slot))
		find_said(ns, slot, &said, by);
	return said.pinned;
}

int namespace_rules(const struct namespace *ns, uint64_t id, struct rules *out)
{
	uint64_t by[RULE_KINDS];
	struct said said;
	uint32_t slot;
	int rv = inode_lookup(ns, id, &slot);

	if (rv)
		return rv;
	find_said(ns, slot, &said, by);
	*out = (struct rules){
		.pinned = said.pinned || has_pinned_name(ns, slot),
		.tiers = said.tiers,
		.min = said.min,
		.max = said.max,
		.never = said.never,
		.ttl_end_ms = said.ttl_end_ms,
		.ttl_delete = said.ttl_delete,
		.quota_dir = said.quota ? by[RULE_QUOTA] : 0,
		.quota = said.quota,
		.write_type = said.write_type,
	};
	return 0;
}

uint32_t rules_quota(const struct namespace *ns, uint32_t slot, uint64_t *quota)
{
	uint64_t by[RULE_KINDS];
	struct said said;

	find_said(ns, slot, &said, by);
	*quota = said.quota;
	return (uint32_t)by[RULE_QUOTA];
}

uint64_t namespace_ruled_ms(const struct namespace *ns)
{
	return ns->image->ruled_ms;
}

int namespace_ruled_by(const struct namespace *ns, uint64_t id,
		       uint64_t by[RULE_KINDS])
{
	struct said said;
	uint32_t slot;
	int rv = inode_lookup(ns, id, &slot);

	if (!rv)
		find_said(ns, slot, &said, by);
	return rv;
}

/* ---- commands ---- */

/* All that is said from a node on upwards. */
static struct said said_from(const struct namespace *ns, uint32_t ref)
{
	struct said all = { 0 }, farther;

	for (; ref; ref = rule_at(ns, ref)->up) {
		farther = rule_at(ns, ref)->said;
		lay_over(&farther, &all);
		all = farther;
	}
	return all;
}

/* A kind stays if it says something, or takes back what is said above. */
static void set_kind(struct said *s, enum rule_kind kind, bool says)
{
	s->kinds = (s->kinds & ~KIND(kind)) | (says ? KIND(kind) : 0);
}

/* -ERANGE: more copies are wanted than allowed. */
static int say_copies(struct said *s, const struct said *above,
		      const struct rule_record *r)
{
	struct said all = *above;

	lay_over(&all, s);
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

static int say(struct said *s, const struct said *above,
	       const struct rule_record *r)
{
	if (r->given & GIVEN_PIN) {
		s->pinned = r->rules.pinned;
		s->tiers = r->rules.pinned ? r->rules.tiers : 0;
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
	return r->given & (GIVEN_MIN | GIVEN_MAX) ? say_copies(s, above, r) : 0;
}

int rule_apply(struct namespace *ns, const struct rule_record *r,
	       uint64_t time_ms, struct namespace_result *res)
{
	struct said said = { 0 }, above;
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
		said = rule_at(ns, ref)->said;
	above = said_from(ns, exact ? rule_at(ns, ref)->up : ref);
	rv = say(&said, &above, r);
	if (rv)
		return rv;
	if (!exact && said.kinds) {
		if (!tree_has_room(ns, RULES_ROOM, 0) ||
		    (ref && rule_table(ns)->n >= MAX_RULES))
			return -ENOSPC;
		ref = rule_make(ns, (uint32_t)v.id);
		exact = true;
	}
	if (exact) {
		rule_at(ns, ref)->said = said;
		rule_tidy(ns, ref);
	}
	ns->image->ruled_ms = time_ms;
	res->id = there ? v.id : 0;
	return 0;
}

void rules_move(struct namespace *ns, uint32_t slot, uint32_t dir,
		schema_bytes name)
{
	const uint32_t ref = rule_of(ns, slot);
	uint32_t up, waiting;

	if (!ref)
		return;
	/* Rules that have waited at the new path give way. */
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

/* ---- looking for rules ---- */

/* A place is a bucket and, in the lower half, how many rules of it were seen.
 */
bool namespace_next_ruled(const struct namespace *ns, uint64_t *at,
			  struct ruled_path *out)
{
	uint32_t bucket = (uint32_t)(*at >> 32), seen = (uint32_t)*at, ref, i;
	const uint32_t end = (bucket / BUCKETS_A_LOOK + 1) * BUCKETS_A_LOOK;
	const struct rule *r;

	for (; ns->image->rules && bucket < end; bucket++, seen = 0) {
		ref = rule_table(ns)->bucket[bucket];
		for (i = 0; ref; ref = r->next, i++) {
			r = rule_at(ns, ref);
			out->pinned = (r->said.kinds & KIND(RULE_PIN)) &&
				      r->said.pinned;
			out->ttl_end_ms = r->said.kinds & KIND(RULE_TTL)
						  ? r->said.ttl_end_ms
						  : 0;
			if (i < seen || (!out->pinned && !out->ttl_end_ms) ||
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
	struct said said;
	uint32_t slot, top, ref;

	if (inode_lookup(ns, id, &slot))
		return false;
	find_said(ns, slot, &said, by);
	if (said.pinned)
		return namespace_path(ns, by[RULE_PIN], path, size) > 0;
	top = rule_of(ns, slot);
	for (ref = top; ref; ref = rule_next(ns, ref, top))
		if ((rule_at(ns, ref)->said.kinds & KIND(RULE_PIN)) &&
		    rule_at(ns, ref)->said.pinned)
			return rule_path(ns, ref, path, size);
	return false;
}

/* ---- the end of a TTL ---- */

static bool has_ttl(const struct rule *r)
{
	return r->said.kinds & KIND(RULE_TTL);
}

/* Removes what exists in the cache only at and below a path, unless something
 * there has a TTL of its own.  Mounts and bytes that somebody has written stay,
 * and what leads to them. */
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
	struct said *said;
	bool exact, deletes;
	uint32_t ref = rule_find(ns, &r->path, &exact);
	size_t rest;

	if (!exact || !has_ttl(rule_at(ns, ref)) ||
	    rule_at(ns, ref)->said.ttl_end_ms != r->ttl_end_ms)
		return -ENOENT;
	said = &rule_at(ns, ref)->said;
	deletes = said->ttl_delete;
	ns->image->ruled_ms = time_ms;
	set_kind(said, RULE_TTL, false);
	if (said->pinned)
		set_kind(said, RULE_PIN, false);
	if (namespace_find(ns, r->path.ptr, r->path.len, &v, &rest) == 0) {
		res->id = v.id;
		if (deletes)
			remove_expired(ns, (uint32_t)v.id, ref, time_ms);
	}
	/* It may have gone with what was removed. */
	ref = rule_find(ns, &r->path, &exact);
	if (exact)
		rule_tidy(ns, ref);
	return 0;
}
