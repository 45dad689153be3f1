/* Filters the invalidations of a session by its scope (scoped_changes.h). */
#include "master/leases/scoped_changes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"

struct scoped_changes {
	schema_bytes_array scope;
	uint64_t way;         /* see scoped_way() */
	schema_bytes paths[]; /* followed by their bytes */
};

static uint64_t scoped_mix(uint64_t hash, uint64_t value)
{
	hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 32;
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
					  schema_bytes_array scope)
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
	return s;
}

void scoped_changes_free(struct scoped_changes *s)
{
	free(s);
}

enum scope_place scoped_changes_place(const struct scoped_changes *s,
				      const struct namespace *ns, uint64_t id)
{
	return access_locate(ns, s->scope, id);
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

enum scoped_verdict scoped_changes_judge(struct scoped_changes *s,
					 const struct namespace *ns,
					 const struct namespace_result *res,
					 const struct change *c)
{
	const enum scoped_verdict verdict = scoped_judge_in(s, ns, res, c);

	return verdict == SCOPED_UNKNOWN ? SCOPED_KEEP : verdict;
}

size_t scoped_changes_filter(const struct scoped_changes *s,
			     const struct namespace *ns, struct change *changes,
			     size_t n, bool *all)
{
	enum scoped_verdict verdict;
	size_t kept = 0;

	for (size_t i = 0; i < n && !*all; i++) {
		verdict = scoped_judge(s, ns, &changes[i]);
		if (verdict == SCOPED_KEEP)
			changes[kept++] = changes[i];
		else if (verdict != SCOPED_DROP)
			*all = true;
	}
	return kept;
}
