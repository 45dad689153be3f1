/*
 * Delays calls while the start command has yet to mount --ufs at /.
 *
 * Until then the namespace would look like an empty data set, and a new entry
 * would make the mount fail.  Masters that want to join wait too, because one
 * of them could become the leader without knowing of --ufs.
 *
 * The wait needs no time limit: if the mount fails, the supervisor stops the
 * master.  A storage that is mounted already causes no wait, even if it hangs.
 */
#pragma once

#include "rpc/server.h"

struct master;

struct root_wait {
	bool over;
	struct list calls;
	struct timer resume;
};

void root_wait_init(struct master *m);
/* Call it when the namespace has changed. */
void root_wait_update(struct master *m);
/* On the leader: returns true if it has taken the call.  `handler` then gets it
 * later, with the master as its role. */
bool root_wait_delays(struct master *m, unsigned number, struct rpc_call *call,
		      const void *request, rpc_handler handler);
/* Passes the calls on now, because this master no longer leads. */
void root_wait_resume(struct master *m);
