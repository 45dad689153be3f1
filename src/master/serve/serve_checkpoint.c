/*
 * Serves the `checkpoint` call: one piece of a checkpoint file, read on a pool
 * thread.
 *
 * The caller is a master that has fallen behind (quorum/transfer.h), or
 * `acached admin backup`.  For the latter, the file continues with the backup's
 * appendix (journal/backup.h).
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "master/serve/serve.h"
#include "runtime/loop/timeout.h"

/* How long a checkpoint is protected from deletion after each piece. */
#define KEEP_MS        60000 /* for a master, which then has to load it */
#define BACKUP_KEEP_MS timeout_scaled(3000)

struct piece_read {
	struct task task;
	struct rpc_call *call;
	const struct master *m;
	struct checkpoints *checkpoints;
	struct checkpoint_request req;
	uint64_t size;
	struct err err;
	char piece[TRANSFER_PIECE];
};

static void on_sent(void *owner)
{
	free(owner);
}

static ssize_t read_piece(struct task *t)
{
	struct piece_read *op = container_of(t, struct piece_read, task);

	return op->checkpoints->ops->read(op->checkpoints, op->req.index,
					  op->req.offset, op->piece,
					  op->req.len, &op->size, &op->err);
}

static bool is_master(const struct rpc_call *call)
{
	return rpc_call_peer(call)->role == RPC_MASTER;
}

/* The piece has `len` bytes of the checkpoint.  Returns its new length. */
static size_t piece_add_appendix(struct piece_read *op, size_t len)
{
	const struct appendix *all = op->m->appendices,
			      *a = &all[all[0].index != op->req.index];
	const uint64_t at = op->req.offset + len, start = op->size;
	size_t more;

	if (is_master(op->call) || a->index != op->req.index)
		return len;
	op->size += a->len;
	if (at < start || at >= op->size)
		return len;
	more = MIN(op->req.len - len, op->size - at);
	memcpy(op->piece + len, a->bytes + (at - start), more);
	return len + more;
}

static void on_read(struct task *t)
{
	struct piece_read *op = container_of(t, struct piece_read, task);
	size_t len;

	if (t->status < 0) {
		rpc_fail_err(op->call, (int)t->status, &op->err);
		free(op);
		return;
	}
	len = piece_add_appendix(op, (size_t)t->status);
	rpc_reply_data(op->call, &(struct checkpoint_reply){ op->size },
		       op->piece, len, on_sent, op);
}

void serve_checkpoint(void *role, struct rpc_call *call, const void *request)
{
	const struct checkpoint_request *req = request;
	struct master *m = role;
	struct piece_read *op;

	if (!require_cluster_key(call))
		return;
	if (req->member && req->member != m->o.member) {
		rpc_fail(call, -ENXIO, "this master has a different member id");
		return;
	}
	journal_keep_checkpoint(m->journal,
				is_master(call) ? KEEP_MS : BACKUP_KEEP_MS);
	op = mem_alloc(sizeof(*op));
	op->call = call;
	op->m = m;
	op->checkpoints = m->o.checkpoints;
	op->req = *req;
	if (op->req.len > TRANSFER_PIECE)
		op->req.len = TRANSFER_PIECE;
	workpool_submit(m->o.pool, m->o.loop, &op->task, read_piece, on_read);
}
