/* Answers the calls about jobs (master/jobs/). */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/cluster/job_list.h"
#include "master/jobs/admission.h"
#include "master/jobs/job_owner.h"
#include "master/serve/serve.h"

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

struct submit_op {
	struct term *term;
	struct rpc_call *call;
	struct journal_req journal;
	struct job_claim claim; /* until the job has its own */
	bool is_list;
};

static void on_submitted(struct journal_req *journal,
			 const struct namespace_result *res)
{
	struct submit_op *op = container_of(journal, struct submit_op, journal);
	struct jobs *jobs = &op->term->jobs;

	list_remove(&op->claim.link);
	if (res->code == -EBUSY) {
		rpc_fail(op->call, res->code,
			 "cannot start the job: %d jobs are running, which is "
			 "the limit; wait until some have ended, or stop some",
			 NAMESPACE_JOBS_MAX);
	} else if (res->code) {
		rpc_fail(op->call, res->code, "cannot start the job: %s",
			 err_text(res->code));
	} else {
		jobs_start(jobs, res->id, op->claim.client);
		if (op->is_list)
			rpc_reply(op->call,
				  &(struct submit_list_reply){ .id = res->id });
		else
			rpc_reply(op->call,
				  &(struct submit_job_reply){ res->id });
	}
	free(op);
}

/* Nothing is forgotten while a list runs, so it must fit as things are.  It
 * leaves the last part of the limit to changes. */
static int check_list_memory(const struct term *t, uint32_t parts,
			     struct err *err)
{
	const struct memory_limit *m = &t->loader.memory;
	const uint64_t used = memory_limit_used(m);

	if (!parts || used + parts * PATH_LIST_PART_ROOM <=
			      m->bytes / 100 * MEMORY_NO_LISTINGS)
		return 0;
	return err_set(err, -ENOSPC,
		       "the list does not fit into the master's memory, of "
		       "which %" PRIu64 " of %" PRIu64 " MiB are in use; split "
		       "the list, or raise master.memory-limit",
		       used >> 20, m->bytes >> 20);
}

/* A retry passes, since the journal answers it with the job that it started. */
static int admit(struct term *t, const struct submit_job_request *req,
		 struct list_size list, struct job_claim *claim,
		 struct err *err)
{
	int rv;

	list_init(&claim->link);
	if (namespace_has_applied(tree(t), req->origin.client,
				  req->origin.sequence))
		return 0;
	rv = check_list_memory(t, list.parts, err);
	return rv ? rv : job_claim_admit(&t->jobs, claim, err);
}

/* See JOB_RECORD.  The cluster of `acached run` has its own rules for changes
 * in a storage. */
static bool record_recursive(const struct term *t,
			     const struct submit_job_request *req)
{
	const schema_str load = str_of("load");

	if (!schema_str_same(&req->kind, &load))
		return req->recursive;
	return !req->sync || t->o.leftovers;
}

/* `list` is all zeros unless the job has a long list. */
static void submit(struct term *t, struct rpc_call *call,
		   const struct submit_job_request *req, struct list_size list)
{
	struct journal_record r = { .type = JOURNAL_job };
	struct submit_op *op = mem_alloc(sizeof(*op));
	msgpack_sbuffer owner = { 0 };
	struct err err;

	op->claim.client = job_client_of_peer(rpc_call_peer(call));
	op->claim.list_bytes = path_list_cost(list.parts, list.paths);
	op->claim.may_take_all =
		!list.parts &&
		!principal_is_restricted(rpc_call_principal(call));
	if (jobs_check(&t->jobs, req, &err) ||
	    admit(t, req, list, &op->claim, &err)) {
		rpc_fail_err(call, err.code, &err);
		free(op);
		return;
	}
	op->is_list = list.parts > 0;
	op->term = t;
	op->call = call;
	r.stamp.client = req->origin.client;
	r.stamp.sequence = req->origin.sequence;
	r.job.kind = req->kind;
	r.job.path = req->path;
	r.job.recursive = record_recursive(t, req);
	r.job.paths = req->paths;
	r.job.verify = req->verify;
	r.job.load = req->load;
	r.job.list_parts = list.parts;
	r.job.list_paths = list.paths;
	job_owner_encode(rpc_call_principal(call), &owner);
	r.job.owner = (schema_bytes){ owner.data, owner.size };
	journal_submit(t->o.journal, &r, &op->journal, on_submitted);
	msgpack_sbuffer_destroy(&owner);
}

void serve_submit_job(void *role, struct rpc_call *call, const void *request)
{
	if (!wait_for_reports(role, call, request, serve_submit_job))
		submit(role, call, request, (struct list_size){ 0 });
}

static int check_list(const struct submit_job_request *req, struct err *err)
{
	const struct list_size *list = &req->list;

	if (!list->parts || list->paths < list->parts || req->paths.n)
		return err_set(err, -EINVAL,
			       "a list of paths needs at least one part, and "
			       "each part at least one path");
	if (path_list_cost(list->parts, list->paths) > PATH_LIST_COST_MAX)
		return err_set(
			err, -E2BIG,
			"the list needs more than %u MiB in the masters; "
			"split it",
			(unsigned)(PATH_LIST_COST_MAX >> 20));
	return 0;
}

/* Its request has the same fields as that of `submit_job`. */
void serve_submit_list(void *role, struct rpc_call *call, const void *request)
{
	const struct submit_job_request *req = request;
	struct err err;

	if (wait_for_reports(role, call, request, serve_submit_list))
		return;
	if (check_list(req, &err))
		rpc_fail_err(call, err.code, &err);
	else
		submit(role, call, req, req->list);
}

struct add_paths_op {
	struct term *term;
	struct rpc_call *call;
	uint64_t job;
	struct journal_req journal;
};

/* A job that has run to its end had its whole list, so this is a retry. */
static void answer_without_list(struct term *t, struct rpc_call *call,
				uint64_t job)
{
	const schema_str cancelled = { "cancelled", strlen("cancelled") };
	struct job_info info;

	if (!namespace_next_job(tree(t), job - 1, &info) && info.id == job &&
	    info.ended_ms && !schema_str_same(&info.state, &cancelled))
		rpc_reply(call, &(struct add_job_paths_reply){ true });
	else
		rpc_fail(call, -ENOENT,
			 "the job was stopped before its whole list had been "
			 "sent");
}

static void on_paths_added(struct journal_req *journal,
			   const struct namespace_result *res)
{
	struct add_paths_op *op =
		container_of(journal, struct add_paths_op, journal);

	if (res->code == -ENOENT) {
		answer_without_list(op->term, op->call, op->job);
	} else if (res->code) {
		rpc_fail(op->call, res->code, "cannot add paths to the job: %s",
			 err_text(res->code));
	} else {
		jobs_wake(&op->term->jobs, op->job);
		rpc_reply(op->call, &(struct add_job_paths_reply){ true });
	}
	free(op);
}

void serve_add_job_paths(void *role, struct rpc_call *call, const void *request)
{
	const struct add_job_paths_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_job_paths,
		.job_paths = { req->id, req->part, req->packed },
	};
	struct add_paths_op *op;
	struct term *t = role;
	struct err err;

	if (!namespace_job_parts(tree(t), req->id)) {
		answer_without_list(t, call, req->id);
		return;
	}
	if (req->packed.len > PATH_LIST_PART_BYTES) {
		rpc_fail(call, -EINVAL, "a part of the list is too long");
		return;
	}
	if (check_list_memory(t, 1, &err)) {
		rpc_fail_err(call, err.code, &err);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->job = req->id;
	journal_submit(t->o.journal, &r, &op->journal, on_paths_added);
}

void serve_jobs(void *role, struct rpc_call *call, const void *request)
{
	const struct jobs_request *req = request;
	struct jobs_reply reply = { 0 };
	struct job_info *infos = NULL, info;
	struct term *t = role;
	size_t n = 0, room = 0;
	uint64_t at = req->id ? req->id - 1 : 0;

	while (namespace_next_job(tree(t), at, &info) == 0) {
		at = info.id;
		if (req->id && req->id != info.id)
			break;
		if (info.ended_ms) /* and what it has learned is seen */
			sessions_hold_answer(&t->sessions, call);
		jobs_progress(&t->jobs, &info);
		if (n == room) {
			room = room ? 2 * room : 16;
			infos = mem_resize(infos, room, sizeof(*infos));
		}
		infos[n++] = info;
	}
	if (req->id && n == 0) {
		rpc_fail(call, -ENOENT, "there is no such job");
		return;
	}
	reply.jobs.at = infos;
	reply.jobs.n = n;
	rpc_reply(call, &reply);
	free(infos);
}

void serve_job_found(void *role, struct rpc_call *call, const void *request)
{
	const struct job_found_request *req = request;
	const struct term *t = role;
	const struct job_found *job = jobs_found(&t->jobs, req->id);
	struct job_found_reply reply;

	if (!job) {
		rpc_fail(call, -ENOENT,
			 "the leader has no results for that job");
		return;
	}
	reply = (struct job_found_reply){ .requests = job->found.pages,
					  .new = job->found.new,
					  .changed = job->found.changed,
					  .gone = job->found.gone,
					  .warning = str_of(job->warning.msg) };
	rpc_reply(call, &reply);
}

struct cancel_op {
	struct rpc_call *call;
	struct journal_req journal;
};

static void on_cancelled(struct journal_req *journal,
			 const struct namespace_result *res)
{
	struct cancel_op *op = container_of(journal, struct cancel_op, journal);
	const struct cancel_job_reply reply = { true };

	if (res->code == -ENOENT || res->code == -EALREADY)
		rpc_fail(op->call, -ENOENT, "no such job is running");
	else if (res->code)
		rpc_fail(
			op->call, res->code,
			"the job is stopping, but will restart with the master "
			"because the cancellation was not journalled: %s",
			err_text(res->code));
	else
		rpc_reply(op->call, &reply);
	free(op);
}

void serve_cancel_job(void *role, struct rpc_call *call, const void *request)
{
	const struct cancel_job_request *req = request;
	struct term *t = role;
	struct cancel_op *op;

	if (wait_for_reports(t, call, request, serve_cancel_job))
		return; /* the job is resumed first */
	op = mem_alloc(sizeof(*op));
	op->call = call;
	jobs_cancel(&t->jobs, req->id, &req->origin, &op->journal,
		    on_cancelled);
}
