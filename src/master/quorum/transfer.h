/*
 * Downloads a checkpoint from the leader, for a master that has fallen too far
 * behind to catch up from the log.
 *
 * One download runs at a time, in pieces of 1 MiB (the `checkpoint` call, which
 * backups use too).  A failed call is retried from the same offset.  The
 * download is abandoned if the leader replies with an error, for example
 * because the checkpoint is gone, or sends no data for 3 s: a new leader may
 * then offer its own checkpoint.  Runs on the master's loop.
 */
#pragma once

#include "master/journal/checkpoint.h"
#include "rpc/client.h"

#define TRANSFER_PIECE ((size_t)1 << 20)

struct transfer {
	/* Set by the owner. */
	struct loop *loop;
	struct workpool *pool; /* writes the pieces to disk */
	const struct rpc_identity *identity;
	struct checkpoints *checkpoints;
	void (*done)(void *owner, int code, const struct err *err);
	void *owner;

	/* private */
	bool busy, calling, stopped;
	uint64_t member; /* the master that has the checkpoint */
	uint64_t index, offset, size;
	uint64_t progress_ms; /* time of the start or of the last piece */
	struct rpc_client *rpc;
	struct rpc_pending pending;
	struct timer retry;
	struct task task;
	struct err err;
	char *piece;
};

/* done() is called later, never before this returns. */
void transfer_begin(struct transfer *t, uint64_t index, uint64_t member,
		    const char *address);
/* Suppresses done().  Returns false while a call or a write is still in flight;
 * call it again shortly. */
bool transfer_stop(struct transfer *t);
