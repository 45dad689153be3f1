/*
 * Reports the changes that a storage has refused: in the log, in a metric, in
 * the cluster report, and to clients that wait for them.
 *
 * A refused upload is reported while its entry is held.  A refused rename or
 * removal leaves no work behind, and is reported for a fixed time.  So is a
 * rename that another program has spoilt, but a job learns of that at its end.
 */

#include "master/persist/service/refusals.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/persist/service/service.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

enum { REPORTED_MS = 3600 * 1000 };

static const char *refusal_verb(const struct refusal *r)
{
	if (r->kind == PERSIST_OP_PUT)
		return "store";
	return r->kind == PERSIST_OP_DELETE || r->kind == PERSIST_OP_DELETE_TREE
		       ? "remove"
		       : "rename";
}

static bool entry_is_refused(const struct namespace *ns, uint64_t ino)
{
	struct backlog_view b;

	return backlog_get(ns, ino, &b) && b.refused_at;
}

/* The path of the root is empty.  Returns the length, or an error. */
static ssize_t entry_path(const struct namespace *ns, uint64_t ino,
			  char path[PERSIST_PATH])
{
	struct inode_view v;

	path[0] = '\0';
	if (namespace_get_ino(ns, ino, &v))
		return -ENOENT;
	return v.id == NAMESPACE_ROOT
		       ? 0
		       : namespace_path(ns, v.id, path, PERSIST_PATH);
}

/* Sets w->path.  Returns false if w->at no longer matters. */
static bool refusal_locate(const struct persister *p, struct refusal_walk *w)
{
	const struct namespace *ns = persister_tree(p);
	const struct refusal *r = w->at;
	struct mount_view m;
	ssize_t len;

	if (r->kind == PERSIST_OP_PUT)
		return entry_is_refused(ns, r->ino) &&
		       entry_path(ns, r->ino, w->path) >= 0;
	if ((persister_wall_ms(p) > r->time_ms + REPORTED_MS &&
	     (r->kind < REFUSAL_VANISHED ||
	      !p->o.loader->o.mounts->env.is_job)) ||
	    namespace_mount(ns, r->mount, &m))
		return false;
	len = entry_path(ns, m.root, w->path);
	if (len >= 0)
		snprintf(w->path + len, PERSIST_PATH, "/%s", r->path);
	return len >= 0;
}

bool refusal_walk_next(const struct persister *p, uint64_t top,
		       struct refusal_walk *w)
{
	const struct namespace *ns = persister_tree(p);
	const uint64_t count = refusals_count(ns);
	char dir[PERSIST_PATH];
	const ssize_t len = count ? entry_path(ns, top, dir) : -1;

	while (w->age < count && w->age < REFUSALS_KEPT) {
		w->at = refusals_get(ns, count - ++w->age);
		if (!w->at || !refusal_locate(p, w))
			continue;
		/* A renamed entry is no longer at the refusal's path. */
		if (w->at->ino == top ||
		    (len >= 0 && strncmp(w->path, dir, (size_t)len) == 0 &&
		     (!w->path[len] || w->path[len] == '/')))
			return true;
	}
	return false;
}

static const char *spoilt_move_effect(const struct refusal *r)
{
	return r->kind == REFUSAL_VANISHED
		       ? "another program removed its source before the rename "
			 "was persisted, so it is not in the storage"
		       : "another program had taken its name in a renamed "
			 "directory, so it is stored under this one";
}

void persister_log_refusals(struct persister *p)
{
	const struct namespace *ns = persister_tree(p);
	const struct refusal *r;

	while (p->refusals_logged < refusals_count(ns)) {
		metric_add(METRIC_persist_refusals, 1);
		r = refusals_get(ns, p->refusals_logged++);
		if (r && r->kind >= REFUSAL_VANISHED)
			log_job_warn(LOG_JOB_NOT_STORED,
				     "a rename was not persisted",
				     "mount=%" PRIu32
				     " path=\"%s\" error=\"%s\"",
				     r->mount, r->path, spoilt_move_effect(r));
		if (!r || r->kind >= REFUSAL_VANISHED)
			continue;
		log_job_warn(
			LOG_JOB_NOT_STORED, "the storage refuses a change",
			"mount=%" PRIu32
			" change=%s path=\"%s\" error=\"%s\" effect=\"%s\"",
			r->mount, refusal_verb(r), r->path, refusal_why(r),
			r->kind == PERSIST_OP_PUT
				? "the file stays in the cache"
				: "refused objects keep their old names");
	}
}

char *persister_refusal_warning(const struct persister *p)
{
	struct refusal_walk w = { 0 };

	if (!refusal_walk_next(p, NAMESPACE_ROOT, &w))
		return NULL;
	if (w.at->kind >= REFUSAL_VANISHED)
		return mem_printf("%s: %s", w.path, spoilt_move_effect(w.at));
	return mem_printf("the storage refused to %s %s: %s (`acached fs "
			  "persist` lists all refused changes)",
			  refusal_verb(w.at), w.path, refusal_why(w.at));
}

/* Whether a wait since then has failed.  A spoilt rename does not fail it,
 * because the call `unstored` explains that better. */
static bool is_refused_after(const struct refusal *r, uint64_t since)
{
	return r->kind < REFUSAL_VANISHED && r->applied > since;
}

/* The message names no path, which the caller may not be allowed to see. */
int persister_wait_refusal(const struct persist_wait *w, struct err *err)
{
	const struct namespace *ns = persister_tree(w->p);
	const struct refusal *r = refusals_find(ns, w->ino);
	bool refused = w->met_refusal || entry_is_refused(ns, w->ino) ||
		       (r && r->kind != PERSIST_OP_PUT &&
			is_refused_after(r, w->since));
	struct refusal_walk walk;
	struct inode_view v;
	int code = ERR_REFUSED;

	walk.age = 0;
	if (!namespace_get_ino(ns, w->ino, &v) && S_ISDIR(v.mode))
		while (!refused && refusal_walk_next(w->p, w->ino, &walk))
			refused = walk.at->kind == PERSIST_OP_PUT ||
				  is_refused_after(walk.at, w->since);
	if (!refused)
		return 0;
	if (w->by_writer)
		code = r && r->trouble && r->trouble != EEXIST
			       ? -(int)r->trouble
			       : -EPERM;
	return err_set(err, code,
		       "the storage refuses a change: `acached fs persist` "
		       "shows the cause");
}
