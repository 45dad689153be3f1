/*
 * What server.c and answer.c share: servers, their sessions and the calls that
 * are being served.
 */
#pragma once

#include <stddef.h>

#include "rpc/conn.h"
#include "rpc/server.h"

#define BODY_SMALL    256
#define MAX_LISTENERS 16

/* Sessions at one stage of their handshake, the oldest first. */
struct strangers {
	struct list sessions;
	unsigned n, max;
	bool crowded; /* some of them had to go; logged once */
};

struct rpc_server {
	size_t bulk; /* of all calls */
	struct loop *loop;
	struct rpc_service service;
	struct rpc_identity identity;
	size_t request_max;
	struct out_pool outs;
	struct list sessions;
	uint64_t n_sessions;                 /* that there ever were */
	struct strangers greeting, securing; /* before and in TLS */
	struct throttle *throttle;           /* NULL until it is needed */
	struct list free_calls;
	unsigned n_free;
	unsigned in_flight; /* calls */
	struct listener *listeners[MAX_LISTENERS];
	char bound[MAX_LISTENERS][300]; /* their addresses at the start */
	unsigned n_listeners;
	bool closed;
	void (*on_closed)(void *owner); /* or NULL */
	void *on_closed_owner;

	void (*drained)(void *owner);
	void *drained_owner;
	bool draining;
	bool telling; /* drained() is on its way */
	struct task task;
};

struct rpc_session {
	struct conn conn;
	struct rpc_server *server;
	uint64_t number;
	struct list link;
	struct list stranger;
	struct strangers *among; /* or NULL */
	struct list calls;
	unsigned n_calls;
	size_t bytes;
	struct timer alive; /* runs once the server has been full of bulk */
	bool gone, was_ready;
};

struct rpc_call {
	struct list link;
	struct rpc_session *session;
	const struct rpc_method *method; /* NULL for an unknown call */
	uint32_t id;
	msgpack_zone zone;
	const void *body; /* in `memory`, in `small`, or in a slot */
	void *memory;
	size_t body_len;
	size_t bulk; /* of these, what counts for the server, not the session */
	uint64_t deadline_ms; /* 0: none */
	struct timer timer;
	bool cancelled;
	void (*on_cancel)(void *owner);
	void *cancel_owner;
	void (*on_answered)(void *owner);
	void *answered_owner;
	rpc_outcome_fn on_outcome;
	void *outcome_owner;
	int code;                   /* of its answer */
	rpc_intercept_fn intercept; /* or NULL */
	void *intercept_owner;
	/* See rpc_call_hold(); `held` is the answer that waits. */
	void (*on_held)(void *owner, struct rpc_call *call);
	void *held_owner;
	struct out *held;
	uint8_t small[BODY_SMALL];
	max_align_t request[];
};

/* Those of PROCESS_CALLS, by number - PROCESS_CALLS_FROM; `role` is NULL. */
extern const rpc_handler process_handlers[];

/* It has been answered. */
void call_done(struct rpc_call *call);

/* Nobody waits for its answer any more: tells who serves it, once. */
void call_cancel(struct rpc_call *call);
