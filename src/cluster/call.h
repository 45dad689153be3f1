/*
 * Remote calls with retries: to the leader, to a given worker, or to whichever
 * worker serves a block.
 *
 * While the server is unavailable, a call is retried for up to the cluster's
 * `wait_ms`, and then fails with -ETIMEDOUT.  A server that is reachable may
 * take any time to reply.  call.c describes the retries, and leader_wait.h a
 * longer wait for a leader.
 */
#pragma once

#include "cluster/leader_wait.h"
#include "cluster/set.h"
#include "rpc/method.h"

struct cluster;
struct cluster_call;

/* On success `code` is 0, and `reply` is valid during the callback.  On failure
 * call->err has the message.  Called once, and never before cluster_send()
 * returns.  The callback may free or reuse the call. */
typedef void (*cluster_done_fn)(struct cluster_call *call, int code,
				const void *reply);

/* The server of a call. */
enum cluster_target {
	CLUSTER_MASTER,
	CLUSTER_FOLLOWER, /* a given master; needs `once` and `answer_ms` */
	CLUSTER_WORKER,
	CLUSTER_WORKER_NOW, /* fails at once if known to be unreachable */
	CLUSTER_HOME,       /* a block's home worker, or its substitute */
};

/* The options of a call.  Zero is the default for each field. */
struct cluster_call_options {
	enum cluster_target target;
	uint32_t worker; /* for CLUSTER_WORKER and CLUSTER_WORKER_NOW */
	/* For CLUSTER_WORKER: equivalent workers, followed by zeros.  They take
	 * over if `worker` is unavailable, or replies with an error. */
	uint32_t fallbacks[DURABLE_MAX - 1];
	uint64_t file, offset; /* for CLUSTER_HOME: any byte of the block */
	struct rpc_client *follower; /* for CLUSTER_FOLLOWER */
	void *context;               /* for the caller's use */
	bool once;    /* do not retry if the server is unavailable */
	bool yields;  /* with `once`: end when the worker becomes unreachable */
	bool endless; /* retry without a time limit */
	/* The file data in the request stays unchanged until the callback,
	 * cluster_cancel() or cluster_stop_borrowing(), so it is not copied. */
	bool borrows;
	uint64_t held_ms;   /* of a long poll; see struct rpc_pending */
	uint64_t answer_ms; /* timeout of each attempt */
	/* If the call still lacks a leader at `valid_until_ms`, it ends with
	 * -EAGAIN.  The caller may then renew the request and send it again,
	 * with the time of its first call in `began_ms`. */
	uint64_t valid_until_ms, began_ms;
	void *data;      /* buffer for the reply's raw payload */
	size_t data_len; /* its size */
	/* Called before each attempt, when call->worker, ->instead_of and
	 * ->epoch are set.  It may encode a new request and set
	 * call->pending.data. */
	void (*prepare)(struct cluster_call *call);
};

/* What a call is waiting for. */
enum cluster_wait {
	CLUSTER_WAIT_NOTHING, /* it has ended, or its callback is pending */
	CLUSTER_WAIT_ANSWER,
	CLUSTER_WAIT_RETRY,  /* the backoff between two attempts */
	CLUSTER_WAIT_SET,    /* the worker set is unknown or outdated */
	CLUSTER_WAIT_TICKET, /* a worker has refused its tickets */
};

#define CLUSTER_REQUEST_SMALL 128

/* The caller owns this struct, and keeps it valid until the callback. */
struct cluster_call {
	cluster_done_fn done;
	struct err err;
	bool heard;      /* the result came from the server, and is not local */
	uint32_t worker; /* the worker of the last attempt */
	/* For CLUSTER_HOME: the home worker if it is unreachable, else 0. */
	uint32_t instead_of;
	uint64_t epoch; /* of the worker set used for the last attempt */
	/* The last attempt, with the payload and descriptor that it received.
	 */
	struct rpc_pending pending;

	/* private */
	struct cluster *cluster;
	const struct rpc_method *method;
	struct cluster_call_options how;
	uint8_t *request; /* encoded, for retries: `small` or on the heap */
	size_t request_len, request_size;
	struct iovec borrowed; /* belongs at `borrowed_at` in `request` */
	size_t borrowed_at;
	uint8_t small[CLUSTER_REQUEST_SMALL];
	enum cluster_wait wait;
	unsigned passed;      /* masters tried since the last backoff */
	unsigned retries;     /* determines the backoff */
	unsigned unreached;   /* attempts that reached no server */
	bool sent_to_replica; /* this attempt went to a replica */
	bool skip_replicas;   /* a replica failed; use the home worker */
	bool expired;         /* no server was reached before the deadline */
	bool moved;           /* cancelled to retry at another server */
	uint64_t deadline_ms; /* for reaching a server; 0: not waiting */
	uint64_t wait_ms;     /* the length of that wait */
	struct leader_wait leader_wait; /* may move that deadline */
	struct peer_set_wait set_wait;  /* also used to wait for tickets */
	struct timer retry, limit;
	struct task task;
	struct list link;
};

/* Starts a call.  `request` points to the method's request struct, and is
 * encoded immediately.  If it is NULL, how->prepare must encode the request. */
void cluster_send(struct cluster *c, struct cluster_call *call,
		  const struct cluster_call_options *how,
		  const struct rpc_method *method, const void *request,
		  cluster_done_fn done);
/* Copies the data that the call has borrowed, if any. */
void cluster_stop_borrowing(struct cluster_call *call);
/* The callback receives -ECANCELED, or the real result if the call had already
 * completed. */
void cluster_cancel(struct cluster_call *call);
/* Encodes the request.  For use in how->prepare. */
void cluster_encode(struct cluster_call *call, const void *request);
/* Records the replica and load hints from a worker's reply about a block.  See
 * peer_set_record_hints(). */
void cluster_record_hints(const struct cluster_call *call,
			  const schema_u32_array *copies, unsigned waits,
			  bool has);

/* The remaining functions are for cluster/ only. */

void cluster_cancel_all(struct cluster *c);
/* The worker is unreachable: moves its calls to other workers where possible.
 */
void cluster_move_calls(struct cluster *c, uint32_t worker);
/* Ends the backoff of the calls that wait for this worker, because it is
 * reachable again or has been declared unreachable. */
void cluster_retry_now(struct cluster *c, uint32_t worker);
/* Ends the backoff of all calls, because the credential's state has changed. */
void cluster_retry_all(struct cluster *c);
/* Resends the calls that wait for another master to the new leader. */
void cluster_follow_leader(struct cluster *c);
