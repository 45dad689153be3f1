/*
 * Runs jobs, whatever their kind.
 *
 * A job begins when the journal has it, takes turns with the others, and ends
 * by a record of the journal; only when that is written it is forgotten here. A
 * turn begins as much work as there is room for, and the end of each piece of
 * work posts the next turn.  One that is cancelled, or stopped with the master,
 * begins nothing more and waits for what is under way.  Meanwhile the journal
 * says of the one that it was cancelled, and of the other that it runs.
 */
#include "master/jobs/job_file.h"
#include "master/jobs/job_owner.h"
#include "master/jobs/job_walk.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/cluster/job_list.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define TURN 1024 /* calls of next() per loop iteration, for all jobs */

static const struct job_kind *const kinds[] = {
	&job_copy,
	&job_move,
	&job_load,
	&job_load_metadata,
};

static bool same_text(const schema_str *s, const char *text)
{
	return s->len == strlen(text) && memcmp(s->ptr, text, s->len) == 0;
}

static const struct job_kind *find_kind(const schema_str *name)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(kinds); i++)
		if (same_text(name, kinds[i]->name))
			return kinds[i];
	return NULL;
}

int jobs_check(const struct jobs *j, const struct submit_job_request *req,
	       struct err *err)
{
	const struct job_kind *kind = find_kind(&req->kind);

	if (!kind)
		return err_set(err, -EINVAL, "unknown kind of job \"%.*s\"",
			       (int)req->kind.len, req->kind.ptr);
	return kind->check ? kind->check(j, req, err) : 0;
}

static struct running_job *find_job(const struct jobs *j, uint64_t id)
{
	const struct list *link;
	struct running_job *job;

	for (link = j->running.next; link != &j->running; link = link->next) {
		job = list_entry(link, struct running_job, link);
		if (job->id == id)
			return job;
	}
	return NULL;
}

static void job_free(struct running_job *job)
{
	list_remove(&job->link);
	list_remove(&job->claim.link);
	map_close(&job->directories_at_work);
	job_checkpoints_close(job);
	job->jobs->n_running--;
	free(job);
}

/* The end. */

static void on_ended(struct journal_req *req, const struct namespace_result *)
{
	struct running_job *job = container_of(req, struct running_job, end);

	job->over = true;
	if (!job->turn_posted) /* else on_turn() does */
		job_free(job);
}

static uint64_t all_failed(const struct running_job *job)
{
	return job->files_failed + job->left_out;
}

static const char *end_state(const struct running_job *job)
{
	if (job->cancelled)
		return "cancelled";
	return all_failed(job) ? "failed" : "done";
}

/* What the journal keeps of the job; it points into that. */
static struct journal_record end_record(const struct running_job *job)
{
	struct journal_record r = { .type = JOURNAL_job_end };
	const char *state = end_state(job);

	r.job_end.job = job->id;
	r.job_end.state.ptr = state;
	r.job_end.state.len = strlen(state);
	r.job_end.files_done = job->files_done;
	r.job_end.files = job->files;
	r.job_end.bytes_done = job->bytes_done;
	r.job_end.bytes = job->bytes;
	r.job_end.failed = all_failed(job);
	r.job_end.error.ptr = job->err.msg;
	r.job_end.error.len = strlen(job->err.msg);
	return r;
}

/* It is closed.  Of one that was cancelled the journal knows already, unless it
 * could not take the record then. */
static void job_end(struct running_job *job)
{
	struct journal_record r = end_record(job);

	job->ended = true;
	log_info("job ended",
		 "job=%" PRIu64 " state=%s files=%" PRIu64 " failed=%" PRIu64,
		 job->id, end_state(job), job->files, all_failed(job));
	journal_submit(job->jobs->o.journal, &r, &job->end, on_ended);
}

/* Turns. */

unsigned job_share(const struct running_job *job, unsigned all)
{
	const unsigned n = job->jobs->n_running;

	return all > n ? all / n : 1;
}

unsigned job_worker_share(const struct running_job *job)
{
	const unsigned n_live = job->jobs->o.workers->n_live;
	const unsigned all = JOBS_PER_WORKER * (n_live ? n_live : 1);

	return job_share(job, all < JOBS_PER_CLUSTER ? all : JOBS_PER_CLUSTER);
}

/* For one piece of work always: its end has the job go on. */
static bool has_room(struct running_job *job)
{
	if (!job->in_flight)
		return true;
	return job->kind->has_room ? job->kind->has_room(job)
				   : job->in_flight < job_worker_share(job);
}

/* Begins work as far as there is room; whether all of the phase has begun. */
static bool begin_work(struct running_job *job)
{
	unsigned i;
	int rv;

	for (i = 0; i < job_share(job, TURN) && has_room(job); i++) {
		rv = job->kind->next(job);
		job_checkpoints_step(job, rv == 1);
		if (rv == -EAGAIN)
			return false;
		if (rv == 0)
			return true;
	}
	if (has_room(job))
		job_schedule(job);
	return false;
}

static void job_turn(struct running_job *job)
{
	const bool stopping = job->jobs->stopping;

	if (job->ended)
		return;
	job_file_retry_due(job, job_share(job, TURN));
	if (stopping || job->cancelled) {
		/* A retry that has just ended has posted another turn. */
		if (job->in_flight || job->turn_posted ||
		    !job->kind->close(job))
			return;
		if (stopping)
			job_free(job);
		else
			job_end(job);
		return;
	}
	job_checkpoints_turn(job);
	if (!job->all_begun)
		job->all_begun = begin_work(job);
	if (!job->all_begun || job->in_flight)
		return;
	if (job->kind->next_phase && job->kind->next_phase(job)) {
		job->all_begun = false;
		job_checkpoints_phase(job);
		job_schedule(job);
		return;
	}
	if (!job->kind->close(job))
		assert(!"a job still has a request in flight after its last "
			"phase");
	job_end(job);
}

static void on_turn(struct task *t)
{
	struct running_job *job = container_of(t, struct running_job, turn);

	job->turn_posted = false;
	if (job->over)
		job_free(job);
	else
		job_turn(job);
}

void job_schedule(struct running_job *job)
{
	if (job->turn_posted)
		return;
	job->turn_posted = true;
	loop_post(job->jobs->o.loop, &job->turn, on_turn);
}

/* For the kinds. */

void job_cancel(struct running_job *job)
{
	job->cancelled = true;
	if (job->kind->cancel)
		job->kind->cancel(job);
	job_schedule(job);
}

void job_work_begin(struct running_job *job)
{
	job->in_flight++;
}

void job_work_end(struct running_job *job)
{
	job->in_flight--;
	job_schedule(job);
}

void job_keep_found(struct running_job *job)
{
	job->jobs->found[job->id % JOBS_FOUND] =
		(struct job_found){ job->id, job_walk_found(job->walk),
				    job->walk->unsynced };
}

/* From outside. */

const struct job_found *jobs_found(const struct jobs *j, uint64_t id)
{
	const struct job_found *f = &j->found[id % JOBS_FOUND];

	return id && f->id == id ? f : NULL;
}

void jobs_init(struct jobs *j, const struct jobs_options *o)
{
	*j = (struct jobs){ .o = *o };
	list_init(&j->running);
	list_init(&j->claims);
}

void jobs_stop(struct jobs *j)
{
	struct list *link;

	j->stopping = true;
	for (link = j->running.next; link != &j->running; link = link->next)
		job_schedule(list_entry(link, struct running_job, link));
}

bool jobs_idle(const struct jobs *j)
{
	return list_empty(&j->running);
}

static void job_claim(struct running_job *job, uint64_t client)
{
	const struct namespace *ns = journal_namespace(job->jobs->o.journal);
	const uint32_t parts = namespace_job_parts(ns, job->id);

	job->claim.client = client;
	if (parts)
		job->claim.list_bytes =
			path_list_cost(parts, namespace_job_paths(ns, job->id));
	list_push_back(&job->jobs->claims, &job->claim.link);
}

static void job_cancel_if_revoked(struct running_job *job)
{
	if (job->ended || job->cancelled ||
	    !job_owner_is_revoked(job->jobs, job->id))
		return;
	job_keep_error(job, -EKEYREVOKED,
		       "the token or identity that started it was revoked");
	job_cancel(job);
}

static void start_job(struct jobs *j, const struct job_info *info, bool resumed,
		      uint64_t client)
{
	const struct job_kind *kind = find_kind(&info->kind);
	struct running_job *job;

	if (!same_text(&info->state, "running") || find_job(j, info->id))
		return;
	/* A newer master has begun it, and may go on.  Or it is a "revalidate"
	 * job of release 0.4.0 or 0.5.0, which `acached run` cancels. */
	if (!kind) {
		log_warn("job of an unknown kind",
			 "job=%" PRIu64 " kind=%.*s effect=\"it is not run\"",
			 info->id, (int)info->kind.len, info->kind.ptr);
		return;
	}
	job = mem_alloc(kind->size);
	job->jobs = j;
	job->kind = kind;
	job->id = info->id;
	job->resumed = resumed;
	list_init(&job->at_work);
	list_init(&job->retries);
	map_init(&job->directories_at_work);
	list_push_back(&j->running, &job->link);
	j->n_running++;
	job_claim(job, client);
	log_info("job started", "job=%" PRIu64 " kind=%s path=%.*s", job->id,
		 kind->name, (int)info->path.len, (const char *)info->path.ptr);
	kind->begin(job, info);
	job_checkpoints_open(job);
	job_cancel_if_revoked(job);
	job_schedule(job);
}

void jobs_start(struct jobs *j, uint64_t id, uint64_t client)
{
	struct job_info info;

	if (namespace_next_job(journal_namespace(j->o.journal), id - 1,
			       &info) == 0 &&
	    info.id == id)
		start_job(j, &info, false, client);
}

void jobs_wake(struct jobs *j, uint64_t id)
{
	struct running_job *job = find_job(j, id);

	if (job && !job->ended)
		job_schedule(job);
}

void jobs_renamed(struct jobs *j)
{
	for (struct list *l = j->running.next; l != &j->running; l = l->next) {
		struct running_job *job =
			list_entry(l, struct running_job, link);

		if (job->walk)
			job_walk_read_renames(job->walk);
	}
}

void jobs_revoked(struct jobs *j)
{
	for (struct list *l = j->running.next; l != &j->running; l = l->next)
		job_cancel_if_revoked(list_entry(l, struct running_job, link));
}

void jobs_resume(struct jobs *j)
{
	struct job_info info = { 0 };

	while (namespace_next_job(journal_namespace(j->o.journal), info.id,
				  &info) == 0)
		start_job(j, &info, true, job_owner_client(j, info.id));
}

void jobs_cancel(struct jobs *j, uint64_t id, const struct origin *origin,
		 struct journal_req *req,
		 void (*done)(struct journal_req *req,
			      const struct namespace_result *res))
{
	/* For one that does not run here: the journal knows why. */
	const struct running_job other = { .id = id, .cancelled = true };
	struct running_job *job = find_job(j, id);
	struct journal_record r;

	if (job && !job->ended) {
		job_cancel(job);
		r = end_record(job);
	} else {
		r = end_record(&other);
	}
	r.stamp.client = origin->client;
	r.stamp.sequence = origin->sequence;
	journal_submit(j->o.journal, &r, req, done);
}

void jobs_progress(const struct jobs *j, struct job_info *info)
{
	const struct running_job *job = find_job(j, info->id);

	if (!job || !same_text(&info->state, "running"))
		return;
	info->files = job->files;
	info->bytes = job->bytes;
	info->files_done = job->files_done;
	info->bytes_done = job->bytes_done;
	info->failed = all_failed(job);
	info->verifying = job->verifying && !job->ended;
	info->room = job->room;
	info->unmoved = job->ended ? 0 : job->unmoved;
}
