/* Downloads a checkpoint from another master: requests a piece, writes it on a
 * pool thread, and repeats (transfer.h). */
#include "master/quorum/transfer.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "rpc/method.h"
#include "runtime/loop/timeout.h"
#include "runtime/threads/workpool.h"
#include "wire/messages.h"

#define CALL_TIMEOUT_MS timeout_scaled(3000)
#define RETRY_MS        200
/* Without data; then the download is abandoned. */
#define STALL_MS timeout_scaled(3000)

static void request_piece(struct transfer *t);

/* No call, write or timer may be pending. */
static void end(struct transfer *t, int code)
{
	rpc_client_close(t->rpc);
	t->rpc = NULL;
	free(t->piece);
	t->piece = NULL;
	t->busy = false;
	if (!t->stopped)
		t->done(t->owner, code, &t->err);
}

static void on_retry(struct timer *timer)
{
	struct transfer *t = container_of(timer, struct transfer, retry);

	if (t->stopped)
		end(t, -ECANCELED);
	else
		request_piece(t);
}

static ssize_t write_piece(struct task *task)
{
	struct transfer *t = container_of(task, struct transfer, task);
	const struct checkpoint_ops *ops = t->checkpoints->ops;
	int rv = ops->write(t->checkpoints, t->index, t->offset, t->piece,
			    t->pending.data_got, &t->err);

	if (!rv && t->offset + t->pending.data_got == t->size)
		rv = ops->keep(t->checkpoints, t->index, &t->err);
	return rv;
}

static void on_written(struct task *task)
{
	struct transfer *t = container_of(task, struct transfer, task);

	t->offset += t->pending.data_got;
	if (task->status || t->stopped || t->offset == t->size)
		end(t, (int)task->status);
	else
		request_piece(t);
}

static void on_piece(struct rpc_pending *p, int code, const void *reply)
{
	struct transfer *t = container_of(p, struct transfer, pending);
	const struct checkpoint_reply *r = reply;

	t->calling = false;
	if (!code && p->data_got)
		t->progress_ms = loop_now_ms(t->loop);
	if (t->stopped || (code && p->answered) ||
	    loop_now_ms(t->loop) - t->progress_ms > STALL_MS) {
		t->err = p->err;
		end(t, code ? code : -ECANCELED);
	} else if (code || !p->data_got) {
		loop_timer_start(t->loop, &t->retry, RETRY_MS, on_retry);
	} else {
		t->size = r->size;
		workpool_submit(t->pool, t->loop, &t->task, write_piece,
				on_written);
	}
}

static void request_piece(struct transfer *t)
{
	const struct checkpoint_request req = {
		.index = t->index,
		.offset = t->offset,
		.len = TRANSFER_PIECE,
		.member = t->member,
	};

	t->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(t->loop) + CALL_TIMEOUT_MS,
		.data = t->piece,
		.data_len = TRANSFER_PIECE,
		.fd = -1,
	};
	t->calling = true;
	rpc_call(t->rpc, RPC_MASTER_METHOD(checkpoint), &t->pending, &req,
		 on_piece);
}

void transfer_begin(struct transfer *t, uint64_t index, uint64_t member,
		    const char *address)
{
	t->busy = true;
	t->member = member;
	t->index = index;
	t->offset = t->size = 0;
	t->progress_ms = loop_now_ms(t->loop);
	t->err = (struct err){ 0 };
	t->piece = mem_resize(NULL, TRANSFER_PIECE, 1);
	t->rpc = rpc_client_new(t->loop, address, t->identity);
	rpc_client_expect(t->rpc, RPC_MASTER, 0);
	list_init(&t->retry.link);
	request_piece(t);
}

bool transfer_stop(struct transfer *t)
{
	if (t->calling && !t->stopped)
		rpc_cancel(&t->pending);
	t->stopped = true;
	return !t->busy;
}
