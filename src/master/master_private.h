/* Shared by master.c, master_server.c and master_member.c.  Every `owner` is
 * the master. */
#pragma once

#include "master/state/state.h"

#define LOOK_MS 10 /* between checks for requests that are still in flight */

static inline uint64_t wall_ms(void *owner)
{
	struct master *m = owner;

	return m->o.wall_ms(m->o.owner);
}

/* master_server.c */

/* A failure to listen is reported later, through master_tell_ready(). */
void master_open_server(struct master *m);
bool master_accepts_calls(void *owner);
void master_dispatch(void *owner, struct rpc_call *call, const void *request,
		     rpc_handler handler);

/* master_member.c */

void master_open_peers(struct master *m);
void master_begin_to_join(struct master *m);
void master_open_journal(struct master *m);
/* Calls the option `ready` at most once: on failure, or when it has joined. */
void master_tell_ready(struct master *m, int code, const struct err *err);
/* A callback for the timer m->look. */
void master_free_past_terms(struct timer *t);
