/*
 * Serving calls.  The server owns sockets, framing, limits and deadlines; a
 * role gives it a table of handlers, and it answers itself what is asked of
 * every process (PROCESS_CALLS).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "rpc/auth.h"
#include "rpc/method.h"
#include "rpc/transport.h"

#define RPC_ADDRESSES_LEN 1024

struct rpc_server;
struct rpc_call;    /* one request being served, until it is answered */
struct rpc_session; /* one connection, until `lost` */

/*
 * `req` is the decoded request, valid until the call is answered.  Answer with
 * rpc_reply(), rpc_reply_data(), rpc_offer_file(), rpc_reply_fd() or
 * rpc_fail(), exactly once, now or later, on the call's loop.  A call whose
 * peer has gone must be answered all the same.
 */
typedef void (*rpc_handler)(void *role, struct rpc_call *call, const void *req);

struct rpc_service {
	const char *name;                 /* "master", for logs and metrics */
	const struct rpc_method *methods; /* rpc/method.h */
	const rpc_handler *handlers;      /* by call number; NULL: refused */
	unsigned n_methods;
	void *role;
	/* May be NULL: this session has ended, after its last call was
	 * answered; what it held is free. */
	void (*lost)(void *role, struct rpc_session *s);
	/* May be NULL.  Sees a call that wire/call_access.h forbids, just
	 * before it fails.  `req` is NULL if it is malformed. */
	void (*refused)(void *role, const struct rpc_method *method,
			struct rpc_call *call, const void *req);
};

struct rpc_server *rpc_server_new(struct loop *loop,
				  const struct rpc_service *service,
				  const struct rpc_identity *identity);
/* The cluster is that one: who connects is told.  Connections that were made
 * before, if another was told or none, end. */
void rpc_server_joined(struct rpc_server *s, const uint8_t cluster[16]);
/* Changes rpc_identity.node, and ends all connections. */
void rpc_server_set_node(struct rpc_server *s, uint64_t node);
/* May be called several times.  `bound`, of 300 bytes, or NULL. */
int rpc_server_listen(struct rpc_server *s, const char *address, char *bound,
		      struct err *err) MUST_CHECK;
/*
 * Writes the TCP addresses that the server advertises to `out`, as a
 * comma-separated list of at most RPC_ADDRESSES_LEN bytes.  These are the
 * `configured` ones (NULL-terminated, or NULL), with a listen port added where
 * they have none.  Without any, they are the names and the current IP addresses
 * of all listeners, so the list may change.  Loopback addresses come last; a
 * master leaves them out if it has others.
 */
void rpc_server_addresses(const struct rpc_server *s,
			  const char *const *configured, char *out);
/* Refuses new calls, and calls back when those in flight are answered. */
void rpc_server_drain(struct rpc_server *s, void (*drained)(void *owner),
		      void *owner);
/* Ends all connections but those of masters; who connects again is served. */
void rpc_server_disconnect(struct rpc_server *s);
void rpc_server_close(struct rpc_server *s); /* cuts what is left */
/* After that, and when the handlers have answered all that they were given, the
 * server is freed and `closed` comes; perhaps before rpc_server_close()
 * returns. */
void rpc_server_on_closed(struct rpc_server *s, void (*closed)(void *owner),
			  void *owner);

/* `reply` is encoded at once. */
void rpc_reply(struct rpc_call *call, const void *reply);
/* With `len` raw bytes; `sent` comes when `data` may go. */
void rpc_reply_data(struct rpc_call *call, const void *reply, const void *data,
		    size_t len, void (*sent)(void *owner), void *owner);
/* With a descriptor (unix sockets; it is duplicated, the caller keeps his). */
void rpc_reply_fd(struct rpc_call *call, const void *reply, int fd);
void rpc_fail(struct rpc_call *call, int code, const char *fmt, ...)
	ATTR_PRINTF(3, 4);
void rpc_fail_err(struct rpc_call *call, int code, const struct err *err);

/* An answer with bytes of a file that is opened only when it is their turn to
 * leave, and may be declined then.  The caller's memory, until `done`. */
struct rpc_offer {
	uint64_t offset;
	size_t len; /* not 0 */
	/* On the loop that sends.  For WRITE_READY it sets `fd` or `data`,
	 * which stay valid until `release` or `done`.  After WRITE_DEFERRED,
	 * call rpc_offer_resume() in a later task of `loop`. */
	enum write_opening (*open)(struct rpc_offer *offer, struct loop *loop);
	int fd;
	const void *data; /* the `len` bytes, if it is not NULL */
	/* May be NULL.  See struct connection_write. */
	void (*release)(struct rpc_offer *offer);
	/* On the call's loop.  -EAGAIN: it was declined, and the call is still
	 * to be answered.  Else the call is over, and `code` says why not all
	 * bytes have left. */
	void (*done)(struct rpc_offer *offer, int code);

	/* private */
	struct rpc_call *call;
	struct out *out;
};

/* False: no offer can be made, since nobody waits for it; answer otherwise. */
bool rpc_offer_file(struct rpc_call *call, const void *reply,
		    struct rpc_offer *offer) MUST_CHECK;
/* `open` is called again, perhaps on another loop, unless the connection ends.
 */
void rpc_offer_resume(struct rpc_offer *offer);

/* For a handler, before it returns: so many bytes of the request are plain
 * bytes, and may wait long.  They do not keep further calls of the connection
 * from being read, as long as the server holds less than 64 MiB of such. */
void rpc_call_is_bulk(struct rpc_call *call, size_t bytes);

/* Valid in a handler, and from then on. */
const struct rpc_method *rpc_call_method(const struct rpc_call *call);
/* Whether the caller has cancelled, timed out or gone. */
bool rpc_call_is_abandoned(const struct rpc_call *call);
/* Tells clients apart; all connections of one have the same number. */
uint64_t rpc_call_caller(const struct rpc_call *call);
const struct rpc_peer *rpc_call_peer(const struct rpc_call *call);
/* Never NULL; valid until the call is answered. */
const struct principal *rpc_call_principal(const struct rpc_call *call);
struct rpc_session *rpc_call_session(const struct rpc_call *call);
/* Tells the sessions of a server apart, also when one is gone. */
uint64_t rpc_session_number(const struct rpc_session *s);
struct loop *rpc_call_loop(const struct rpc_call *call);
/* The caller has cancelled, timed out or gone: `fn` comes once at most, and
 * never after the answer. */
void rpc_call_on_cancel(struct rpc_call *call, void (*fn)(void *owner),
			void *owner);

/* `fn` comes when it has been answered, also to nobody. */
void rpc_call_on_answered(struct rpc_call *call, void (*fn)(void *owner),
			  void *owner);

/* The same for an onlooker, with the code that it has failed with, or 0. */
typedef void (*rpc_outcome_fn)(void *owner, const struct rpc_call *call,
			       int code);
void rpc_call_on_outcome(struct rpc_call *call, rpc_outcome_fn fn, void *owner);

/* Calls `fn` in place of the next rpc_reply() or rpc_fail(), with the reply or,
 * if that is NULL, the error.  `fn` must answer the call. */
typedef void (*rpc_intercept_fn)(void *owner, const void *reply, int code,
				 const struct err *err);
void rpc_call_intercept(struct rpc_call *call, rpc_intercept_fn fn,
			void *owner);

/* The answer that the handler gives will be held back: `fn` comes in its place,
 * and sees to it that rpc_call_release() is called, at once or later. */
void rpc_call_hold(struct rpc_call *call,
		   void (*fn)(void *owner, struct rpc_call *call), void *owner);
/* Sends that answer, or fails the call instead if `code` is not 0. */
void rpc_call_release(struct rpc_call *call, int code);

/* Sends a notice of wire/messages.h, already encoded. */
void rpc_notify(struct rpc_session *s, unsigned number, const void *body,
		size_t len);
