/* Resolves a job's paths, then walks them one after another (job_walk.h). */
#include "master/jobs/job_walk.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/jobs/job_owner.h"
#include "master/metadata/resolve.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define RESOLVE_AHEAD 64 /* concurrent lookups, shared by all jobs */

/* A resolved path. */
struct job_root {
	uint64_t id; /* 0: not found */
	bool is_file;
};

/* The lookup of one path. */
struct root_op {
	struct job_walk *walk;
	struct job_root *root;
	char *path;
	struct resolve resolve;
};

static struct namespace *tree(const struct job_walk *w)
{
	return journal_namespace(w->job->jobs->o.journal);
}

static void on_tree(struct tree_walk *t)
{
	job_schedule(container_of(t, struct job_walk, tree)->job);
}

static bool may_enter(struct tree_walk *t, const struct inode_view *dir)
{
	const struct job_walk *w = container_of(t, struct job_walk, tree);

	return job_owner_may_read(w->owner, tree(w), dir);
}

/* A walk that refreshes metadata reads no file, and may not descend. */
static bool is_forbidden(const struct job_walk *w, const struct inode_view *v,
			 bool is_root)
{
	const bool reads = S_ISDIR(v->mode)
				   ? is_root || w->tree.recursive
				   : S_ISREG(v->mode) && !w->tree.refresh;

	return reads && !job_owner_may_read(w->owner, tree(w), v);
}

void job_walk_open(struct job_walk *w, struct running_job *job,
		   const struct job_info *info,
		   const struct job_walk_options *o)
{
	*w = (struct job_walk){
		.job = job,
		.tree = { .loader = job->jobs->o.loader,
			  .refresh = o->refresh,
			  .recursive = o->recursive,
			  .go_on = on_tree,
			  .may_enter = may_enter },
		.path = mem_copy(info->path.ptr, info->path.len),
		.path_len = info->path.len,
	};
	w->owner = job_owner_load(job->jobs, job->id);
	w->n_roots = o->only_path ? 0 : namespace_job_paths(tree(w), job->id);
	w->has_list = w->n_roots > 0;
	if (!w->has_list)
		w->n_roots = 1;
	w->roots = mem_array(w->n_roots, sizeof(*w->roots));
}

/* Paths. */

static int check_path(const struct root_op *op)
{
	return job_owner_check_path(
		op->walk->owner, tree(op->walk),
		(schema_bytes){ op->path, strlen(op->path) });
}

static void on_resolved(struct resolve *r, int code, const struct err *err)
{
	struct root_op *op = container_of(r, struct root_op, resolve);
	struct job_walk *w = op->walk;
	int refusal = check_path(op);
	struct err why;

	if (!refusal && !code && is_forbidden(w, &r->at, true))
		refusal = -EACCES;
	if (refusal || code) {
		code = refusal ? refusal : code;
		err_set(&why, code, "%s%s%s", w->n_roots > 1 ? op->path : "",
			w->n_roots > 1 ? ": " : "",
			refusal ? err_text(refusal) : err->msg);
		job_keep_error(w->job, code, why.msg);
		w->missing++;
		w->job->left_out++;
	} else {
		op->root->id = r->at.id;
		op->root->is_file = !S_ISDIR(r->at.mode);
		if (op->root->is_file)
			loader_found_add(&w->found, &r->found);
	}
	w->resolving--;
	free(op->path);
	free(op);
	job_schedule(w->job);
}

static void resolve_next(struct job_walk *w)
{
	struct root_op *op = mem_alloc(sizeof(*op));
	schema_bytes path = { w->path, w->path_len };

	op->walk = w;
	op->root = &w->roots[w->next_path++];
	if (w->has_list &&
	    namespace_job_path(tree(w), w->job->id, &w->path_place, &path))
		assert(w->n_roots == 1);
	op->path = mem_strn(path.ptr, path.len);
	w->resolving++;
	if (check_path(op))
		on_resolved(&op->resolve, -EACCES, NULL);
	else
		resolve_start(&op->resolve, w->job->jobs->o.loader, path.ptr,
			      path.len, w->tree.refresh, on_resolved);
}

/* The walk. */

/* Moves to the first existing root at or after index `i`. */
static void go_to_root(struct job_walk *w, uint32_t i)
{
	w->found = job_walk_found(w);
	if (w->tree_open)
		tree_walk_close(&w->tree);
	w->tree_open = false;
	w->file_taken = false;
	while (i < w->n_roots && !w->roots[i].id)
		i++;
	w->at_root = i;
	if (i == w->n_roots || w->roots[i].is_file)
		return;
	tree_walk_start(&w->tree, w->roots[i].id);
	w->tree_open = true;
}

/* Like tree_walk_next(), but the root may also be a file. */
static int next_of_root(struct job_walk *w, struct inode_view *out)
{
	const struct job_root *root = &w->roots[w->at_root];

	if (!root->is_file)
		return tree_walk_next(&w->tree, out);
	if (w->file_taken)
		return 0;
	w->file_taken = true;
	return namespace_get(tree(w), root->id, out) ? 0 : 1;
}

static void leave_out_directory(struct job_walk *w, int code)
{
	const char *why = tree_walk_error(&w->tree);

	w->job->left_out++;
	job_keep_error(w->job, code, why);
	if (!w->again)
		log_warn("directory skipped", "job=%" PRIu64 " error=\"%s\"",
			 w->job->id, why);
}

static void leave_out_forbidden(struct job_walk *w, const struct inode_view *v)
{
	char path[ACCESS_PATH_BYTES];
	struct err why;

	w->job->left_out++;
	if (w->job->err.code ||
	    namespace_path(tree(w), v->id, path, sizeof(path)) < 0)
		return;
	err_set(&why, -EACCES, "%s: %s", path, err_text(-EACCES));
	job_keep_error(w->job, -EACCES, why.msg);
}

/* Starts more lookups.  Returns true when all have finished. */
static bool find_roots(struct job_walk *w)
{
	while (w->next_path < w->n_roots &&
	       w->resolving < job_share(w->job, RESOLVE_AHEAD))
		resolve_next(w);
	return w->next_path == w->n_roots && w->resolving == 0;
}

int job_walk_next(struct job_walk *w, struct inode_view *out)
{
	int rv;

	if (!w->resolved) {
		if (!find_roots(w))
			return -EAGAIN;
		w->resolved = true;
		go_to_root(w, 0);
	}
	while (w->at_root < w->n_roots) {
		rv = next_of_root(w, out);
		if (rv == 1 && is_forbidden(w, out, false)) {
			/* There may be millions, so let other work run. */
			leave_out_forbidden(w, out);
			job_schedule(w->job);
			return -EAGAIN;
		}
		if (rv == 1 || rv == -EAGAIN)
			return rv;
		if (rv)
			leave_out_directory(w, rv);
		else
			go_to_root(w, w->at_root + 1);
	}
	return 0;
}

struct loader_found job_walk_found(const struct job_walk *w)
{
	struct loader_found found = w->found;

	if (w->tree_open)
		loader_found_add(&found, &w->tree.found);
	return found;
}

void job_walk_restart(struct job_walk *w)
{
	w->again = true;
	w->job->left_out = w->missing;
	go_to_root(w, 0);
}

bool job_walk_close(struct job_walk *w)
{
	if (w->resolving || (w->tree_open && tree_walk_busy(&w->tree)))
		return false;
	if (w->tree_open)
		tree_walk_close(&w->tree);
	job_owner_free(w->owner);
	free(w->roots);
	free(w->path);
	return true;
}
