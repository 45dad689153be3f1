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

#define FACES_GRACE_MS 2000 /* from an answer to the next announcement */

struct faces {
	struct workers *workers;
	struct map by_worker;
	struct list all; /* Who was chosen longest ago is first. */
	bool stopped;
};

void faces_init(struct faces *f, struct workers *workers);
/* Answers what is held, forgets all, and refuses who comes from now on. */
void faces_stop(struct faces *f);

/* Answers the call, at once or later. */
void faces_announce(struct faces *f, struct rpc_call *call,
		    const struct announce_face_request *req);

struct face_wish {
	uint32_t workers[BLOCK_HOSTS_EACH];
	unsigned n;
	bool own_host; /* Any face on the client's host is better than these. */
};

/*
 * The face for a client: that of a worker that is wished for, else any.  In
 * either case one on the client's host comes first.  Returns HOST:PORT, which
 * the caller frees; NULL: the client stays where it has asked.
 */
char *faces_choose(struct faces *f, const struct choose_face_request *req,
		   const struct face_wish *wish);

/* All but `block` of a live worker; good until the loop's next task. */
struct block_host faces_host_of(const struct faces *f, uint32_t worker);
