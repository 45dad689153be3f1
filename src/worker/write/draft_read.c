/*
 * Serves the `draft_read` and `draft_edits` calls, which return the content and
 * the list of edits of a draft (the unpersisted bytes of a file) that is stored
 * on this worker.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/write/draft.h"
#include "worker/write/retention.h"

#define EDITS_MAX 1024 /* per reply */

/* An upload that gets further than any earlier attempt will eventually free
 * space. */
void drafts_read_for_upload(struct drafts *drafts,
			    struct draft_range_read *read)
{
	struct worker_draft *d = map_get(&drafts->by_id, read->from.draft);

	if (d && read->offset + read->len > d->persisted_to) {
		d->persisted_to = read->offset + read->len;
		draft_changes_progress(drafts, false);
		draft_shares_progress(drafts, d->id);
	}
	draft_reader_start(drafts->fetcher, read);
}

/* One `draft_read` call, until its bytes have been sent. */
struct draft_read_call {
	struct drafts *drafts;
	struct rpc_call *call;
	struct read_buffer buf;
	struct store_draft_req req;
};

static void on_sent(void *owner)
{
	struct draft_read_call *r = owner;
	struct drafts *drafts = r->drafts;

	read_buffer_close(drafts->budget, &r->buf);
	free(r);
	env_release(drafts->env);
}

static void on_read(struct store_draft_req *req, int code)
{
	struct draft_read_call *r =
		container_of(req, struct draft_read_call, req);
	const struct draft_read_reply reply = { req->length, req->hole };

	if (!code) {
		rpc_reply_data(r->call, &reply, req->buf, req->len, on_sent, r);
		return;
	}
	if (code == -EIO)
		draft_retention_queue(r->drafts, req->draft);
	draft_ids_mask(&req->err);
	rpc_fail_err(r->call, code, &req->err);
	on_sent(r);
}

static void on_buffer(struct read_buffer *b)
{
	struct draft_read_call *r =
		container_of(b, struct draft_read_call, buf);

	r->req.buf = b->at;
	store_draft_read(r->drafts->store, &r->req, on_read);
}

void serve_draft_read(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_read_request *req)
{
	struct draft_read_call *r;

	if (req->len > DRAFT_READ_MAX || req->offset > INT64_MAX) {
		rpc_fail(call, -EINVAL,
			 "invalid draft_read of %" PRIu32 " bytes at %" PRIu64,
			 req->len, req->offset);
		return;
	}
	if (!drafts_check_bound(drafts, call) ||
	    spill_refuse_read(drafts, call, req->draft, req->mark))
		return;
	r = mem_alloc(sizeof(*r));
	r->drafts = drafts;
	r->call = call;
	r->req = (struct store_draft_req){
		.draft = req->draft,
		.edit_seq = req->mark,
		.offset = req->offset,
		.len = req->len,
	};
	r->buf.granted = on_buffer;
	env_hold(drafts->env);
	if (!req->len || read_buffer_take(drafts->budget, &r->buf,
					  rpc_call_caller(call) << 2, req->len))
		on_buffer(&r->buf);
}

void serve_draft_edits(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_edits_request *req)
{
	static const enum edit_kind kinds[] = {
		[STORE_WRITE] = EDIT_WRITE,
		[STORE_RESIZE] = EDIT_RESIZE,
		[STORE_ZERO] = EDIT_ZERO,
	};
	struct store_edit found[EDITS_MAX];
	struct draft_edits_reply reply;
	struct edit edits[EDITS_MAX];
	ssize_t n, i;

	if (!drafts_check_bound(drafts, call) ||
	    spill_refuse_read(drafts, call, req->draft, UINT64_MAX))
		return;
	n = store_draft_edits(drafts->store, req->draft, req->after, found,
			      EDITS_MAX);
	if (n < 0) {
		rpc_fail(call, (int)n,
			 "the edits of draft %016" PRIx64
			 " after number %" PRIu64 " are not on this worker",
			 req->draft, req->after);
		return;
	}
	for (i = 0; i < n; i++)
		edits[i] = (struct edit){ .kind = kinds[found[i].kind],
					  .offset = found[i].offset,
					  .len = found[i].len };
	reply.edits = (schema_edit_array){ edits, (size_t)n };
	rpc_reply(call, &reply);
}
