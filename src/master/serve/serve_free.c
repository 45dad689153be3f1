/*
 * Answers `free`: has the workers drop the files that they have reported below
 * a path, and replies with what was dropped and what stays.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/policy/rules.h"
#include "master/health/monitor.h"
#include "master/serve/serve.h"
#include "master/workers/drop.h"

#define PIN_PATH 4100

struct free_op {
	struct term *term;
	struct rpc_call *call;
	bool force; /* what is pinned too */
	struct resolve resolve;
	struct drop_below drop;
	struct drop_left left;
};

/* A lost worker whose reports this leader lacks may have any file. */
static void free_reply_with_result(const struct free_op *op)
{
	const struct master *m = op->term->o.owner;
	const struct reports *reports = op->term->workers.o.reports;
	size_t n_all, n = 0;
	struct health_worker *all = health_monitor_workers(m->health, &n_all);
	uint32_t *absent = mem_array(n_all + 1, sizeof(*absent));

	for (size_t i = 0; i < n_all; i++)
		if (map_get(&op->left.absent_workers, all[i].id) ||
		    (health_worker_is_lost(&all[i]) &&
		     !reports_have_all(reports, all[i].id)))
			absent[n++] = all[i].id;
	rpc_reply(op->call,
		  &(struct free_reply){
			  .files = op->drop.files,
			  .bytes = op->drop.bytes,
			  .unpersisted_files = op->left.unpersisted_files,
			  .unpersisted_bytes = op->left.unpersisted_bytes,
			  .absent_files = op->left.absent_files,
			  .absent_workers = { absent, n },
		  });
	free(absent);
	free(all);
}

static void on_freed(struct drop_below *d)
{
	struct free_op *op = container_of(d, struct free_op, drop);
	const struct master *m = op->term->o.owner;

	/* A term that has ended takes all workers for absent. */
	if (m->term != op->term || op->term->state == TERM_ENDED)
		rpc_fail(op->call, ERR_NOT_LEADER, "%s",
			 err_text(ERR_NOT_LEADER));
	else if (d->code)
		rpc_fail(op->call, d->code,
			 "worker %" PRIu32 " has not dropped its files (%s), "
			 "and other workers have dropped %" PRIu64
			 "; free the path again when it is back",
			 d->failed_worker, d->err.msg, d->files);
	else
		free_reply_with_result(op);
	map_close(&op->left.absent_workers);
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
	if (!op->force &&
	    namespace_has_pin(journal_namespace(op->term->o.journal), r->at.id,
			      pinned, sizeof(pinned))) {
		rpc_fail(op->call, -EBUSY,
			 "%s is pinned: unpin it first, or " FREE_FORCE_ADVICE,
			 pinned);
		free(op);
		return;
	}
	op->drop = (struct drop_below){
		.loop = op->term->o.loop,
		.workers = &op->term->workers,
		.retry_unreachable = true,
		.updates_holders = true,
		.left = &op->left,
		.done = on_freed,
	};
	preloader_note_freed(&op->term->preloader, r->at.id);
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
