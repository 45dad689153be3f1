/*
 * The "revalidate" job: compares the known entries of one mount with its
 * storage.  Unlike "loadMetadata", its cost depends on how much is known, and
 * not on the size of the storage.
 *
 * Completely known directories are listed again.  In the others each known name
 * is looked up, unless there are so many that a listing is likely cheaper.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/jobs/kind.h"
#include "master/metadata/resolve.h"
#include "master/metadata/tree_walk.h"

enum { REQUESTS = 48, LOOKUPS_PER_DIR = 1024 };

struct revalidate {
	struct running_job job;
	struct tree_walk walk; /* started if `known_of` is set */
	struct map lookups;    /* their number, by directory */
};

struct revalidate_request {
	struct loader_wait wait;
	struct running_job *job;
};

static struct revalidate *revalidate_of(struct running_job *job)
{
	return container_of(job, struct revalidate, job);
}

/* One entry that has become unreadable is reported, but is no failure. */
static void revalidate_note(struct running_job *job, int code, const char *why)
{
	if (!code || code == -ENOENT || code == -ENOTDIR || code == -ESTALE)
		return;
	if (code != -EACCES && !job->left_out++)
		job->err.code = 0;
	job_keep_error(job, code, why);
}

static void revalidate_on_listed(struct tree_walk *w)
{
	job_schedule(&container_of(w, struct revalidate, walk)->job);
}

static void revalidate_begin(struct running_job *job,
			     const struct job_info *info)
{
	struct revalidate *r = revalidate_of(job);
	struct loader *loader = job->jobs->o.loader;
	struct inode_view v;

	map_init(&r->lookups);
	if (resolve_known(loader, info->path.ptr, info->path.len, &v) ||
	    !v.is_mount_point) {
		revalidate_note(job, -EINVAL, "no storage is mounted there");
		return;
	}
	r->walk = (struct tree_walk){ .loader = loader,
				      .refresh = true,
				      .recursive = true,
				      .known_of = v.mount,
				      .go_on = revalidate_on_listed };
	tree_walk_start(&r->walk, v.id);
}

static bool revalidate_has_room(struct running_job *job)
{
	return job->in_flight < REQUESTS;
}

static void revalidate_on_reply(struct loader_wait *wait, int code,
				const struct err *err)
{
	struct revalidate_request *q =
		container_of(wait, struct revalidate_request, wait);

	revalidate_note(q->job, code, code ? err->msg : "");
	job_work_end(q->job);
	free(q);
}

static void revalidate_entry(struct revalidate *r, const struct inode_view *v)
{
	const uintptr_t n = (uintptr_t)map_get(&r->lookups, v->parent);
	struct loader *l = r->walk.loader;
	struct revalidate_request *q;
	struct inode_view dir;

	if (n > LOOKUPS_PER_DIR || v->is_mount_point ||
	    namespace_get(journal_namespace(l->o.journal), v->parent, &dir) ||
	    dir.complete_ms)
		return;
	map_put(&r->lookups, dir.id, (void *)(n + 1));
	q = mem_alloc(sizeof(*q));
	q->job = &r->job;
	job_work_begin(q->job);
	if (n == LOOKUPS_PER_DIR)
		loader_list_bulk(l, dir.id, true, &q->wait,
				 revalidate_on_reply);
	else
		loader_stat(l, dir.id, v->name.ptr, v->name.len, true, &q->wait,
			    revalidate_on_reply);
}

static int revalidate_next(struct running_job *job)
{
	struct revalidate *r = revalidate_of(job);
	struct inode_view v;
	int rv;

	if (job->left_out)
		return tree_walk_busy(&r->walk) ? -EAGAIN : 0;
	rv = tree_walk_next(&r->walk, &v);
	if (rv == 0 || rv == -EAGAIN)
		return rv;
	if (rv < 0) {
		revalidate_note(job, rv, tree_walk_error(&r->walk));
		return 1;
	}
	job->files += S_ISREG(v.mode);
	job->files_done = job->files;
	revalidate_entry(r, &v);
	return 1;
}

static bool revalidate_close(struct running_job *job)
{
	struct revalidate *r = revalidate_of(job);

	if (tree_walk_busy(&r->walk))
		return false;
	if (r->walk.known_of)
		tree_walk_close(&r->walk);
	map_close(&r->lookups);
	return true;
}

const struct job_kind job_revalidate = {
	.name = "revalidate",
	.size = sizeof(struct revalidate),
	.begin = revalidate_begin,
	.has_room = revalidate_has_room,
	.next = revalidate_next,
	.close = revalidate_close,
};
