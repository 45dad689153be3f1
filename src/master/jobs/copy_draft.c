/*
 * Chooses the workers for the draft of a copied file, and has them fill it
 * (copy_draft.h).
 *
 * Workers that have data of the source are preferred, then others in the new
 * file's placement order.  While any of them is still fetching, all get
 * keep-alives for the draft; otherwise those that have finished would delete it
 * as abandoned.
 */
#include "master/jobs/copy_draft.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/workers/draft_targets.h"
#include "runtime/loop/timeout.h"
#include "runtime/secrets/secret.h"

#define CANDIDATES 16
/* Timeout of `draft_use`, whose result is ignored. */
#define USE_MS timeout_scaled(2000)

/* A `draft_use` call.  It may outlive the draft, so it counts as work of the
 * job. */
struct use_call {
	struct running_job *job;
	struct rpc_pending pending;
};

static void on_use_sent(struct rpc_pending *pending, int, const void *)
{
	struct use_call *u = container_of(pending, struct use_call, pending);

	job_work_end(u->job);
	free(u);
}

static void send_draft_use(struct copy_draft *d, bool open)
{
	const struct jobs *j = d->job->jobs;
	const struct draft_use_request req = {
		.open = { &d->staged.draft, open },
		.closed = { &d->staged.draft, !open },
	};
	struct known_worker *k;
	struct use_call *u;
	size_t i;

	for (i = 0; i < d->staged.workers.n && !j->stopping; i++) {
		k = workers_get(j->o.workers, d->workers[i]);
		if (!k->live)
			continue;
		u = mem_alloc(sizeof(*u));
		u->job = d->job;
		u->pending.fd = -1;
		u->pending.deadline_ms = loop_now_ms(j->o.loop) + USE_MS;
		job_work_begin(d->job);
		rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(draft_use),
			 &u->pending, &req, on_use_sent);
	}
}

static void check_keepalive_gap(struct copy_draft *d)
{
	const uint64_t now_ms = loop_now_ms(d->job->jobs->o.loop);

	if (now_ms - d->keepalive_ms > DRAFT_SILENT_MS / 4 && !d->err.code)
		err_set(&d->err, -ETIMEDOUT,
			"the master was paused for too long to keep the draft "
			"open");
	d->keepalive_ms = now_ms;
}

static void on_keepalive(struct timer *t)
{
	struct copy_draft *d = container_of(t, struct copy_draft, keepalive);
	const struct jobs *j = d->job->jobs;
	size_t i;

	check_keepalive_gap(d);
	send_draft_use(d, true);
	for (i = 0; i < d->staged.workers.n; i++)
		if (d->calls[i].asked &&
		    !workers_get(j->o.workers, d->workers[i])->live)
			rpc_cancel(&d->calls[i].pending);
	loop_timer_start(j->o.loop, t, DRAFT_OPEN_MS, on_keepalive);
}

static void on_synced(struct rpc_pending *pending, int code, const void *)
{
	struct copy_draft_call *c =
		container_of(pending, struct copy_draft_call, pending);
	struct copy_draft *d = c->of;
	const uint32_t worker = d->workers[c - d->calls];

	c->asked = false;
	if (!pending->answered)
		peer_unreached(
			&workers_get(d->job->jobs->o.workers, worker)->peer,
			pending, code);
	if (code && !d->err.code) {
		err_set(&d->err, code, "%s",
			pending->err.msg[0] ? pending->err.msg
					    : err_text(code));
		d->last_failed = worker;
		copy_draft_cancel(d);
	}
	if (--d->unanswered)
		return;
	loop_timer_stop(&d->keepalive);
	check_keepalive_gap(d);
	d->done(d, d->err.code);
}

/* After a failure, optional replicas are left to the repairs. */
static void choose_workers(struct copy_draft *d,
			   const struct inode_view *source, uint64_t ino,
			   const struct write_plan *plan)
{
	const struct workers *w = d->job->jobs->o.workers;
	size_t *n = &d->staged.workers.n;
	uint32_t ids[CANDIDATES], cached;
	struct draft_target target = {
		.key.file = ino,
		.length = source->length,
		.preferred = { ids, workers_having(w, source, ids, CANDIDATES,
						   &cached) },
		.failed = { &d->last_failed, 1 },
	};

	d->staged = (struct staged){ .mark = 1, .workers.at = d->workers };
	for (; *n < plan->durable || (*n < plan->wanted && !d->last_failed);
	     ++*n) {
		target.holders = d->staged.workers;
		target.optional = *n >= plan->durable;
		d->workers[*n] = draft_target_choose(w, &target);
		if (!d->workers[*n])
			break;
	}
}

int copy_draft_start(struct copy_draft *d, const struct inode_view *source,
		     uint64_t ino, const struct write_plan *plan)
{
	const struct jobs *j = d->job->jobs;
	const struct edit resize = { .kind = EDIT_RESIZE,
				     .offset = source->length };
	struct draft_write_request req = {
		.ino = ino,
		.base = source->id,
		.base_length = source->length,
		.base_staged = source->staged,
		.first = 1,
		.edits = { &resize, 1 },
		.seal = true,
	};
	struct copy_draft_call *c;
	struct inode_view v;
	bool is_scratch;
	size_t i;

	d->err.code = 0;
	choose_workers(d, source, ino, plan);
	if (!d->staged.workers.n)
		return err_set(&d->err, ERR_NO_WORKER,
			       "no worker is available");
	is_scratch =
		!namespace_get_ino(journal_namespace(j->o.journal), ino, &v) &&
		flags_are_scratch(v.flags);
	while (!req.draft) {
		secret_random(&req.draft, sizeof(req.draft));
		req.draft = draft_id_from(req.draft, is_scratch);
	}
	d->staged.draft = req.draft;
	d->unanswered = (unsigned)d->staged.workers.n;
	d->keepalive_ms = loop_now_ms(j->o.loop);
	loop_timer_start(j->o.loop, &d->keepalive, DRAFT_OPEN_MS, on_keepalive);
	for (i = 0; i < d->staged.workers.n; i++) {
		req.space_wait =
			i < plan->durable ? SPACE_WAIT_LONG : SPACE_WAIT_NONE;
		c = &d->calls[i];
		*c = (struct copy_draft_call){ .of = d,
					       .pending.fd = -1,
					       .asked = true };
		rpc_call(peer_rpc(&workers_get(j->o.workers, d->workers[i])
					   ->peer),
			 RPC_WORKER_METHOD(draft_write), &c->pending, &req,
			 on_synced);
	}
	return 0;
}

void copy_draft_cancel(struct copy_draft *d)
{
	size_t i;

	for (i = 0; i < DURABLE_MAX; i++)
		if (d->calls[i].asked)
			rpc_cancel(&d->calls[i].pending);
}

int copy_draft_begin_commit(struct copy_draft *d)
{
	if (workers_begin_commit(d->job->jobs->o.workers, &d->staged,
				 &d->counted))
		return 0;
	d->last_failed = d->workers[0];
	return err_set(
		&d->err, -EIO,
		"the worker that has the copy was stopped with --persist");
}

void copy_draft_end_commit(struct copy_draft *d)
{
	workers_end_commit(d->job->jobs->o.workers, &d->staged, d->counted);
}

void copy_draft_close(struct copy_draft *d)
{
	send_draft_use(d, false);
}
