/*
 * Implements deferred.h.  Each deferred commit is a job with up to two parts:
 * the attributes, which are one call to the master, and the commit of the
 * edits.  Both start together, but the writer holds its commit back until the
 * master has the attributes, or until that call times out.  The older
 * attributes never grant more access (setattr.c).
 *
 * A node has at most one queued job, which later closes join, and any number of
 * started ones.  Only one of them has attributes.
 *
 * The memory file records which parts of a job are left.  The edits and the
 * values of the attributes are there anyway, in the writer and in the node.
 */
#include "fuse/write/deferred.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "fuse/session/errors.h"
#include "fuse/session/memory_file.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/lock.h"
#include "fuse/write/write_handle.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

enum {
	/* A batch starts after this delay, or when it has so many files. */
	BATCH_MS = 100,
	BATCH_FILES = 64,
	/* Beyond so many jobs, or bytes in their buffers, close waits. */
	JOBS_MAX = 256,
	BYTES_MAX = 64 << 20,
	/* A stop logs the jobs that are left after this time. */
	OVERDUE_MS = 10000,
};

/* The other bits of a job's parts are an enum attr_given. */
#define PART_COMMIT (1U << 31)
#define PART_ATTRS  ((unsigned)(GIVEN_MODE | GIVEN_UID | GIVEN_GID))

struct saved_job {
	_Atomic uint32_t parts; /* 0: nothing is left to do */
	uint32_t caller;
	uint64_t node;
};

struct deferred_job {
	struct list link; /* in `jobs` or `unused` */
	struct fs_writes *writes;
	struct saved_job *saved;
	struct node *node;
	uint64_t number, bytes;
	unsigned steps; /* in flight */
	struct cluster_call call;
	struct task end;
};

struct deferred_waiter {
	struct list link;
	uint64_t number; /* of the last job that it waits for */
	uint64_t ino;    /* of the jobs that it waits for; 0: any */
	struct late_scope scope;
	fs_done_fn done;
	void *arg;
};

struct deferred {
	struct fs_writes *writes;
	struct list jobs; /* by number */
	struct list unused, waiters;
	unsigned n, queued;
	uint64_t bytes, queued_bytes, last_number;
	struct timer batch, overdue;
	bool finishing;
	struct deferred_job all[JOBS_MAX];
};

static struct deferred_job *job_at(const struct list *link)
{
	return list_entry(link, struct deferred_job, link);
}

/* ---- the end of a job ---- */

static bool waiter_needs(const struct deferred_waiter *w,
			 const struct deferred_job *job)
{
	return job->number <= w->number &&
	       (!w->ino || job->node->s.ino == w->ino);
}

static bool waiter_is_ready(const struct deferred *d,
			    const struct deferred_waiter *w)
{
	for (const struct list *l = d->jobs.next; l != &d->jobs; l = l->next)
		if (waiter_needs(w, job_at(l)))
			return false;
	return true;
}

/* Ends the waiters that are ready, and those that need the job `timed_out`. */
static void deferred_wake(struct deferred *d,
			  const struct deferred_job *timed_out)
{
	struct deferred_waiter *w;
	struct list waiters, *l;

	list_take(&waiters, &d->waiters);
	while ((l = list_pop_front(&waiters))) {
		w = list_entry(l, struct deferred_waiter, link);
		if (timed_out && !d->finishing && waiter_needs(w, timed_out)) {
			w->done(w->arg, -ETIMEDOUT);
			free(w);
		} else if (waiter_is_ready(d, w)) {
			late_errors_check(d->writes, &w->scope, w->done,
					  w->arg);
			free(w);
		} else {
			list_push_back(&d->waiters, l);
		}
	}
}

/* Runs from the loop, so that an unused write handle is closed before the
 * waiters continue. */
static void job_end(struct task *t)
{
	struct deferred_job *job = container_of(t, struct deferred_job, end);
	struct deferred *d = job->writes->deferred;

	list_remove(&job->link);
	list_push_front(&d->unused, &job->link);
	d->bytes -= job->bytes;
	metric_set(METRIC_deferred_commits, --d->n);
	job->node->deferred_jobs--;
	write_handle_settle(job->node);
	deferred_wake(d, NULL);
}

static void job_end_step(struct deferred_job *job)
{
	if (--job->steps == 0)
		loop_post(job->writes->env->loop, &job->end, job_end);
}

/* ---- running a job ---- */

static void job_send_attrs(struct deferred_job *job);

static void job_end_attrs(struct deferred_job *job)
{
	job->saved->parts &= PART_COMMIT;
	job->node->deferred_attrs = 0;
	writer_hold_commits(write_handle_writer(job->node->write_handle),
			    false);
	job_end_step(job);
}

/* Leases do not report our own changes, so an attempt with an unknown outcome
 * invalidates everything.  The change is idempotent. */
static void job_on_attrs(struct cluster_call *call, int code, const void *reply)
{
	struct deferred_job *job =
		container_of(call, struct deferred_job, call);
	const struct set_attr_reply *p = reply;
	const bool timed_out = fuse_errno(code) == ETIMEDOUT;
	struct fs_writes *writes = job->writes;

	if (!code) {
		name_cache_apply(writes->view, &p->applied);
		if (p->attr.mode)
			nodes_update(&writes->view->nodes, job->node, &p->attr);
	} else if (!call->heard) {
		leases_invalidate_all(writes->view->leases);
	}
	if (timed_out || code == -ETIME) {
		job_send_attrs(job);
		if (timed_out) {
			writer_hold_commits(
				write_handle_writer(job->node->write_handle),
				false);
			deferred_wake(writes->deferred, job);
		}
		return;
	}
	if (code && code != -ESTALE && code != -ENOENT) { /* not if removed */
		late_errors_add(writes, job->node, code, true);
		session_expire_attrs(writes->env->device, job->node->s.id);
	}
	job_end_attrs(job);
}

static void job_send_attrs(struct deferred_job *job)
{
	const struct node_state *s = &job->node->s;
	const struct client_set_attr set = {
		.at = { s->ino, "" },
		.given = job->saved->parts & PART_ATTRS,
		.mode = s->mode,
		.uid = s->uid,
		.gid = s->gid,
	};
	const struct client_operation change =
		client_change_for(client_set_attr(&set), job->saved->caller);

	job->call = (struct cluster_call){ 0 };
	client_run(job->writes->env->client, &job->call,
		   client_change_as(change, job->writes->env->lease_session,
				    (struct origin){ 0 }),
		   job_on_attrs);
}

/* The saved part is cleared before the writer accepts the next edit, which the
 * next process must not commit. */
static void job_on_committed(void *arg, int result)
{
	struct deferred_job *job = arg;

	if (result < 0 && !node_is_removed(job->node))
		late_errors_add(job->writes, job->node, result, false);
	job->saved->parts &= ~PART_COMMIT;
	if (fuse_errno(result) == ETIMEDOUT)
		deferred_wake(job->writes->deferred, job);
	job_end_step(job);
}

static void job_start(struct deferred_job *job)
{
	struct deferred *d = job->writes->deferred;
	const unsigned parts = job->saved->parts;
	struct node *n = job->node;

	n->queued_job = NULL;
	d->queued_bytes -= job->bytes;
	if (--d->queued == 0)
		loop_timer_stop(&d->batch);
	job->steps = 1 + !!(parts & PART_ATTRS) + !!(parts & PART_COMMIT);
	if ((parts & PART_ATTRS) && node_is_removed(n)) {
		job_end_attrs(job);
	} else if (parts & PART_ATTRS) {
		writer_hold_commits(write_handle_writer(n->write_handle), true);
		job_send_attrs(job);
	}
	if (parts & PART_COMMIT)
		write_handle_commit_no_wait(job->writes, n->s.id,
					    job_on_committed, job);
	job_end_step(job);
}

void deferred_before_commit(struct node *n)
{
	if (n->queued_job)
		job_start(n->queued_job);
}

void deferred_before_edit(struct node *n)
{
	if (n->queued_job && (n->queued_job->saved->parts & PART_COMMIT))
		job_start(n->queued_job);
}

void deferred_start_all(struct fs_writes *writes)
{
	struct deferred *d = writes->deferred;
	const struct list *l;

	for (l = d->jobs.next; l != &d->jobs && d->queued; l = l->next)
		if (job_at(l)->node->queued_job == job_at(l))
			job_start(job_at(l));
}

/* ---- queueing a job ---- */

static void deferred_on_batch(struct timer *t)
{
	deferred_start_all(container_of(t, struct deferred, batch)->writes);
}

static void job_queue(struct deferred_job *job, struct node *n, uint64_t number)
{
	struct deferred *d = job->writes->deferred;

	list_remove(&job->link);
	list_push_back(&d->jobs, &job->link);
	job->node = n;
	job->saved->node = n->s.id;
	job->number = number;
	job->bytes = 0;
	n->queued_job = job;
	n->deferred_jobs++;
	metric_set(METRIC_deferred_commits, ++d->n);
	if (d->queued++ == 0)
		loop_timer_start(d->writes->env->loop, &d->batch, BATCH_MS,
				 deferred_on_batch);
}

/* Each job may need an entry in the table of late errors.  After such an error
 * the next close waits, so that a program learns of a lasting cause. */
static bool deferred_admits(const struct fs_writes *writes,
			    const struct node *n)
{
	const struct deferred *d = writes->deferred;

	if (!writes->env->o.async_close || d->finishing || !n->write_handle ||
	    !node_is_bound(n) || node_is_removed(n) ||
	    !write_handle_may_defer(n->write_handle) ||
	    lock_session(writes, n->s.ino) || late_errors_are_recent(writes))
		return false;
	return d->bytes < BYTES_MAX &&
	       (n->queued_job ||
		(d->n < JOBS_MAX &&
		 d->n + late_errors_count(writes) < LATE_ERRORS_MAX));
}

static struct deferred_job *job_of(struct deferred *d, struct node *n)
{
	if (!n->queued_job)
		job_queue(job_at(d->unused.next), n, ++d->last_number);
	return n->queued_job;
}

bool deferred_close(struct fs_writes *writes, struct node *n)
{
	struct deferred *d = writes->deferred;
	struct deferred_job *job;
	uint64_t more;

	if (!deferred_admits(writes, n))
		return false;
	job = job_of(d, n);
	job->saved->parts |= PART_COMMIT;
	more = write_handle_weight(n->write_handle) - job->bytes;
	job->bytes += more;
	d->bytes += more;
	d->queued_bytes += more;
	if (d->queued >= BATCH_FILES ||
	    d->queued_bytes >= BYTES_MAX / (JOBS_MAX / BATCH_FILES)) {
		loop_timer_stop(&d->batch);
		loop_timer_start(writes->env->loop, &d->batch, 0,
				 deferred_on_batch);
	}
	return true;
}

/* Other hosts can read the committed content of a file, so a change of its
 * permissions must not wait. */
bool deferred_set_attrs(struct fs_writes *writes, struct node *n,
			const struct client_set_attr *set, uint32_t caller)
{
	const bool are_sent =
		n->deferred_attrs &&
		!(n->queued_job && (n->queued_job->saved->parts & PART_ATTRS));
	struct saved_job *saved;

	assert(set->given && !(set->given & ~PART_ATTRS));
	if (are_sent || n->s.version_length || !deferred_admits(writes, n))
		return false;
	saved = job_of(writes->deferred, n)->saved;
	saved->caller = caller;
	saved->parts |= set->given;
	n->deferred_attrs |= set->given;
	node_set_attrs(n, set->given, set->mode, set->uid, set->gid);
	n->s.ctime_ns = clock_wall_ns();
	nodes_save(&writes->view->nodes, n);
	return true;
}

/* ---- waiting ---- */

static struct node *deferred_node(const struct fs_writes *writes,
				  fuse_ino_t node)
{
	struct node *n;

	if (!writes->deferred || !writes->deferred->n)
		return NULL;
	n = nodes_get(&writes->view->nodes, write_handle_node(writes, node));
	return n && n->deferred_jobs ? n : NULL;
}

bool deferred_has_file(const struct fs_writes *writes, fuse_ino_t node)
{
	return deferred_node(writes, node) != NULL;
}

bool deferred_has_attrs(const struct fs_writes *writes, fuse_ino_t node)
{
	const struct node *n = deferred_node(writes, node);

	return n && n->deferred_attrs;
}

bool deferred_has_any(const struct fs_writes *writes)
{
	return writes->deferred->n || late_errors_count(writes);
}

unsigned deferred_uncommitted(const struct fs_writes *writes)
{
	unsigned n = late_errors_count(writes);
	const struct list *jobs = &writes->deferred->jobs;

	for (const struct list *l = jobs->next; l != jobs; l = l->next)
		n += !node_is_removed(job_at(l)->node);
	return n;
}

static void deferred_await(struct deferred *d, uint64_t ino,
			   const struct late_scope *scope, fs_done_fn done,
			   void *arg)
{
	struct deferred_waiter *w = mem_alloc(sizeof(*w));

	*w = (struct deferred_waiter){ .number = d->last_number,
				       .ino = ino,
				       .scope = *scope,
				       .done = done,
				       .arg = arg };
	list_push_back(&d->waiters, &w->link);
}

static void deferred_await_file(struct fs_writes *writes, fuse_ino_t node,
				const struct late_scope *scope, fs_done_fn done,
				void *arg)
{
	struct node *n = deferred_node(writes, node);

	if (!n) {
		late_errors_check(writes, scope, done, arg);
		return;
	}
	deferred_before_commit(n);
	deferred_await(writes->deferred, n->s.ino, scope, done, arg);
}

void deferred_wait_file(struct fs_writes *writes, fuse_ino_t node,
			fs_done_fn done, void *arg)
{
	deferred_await_file(writes, node, &(struct late_scope){ 0 }, done, arg);
}

void deferred_sync_file(struct fs_writes *writes, fuse_ino_t node,
			fs_done_fn done, void *arg)
{
	const struct late_scope file = { .ino = view_ino(writes->view, node),
					 .version =
						 view_id(writes->view, node) };

	deferred_await_file(writes, node, &file, done, arg);
}

void deferred_sync(struct fs_writes *writes, const struct late_scope *scope,
		   fs_done_fn done, void *arg)
{
	if (!writes->deferred->n) {
		late_errors_check(writes, scope, done, arg);
		return;
	}
	deferred_start_all(writes);
	deferred_await(writes->deferred, 0, scope, done, arg);
}

void deferred_reply_status(fuse_req_t req)
{
	struct fs_writes *writes = writes_of(req);
	const struct deferred *d = writes->deferred;
	struct deferred_status *out = mem_alloc(sizeof(*out));

	out->oldest = UINT64_MAX;
	if (d) {
		deferred_start_all(writes);
		out->newest = d->last_number;
		if (d->n)
			out->oldest = job_at(d->jobs.next)->number;
		late_errors_list(writes, out);
	}
	fuse_reply_ioctl(req, 0, out, sizeof(*out));
	free(out);
}

/* ---- startup and shutdown ---- */

int deferred_init(struct fs_writes *writes)
{
	struct saved_job *saved =
		memory_file_map(writes->env->memory, MEMORY_DEFERRED,
				JOBS_MAX * sizeof(*saved));
	struct deferred *d;

	if (!saved)
		return -errno;
	d = writes->deferred = mem_alloc(sizeof(*d));
	d->writes = writes;
	d->last_number = loop_clock_us(writes->env->loop);
	list_init(&d->jobs);
	list_init(&d->unused);
	list_init(&d->waiters);
	list_init(&d->batch.link);
	list_init(&d->overdue.link);
	for (unsigned i = 0; i < JOBS_MAX; i++) {
		d->all[i].writes = writes;
		d->all[i].saved = &saved[i];
		list_push_back(&d->unused, &d->all[i].link);
	}
	return late_errors_init(writes);
}

/* Jobs of one node are merged into one. */
static void job_resume(struct deferred_job *job)
{
	struct saved_job *saved = job->saved, *first;
	struct node *n = nodes_get(&job->writes->view->nodes, saved->node);

	if (!n || !n->write_handle) { /* Its writer could not be resumed. */
		if (n)
			late_errors_add(job->writes, n, -EIO, true);
		saved->parts = 0;
		return;
	}
	n->deferred_attrs |= saved->parts & PART_ATTRS;
	if (!n->queued_job) {
		job_queue(job, n, 0);
		return;
	}
	first = n->queued_job->saved;
	if (saved->parts & PART_ATTRS)
		first->caller = saved->caller;
	first->parts |= saved->parts;
	saved->parts = 0;
}

void deferred_resume(struct fs_writes *writes)
{
	struct deferred *d = writes->deferred;

	for (unsigned i = 0; i < JOBS_MAX; i++)
		if (d->all[i].saved->parts)
			job_resume(&d->all[i]);
	deferred_start_all(writes);
}

static void deferred_on_overdue(struct timer *t)
{
	const struct deferred *d = container_of(t, struct deferred, overdue);

	for (const struct list *l = d->jobs.next; l != &d->jobs; l = l->next)
		log_error("a closed file is not committed yet, and is lost if "
			  "the stop makes no progress",
			  "ino=%" PRIu64, job_at(l)->node->s.ino);
}

void deferred_finish(struct fs_writes *writes, fs_done_fn done, void *arg)
{
	struct deferred *d = writes->deferred;

	d->finishing = true;
	loop_timer_stop(&d->overdue);
	loop_timer_start(writes->env->loop, &d->overdue, OVERDUE_MS,
			 deferred_on_overdue);
	deferred_sync(writes, &(struct late_scope){ 0 }, done, arg);
}
