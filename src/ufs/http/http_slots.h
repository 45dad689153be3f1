/*
 * Limits the number of concurrent HTTP requests to a storage, and queues the
 * others in order of priority.
 *
 * Each request takes a slot.  base/limit.h adapts the number of slots; this
 * module exports it as a metric and logs reductions.  A lower limit applies
 * until the server's host name has been resolved, and while connections are
 * scarce (backlog.h).  No limit grows while the connections to all storages
 * take half of the descriptors that the process may have.
 *
 * Read-ahead, loads and uploads may take all slots, and then stall.  If only
 * they are in flight, one read that a program waits for may exceed the adaptive
 * limit, though not its maximum.  If that read fails, the server may be full,
 * so the limit holds until another request ends.
 *
 * While the storage throttles, pace.h spaces the requests.  The oldest request
 * that a program waits for then goes first, as it does if connections are
 * scarce.
 *
 * Clients on several loops may share the slots and the queue, which are locked
 * inside.  Each calls these functions on its own loop.
 */
#pragma once

#include "ufs/http/backlog.h"
#include "ufs/http/http_client.h"
#include "ufs/http/outage.h"
#include "ufs/http/pace.h"

/* One client's access to the slots. */
struct http_slots_user {
	/* private */
	struct http_slots *slots;
	struct loop *loop;
	void (*ready)(struct http_slots_user *u);
	struct task wake;
	struct timer paced; /* until another request may get a slot */
	/* Protected by the mutex of the slots. */
	struct list link;    /* among the users that can be alerted */
	struct list granted; /* requests that have a slot, but are not sent */
	bool waking;         /* `wake` is posted */
};

/* Joins the slots of c->slots, or else creates them.  `ready` is called when
 * another client has freed a slot for one of this client's requests, and
 * after http_slots_alert(). */
void http_slots_join(struct http_slots_user *u, const struct http_config *c,
		     void (*ready)(struct http_slots_user *u));
/* Has `ready` called for all other clients, which may have idle connections. */
void http_slots_alert(struct http_slots_user *u);
/* Call it first when the client closes. */
void http_slots_stop_alerts(struct http_slots_user *u);
/* Returns whether a call of `ready` is still to come. */
bool http_slots_is_waking(struct http_slots_user *u);
/* The client must have no requests left, and must not be waking. */
void http_slots_leave(struct http_slots_user *u);

/* Queues a request, by its `link`.  `by_name` is true if its URL has a host
 * name rather than an IP address. */
void http_slots_queue(struct http_slots_user *u, struct http_req *r,
		      bool by_name);
/* Takes back a request that http_slots_next() has not returned. */
void http_slots_withdraw(struct http_slots_user *u, struct http_req *r);
/* Gives the free slots to the queued requests of all clients.  Returns one of
 * this client's requests that has a slot, or NULL.  Call it until it returns
 * NULL after each queue, withdraw, release and `ready`. */
struct http_req *http_slots_next(struct http_slots_user *u);

/* The outcome of a request that was sent. */
struct http_outcome {
	enum {
		HTTP_ANSWERED,
		HTTP_WRITTEN,
		HTTP_REFUSED,
		HTTP_THROTTLED,
		HTTP_INCONCLUSIVE
	} what;
	enum pace_outcome for_pace;
	bool suspect;     /* as in the request */
	bool answered;    /* a response began to arrive */
	uint64_t sent_ms; /* by the loop's clock */
	uint32_t wait_us; /* time to the first byte of the response */
};

void http_slots_release(struct http_slots_user *u, const struct http_req *r,
			const struct http_outcome *o);

/* The clients share one backlog.  Call nothing else here while it is locked. */
struct backlog *http_slots_lock_backlog(struct http_slots_user *u);
void http_slots_unlock_backlog(struct http_slots_user *u);
/* The same for the measurement of outages. */
struct outage *http_slots_lock_outage(struct http_slots_user *u);
void http_slots_unlock_outage(struct http_slots_user *u);

/* Whether it is a read of file data that a program waits for. */
static inline bool http_is_awaited_read(const struct http_req *r)
{
	return r->awaited && *r->awaited;
}

/* These implement the corresponding functions of http_client.h. */
void http_slots_note_hold(struct http_slots_user *u);
uint64_t http_slots_served(struct http_slots_user *u);
bool http_slots_are_paced(struct http_slots_user *u);
