/*
 * Keeps the clients' metadata caches coherent (wire/leases.h).
 *
 * A client has a session, in which it holds leases on directories.  The leader
 * sends it invalidations for those directories, and delays the reply to each
 * change until the affected clients have acknowledged them.
 *
 * The journal records only which sessions exist.  A new leader assumes that
 * each has missed changes and holds every lease, until the client reports
 * otherwise or LEASE_MS have passed.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"
#include "master/leases/change_log.h"
#include "master/leases/lease_table.h"
#include "master/metadata/last_use.h"
#include "master/metadata/sync.h"
#include "rpc/server.h"

enum { SESSIONS_MAX = 16384 };

/* How long a census waits for a mountpoint whose session has expired. */
#define CENSUS_ABSENCE_MS 600000

struct sessions_options {
	struct loop *loop;
	struct journal *journal;
	struct change_log *log;
	struct syncer *syncer;
	struct last_use *use;
};

struct sessions {
	struct sessions_options o;
	struct map by_id;
	struct map connections; /* the set of those of the last renewals */
	struct list all;
	size_t n_begun;     /* sessions that the journal has */
	size_t n_programs;  /* sessions of programs that use the library */
	struct list behind; /* sessions with unacknowledged changes */
	unsigned records;   /* journal requests in flight */

	struct lease_table table;
	struct client_session **holders; /* by their number; HOLDERS_MAX */
	struct holder_set concerned;     /* by the last command */
	struct holder_set unreported;    /* they may hold every lease */
	uint64_t report;                 /* a first renew_reply.report */
	struct timer sweep;
	bool sweep_wanted;

	struct list returning; /* sessions that give leases back */
	struct journal_req tick;
	bool ticking;

	struct list shares; /* see shared_dirs.h */
	uint64_t shares_paused_until_ms;
	uint32_t n_sharers; /* sessions that may join them */

	uint32_t census; /* the latest one */
	struct list absentees;

	bool stopped;
};

void sessions_init(struct sessions *t, const struct sessions_options *o);
/* Fails waiting and future calls, which clients then retry at the next leader.
 */
void sessions_stop(struct sessions *t);
bool sessions_idle(const struct sessions *t);
void sessions_close(struct sessions *t); /* stopped and idle */

/* Serves the `renew` call. */
void sessions_renew(struct sessions *t, struct rpc_call *call,
		    const struct renew_request *req);

/* Gives a session a lease on a directory, for a reply that does not have the
 * directory's own attributes.  Returns the position for the reply, or 0 if
 * there is no such session. */
uint64_t sessions_lease(struct sessions *t, uint64_t session, uint64_t dir,
			enum lease_cover cover);
/* The same for a reply with the name and the attributes of one entry. */
uint64_t sessions_lease_entry(struct sessions *t, uint64_t session,
			      const struct inode_view *v);
bool sessions_has_lease(const struct sessions *t, uint64_t session,
			uint64_t dir);

/* Whether any session may hold a lease on the directory.  After a failover that
 * is true of every directory, until the sessions have reported their leases. */
bool sessions_dir_is_leased(const struct sessions *t, uint64_t dir);
/* Asks the holders to give back their leases on the directory, which takes up
 * to a few seconds.  A client declines if it has used the directory in the last
 * 5 s or has a file open in it. */
void sessions_recall(struct sessions *t, uint64_t dir);
/* Like sessions_recall(), but a share stays, and its sessions are asked too.
 * Returns the number of sessions that were asked. */
unsigned sessions_poll_holders(struct sessions *t, uint64_t dir);
/* Whether a current share has the directory. */
bool sessions_dir_is_shared(const struct sessions *t, uint64_t dir);
/* Ends that share.  The next use may begin another. */
void sessions_unshare(struct sessions *t, uint64_t dir);

/* Asks each mountpoint that has not answered census `number` which directories
 * its host holds.  Those need a later census.  Numbers must not decrease.
 * Returns the latest census that all mountpoints have answered, or 0. */
uint32_t sessions_census(struct sessions *t, uint32_t number);

/* Whether a census asks the caller.  `session` is that of its request, or 0. */
bool sessions_census_asks(const struct sessions *t, const struct rpc_call *call,
			  uint64_t session);

/* The number of sessions that are in the journal, and so can hold leases. */
size_t sessions_count(const struct sessions *t);

/* The position of the last command. */
uint64_t sessions_position(const struct sessions *t);
/* Whether every session has received the changes up to `position` that affect
 * it.  It need not have acknowledged them. */
bool sessions_have_received(const struct sessions *t, uint64_t position);

/* Call for each applied command, after change_log_add(). */
void sessions_applied(struct sessions *t, const struct journal_record *record,
		      const struct namespace_result *res);

/* Holds the reply to this call, whenever it is made, until all changes up to
 * that moment are visible on every mountpoint. */
void sessions_hold_answer(struct sessions *t, struct rpc_call *call);
/* Likewise for a change whose reply is made immediately.  Waits only for the
 * affected sessions, and not for that of the `author`.  `just_applied`: the
 * change is the last command, and the author gets no invalidation for it.
 * Otherwise it may be any earlier command. */
void sessions_hold_change(struct sessions *t, struct rpc_call *call,
			  uint64_t author, bool just_applied);
