/*
 * The event loops of the `api` process.
 *
 * The first loop accepts all connections.  It also serves the web UI, and does
 * the work that a process needs only once: it renews the leases, polls the
 * users, expires uploads and announces the gateway.
 *
 * Each further loop (runtime/loop/loop_pool.h) serves a share of the gateways'
 * connections, including their TLS, hashes and copies.  It has its own client,
 * and so its own connections to the cluster, and its own grants.  A loop starts
 * when a client connects while each running loop has a connection, and runs
 * until the process exits.
 *
 * Call these functions on the first loop.
 */
#pragma once

#include "api/request/api.h"

enum { API_SERVICES = 3 };

/* One service on one loop. */
struct api_server {
	const struct api_service *service;
	struct http *http; /* NULL if this loop does not serve it */
	void *state;
};

struct api_loop {
	struct api api;
	struct api_server servers[API_SERVICES];
	uint8_t cluster[16]; /* the id of its client's cluster; 0: not known */

	/* private */
	struct loop *first;
	void (*stopped)(void *api);
	struct task start, task;
	struct timer drain_poll;
};

/* The handler of a route whose owner is a struct api_server. */
void api_server_serve(void *server, struct http_exchange *ex);

/* Sets up the services on `loop`, which does not run yet.  The client of
 * `first` has `options` and knows its cluster.  Returns NULL, with `err` set,
 * for lack of descriptors. */
struct api_loop *api_loop_new(struct loop *loop, struct api_loop *first,
			      const struct client_options *options,
			      struct err *err);

/* Resets the connections of `l`, and waits for its requests and its writers.
 * Then calls `stopped` on the loop of `first`, which must be stopped first. */
void api_loop_stop(struct api_loop *l, const struct api_loop *first,
		   void (*stopped)(void *api));
