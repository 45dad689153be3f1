/*
 * The client's part of local replicas (worker/replicas/replicas.h): when to
 * ask the worker on this host for one, and what to report about its use.
 */
#pragma once

#include "client/client.h"

enum { LOCAL_UNASKED_MAX = 64, LOCAL_OPENED_MAX = 1024 };

struct local_reports {
	uint64_t off_until_ms; /* The worker keeps no replicas. */
	bool quiet;            /* see `release` */

	/* Opens that the worker on this host has not seen. */
	uint64_t unasked[LOCAL_UNASKED_MAX];
	size_t n_unasked;
	/* Opens of replicas, which their homes have not seen. */
	struct client_file opened[LOCAL_OPENED_MAX];
	size_t n_opened;
	struct timer timer; /* runs while either list has entries */
};

void local_reports_init(struct client *c);
void local_reports_stop(struct client *c);

/* Sends `open` with `replica` to the worker on this host, for which
 * client_may_have_replica() must have been true. */
void local_replica_ask(struct client *c, struct cluster_call *call,
		       uint64_t file, bool grant, cluster_done_fn done);
/* Takes the result of that call, and returns whether the file is now read from
 * this host. */
bool local_replica_answered(struct client *c, uint64_t file, int code,
			    const struct open_reply *reply);
/* A replica was opened through a grant that the client held already. */
void local_replica_reopened(struct client *c, uint64_t file);
void local_reports_send(struct client *c);
/* Call for each read from a worker.  A file that stays open for many passes
 * gets its replica in this way. */
void local_replica_note_read(struct client *c, const struct client_read *read,
			     size_t len);
