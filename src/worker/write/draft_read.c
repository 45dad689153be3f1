/*
 * Reads drafts: for this worker wherever they are, and for who calls
 * `draft_read` or `draft_edits` those that are here.
 *
 * When all goes well: the store has the draft; else the first of its workers
 * is asked, for one range after the other.
 *
 * What can fail: each of them, and then the next goes on where it has ended.
 * After the last the error is that which leaves most hope.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/state.h"
#include "worker/write/retention.h"

#define READ_MAX  (UINT32_C(4) << 20) /* bytes of one call */
#define ANSWER_MS 15000
#define EDITS_MAX 1024 /* in one answer */

/* ---- for this worker ---- */

struct staged_reader {
	struct worker *w;
	struct staged_read *read;
	size_t got;
	int code; /* if no other worker has it */
	struct store_draft_req local;
	struct cluster_call call;
	size_t next, n_workers;
	uint32_t workers[];
};

static void ask_worker(struct staged_reader *r);

static void reader_end(struct staged_reader *r, int code)
{
	struct staged_read *read = r->read;
	struct worker *w = r->w;

	free(r);
	read->done(read, code);
	worker_end(w);
}

static void note_failure(struct staged_reader *r, int code,
			 const struct err *err, uint32_t worker)
{
	if (code != -ENODATA && code != -EIO)
		code = -EHOSTUNREACH;
	if (r->code == -EHOSTUNREACH || (r->code == -EIO && code == -ENODATA))
		return;
	r->code = code;
	err_set(&r->read->err, code, "worker %" PRIu32 ": %s", worker,
		err->msg);
}

/* The content is to have all that is asked for. */
static int check_length(struct staged_reader *r, uint64_t length,
			struct err *err)
{
	const struct staged_read *read = r->read;

	r->read->length = length;
	if (read->offset + read->len <= length)
		return 0;
	return err_set(err, -EIO,
		       "draft %016" PRIx64 " has %" PRIu64
		       " bytes, not %" PRIu64,
		       read->from.draft, length, read->offset + read->len);
}

static void on_worker(struct cluster_call *call, int code, const void *reply)
{
	struct staged_reader *r =
		container_of(call, struct staged_reader, call);
	const struct draft_read_reply *answer = reply;

	if (!code)
		code = check_length(r, answer->length, &call->err);
	if (!code && call->pending.data_got != call->pending.data_len)
		code = err_set(&call->err, -EIO, "draft_read: a short answer");
	if (code) {
		note_failure(r, code, &call->err, r->workers[r->next++]);
		ask_worker(r);
		return;
	}
	r->got += call->pending.data_got;
	r->read->hole = answer->hole;
	if (r->got < r->read->len)
		ask_worker(r);
	else
		reader_end(r, 0);
}

static void ask_worker(struct staged_reader *r)
{
	const struct staged_read *read = r->read;
	const size_t left = read->len - r->got;
	const struct draft_read_request req = {
		.draft = read->from.draft,
		.mark = read->from.mark,
		.offset = read->offset + r->got,
		.len = left < READ_MAX ? (uint32_t)left : READ_MAX,
	};
	struct cluster_how how = {
		.target = CLUSTER_WORKER_NOW,
		.once = true,
		.answer_ms = ANSWER_MS,
		.data = req.len ? (char *)read->buf + r->got : NULL,
		.data_len = req.len,
	};

	while (r->next < r->n_workers &&
	       r->workers[r->next] == r->w->control.id)
		r->next++;
	if (r->next == r->n_workers) {
		reader_end(r, r->code);
		return;
	}
	how.worker = r->workers[r->next];
	cluster_ask(&r->w->cluster, &r->call, &how,
		    RPC_WORKER_METHOD(draft_read), &req, on_worker);
}

static void on_local(struct store_draft_req *req, int code)
{
	struct staged_reader *r =
		container_of(req, struct staged_reader, local);

	if (!code)
		code = check_length(r, req->length, &req->err);
	if (!code) {
		r->read->hole = req->hole;
		reader_end(r, 0);
		return;
	}
	if (code == -EIO)
		keeping_note(r->w, req->draft);
	note_failure(r, code, &req->err, r->w->control.id);
	ask_worker(r);
}

void staged_fetch(struct worker *w, struct staged_read *read)
{
	const size_t n = read->from.workers.n;
	struct staged_reader *r =
		mem_alloc(sizeof(*r) + n * sizeof(r->workers[0]));

	r->w = w;
	r->read = read;
	r->n_workers = n;
	if (n)
		memcpy(r->workers, read->from.workers.at,
		       n * sizeof(r->workers[0]));
	r->local = (struct store_draft_req){
		.draft = read->from.draft,
		.mark = read->from.mark,
		.offset = read->offset,
		.buf = read->buf,
		.len = read->len,
	};
	worker_begin(w);
	store_draft_read(w->store, &r->local, on_local);
}

/* An upload that gets further than any before will make room. */
void staged_read(struct worker *w, struct staged_read *read)
{
	struct worker_draft *d = map_get(&w->drafting.by_id, read->from.draft);

	if (d && read->offset + read->len > d->persisted_to) {
		d->persisted_to = read->offset + read->len;
		draft_changes_progress(w, false);
		draft_shares_progress(w, d->id);
	}
	staged_fetch(w, read);
}

/* ---- for others ---- */

/* One call of draft_read, until its bytes have left. */
struct draft_reader {
	struct worker *w;
	struct rpc_call *call;
	struct read_buffer buf;
	struct store_draft_req req;
};

static void on_sent(void *owner)
{
	struct draft_reader *r = owner;
	struct worker *w = r->w;

	read_buffer_close(w, &r->buf);
	free(r);
	worker_end(w);
}

static void on_read(struct store_draft_req *req, int code)
{
	struct draft_reader *r = container_of(req, struct draft_reader, req);
	const struct draft_read_reply reply = { req->length, req->hole };

	if (!code) {
		rpc_reply_data(r->call, &reply, req->buf, req->len, on_sent, r);
		return;
	}
	if (code == -EIO)
		keeping_note(r->w, req->draft);
	rpc_fail_err(r->call, code, &req->err);
	on_sent(r);
}

static void on_buffer(struct read_buffer *b)
{
	struct draft_reader *r = container_of(b, struct draft_reader, buf);

	r->req.buf = b->at;
	store_draft_read(r->w->store, &r->req, on_read);
}

void serve_draft_read(void *role, struct rpc_call *call, const void *request)
{
	const struct draft_read_request *req = request;
	struct worker *w = role;
	struct draft_reader *r;

	if (req->len > READ_MAX || req->offset > INT64_MAX) {
		rpc_fail(call, -EINVAL,
			 "draft_read of %" PRIu32 " bytes at %" PRIu64,
			 req->len, req->offset);
		return;
	}
	if (!drafting_is_bound(w, call) ||
	    spill_refuse_read(w, call, req->draft, req->mark))
		return;
	r = mem_alloc(sizeof(*r));
	r->w = w;
	r->call = call;
	r->req = (struct store_draft_req){
		.draft = req->draft,
		.mark = req->mark,
		.offset = req->offset,
		.len = req->len,
	};
	r->buf.granted = on_buffer;
	worker_begin(w);
	if (!req->len ||
	    read_buffer_take(w, &r->buf, rpc_call_caller(call) << 2, req->len))
		on_buffer(&r->buf);
}

void serve_draft_edits(void *role, struct rpc_call *call, const void *request)
{
	static const enum edit_kind kinds[] = {
		[STORE_WRITE] = EDIT_WRITE,
		[STORE_RESIZE] = EDIT_RESIZE,
		[STORE_ZERO] = EDIT_ZERO,
	};
	const struct draft_edits_request *req = request;
	struct store_edit found[EDITS_MAX];
	struct draft_edits_reply reply;
	struct edit edits[EDITS_MAX];
	struct worker *w = role;
	ssize_t n, i;

	if (!drafting_is_bound(w, call) ||
	    spill_refuse_read(w, call, req->draft, UINT64_MAX))
		return;
	n = store_draft_edits(w->store, req->draft, req->after, found,
			      EDITS_MAX);
	if (n < 0) {
		rpc_fail(call, (int)n,
			 "the edits of draft %016" PRIx64 " behind %" PRIu64
			 " are not at this worker",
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
