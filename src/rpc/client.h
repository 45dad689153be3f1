/*
 * Making calls.  One client per peer address and loop; it connects when first
 * used, pipelines calls, and reconnects.  It never retries: whether a call may
 * be repeated is known to client/, not here.
 *
 * Where many bytes come over TCP it opens further connections (rpc/lanes.h).
 * They stand and fall with the first one.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "rpc/auth.h"
#include "runtime/loop/loop.h"

struct rpc_client;
struct rpc_pending;
struct rpc_method;

/*
 * `code` is 0 and `reply` decoded, or `code` is the peer's or the transport's
 * error and `reply` NULL; p->err has the sentence.  `reply` is valid during the
 * callback.  Comes once, never before the call returns; p may be freed or
 * reused inside.
 */
typedef void (*rpc_done_fn)(struct rpc_pending *p, int code, const void *reply);

/* A call in flight.  The caller's memory, the client's until the callback. */
struct rpc_pending {
	uint64_t deadline_ms; /* by loop_now_ms(); 0: none.  Then -ETIMEDOUT */
	void *data;           /* where the raw bytes of the reply go, or NULL */
	size_t data_len;      /* room */
	size_t data_got;      /* how many came */
	/* May be NULL.  Returns `data` when its first bytes arrive. */
	void *(*get_data)(struct rpc_pending *p);
	/* May be NULL: the first `got` bytes of data have come. */
	void (*progress)(struct rpc_pending *p, size_t got);
	/* Calls with the same number take the same connection, and so keep
	 * their order while no connection is added.  0 is the first one. */
	uint32_t lane;
	/* It may share a request with others of this turn: rpc/bundle.h. */
	bool bundled;
	/* For a long poll: how long the server may delay the reply on purpose.
	 * The call causes no pings during that time.  It may be changed while
	 * the call is in flight. */
	uint64_t held_ms;
	uint64_t sent_ms; /* set by rpc_call() */
	int fd;           /* a descriptor that came: the caller's; or -1 */
	bool answered;    /* by the peer: the code is its own, not ours */
	struct err err;
	rpc_done_fn done;

	/* private */
	struct rpc_client *client;
	struct rpc_lane *sent_by;
	struct borrowed *borrowed; /* or NULL */
	const struct rpc_method *method;
	uint32_t id;
	struct list link;
	struct timer timer;
	struct task task;
};

/* A notice came: `number`, and its decoded fields, valid during the call. */
typedef void (*rpc_notice_fn)(void *owner, unsigned number, const void *notice);

/* `address` may be a comma-separated list of the server's TCP addresses.  Names
 * are resolved again for each connection.  `identity` is copied; its key must
 * stay. */
struct rpc_client *rpc_client_new(struct loop *loop, const char *address,
				  const struct rpc_identity *identity);
/*
 * Names the server that is meant, because another one may have taken its
 * address: RPC_MASTER or RPC_WORKER, and its rpc_identity.node, or 0 for any.
 * Calls are never sent to another server; they fail with -ENXIO, unanswered.
 * Applies to new connections.
 */
void rpc_client_expect(struct rpc_client *c, enum rpc_role role, uint64_t node);
void rpc_client_on_notice(struct rpc_client *c, rpc_notice_fn fn, void *owner);
/* The connection was lost, and with it what the peer held for us (grants); may
 * be NULL.  Not called by close. */
void rpc_client_on_lost(struct rpc_client *c, void (*fn)(void *owner),
			void *owner);
/*
 * Notices soon whether the peer is there: a call in flight and not a byte heard
 * for `silent_ms`, or up to 300 ms longer, and `fn` comes with true; the calls
 * go on.  After the first 300 ms it is pinged.  From then on it is looked for,
 * and `fn` comes with false when it is heard of.  For peers whose work another
 * can do meanwhile.
 */
void rpc_client_watch(struct rpc_client *c, uint64_t silent_ms,
		      void (*fn)(void *owner, bool away), void *owner);
/* It was tried in vain to reach it: as if it had been silent, at once. */
void rpc_client_doubt(struct rpc_client *c);
void rpc_client_close(struct rpc_client *c); /* fails calls with -ECANCELED */

/* Encodes `request` at once: it need not live on. */
void rpc_call(struct rpc_client *c, const struct rpc_method *method,
	      struct rpc_pending *p, const void *request, rpc_done_fn done);

/* The same with a request that is encoded already. */
void rpc_call_encoded(struct rpc_client *c, const struct rpc_method *method,
		      struct rpc_pending *p, const void *request, size_t len,
		      rpc_done_fn done);

/* The same for a request in three parts.  The second is file data, which must
 * not change until the callback, rpc_cancel() or rpc_stop_borrowing(). */
void rpc_call_borrowing(struct rpc_client *c, const struct rpc_method *method,
			struct rpc_pending *p, const struct iovec parts[3],
			rpc_done_fn done);
/* Copies the request of a call in flight, if it is still needed. */
void rpc_stop_borrowing(struct rpc_pending *p);

/* A call was not answered, by `code`, and another try will not mend that: the
 * peer does not take our key, cluster or version, or we not its. */
bool rpc_is_refusal(int code);

/* Connected, and the handshake done: as far as we know, the peer is there. */
bool rpc_client_is_ready(const struct rpc_client *c);
/* The peer has sent its hello, and the TLS handshake is under way. */
bool rpc_client_is_securing(const struct rpc_client *c);
size_t rpc_client_count_calls(const struct rpc_client *c); /* in flight */
/* No call is in flight. */
bool rpc_client_is_idle(const struct rpc_client *c);
/* When the peer was last heard of, by loop_now_ms(). */
uint64_t rpc_client_heard_ms(const struct rpc_client *c);
/* Whether the peer's host acknowledges what is sent on the connection.  The
 * process then exists, even if it does not respond. */
bool rpc_client_is_acknowledged(struct rpc_client *c);
/* Has the peer say something, as soon as it can. */
void rpc_client_ping(struct rpc_client *c);

/* The callback comes with -ECANCELED, or with the result if that was too
 * late.  The peer is told. */
void rpc_cancel(struct rpc_pending *p);

#define RPC_MASTER_METHOD(name) (&rpc_master_methods[MASTER_CALL_##name])
#define RPC_WORKER_METHOD(name) (&rpc_worker_methods[WORKER_CALL_##name])
#define RPC_PROCESS_METHOD(name) \
	(&rpc_process_methods[PROCESS_CALL_##name - PROCESS_CALLS_FROM])
