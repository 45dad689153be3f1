/* Filters the invalidations of a session by its scope (scoped_changes.h). */
#include "master/leases/scoped_changes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/access.h"
#include "master/leases/change_log.h"

struct scoped_changes {
	schema_bytes_array scope;
	uint64_t way; /* see scoped_way() */

	/* Positions in the change log. */
	uint64_t from, last;    /* `noted` has the changes between these */
	uint64_t reset;         /* of the last change that voids the cache */
	struct lease_set noted; /* by scoped_key() */
	schema_bytes paths[];   /* followed by their bytes */
};

enum scoped_verdict {
	SCOPED_DROP,
	SCOPED_KEEP,
	SCOPED_RESET,
	SCOPED_ABOVE,   /* it may have changed the way to the scope */
	SCOPED_UNKNOWN, /* its directory is gone */
};

static uint64_t scoped_mix(uint64_t hash, uint64_t value)
{
	hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 32;
}

static uint64_t scoped_key(const struct change *c)
{
	return scoped_mix(scoped_mix(c->position, c->dir), c->id);
}

/* A digest of the ids on the paths of the scope. */
static uint64_t scoped_way(const struct namespace *ns, schema_bytes_array scope)
{
	struct inode_view v;
	uint64_t hash = 0;
	size_t rest;

	for (size_t i = 0; i < scope.n; i++) {
		v.id = NAMESPACE_ROOT;
		if (namespace_find(ns, scope.at[i].ptr, scope.at[i].len, &v,
				   &rest))
			hash = scoped_mix(hash, 0);
		do
			hash = scoped_mix(hash, v.id);
		while (v.id != NAMESPACE_ROOT &&
		       namespace_get(ns, v.parent, &v) == 0);
	}
	return hash;
}

struct scoped_changes *scoped_changes_new(const struct namespace *ns,
					  schema_bytes_array scope,
					  uint64_t position)
{
	size_t size = sizeof(struct scoped_changes);
	struct scoped_changes *s;
	char *bytes;

	for (size_t i = 0; i < scope.n; i++)
		size += sizeof(scope.at[i]) + scope.at[i].len;
	s = mem_alloc(size);
	bytes = (char *)(s->paths + scope.n);
	for (size_t i = 0; i < scope.n; i++) {
		s->paths[i] = (schema_bytes){ bytes, scope.at[i].len };
		bytes = mempcpy(bytes, scope.at[i].ptr, scope.at[i].len);
	}
	s->scope = (schema_bytes_array){ s->paths, scope.n };
	s->way = scoped_way(ns, scope);
	s->from = s->last = position;
	return s;
}

void scoped_changes_free(struct scoped_changes *s)
{
	free(s);
}

static enum scoped_verdict scoped_judge(const struct scoped_changes *s,
					const struct namespace *ns,
					const struct change *c)
{
	struct inode_view v;

	if (namespace_get(ns, c->dir, &v))
		return SCOPED_UNKNOWN;
	switch (access_locate(ns, s->scope, c->dir)) {
	case SCOPE_OUTSIDE:
		return SCOPED_DROP;
	case SCOPE_ABOVE:
		return SCOPED_ABOVE;
	default:
		break;
	}
	if (c->gone && namespace_get(ns, c->id, &v) == 0 && S_ISDIR(v.mode) &&
	    !scope_is_inside(access_locate(ns, s->scope, c->id)))
		return SCOPED_RESET;
	return SCOPED_KEEP;
}

/* The attributes of directories above the scope are constant for the session,
 * and it sees none of their other entries. */
static enum scoped_verdict scoped_judge_above(struct scoped_changes *s,
					      const struct namespace *ns,
					      const struct change *c)
{
	const uint64_t before = s->way;

	s->way = scoped_way(ns, s->scope);
	if (s->way != before)
		return SCOPED_RESET;
	return c->id && access_locate(ns, s->scope, c->id) == SCOPE_ROOT
		       ? SCOPED_KEEP
		       : SCOPED_DROP;
}

/* Changes in a directory on the way are noticed only once it is leased. */
void scoped_changes_leased(struct scoped_changes *s, const struct namespace *ns)
{
	s->way = scoped_way(ns, s->scope);
}

static enum scoped_verdict scoped_judge_now(struct scoped_changes *s,
					    const struct namespace *ns,
					    const struct change *c)
{
	const enum scoped_verdict verdict = scoped_judge(s, ns, c);

	return verdict == SCOPED_ABOVE ? scoped_judge_above(s, ns, c) : verdict;
}

/* A directory that is removed or moved also has a change of its own listing.
 * That one is judged by the place where the directory was. */
static enum scoped_verdict scoped_judge_in(struct scoped_changes *s,
					   const struct namespace *ns,
					   const struct namespace_result *res,
					   const struct change *c)
{
	const enum scoped_verdict verdict = scoped_judge_now(s, ns, c);

	if (c->id || (verdict != SCOPED_UNKNOWN && verdict != SCOPED_DROP))
		return verdict;
	for (size_t i = 0; i < res->n_changes; i++)
		if (res->changes[i].gone && res->changes[i].id == c->dir)
			return scoped_judge_now(s, ns, &res->changes[i]);
	return verdict;
}

bool scoped_changes_note(struct scoped_changes *s, const struct namespace *ns,
			 const struct lease_set *held,
			 const struct namespace_result *res, uint64_t position)
{
	enum scoped_verdict verdict;
	struct change c;
	bool concerns;

	for (size_t i = 0; i < res->n_changes; i++) {
		c = res->changes[i];
		c.position = position;
		concerns = change_concerns(&c, held);
		if (!concerns && !lease_set_has(held, c.dir))
			continue;
		verdict = scoped_judge_in(s, ns, res, &c);
		if (verdict == SCOPED_RESET)
			s->reset = position;
		else if (verdict == SCOPED_DROP || !concerns)
			continue;
		lease_set_add(&s->noted, scoped_key(&c));
		s->last = position;
	}
	return s->last == position || res->changed_all;
}

void scoped_changes_heard(struct scoped_changes *s, uint64_t heard)
{
	if (heard < s->last || s->from == s->last)
		return;
	memset(&s->noted, 0, sizeof(s->noted));
	s->from = s->last;
}

void scoped_changes_filter(const struct scoped_changes *s,
			   const struct namespace *ns, uint64_t heard,
			   struct change *changes, struct renew_reply *reply)
{
	enum scoped_verdict verdict;
	size_t n = 0;

	reply->all |= heard < s->reset;
	for (size_t i = 0; i < reply->changes.n && !reply->all; i++) {
		if (changes[i].position <= s->from)
			verdict = scoped_judge(s, ns, &changes[i]);
		else if (lease_set_has(&s->noted, scoped_key(&changes[i])))
			verdict = SCOPED_KEEP;
		else
			verdict = SCOPED_DROP;
		if (verdict == SCOPED_KEEP)
			changes[n++] = changes[i];
		else if (verdict != SCOPED_DROP)
			reply->all = true;
	}
	reply->changes.n = reply->all ? 0 : n;
}
