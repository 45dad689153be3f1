/*
 * Serves the `draft_join` call, which creates a draft from the data files of
 * other drafts, as completing a multipart upload does.
 *
 * The parts are held, so that none is dropped meanwhile, and are linked into
 * the new draft one at a time.  The last link syncs it.
 *
 * Failures: after any error the new draft is discarded, and the caller copies
 * the parts instead.  If the caller cancels, the join still runs to its end.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/write/draft.h"
#include "worker/write/retention.h"

/* The store numbers the linked files with 16 bits. */
#define PARTS_MAX UINT16_MAX

struct draft_join {
	struct worker_draft *draft;
	struct rpc_call *call;
	const struct draft_join_request *request;
	size_t n_held, n_linked; /* of the parts */
	struct store_draft_req req;
	int code;
	struct err err;
};

static void join_end(struct draft_join *j)
{
	struct worker_draft *d = j->draft;
	struct drafts *drafts = d->drafts;

	while (j->n_held)
		drafts_release(drafts, j->request->parts.at[--j->n_held]);
	d->touched_ms = loop_now_ms(drafts->loop);
	if (!d->open)
		draft_retention_queue(drafts, d->id);
	if (j->code)
		rpc_fail_err(j->call, j->code, &j->err);
	else
		rpc_reply(j->call, &(struct draft_join_reply){ j->req.length });
	free(j);
	d->busy = false;
	draft_run_next(d);
	env_release(drafts->env);
}

static void on_join_abandoned(struct store_draft_req *req, int)
{
	join_end(container_of(req, struct draft_join, req));
}

static void join_link_next(struct store_draft_req *req, int code)
{
	struct draft_join *j = container_of(req, struct draft_join, req);
	const struct draft_join_request *r = j->request;
	struct store *store = j->draft->drafts->store;

	if (code) {
		j->code = code;
		j->err = req->err;
		store_draft_abandon(store, req, on_join_abandoned);
	} else if (j->n_linked == r->parts.n) {
		join_end(j);
	} else {
		req->part = r->parts.at[j->n_linked];
		req->part_seq = r->marks.at[j->n_linked];
		req->sync = ++j->n_linked == r->parts.n;
		store_draft_link(store, req, join_link_next);
	}
}

/* Holds the parts, and prepares the new draft in the store. */
static int join_begin(struct draft_join *j)
{
	const struct draft_join_request *r = j->request;
	struct drafts *drafts = j->draft->drafts;
	struct store_draft_start start = {
		.draft = r->draft,
		.ino = r->ino,
		.edit_seq = 1,
		.base = r->parts.at[0],
		.base_seq = r->marks.at[0],
	};
	struct store_draft_state st;

	for (size_t i = 0; i < r->parts.n; i++) {
		if (!store_draft_state_at(drafts->store, r->parts.at[i],
					  r->marks.at[i], &st) ||
		    !drafts_hold(drafts, r->parts.at[i]))
			return err_set(&j->err, -EXDEV,
				       "this worker does not have part %zu",
				       i + 1);
		j->n_held++;
		start.length += st.length;
		if (start.length > FILE_BYTES_MAX)
			return err_set(&j->err, -EFBIG,
				       "the maximum file size is %" PRIu64
				       " TiB",
				       FILE_BYTES_MAX >> 40);
	}
	store_draft_begin_join(drafts->store, &start);
	return 0;
}

void serve_draft_join(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_join_request *req)
{
	struct draft_join *j;

	if (!req->draft || req->draft == DRAFT_OF_BASE || !req->parts.n ||
	    req->parts.n > PARTS_MAX || req->parts.n != req->marks.n) {
		rpc_fail(call, -EINVAL, "draft_join: malformed request");
		return;
	}
	if (!drafts_check_bound(drafts, call))
		return;
	if (drafts->stopped || drafts->evacuating) {
		rpc_fail(call, -EXDEV, "the worker is shutting down");
		return;
	}
	if (map_get(&drafts->by_id, req->draft)) {
		rpc_fail(call, -EEXIST, "draft_join: the draft already exists");
		return;
	}
	j = mem_alloc(sizeof(*j));
	j->call = call;
	j->request = req;
	j->req.draft = req->draft;
	j->draft = draft_note_call(drafts, req->draft, true);
	j->draft->busy = true;
	env_hold(drafts->env);
	j->code = join_begin(j);
	if (j->code)
		join_end(j);
	else
		join_link_next(&j->req, 0);
}
