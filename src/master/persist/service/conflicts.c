/*
 * Reports conflicts with other writers of a storage
 * (core/namespace/conditions/conflicts.h) in the log, in a metric and in the
 * cluster report.
 */

#include "core/namespace/conditions/conflicts.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "master/persist/service/service.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

/* Whether the file still has its conflict name.  If so, sets `path` unless that
 * is NULL. */
static bool is_set_aside(const struct namespace *ns, const struct conflict *c,
			 char path[PERSIST_PATH])
{
	struct inode_view v;

	return c && c->outcome == CONFLICT_SET_ASIDE &&
	       namespace_get_ino(ns, c->ino, &v) == 0 &&
	       memmem(v.name.ptr, v.name.len, CONFLICT_INFIX,
		      strlen(CONFLICT_INFIX)) &&
	       (!path || namespace_path(ns, v.id, path, PERSIST_PATH) >= 0);
}

void persister_log_conflicts(struct persister *p)
{
	const struct namespace *ns = persister_tree(p);
	const struct conflict *c;
	char path[PERSIST_PATH];

	while (p->conflicts_logged < conflicts_count(ns)) {
		c = conflicts_get(ns, p->conflicts_logged++);
		if (is_set_aside(ns, c, path)) {
			metric_add(METRIC_persist_conflicts, 1);
			/* A writer that waits gets an error instead. */
			log_job_notice(
				LOG_LEVEL_WARN,
				conflicts_error(ns, c->ino)
					? NULL
					: LOG_JOB_NOTICE_CONFLICT,
				"conflict with another writer of the storage",
				"path=\"%s\" effect=\"our version was renamed "
				"to this path, and the other version keeps "
				"the original name\"",
				path);
		} else if (c) {
			log_info("conflict with another writer of the storage",
				 "mount=%" PRIu32 " ino=%" PRIu64
				 " effect=\"our writer gets an error\"",
				 c->mount, c->ino);
		}
	}
}

static bool is_in_scope(const struct namespace *ns,
			const struct inode_view *file,
			const struct inode_view *top)
{
	const size_t len = top->name.len, infix = strlen(CONFLICT_INFIX);
	struct inode_view v = *file;

	if (v.parent == top->parent && v.name.len > len + infix &&
	    memcmp(v.name.ptr, top->name.ptr, len) == 0 &&
	    memcmp((const char *)v.name.ptr + len, CONFLICT_INFIX, infix) == 0)
		return true;
	while (v.parent != top->id)
		if (v.parent == NAMESPACE_ROOT ||
		    namespace_get(ns, v.parent, &v))
			return false;
	return true;
}

void persister_each_conflict(
	const struct persister *p, const struct inode_view *top,
	void (*each)(void *owner, const struct inode_view *v), void *owner)
{
	const struct namespace *ns = persister_tree(p);
	uint64_t n = conflicts_count(ns);
	const struct conflict *c;
	struct inode_view v;

	while (n && (c = conflicts_get(ns, --n)))
		if (is_set_aside(ns, c, NULL) &&
		    namespace_get_ino(ns, c->ino, &v) == 0 &&
		    is_in_scope(ns, &v, top))
			each(owner, &v);
}

char *persister_conflict_warning(const struct persister *p)
{
	const struct namespace *ns = persister_tree(p);
	uint64_t n = conflicts_count(ns), files = 0;
	char newest[PERSIST_PATH];
	const struct conflict *c;

	while (n && (c = conflicts_get(ns, --n)))
		files += is_set_aside(ns, c, files ? NULL : newest);
	if (!files)
		return NULL;
	return mem_printf("%" PRIu64 " files were in conflict with another "
			  "writer of the storage and were renamed, most "
			  "recently %s: merge or remove them",
			  files, newest);
}
