/*
 * The faces that serve WebHDFS beside workers, and to which of them a client is
 * sent (wire/gateways.h).
 *
 * Soft state of a term.  A face is known while its announcement is held, and
 * for a moment after the answer, in which the next one comes.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/workers/workers.h"
#include "rpc/server.h"

#define GATEWAYS_GRACE_MS 2000 /* from an answer to the next announcement */

struct gateways {
	struct workers *workers;
	struct map by_worker;
	struct list all; /* Who was chosen longest ago is first. */
	bool stopped;
};

void gateways_init(struct gateways *f, struct workers *workers);
/* Answers what is held, forgets all, and refuses who comes from now on. */
void gateways_stop(struct gateways *f);

/* Answers the call, at once or later. */
void gateways_announce(struct gateways *f, struct rpc_call *call,
		       const struct announce_face_request *req);

struct gateway_query {
	uint32_t workers[BLOCK_HOSTS_EACH];
	unsigned n;
	bool own_host; /* Any face on the client's host is better than these. */
};

/*
 * The face for a client: that of a worker that is wished for, else any.  In
 * either case one on the client's host comes first.  Returns HOST:PORT, which
 * the caller frees; NULL: the client stays where it has asked.
 */
char *gateways_choose(struct gateways *f, const struct choose_face_request *req,
		      const struct gateway_query *wish);

/* All but `block` of a live worker; good until the loop's next task. */
struct block_host gateways_host_of(const struct gateways *f, uint32_t worker);
