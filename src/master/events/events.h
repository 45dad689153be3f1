/*
 * POST /events on the master's HTTP port: an under-storage says which of its
 * objects have changed (event.h), and the leader looks at those.
 *
 * Who posts has to know the key of master.events-key-file, as ?key=... or after
 * "Authorization: Bearer".  Every master takes events and hands them to the one
 * that leads.  200 comes when what is known is right again; 503 means that they
 * have to be sent again.  Master's loop.
 */
#pragma once

#include "http/http.h"
#include "rpc/client.h"

struct master;

struct events {
	struct master *master; /* NULL: it does not serve yet */

	/* private */
	char *key;
	struct rpc_client *leader; /* or NULL */
	char *address;             /* where that is */
	bool stopped;
};

/* The route has no path if there is no file: then nobody can. */
int events_open(struct events *e, const char *key_file,
		struct http_route *route, struct err *err) MUST_CHECK;
/* Nothing is handed on any more; the loop still turns. */
void events_stop(struct events *e);
void events_close(struct events *e);
