/*
 * Finds the directories that a loss leaves incomplete.  A job that resumes from
 * the newest checkpoint directory must not find one of them.
 *
 * Setting the wrong directory aside would hide older work.  So it must have a
 * number in its name, and there must be evidence that it was written as a unit:
 *
 * - it has nothing but new files that are lost or held; or
 * - it was renamed into place with the lost file in it; or
 * - it succeeds a directory of the same series, whose removal is undone.
 */

#include <ctype.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/security/subjects.h"
#include "core/namespace/tree/subtree.h"
#include "master/persist/recovery_plan.h"

#define UNIT_ENTRIES_MAX 100000 /* a larger directory is no checkpoint */

/* Hashes a path without the digits of its last name.  Returns 0 if that has
 * none. */
static uint64_t series_of(const char *path)
{
	const char *name = strrchr(path, '/');
	uint64_t hash = 1;

	if (!name || !strpbrk(name, "0123456789"))
		return 0;
	for (; *path; path++)
		if (path < name || !isdigit((unsigned char)*path))
			hash = (hash ^ (unsigned char)*path) * 0x100000001b3;
	return hash | 1;
}

void recovery_dirs_restored(struct recovery_plan *plan, const char *path)
{
	map_put(&plan->series, series_of(path), plan);
}

static bool is_root_of_token(const struct namespace *ns, const char *path)
{
	struct subject_view s;

	for (uint64_t id = 0; namespace_next_subject(ns, id, &s);
	     id = s.info.id)
		for (size_t i = 0; i < s.info.paths.n; i++)
			if (s.paths[i].len >= strlen(path) &&
			    memcmp(s.paths[i].ptr, path, strlen(path)) == 0)
				return true;
	return false;
}

/* Whether the directory has no newer work.  Unless `is_unit`, it must also have
 * nothing that would remain.  Volumes have extended attributes. */
static bool may_go_aside(struct recovery_plan *plan, uint64_t dir, bool is_unit)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct subtree walk = { 0 };
	struct inode_view v;
	bool may = true;

	subtree_start(&walk, dir);
	for (unsigned n = 0; may && subtree_next(&walk, ns, &v); n++) {
		if (n == UNIT_ENTRIES_MAX || v.is_mount_point ||
		    recovery_is_newer(plan, &v))
			may = false;
		else if (!is_unit && S_ISDIR(v.mode))
			may = v.complete_ms && !(v.flags & ATTR_HAS_XATTRS);
		else if (!is_unit)
			may = recover_is_new(ns, v.id) &&
			      (recovery_mark(plan, v.id, 0) & MARK_AFFECTED);
	}
	subtree_end(&walk);
	return may;
}

static bool is_partial(struct recovery_plan *plan, const struct inode_view *dir,
		       const char *path, const struct inode_view *lost)
{
	const struct namespace *ns = persister_tree(plan->p);
	const bool renamed =
		recover_was_renamed(ns, dir->id) &&
		lost->ctime_ns / 1000000 <= dir->ctime_ns / 1000000;
	const bool succeeds = map_get(&plan->series, series_of(path)) &&
			      recover_is_new(ns, lost->id);

	return series_of(path) && !strstr(path, RECOVERED_INFIX) &&
	       !recovery_is_covered(plan, dir) &&
	       may_go_aside(plan, dir->id, renamed || succeeds) &&
	       !is_root_of_token(ns, path);
}

uint64_t recovery_dirs_partial(struct recovery_plan *plan,
			       const struct inode_view *lost)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct inode_view dir = *lost;
	char path[PERSIST_PATH];
	uint64_t top = 0;

	while (namespace_get(ns, dir.parent, &dir) == 0 && dir.mount &&
	       !dir.is_mount_point &&
	       namespace_path(ns, dir.id, path, sizeof(path)) >
		       (ssize_t)strlen(plan->path)) {
		const unsigned marks = recovery_mark(plan, dir.id, MARK_JUDGED);

		if (marks & MARK_PARTIAL)
			return 0;
		if (!(marks & (MARK_JUDGED | MARK_RESTORES)) &&
		    is_partial(plan, &dir, path, lost))
			top = dir.id;
	}
	if (top)
		recovery_mark(plan, top, MARK_PARTIAL);
	return top;
}
