/* What the two halves of the real transport share: transport_real.c, which
 * drives the sockets, and spread.c, which moves them between loops. */
#pragma once

#include "rpc/dial.h"
#include "rpc/link_share.h"
#include "rpc/pacer.h"
#include "rpc/send_queue.h"

struct real;
struct spread;

enum connection_state {
	CONNECTING,
	SECURING, /* in the TLS handshake */
	OPEN,
	CLOSED, /* the last callbacks are on their way */
};

struct connection {
	/* These belong to the home loop, on which the connection was made. */
	struct list link;
	struct link_flow flow;
	struct task end;
	bool bulk; /* note_bulk() was called since spread.c last checked */

	/* These change only while the connection is at home. */
	struct real *home;
	struct relay *relay;                    /* NULL while it is at home */
	const struct connection_events *events; /* NULL: not started */
	void *owner;
	int fd;
	bool local, accepted;
	bool movable; /* accepted, and its handshake is over */

	/* The rest belongs to the loop that has the socket. */
	struct real *real;
	struct list dirty;
	struct watch *watch;
	enum connection_state state;
	int code; /* why it is closed */
	bool paused;
	struct send_queue out;

	/* Of a connection with TLS; the stream is out.tls. */
	struct pacer_job step;
	enum pacer_priority priority;
	bool lent; /* The pacer has the stream, and the socket stays open. */
	struct timer reread; /* for input that the socket no longer shows */
	size_t clear_left;   /* see receive_clear() */
	bool header_likely;

	/* Of an outgoing TCP connection. */
	char *address;
	struct dial *dial; /* while CONNECTING */
	struct dial_result dialed;
	bool unconfirmed; /* connected, but perhaps to the wrong server */
};

/* ---- transport_real.c: on the loop that has the socket ---- */

/* After this, no loop has it. */
void connection_detach(struct connection *c);
void connection_attach(struct connection *c, struct loop *loop);
void connection_push(struct connection *c, struct connection_write *w);
void connection_resume(struct connection *c);
void connection_fail(struct connection *c, int code);

/* ---- spread.c: on the home loop ---- */

struct spread *spread_new(struct loop *home, struct loop_pool *pool);
/* Brings all connections home and fails them.  The pool has been stopped. */
void spread_free(struct spread *s);
/* Moves `c`, which is about to send, if that pays.  `next` is another
 * connection that waits to send, or NULL. */
bool spread_take(struct spread *s, struct connection *c,
		 const struct connection *next);

/* The operations of struct transport_ops, while the connection is away. */
void relay_write(struct relay *r, struct connection_write *w);
void relay_resume(struct relay *r);
void relay_close(struct relay *r);

/* ---- spread.c: on the loop that has the socket ---- */

/* Takes the writes of `out.sent`. */
void relay_report_sent(struct relay *r);
