/* Queries about the namespace's checkpoint format (format.h). */

#include "core/namespace/format.h"

#include "core/namespace/persist_ops.h"
#include "core/namespace/written.h"

bool namespace_is_upgraded(const struct namespace *ns)
{
	return ns->image->version >= TREE_UPGRADED;
}

bool namespace_began_upgraded(const struct namespace *ns)
{
	return namespace_is_upgraded(ns) && writing_of(ns)->upgraded.was_empty;
}

bool namespace_would_begin_writes(const struct namespace *ns,
				  const struct journal_record *r)
{
	const struct mount *m;

	if (r->type != JOURNAL_mount ||
	    !options_take_writes(&r->mount.options) ||
	    persist_ops_totals(ns).made)
		return false;
	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		m = at_ref(ns, ref);
		if (m->writable)
			return false;
	}
	return true;
}
