/*
 * The clients that hold leases on directories, as the master that leads knows
 * them: it tells each what has changed there, and holds back answers until they
 * have acknowledged it (wire/leases.h).
 *
 * The journal says which sessions there are, and no more.  A new leader takes
 * each of them to have missed something and to hold all leases, until it has
 * said otherwise or LEASE_MS are over.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"
#include "master/leases/change_log.h"
#include "master/metadata/sync.h"
#include "rpc/server.h"

enum { SESSIONS_MAX = 16384 };

struct sessions_options {
	struct loop *loop;
	struct journal *journal;
	struct change_log *log;
	const struct syncer *syncer;
};

struct sessions {
	struct sessions_options o;
	struct map by_id;
	struct list all;
	struct list behind;  /* those that have something to acknowledge */
	struct list answers; /* that are held back, the oldest first */
	struct timer look;   /* whether some of these may go */
	unsigned records;    /* on their way into the journal */
	bool stopped;
};

void sessions_init(struct sessions *t, const struct sessions_options *o);
/* Fails what waits, and would from now on: it is asked of the next leader. */
void sessions_stop(struct sessions *t);
bool sessions_idle(const struct sessions *t);
void sessions_close(struct sessions *t); /* stopped and idle */

/* Answers the call `renew`. */
void sessions_renew(struct sessions *t, struct rpc_call *call,
		    const struct renew_request *req);

/* Gives a session the lease on `key`.  Returns the position for the reply, or 0
 * if there is no such session. */
uint64_t sessions_lease(struct sessions *t, uint64_t session, uint64_t key);
bool sessions_has_lease(const struct sessions *t, uint64_t session,
			uint64_t key);

/* The position of the last command. */
uint64_t sessions_position(const struct sessions *t);
/* Whether every session has received the changes up to `position` that concern
 * it.  It need not have acknowledged them. */
bool sessions_have_heard(const struct sessions *t, uint64_t position);

/* For each command, when the log has it. */
void sessions_applied(struct sessions *t, const struct namespace_result *res);

/* The answer to this call, whenever it is given, is not sent before all changes
 * until then are seen on every mountpoint. */
void sessions_hold_answer(struct sessions *t, struct rpc_call *call);
/* The same for a change that is answered at once, but it waits only for those
 * whom it concerns, and not for the session of its `author`.  `just_applied`:
 * it is the last command, of which `renew` will not tell the author; else it
 * may be any before. */
void sessions_hold_change(struct sessions *t, struct rpc_call *call,
			  uint64_t author, bool just_applied);
