/* Implements tree_size.h.  The first entries of a directory stand for all. */

#include "master/metadata/tree_size.h"

#include <sys/param.h>
#include <sys/stat.h>

#include "core/namespace/changes/forget_ids.h"

enum {
	VISITS = 512, /* shared among the subdirectories; each gets one */
	SAMPLE = 64,  /* entries of one directory */
	DEPTH = 8,
};

static uint64_t tree_size_below(const struct namespace *ns, uint64_t dir,
				unsigned visits, unsigned depth,
				bool *is_listed)
{
	const uint64_t children = namespace_count_children(ns, dir);
	const unsigned sample = MIN(visits / 2 + 1, SAMPLE);
	unsigned seen = 0, n_subdirs = 0;
	uint64_t subdirs[SAMPLE], files;
	struct inode_view v;

	*is_listed &= depth && !namespace_get(ns, dir, &v) && v.complete_ms;
	for (v.id = 0;
	     depth && seen < sample && !namespace_next(ns, dir, v.id, &v);
	     seen++)
		if (S_ISDIR(v.mode) && !v.is_mount_point)
			subdirs[n_subdirs++] = v.id;
	if (!n_subdirs)
		return children;
	files = seen - n_subdirs;
	visits = (visits - MIN(seen, visits)) / n_subdirs;
	for (unsigned i = 0; i < n_subdirs; i++)
		files += tree_size_below(ns, subdirs[i], visits, depth - 1,
					 is_listed);
	return MIN(MIN(files, UINT32_MAX) * children / seen, UINT32_MAX);
}

struct tree_size tree_size_estimate(const struct namespace *ns, uint64_t dir)
{
	struct tree_size size = { .is_listed = true };

	size.files = tree_size_below(ns, dir, VISITS, DEPTH, &size.is_listed);
	return size;
}
