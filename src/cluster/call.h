/*
 * Calls into the cluster that are tried again: to whichever master leads, to a
 * worker, or to whoever serves a block.
 *
 * A call waits for who should answer and is missing, trying again, for as long
 * as its cluster waits; then it ends with -ETIMEDOUT.  Who is there may take
 * his time.  What goes on meanwhile: call.c.
 */
#pragma once

#include "cluster/set.h"
#include "rpc/method.h"

struct cluster;
struct cluster_call;

/* `code` is 0 and `reply` valid during the callback, or `code` says what went
 * wrong and call->err has the sentence.  Comes once, never before the call
 * returns; the call may be freed or made again inside. */
typedef void (*cluster_done_fn)(struct cluster_call *call, int code,
				const void *reply);

/* Whom a call is for. */
enum cluster_target {
	CLUSTER_MASTER,
	CLUSTER_WORKER,
	CLUSTER_WORKER_NOW, /* fails at once if it is known to be away */
	CLUSTER_HOME,       /* the home of a block, or who stands in for it */
};

/* How a call is made.  What is left out is as usual. */
struct cluster_how {
	enum cluster_target target;
	uint32_t worker;       /* CLUSTER_WORKER, CLUSTER_WORKER_NOW */
	uint64_t file, offset; /* CLUSTER_HOME: in the block */
	bool once;             /* not again if who should answer is missing */
	bool endless;       /* who is missing is waited for without a limit */
	uint64_t answer_ms; /* for the answer to each attempt */
	void *data;         /* where raw bytes of the answer go */
	size_t data_len;    /* room */
	/* Comes before each attempt, when call->worker, ->instead_of and
	 * ->epoch are known: may encode another request and set
	 * call->pending.data. */
	void (*prepare)(struct cluster_call *call);
};

/* What a call waits for. */
enum cluster_wait {
	CLUSTER_WAIT_NOTHING, /* it is over, or about to tell so */
	CLUSTER_WAIT_ANSWER,
	CLUSTER_WAIT_RETRY, /* the pause between two attempts */
	CLUSTER_WAIT_SET,   /* the workers are not known, or are others */
};

#define CLUSTER_REQUEST_SMALL 128

/* The caller's memory, until the callback. */
struct cluster_call {
	cluster_done_fn done;
	struct err err;
	bool heard;          /* the code is from who was asked, not ours */
	uint32_t worker;     /* who was asked last */
	uint32_t instead_of; /* CLUSTER_HOME: the home, if that is away; or 0 */
	uint64_t epoch;      /* of the set by which it was asked */
	/* The last attempt: the bytes and the descriptor that came with it. */
	struct rpc_pending pending;

	/* private */
	struct cluster *cluster;
	const struct rpc_method *method;
	struct cluster_how how;
	uint8_t *request; /* its bytes, to send again: `small` or on the heap */
	size_t request_len, request_size;
	uint8_t small[CLUSTER_REQUEST_SMALL];
	enum cluster_wait wait;
	unsigned passed;  /* masters that did not answer since the last pause */
	unsigned retries; /* which make the pauses longer */
	unsigned unreached;   /* attempts that found nobody there */
	bool asked_copy;      /* not the block's home, nor instead of it */
	bool no_copy;         /* one could not answer: the home is asked */
	bool expired;         /* nobody was there in time */
	bool moved;           /* another than was asked shall answer */
	uint64_t deadline_ms; /* for who is missing; 0: nobody is */
	uint64_t wait_ms;     /* until then */
	struct peer_set_wait set_wait;
	struct timer retry, limit;
	struct task task;
	struct list link;
};

/* `request` is of the method's request struct and is encoded at once; NULL:
 * how->prepare does that. */
void cluster_ask(struct cluster *c, struct cluster_call *call,
		 const struct cluster_how *how, const struct rpc_method *method,
		 const void *request, cluster_done_fn done);
/* The callback comes with -ECANCELED, or with the result if that was too
 * late. */
void cluster_cancel(struct cluster_call *call);
/* For how->prepare. */
void cluster_encode(struct cluster_call *call, const void *request);
/* What who has answered for a block says of it: see peer_set_told(). */
void cluster_told(const struct cluster_call *call,
		  const schema_u32_array *copies, unsigned waits, bool has);

/* From here on: for cluster.c. */

void cluster_cancel_all(struct cluster *c);
/* The worker is away: what others can answer too goes to them. */
void cluster_move_calls(struct cluster *c, uint32_t worker);
/* It is back, or away for good: what waits to ask it again does so at once. */
void cluster_hurry_calls(struct cluster *c, uint32_t worker);
/* Another master leads: what others were asked is asked there, at once. */
void cluster_follow_leader(struct cluster *c);
