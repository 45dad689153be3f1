/* Computes and compares what a record's paths lead to (expected.h). */

#include "core/namespace/security/expected.h"

#include "base/path.h"
#include "core/namespace/tree/tree.h"

/* Returns whether the entry exists, and then leaves it in *v. */
static bool expected_at(const struct namespace *ns, const struct path_at *at,
			struct inode_view *v, uint64_t out[EXPECTED_PER_PATH])
{
	struct inode_view dir;
	const char *name;
	size_t len;

	out[EXPECTED_DIR] = out[EXPECTED_ENTRY] = out[EXPECTED_OWNER] = 0;
	if (namespace_get_ino(ns, at->dir, v) ||
	    namespace_get(ns, v->parent, &dir))
		return false;
	out[EXPECTED_DIR] = dir.ino;
	for (size_t i = 0;
	     (name = path_component(at->path.ptr, at->path.len, &i, &len));
	     i += len) {
		out[EXPECTED_DIR] = v->ino;
		if (namespace_child(ns, v->id, name, len, v))
			return false;
	}
	out[EXPECTED_ENTRY] = v->ino;
	out[EXPECTED_OWNER] = v->uid;
	return true;
}

static size_t expected_of_one(const struct namespace *ns,
			      const struct path_at *at, uint64_t *out)
{
	struct inode_view v;

	expected_at(ns, at, &v, out);
	return EXPECTED_PER_PATH;
}

static size_t expected_of_two(const struct namespace *ns,
			      const struct path_at *from,
			      const struct path_at *to, bool into,
			      uint64_t *out)
{
	struct inode_view source, v;
	const bool has_source = expected_at(ns, from, &source, out);

	out += EXPECTED_PER_PATH;
	if (expected_at(ns, to, &v, out) && has_source && into &&
	    mode_is_dir(v.mode))
		expected_at(ns, &(struct path_at){ v.id, source.name }, &v,
			    out);
	return EXPECTED_MAX;
}

size_t expected_now(const struct namespace *ns, const struct journal_record *r,
		    uint64_t out[EXPECTED_MAX])
{
	switch (r->type) {
	case JOURNAL_create:
		return expected_of_one(ns, &r->create.at, out);
	case JOURNAL_remove:
		return expected_of_one(ns, &r->remove.at, out);
	case JOURNAL_set_attr:
		return expected_of_one(ns, &r->set_attr.at, out);
	case JOURNAL_set_xattr:
		return expected_of_one(ns, &r->set_xattr.at, out);
	case JOURNAL_rename:
		return expected_of_two(ns, &r->rename.from, &r->rename.to,
				       r->rename.into, out);
	case JOURNAL_link:
		return expected_of_two(ns, &r->link.from, &r->link.to, false,
				       out);
	default:
		return 0;
	}
}

bool expected_holds(const struct namespace *ns, const struct journal_record *r)
{
	const schema_u64_array *expected = &r->stamp.expected;
	uint64_t now[EXPECTED_MAX];

	if (!expected->n)
		return true;
	if (expected->n != expected_now(ns, r, now))
		return false;
	for (size_t i = 0; i < expected->n; i++)
		if (expected->at[i] != EXPECTED_ANY &&
		    expected->at[i] != now[i])
			return false;
	return true;
}

schema_u64_array expected_never(void)
{
	static const uint64_t too_short[1];

	return (schema_u64_array){ too_short, 1 };
}
