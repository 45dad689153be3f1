/* Answers the calls about jobs (master/jobs/), and `free`, which has workers
 * drop what they have cached below a path. */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "core/namespace/rules.h"
#include "master/jobs/job_owner.h"
#include "master/serve/serve.h"
#include "master/workers/drop.h"

#define PIN_PATH 4100

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

struct submit_op {
	struct term *term;
	struct rpc_call *call;
	struct journal_req journal;
	msgpack_sbuffer owner;
};

static void on_submitted(struct journal_req *journal,
			 const struct namespace_result *res)
{
	struct submit_op *op = container_of(journal, struct submit_op, journal);
	const struct submit_job_reply reply = { res->id };
	const schema_bytes owner = { op->owner.data, op->owner.size };
	struct jobs *jobs = &op->term->jobs;

	if (res->code) {
		rpc_fail(op->call, res->code, "cannot start the job: %s",
			 err_text(res->code));
	} else {
		if (owner.len && !res->repeated &&
		    !namespace_job_owner(tree(op->term), res->id).len)
			job_owner_hold(jobs, res->id, owner);
		jobs_start(jobs, res->id);
		rpc_reply(op->call, &reply);
	}
	msgpack_sbuffer_destroy(&op->owner);
	free(op);
}

void serve_submit_job(void *role, struct rpc_call *call, const void *request)
{
	const struct submit_job_request *req = request;
	struct journal_record r = { .type = JOURNAL_job };
	struct term *t = role;
	struct submit_op *op;
	struct err err;

	if (wait_for_reports(role, call, request, serve_submit_job))
		return;
	if (jobs_check(&t->jobs, req, &err)) {
		rpc_fail_err(call, err.code, &err);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	r.stamp.client = req->origin.client;
	r.stamp.sequence = req->origin.sequence;
	r.job.kind = req->kind;
	r.job.path = req->path;
	r.job.recursive = req->recursive;
	r.job.paths = req->paths;
	r.job.verify = req->verify;
	r.job.load = req->load;
	job_owner_encode(rpc_call_principal(call), &op->owner);
	if (namespace_is_upgraded(tree(t)))
		r.job.owner = (schema_bytes){ op->owner.data, op->owner.size };
	journal_submit(t->o.journal, &r, &op->journal, on_submitted);
}

void serve_jobs(void *role, struct rpc_call *call, const void *request)
{
	const struct jobs_request *req = request;
	struct jobs_reply reply = { 0 };
	struct job_info *infos = NULL, info;
	struct term *t = role;
	size_t n = 0, room = 0;
	uint64_t at = 0;

	while (namespace_next_job(tree(t), at, &info) == 0) {
		at = info.id;
		if (req->id && req->id != info.id)
			continue;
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
	const struct loader_found *found = jobs_found(&t->jobs, req->id);
	struct job_found_reply reply;

	if (!found) {
		rpc_fail(call, -ENOENT,
			 "the leader has no results for that job");
		return;
	}
	reply = (struct job_found_reply){ .requests = found->pages,
					  .new = found->new,
					  .changed = found->changed,
					  .gone = found->gone };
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

/* free: what is known to be held below a path is dropped. */

struct free_op {
	struct term *term;
	struct rpc_call *call;
	bool force; /* what is pinned too */
	struct resolve resolve;
	struct drop_below drop;
};

static void on_freed(struct drop_below *d)
{
	struct free_op *op = container_of(d, struct free_op, drop);
	const struct free_reply reply = { d->files, d->bytes };

	if (d->code)
		rpc_fail_err(op->call, d->code, &d->err);
	else
		rpc_reply(op->call, &reply);
	free(op);
}

static void on_free_resolved(struct resolve *r, int code, const struct err *err)
{
	struct free_op *op = container_of(r, struct free_op, resolve);
	char pinned[PIN_PATH];

	if (code) {
		rpc_fail_err(op->call, code, err);
		free(op);
		return;
	}
	if (!op->force && namespace_has_pin(tree(op->term), r->at.id, pinned,
					    sizeof(pinned))) {
		rpc_fail(op->call, -EBUSY,
			 "%s is pinned: unpin it first, or free it with -f",
			 pinned);
		free(op);
		return;
	}
	op->drop = (struct drop_below){
		.loop = op->term->o.loop,
		.workers = &op->term->workers,
		.retry_unreachable = true,
		.done = on_freed,
	};
	drop_below_start(&op->drop, r->at.id);
}

void serve_free(void *role, struct rpc_call *call, const void *request)
{
	const struct free_request *req = request;
	struct free_op *op;

	if (wait_for_reports(role, call, request, serve_free))
		return;
	op = mem_alloc(sizeof(*op));
	op->term = role;
	op->call = call;
	op->force = req->force;
	resolve_start(&op->resolve, &op->term->loader, req->path.ptr,
		      req->path.len, false, on_free_resolved);
}
