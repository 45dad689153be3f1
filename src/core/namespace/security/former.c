/* Describes the entries of replaced and removed versions (former.h). */
#include "core/namespace/security/former.h"

#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/tree.h"

struct former_entry former_entry_of(const struct namespace *ns,
				    const struct inode_view *v,
				    char path[FORMER_PATH_BYTES])
{
	const ssize_t len = namespace_path(ns, v->id, path, FORMER_PATH_BYTES);

	return (struct former_entry){
		.path = len > 0 ? (schema_bytes){ path, (size_t)len }
				: (schema_bytes){ "/", 1 },
		.mode = v->mode,
		.uid = v->uid,
		.gid = v->gid,
		.has_acl = namespace_access_acl(ns, v->id).len != 0,
		.is_unpersisted = is_unpersisted(ns, (uint32_t)v->id),
	};
}

struct former_entry *former_entry_copy(const struct former_entry *e)
{
	struct former_entry *copy = mem_alloc(sizeof(*copy) + e->path.len);

	*copy = *e;
	copy->path.ptr = memcpy(copy + 1, e->path.ptr, e->path.len);
	return copy;
}

int former_successor(const struct namespace *ns, uint64_t id,
		     struct inode_view *out)
{
	return namespace_was_replaced(ns, id)
		       ? namespace_get(ns, inode_id(ns, (uint32_t)id), out)
		       : -ESTALE;
}
