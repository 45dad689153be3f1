/*
 * Tracks the WebHDFS gateways that run next to workers, and chooses the one to
 * which a client is redirected (wire/gateways.h).
 *
 * A gateway announces itself with a long-polling call.  It stays registered
 * while the master delays its reply to that call, and for a grace period after
 * the reply, in which it sends the next one.  This state is not journalled, and
 * lasts for one term.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/workers/workers.h"
#include "rpc/server.h"
#include "runtime/loop/timeout.h"

/* From a reply to the next announcement. */
#define GATEWAYS_GRACE_MS timeout_scaled(2000)

struct gateways {
	struct workers *workers;
	struct map by_worker;
	struct list all; /* least recently chosen first */
	bool stopped;
};

void gateways_init(struct gateways *all_gateways, struct workers *workers);
/* Ends the held calls, forgets all gateways, and rejects new announcements. */
void gateways_stop(struct gateways *all_gateways);

/* Serves an announcement.  Replies immediately or later. */
void gateways_announce(struct gateways *all_gateways, struct rpc_call *call,
		       const struct announce_face_request *req);

struct gateway_query {
	uint32_t workers[BLOCK_HOSTS_EACH];
	unsigned n;
	bool own_host; /* prefer any gateway on the client's host to these */
};

/*
 * Chooses the gateway for a client: that of one of the preferred workers, or
 * else any.  In both cases a gateway on the client's host wins.  Returns
 * HOST:PORT, which the caller frees, or NULL if the client should stay with the
 * gateway that it contacted.
 */
char *gateways_choose(struct gateways *all_gateways,
		      const struct choose_face_request *req,
		      const struct gateway_query *preferred);

/* Describes a live worker; `block` is left unset.  The strings are valid until
 * the loop's next task. */
struct block_host gateways_host_of(const struct gateways *all_gateways,
				   uint32_t worker);
