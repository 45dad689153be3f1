/*
 * The client's side of tickets (security/ticket.h): collects them from replies,
 * attaches them to calls to workers, and fetches those that a worker refuses.
 *
 * A process that never receives a ticket attaches none and keeps no table.
 * The struct is embedded in struct cluster, and is used on its loop only.
 */
#pragma once

#include "cluster/call.h"
#include "cluster/ticket_table.h"

struct cluster_tickets {
	struct ticket_table *table;

	/* private */
	/* Refused calls: those for the next batch, and those in this one. */
	struct list waiting, asked;
	/* The next batch.  It starts with tickets that no call waits for. */
	struct ticket *wanted;
	size_t n_wanted;
	struct timer next_batch;
	bool fetching; /* `fetch` is in flight */
	struct cluster_call fetch;
};

void cluster_tickets_init(struct cluster *c);
/* Call after the waiting calls have been cancelled. */
void cluster_tickets_stop(struct cluster *c);
void cluster_tickets_close(struct cluster *c);

/* Keeps the ticket of a version that is about to be read, and returns it.  If
 * the table has none, it takes `saved`, which may be 0. */
uint64_t cluster_tickets_keep(struct cluster *c, uint64_t id, uint64_t saved);

/* The remaining functions are for call.c only. */

/* Encodes the request, with the tickets that it needs and the table has. */
void cluster_tickets_encode(const struct cluster_call *call,
			    const void *request, msgpack_packer *out);
/* Takes the tickets out of a successful reply. */
void cluster_tickets_collect(const struct cluster_call *call,
			     const void *reply);
/*
 * A worker has refused the call's tickets.  call->set_wait completes with:
 * - 0: the request has been encoded again, with other tickets.
 * - ERR_NO_TICKET: the leader gives the same tickets, so the worker has not
 *   received the new ticket key yet.
 * - -ESTALE or -EACCES: the leader gives no ticket.  call->heard is set.
 * - any error of the call to the leader.
 */
void cluster_tickets_wait(struct cluster_call *call);
