/*
 * Serves the calls `usage` and `activity` (wire/statistics.h).
 *
 * A usage walk visits a tree depth first, in the order of the names.  Its
 * cursor is the path, relative to the root of the walk, of the last entry that
 * it has counted.  So the walk can continue whatever has been removed or
 * renamed meanwhile, and even on another leader.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cluster/activity_counters.h"
#include "core/namespace/security/access.h"
#include "core/namespace/tree/restored.h"
#include "master/health/mount_reads.h"
#include "master/serve/serve.h"

#define CALL_US      2000 /* after which a call starts no further slice */
#define CALL_ENTRIES 16384
#define SLICE        32 /* entries between two readings of the clock */

uint64_t cached_bytes_of(const struct term *t, const struct inode_view *v)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	const struct worker_set live = workers_set(&t->workers);
	const struct known_worker *k;
	struct namespace_totals totals;
	struct inode_view primary;

	if (v->file_id != v->id && !namespace_get(ns, v->file_id, &primary))
		v = &primary;
	for (size_t i = 0; i < v->staged.workers.n; i++) {
		k = workers_get(&t->workers, v->staged.workers.at[i]);
		if (k && k->live)
			return v->length;
	}
	namespace_totals(ns, &totals);
	return held_blocks_bytes(
		&t->o.reports->blocks, &t->o.reports->holders, &live,
		(struct held_file_size){ v->id, v->length, totals.block_size });
}

/* ---- usage ---- */

struct usage_walk {
	const struct term *term;
	const struct namespace *ns;
	struct access_caller viewer;
	struct usage_step *step;
	uint64_t dir; /* being read; 0: the walk has ended */
	/* The path of `dir` with a trailing slash, in path[0..name_at), and
	 * then the name of its last counted entry, if there is one. */
	char *path;
	size_t name_at, len;
	uint64_t after; /* the id of that entry, or 0 if it is not known */
};

static void usage_note_directory(struct usage_walk *w,
				 const struct inode_view *dir)
{
	w->step->unlisted += dir->mount && (!dir->complete_ms ||
					    restored_has(w->ns, dir->id));
}

static bool usage_may_enter(const struct usage_walk *w,
			    const struct inode_view *v)
{
	return S_ISDIR(v->mode) && access_permits(w->ns, &w->viewer, v,
						  ACCESS_READ | ACCESS_SEARCH);
}

/* Follows the cursor for as long as its directories exist and may be entered.
 */
static void usage_seek(struct usage_walk *w, const struct usage_step *from)
{
	struct inode_view v;
	const char *slash;
	size_t end;

	if (namespace_get(w->ns, from->root, &v) || !S_ISDIR(v.mode))
		return;
	w->step->denied = !usage_may_enter(w, &v);
	if (w->step->denied)
		return;
	w->dir = v.id;
	w->len = from->cursor.len;
	if (w->len)
		memcpy(w->path, from->cursor.ptr, w->len);
	else
		usage_note_directory(w, &v);
	while ((slash = memchr(w->path + w->name_at, '/',
			       w->len - w->name_at))) {
		end = (size_t)(slash - w->path);
		if (namespace_child(w->ns, w->dir, w->path + w->name_at,
				    end - w->name_at, &v) ||
		    !usage_may_enter(w, &v)) {
			w->len = end;
			return;
		}
		w->dir = v.id;
		w->name_at = end + 1;
	}
}

static void usage_leave_directory(struct usage_walk *w)
{
	struct inode_view dir;

	if (!w->name_at || namespace_get(w->ns, w->dir, &dir)) {
		w->dir = 0;
		return;
	}
	w->len = w->name_at - 1;
	w->name_at = w->len - dir.name.len;
	w->dir = dir.parent;
	w->after = 0;
}

static void usage_visit_next(struct usage_walk *w)
{
	const size_t name_len = w->len - w->name_at;
	struct inode_view v;

	w->step->entries++;
	if (!w->after && name_len
		    ? namespace_next_name(w->ns, w->dir, w->path + w->name_at,
					  name_len, &v)
		    : namespace_next(w->ns, w->dir, w->after, &v)) {
		usage_leave_directory(w);
		return;
	}
	if (w->name_at + v.name.len >= USAGE_CURSOR_MAX) {
		w->step->unlisted++;
		usage_leave_directory(w);
		return;
	}
	memcpy(w->path + w->name_at, v.name.ptr, v.name.len);
	w->len = w->name_at + v.name.len;
	w->after = v.id;
	if (S_ISREG(v.mode)) {
		w->step->files++;
		w->step->bytes += v.length;
		w->step->cached_bytes += cached_bytes_of(w->term, &v);
		w->step->unpersisted_files += v.staged.draft != 0;
		w->step->unpersisted_bytes += v.staged.draft ? v.length : 0;
	} else if (usage_may_enter(w, &v)) {
		usage_note_directory(w, &v);
		w->path[w->len++] = '/';
		w->name_at = w->len;
		w->dir = v.id;
		w->after = 0;
	}
}

static struct access_caller usage_viewer(const struct usage_step *from)
{
	return (struct access_caller){
		.checks_modes = from->uid != 0,
		.user = { .uid = from->uid,
			  .gid = from->gid,
			  .groups = from->groups.at,
			  .n_groups = from->groups.n },
		.rights = USER_READ,
	};
}

static bool usage_request_is_valid(const struct usage_request *req)
{
	for (size_t i = 0; i < req->walks.n; i++)
		if (req->walks.at[i].cursor.len > USAGE_CURSOR_MAX)
			return false;
	return req->walks.n <= USAGE_WALKS_MAX;
}

void serve_usage(void *role, struct rpc_call *call, const void *request)
{
	const struct usage_request *req = request;
	struct term *t = role;
	const uint64_t end_us = loop_clock_us(t->o.loop) + CALL_US;
	struct usage_step steps[USAGE_WALKS_MAX];
	struct usage_reply reply = { { steps, 0 } };
	struct usage_walk w;
	bool has_time = true;
	char *paths;

	if (wait_for_reports(t, call, request, serve_usage))
		return;
	if (!usage_request_is_valid(req)) {
		rpc_fail(call, -EINVAL,
			 "the usage request has too many directories, or a "
			 "cursor that is too long");
		return;
	}
	paths = mem_resize(NULL, req->walks.n + 1, USAGE_CURSOR_MAX);
	for (size_t i = 0; i < req->walks.n && has_time; i++) {
		steps[i] = (struct usage_step){ .root = req->walks.at[i].root };
		w = (struct usage_walk){ .term = t,
					 .ns = journal_namespace(t->o.journal),
					 .viewer = usage_viewer(
						 &req->walks.at[i]),
					 .step = &steps[i],
					 .path = paths + i * USAGE_CURSOR_MAX };
		usage_seek(&w, &req->walks.at[i]);
		while (w.dir && has_time &&
		       steps[i].entries < CALL_ENTRIES / req->walks.n) {
			for (int k = 0; k < SLICE && w.dir; k++)
				usage_visit_next(&w);
			has_time = loop_clock_us(t->o.loop) < end_us;
		}
		steps[i].cursor = (schema_bytes){ w.path, w.dir ? w.len : 0 };
		reply.steps.n++;
	}
	rpc_reply(call, &reply);
	free(paths);
}

/* ---- activity ---- */

void activity_record(struct term *t, const struct heartbeat_request *heartbeat)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct activity *a = &t->o.reports->activity;
	uint64_t own[ACTIVITY_COUNTERS];
	struct activity_sample sample = {
		.time_ms = t->o.wall_ms(t->o.owner),
		.counters = { own, ACTIVITY_COUNTERS },
	};

	activity_counters_read(own);
	activity_add(a, &sample);
	activity_note_unpersisted(a, sample.time_ms,
				  backlog_below(ns, NAMESPACE_ROOT).bytes);
	if (!heartbeat)
		return;
	sample.worker = heartbeat->worker;
	sample.life = heartbeat->life;
	sample.counters = heartbeat->activity;
	activity_add(a, &sample);
}

void serve_activity(void *role, struct rpc_call *call, const void *request)
{
	const struct activity_request *req = request;
	struct activity_point points[ACTIVITY_POINTS];
	struct activity_reply reply;
	struct term *t = role;

	activity_record(t, NULL);
	reply = activity_points(&t->o.reports->activity, req->since_ms,
				t->o.wall_ms(t->o.owner), points);
	if (req->mounts) {
		reply.mounts = mount_reads_list(t);
		reply.mounts_since_ms = t->mount_sums.since_ms;
	}
	rpc_reply(call, &reply);
	mount_reads_free(reply.mounts);
}
