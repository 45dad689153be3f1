/*
 * Reads a range of a draft (the unpersisted bytes of a file) from the local
 * store, or else from the other workers that store the draft.
 *
 * If a worker fails, the next one continues at the same offset.  If all fail,
 * the error that is most likely to be temporary is reported: unreachable, then
 * damaged, then missing.
 */

#include "worker/fetch/draft_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "store/drafts/drafts.h"
#include "worker/fetch/fetcher.h"

#define ANSWER_MS timeout_scaled(15000)

struct draft_reader {
	struct fetcher *fetcher;
	struct draft_range_read *read;
	size_t got;
	int code; /* the result if no later worker has the draft */
	struct store_draft_req local;
	struct cluster_call call;
	size_t next, n_live, n_workers; /* The live workers come first. */
	uint32_t workers[];
};

static void read_from_peer(struct draft_reader *r);

void draft_ids_mask(struct err *err)
{
	enum { ID_DIGITS = 16, SHOWN = 4 };
	size_t n;

	for (char *at = err->msg; *at; at += n ? n : 1) {
		n = strspn(at, "0123456789abcdef");
		/* The message may have been cut off within an id. */
		if (n == ID_DIGITS ||
		    (n > SHOWN && !at[n] &&
		     at + n == err->msg + sizeof(err->msg) - 1))
			memset(at + SHOWN, '*', n - SHOWN);
	}
}

static void reader_end(struct draft_reader *r, int code)
{
	struct draft_range_read *read = r->read;
	struct fetcher *fetcher = r->fetcher;

	free(r);
	read->done(read, code);
	env_release(fetcher->env);
}

static void note_failure(struct draft_reader *r, int code,
			 const struct err *err, uint32_t worker)
{
	if (code != -ENODATA && code != -EIO)
		code = -EHOSTUNREACH;
	if (r->code == -EHOSTUNREACH || (r->code == -EIO && code == -ENODATA))
		return;
	r->code = code;
	err_set(&r->read->err, code, "worker %" PRIu32 ": %s", worker,
		err->msg);
	draft_ids_mask(&r->read->err);
}

/* Fails unless the draft covers the whole requested range. */
static int check_length(struct draft_reader *r, uint64_t length,
			struct err *err)
{
	const struct draft_range_read *read = r->read;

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
	struct draft_reader *r = container_of(call, struct draft_reader, call);
	const struct draft_read_reply *answer = reply;

	if (!code)
		code = check_length(r, answer->length, &call->err);
	if (!code && call->pending.data_got != call->pending.data_len)
		code = err_set(&call->err, -EIO,
			       "draft_read: the reply is too short");
	if (code) {
		note_failure(r, code, &call->err, r->workers[r->next++]);
		read_from_peer(r);
		return;
	}
	r->got += call->pending.data_got;
	r->read->hole = answer->hole;
	if (r->got < r->read->len)
		read_from_peer(r);
	else
		reader_end(r, 0);
}

static void read_from_peer(struct draft_reader *r)
{
	const struct draft_range_read *read = r->read;
	const size_t left = read->len - r->got;
	const struct draft_read_request req = {
		.draft = read->from.draft,
		.mark = read->from.mark,
		.offset = read->offset + r->got,
		.len = left < DRAFT_READ_MAX ? (uint32_t)left : DRAFT_READ_MAX,
	};
	struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.once = true,
		.answer_ms = ANSWER_MS,
		.data = req.len ? (char *)read->buf + r->got : NULL,
		.data_len = req.len,
	};

	if (r->next == r->n_workers) {
		reader_end(r, r->code);
		return;
	}
	how.worker = r->workers[r->next];
	how.yields = r->next + 1 < r->n_live;
	cluster_send(r->fetcher->cluster, &r->call, &how,
		     RPC_WORKER_METHOD(draft_read), &req, on_worker);
}

static void on_local(struct store_draft_req *req, int code)
{
	struct draft_reader *r = container_of(req, struct draft_reader, local);

	if (!code)
		code = check_length(r, req->length, &req->err);
	if (!code) {
		r->read->hole = req->hole;
		reader_end(r, 0);
		return;
	}
	if (code == -EIO)
		r->fetcher->o.draft_damaged(r->fetcher->o.owner, req->draft);
	note_failure(r, code, &req->err, r->fetcher->env->id);
	read_from_peer(r);
}

/* Adds the draft's other workers that are live, or those that are not. */
static void reader_add_workers(struct draft_reader *r, bool live)
{
	const schema_u32_array *all = &r->read->from.workers;
	const struct peer_set *set = &r->fetcher->cluster->set;

	for (size_t i = 0; i < all->n; i++)
		if (all->at[i] != r->fetcher->env->id &&
		    (peer_set_get_live(set, all->at[i]) != NULL) == live)
			r->workers[r->n_workers++] = all->at[i];
}

void draft_reader_start(struct fetcher *fetcher, struct draft_range_read *read)
{
	const size_t n = read->from.workers.n;
	struct draft_reader *r =
		mem_alloc(sizeof(*r) + n * sizeof(r->workers[0]));

	r->fetcher = fetcher;
	r->read = read;
	reader_add_workers(r, true);
	r->n_live = r->n_workers;
	reader_add_workers(r, false);
	r->local = (struct store_draft_req){
		.draft = read->from.draft,
		.edit_seq = read->from.mark,
		.offset = read->offset,
		.buf = read->buf,
		.len = read->len,
	};
	env_hold(fetcher->env);
	store_draft_read(fetcher->store, &r->local, on_local);
}
