/*
 * Serves POST /events on the master's HTTP port, where a storage reports
 * changed objects (s3_event.h).  The leader then revalidates those objects.
 *
 * The sender must present the key in master.events-key-file, as ?key=... or as
 * "Authorization: Bearer ...".  Every master accepts events and forwards them
 * to the leader.  Status 200 is sent once the metadata is up to date; after 503
 * the sender must retry.  Runs on the master's loop.
 */
#pragma once

#include "http/http.h"
#include "rpc/client.h"

struct master;

struct events {
	struct master *master; /* NULL until it has started */

	/* private */
	char *key;
	struct throttle *throttle; /* of wrong keys */
	struct rpc_client *leader; /* or NULL */
	char *address;             /* of `leader` */
	bool stopped;
};

/* Without a key file the endpoint is disabled, and `route` gets no path. */
int events_open(struct events *e, const char *key_file,
		struct http_route *route, struct err *err) MUST_CHECK;
/* Stops forwarding events.  The loop must still be running. */
void events_stop(struct events *e);
void events_close(struct events *e);
