/*
 * Serves POST /events on the master's HTTP port, where a storage reports
 * changed objects (s3_event.h).  The leader then revalidates those objects.
 *
 * The sender must present the key in master.events-key-file, as ?key=... or as
 * "Authorization: Bearer ...".  Every master accepts events and forwards them
 * to the leader.  Status 200 is sent once the metadata is up to date; after 503
 * the sender must retry.  Requests are read and answered on the loop of the
 * HTTP listener, and forwarded on the master's.
 */
#pragma once

#include "http/admin.h"
#include "rpc/client.h"

struct master;

struct events {
	struct master *master; /* NULL until it has started */

	/* private */
	struct loop *loop; /* the master's */
	const struct http_admin *http;
	char *key;
	struct throttle *throttle; /* of wrong keys */
	struct rpc_client *leader; /* or NULL */
	char *address;             /* of `leader` */
	bool stopped;
};

/* Sets the route http->more.  Without a key file the endpoint is disabled. */
int events_open(struct events *e, struct loop *loop, const char *key_file,
		struct http_admin *http, struct err *err) MUST_CHECK;
/* Stops forwarding events.  The loop must still be running. */
void events_stop(struct events *e);
void events_close(struct events *e);
