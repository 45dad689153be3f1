/* Decides from the leader's soft state which entries must stay (needed.h). */

#include "master/memory/needed.h"

#include <sys/stat.h>

#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/cluster/job_list.h"
#include "core/namespace/cluster/worker_ids.h"
#include "master/memory/datasets.h"
#include "master/metadata/own_options.h"

/* A job with more paths than this needs the whole namespace. */
#define JOB_PATHS_MAX 16

static struct namespace *tree(const struct needed *n)
{
	return journal_namespace(n->loader->o.journal);
}

static uint64_t now_ms(const struct needed *n)
{
	return loop_now_ms(n->loader->o.loop);
}

void needed_init(struct needed *n)
{
	n->began_ms = now_ms(n);
	map_init(&n->datasets);
	map_init(&n->job_roots);
}

void needed_close(struct needed *n)
{
	map_close(&n->datasets);
	map_close(&n->job_roots);
}

void needed_keep(struct needed *n, const struct keep_entries_request *req)
{
	struct inode_view v;

	for (size_t i = 0; i < req->files.n; i++)
		if (!namespace_get_ino(tree(n), req->files.at[i], &v))
			last_use_note(&n->loader->use, v.id);
	for (size_t i = 0; i < req->trees.n; i++)
		if (!namespace_get(tree(n), req->trees.at[i], &v) &&
		    S_ISDIR(v.mode))
			map_put(&n->datasets, v.id,
				(void *)(uintptr_t)(now_ms(n) + 1));
}

static bool is_dataset_root(const struct needed *n, uint64_t id)
{
	const uintptr_t reported = (uintptr_t)map_get(&n->datasets, id);

	return reported && now_ms(n) - (reported - 1) < NEEDED_REPORT_MS;
}

/* ---- workers ---- */

static void check_worker(void *owner, uint32_t id, bool decommissioned)
{
	struct needed *n = owner;
	const struct known_worker *k = workers_get(n->workers, id);

	if (decommissioned || (k && !k->reporting))
		return;
	if (reports_lack(n->workers->o.reports, id, now_ms(n)))
		n->loader->memory.lacks_reports = true;
}

/* An absent worker cannot have cached a file that was listed in this term.  So
 * forgetting goes on in a large cluster, which nearly always lacks a worker. */
static bool may_be_cached_unreported(const struct needed *n, uint64_t dir)
{
	return n->loader->memory.lacks_reports &&
	       !last_use_has(&n->loader->use, dir, USE_WAS_EMPTY);
}

/* ---- jobs ---- */

/* If the path is not known, its deepest known directory stands in for it. */
static void add_job_root(struct needed *n, schema_bytes path)
{
	struct inode_view v = { 0 };
	size_t rest;

	if (namespace_find(tree(n), path.ptr, path.len, &v, &rest) == 0 || v.id)
		map_put(&n->job_roots, v.id, n);
}

static void find_job_roots(struct needed *n)
{
	struct job_info job = { 0 };
	schema_bytes path;

	map_close(&n->job_roots);
	map_init(&n->job_roots);
	while (namespace_next_job(tree(n), job.id, &job) == 0) {
		uint32_t place = 0, n_paths;

		if (job.ended_ms)
			continue;
		n_paths = namespace_job_paths(tree(n), job.id);
		if (n_paths > JOB_PATHS_MAX ||
		    namespace_job_parts(tree(n), job.id)) {
			map_put(&n->job_roots, NAMESPACE_ROOT, n);
			return;
		}
		add_job_root(n, job.path);
		while (!namespace_job_path(tree(n), job.id, &place, &path))
			add_job_root(n, path);
	}
}

bool needed_refresh(struct needed *n)
{
	if (now_ms(n) - n->began_ms < NEEDED_WARM_UP_MS ||
	    n->locks->unreported || !workers_have_reported(n->workers))
		return false;
	n->loader->memory.lacks_reports = false;
	worker_ids_each(tree(n), check_worker, n);
	find_job_roots(n);
	return true;
}

/* ---- entries ---- */

static bool is_needed_root(const struct needed *n, uint64_t id)
{
	return map_get(&n->job_roots, id) || is_dataset_root(n, id);
}

static bool is_in_tree(const struct needed *n, uint64_t dir,
		       bool (*is_root)(const struct needed *n, uint64_t id))
{
	struct inode_view v;

	for (; !is_root(n, dir); dir = v.parent)
		if (dir == NAMESPACE_ROOT || namespace_get(tree(n), dir, &v))
			return false;
	return true;
}

bool needed_by_dataset(const struct needed *n, uint64_t dir)
{
	return n->datasets.used && is_in_tree(n, dir, is_dataset_root);
}

bool needed_is_busy(const struct needed *n, uint64_t dir)
{
	return last_use_age_ms(&n->loader->use, dir) < NEEDED_IDLE_MS ||
	       map_get(&n->loader->listings, dir);
}

bool needed_directory(const struct needed *n, const struct inode_view *dir)
{
	/* Without its storage, the directory could not be listed again. */
	if (needed_is_busy(n, dir->id) ||
	    outage_is_active(n->loader, dir->mount) ||
	    may_be_cached_unreported(n, dir->id))
		return true;
	return (n->job_roots.used || n->datasets.used) &&
	       is_in_tree(n, dir->id, is_needed_root);
}

bool needed_was_visited(const struct needed *n, const struct inode_view *dir)
{
	const struct last_use *use = &n->loader->use;

	return !last_use_has(use, dir->parent, USE_WAS_EMPTY) ||
	       last_use_has(use, dir->parent, USE_SUBDIRS_BY_ID) ||
	       last_use_has(use, dir->id, USE_BY_ID);
}

/* The clients of an earlier leader get time to return, or to finish. */
static bool is_beyond_census(const struct needed *n, const struct inode_view *v)
{
	const struct last_use *use = &n->loader->use;

	return last_use_has(use, v->id, USE_BEYOND_CENSUS) ||
	       (last_use_has(use, v->parent, USE_BEYOND_CENSUS) &&
		last_use_has(use, v->parent, USE_SUBDIRS_BY_ID)) ||
	       (!last_use_has(use, v->parent, USE_WAS_EMPTY) &&
		now_ms(n) - n->began_ms < NEEDED_REPORT_MS);
}

/* A round of the background sync may be about to list a complete directory. */
static bool needed_subdirectory(const struct needed *n,
				const struct inode_view *v)
{
	const uint64_t sync_ms = freshness_interval(n->loader, v->mount);

	return is_beyond_census(n, v) || needed_is_busy(n, v->id) ||
	       (v->complete_ms && sync_ms && sync_ms != SYNC_NEVER);
}

bool needed_entry(const struct needed *n, const struct inode_view *v)
{
	struct file_holder holder; /* also one that is restarting */

	if (is_needed_root(n, v->id))
		return true;
	if (S_ISDIR(v->mode))
		return needed_subdirectory(n, v);
	return last_use_age_ms(&n->loader->use, v->id) < NEEDED_REPORT_MS ||
	       holders_describe(&n->workers->o.reports->holders, v->id, &holder,
				1) ||
	       map_get(&n->locks->files, v->ino);
}
