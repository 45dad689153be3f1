/*
 * The state of an RPC client, shared by client.c (calls and connections) and
 * client_keepalive.c (detection of a dead server).
 */
#pragma once

#include "base/map.h"
#include "rpc/client.h"
#include "rpc/conn.h"
#include "rpc/lanes.h"
#include "rpc/unreachable.h"

/* One connection. */
struct rpc_lane {
	struct rpc_client *client;
	bool connected; /* `conn` is in use */
	bool ready;
	struct conn conn;
	struct list gathered; /* frames for the next bundle */
	struct timer gathering;
	/* `calls` are in flight.  Nothing has been received for `silent_ms`,
	 * since conn.heard was equal to `heard`. */
	unsigned calls, heard;
	uint64_t silent_ms;
};

struct rpc_client {
	struct loop *loop;
	char *address;
	struct rpc_identity identity;
	enum rpc_role expected_role; /* or 0; see rpc_client_expect() */
	uint64_t expected_node;
	struct out_pool outs;
	struct map calls;    /* by id: struct rpc_pending */
	struct list pending; /* the same, oldest first */
	struct list waiting; /* frames that wait for the handshake */
	uint32_t last_id;
	unsigned refs; /* the owner, connections and posted callbacks */

	bool closed;
	struct rpc_lane first;
	/* lanes[0] is `first`.  The others are allocated on demand and then
	 * kept.  `n_lanes` have been opened since `first` connected. */
	struct rpc_lane *lanes[LANES_MAX];
	unsigned n_lanes;
	struct lanes_meter meter;
	uint64_t connect_ms;        /* when `first` began to connect */
	struct rpc_identity beside; /* the identity sent on further lanes */

	struct timer keepalive; /* runs while calls are in flight */
	bool keeping; /* It ticks, rather than waits for a long poll to be due.
		       */
	unsigned heard; /* times_heard() when it was started */
	int silent;     /* consecutive ticks without data */

	void (*watch)(void *owner, bool away); /* or NULL */
	int away_ticks;                        /* silent ticks before `away` */
	void *watch_owner;
	bool away;
	struct unreachable *listed; /* while a worker is away */

	rpc_notice_fn notice;
	void *notice_owner;
	void (*lost)(void *owner);
	void *lost_owner;

	msgpack_zone zone;
	void *reply; /* buffer for any reply or notice */
};

/* ---- client.c ---- */

/* Drops a reference, and frees the client with the last one. */
void rpc_client_unref(struct rpc_client *c);
/* Opens the first connection. */
void rpc_client_connect(struct rpc_client *c);

/* ---- client_keepalive.c ---- */

void rpc_keepalive_start(struct rpc_client *c);
/* Records that the server has responded. */
void rpc_keepalive_reset(struct rpc_client *c);
