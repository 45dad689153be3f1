/*
 * A term: the time in which this master leads.
 *
 * What only a leader does begins and ends here, all of it: it loads names from
 * under-storage, knows the workers and runs jobs, and calls are answered for
 * it. Journal and server outlast a term.  What else was known is forgotten with
 * it, as another master may lead until the next one begins: workers register
 * and report again, and jobs begin again.  Master's loop.
 */
#pragma once

#include "master/jobs/jobs.h"
#include "master/leases/locks.h"
#include "master/leases/sessions.h"
#include "master/metadata/loader.h"
#include "master/metadata/mounts.h"
#include "master/metadata/sync.h"
#include "master/persist/persister.h"
#include "master/retention/retention.h"
#include "master/serve/commit_turns.h"
#include "master/serve/expiry.h"
#include "master/serve/reclaim.h"
#include "master/workers/gateways.h"
#include "master/workers/policy_updates.h"
#include "master/workers/replicator.h"
#include "master/workers/workers.h"
#include "rpc/server.h"

struct term_options {
	struct loop *loop;
	struct journal *journal;
	const struct storage_env *storage;
	const struct rpc_identity *identity; /* with the cluster's id */
	const char *host;                    /* this machine's name */
	struct reports *reports;             /* of the workers */
	struct change_log *changes;          /* of the tree */
	const struct command_times *times;
	uint64_t member; /* this master */
	uint64_t negative_ttl_ms;
	unsigned durable; /* copies of what is not persisted; 0: one */
	uint64_t (*wall_ms)(void *owner);
	void *owner;
};

enum term_state {
	TERM_SERVES, /* calls are answered */
	TERM_DRAINS, /* what is under way may end */
	TERM_ENDED,  /* what still comes only frees who has waited for it */
};

struct term {
	struct term_options o;
	enum term_state state;
	struct list link; /* its owner's */

	struct mounts mounts;
	uint64_t mount_changes;  /* another number after each */
	struct list mount_turns; /* serve_mount.c's: the first is journalled */
	struct loader loader;
	struct syncer syncer;
	struct sessions sessions;
	struct lock_keeper locks;
	struct workers workers;
	struct gateways faces;
	struct heeder heeder;
	struct expiry expiry;
	struct jobs jobs;
	struct reclaimer reclaimer;
	struct replicator replicator;
	struct persister persister;
	struct retention retention;
	struct commit_turns commit_turns;
	unsigned calls; /* that are not answered yet */

	/* Until the workers that the journal knows have come back, who asks for
	 * the set of workers waits, so that nobody takes a part of it for the
	 * whole. */
	struct {
		bool waiting;
		uint64_t known;      /* workers */
		struct timer expiry; /* for those that do not come */
		struct list calls;
		/* Commands and jobs wait for the workers' reports too, for as
		 * long as `expiry` runs. */
		struct list commands;
	} gathering;

	/* private: the end */
	uint64_t drain_until_ms;
	struct timer look;
	void (*ended)(void *owner);
	void *ended_owner;
};

/* When the journal says that we lead, with another `begun` than in the last
 * term (journal_numbers), of which epochs are made.  Strings and what `o`
 * points to must stay. */
struct term *term_begin(const struct term_options *o);

/* Has `handler` answer the call, with the term as its role. */
void term_answer(struct term *t, struct rpc_call *call, const void *req,
		 rpc_handler handler);

/* For each record that is applied while it serves or drains. */
void term_applied(struct term *t, const struct journal_record *record,
		  const struct namespace_result *res);

/* Gives what is under way `drain_ms` to end, then `ended` comes; with 0 the
 * term has ended before this returns, and `ended`, which may be NULL, comes
 * later. */
void term_end(struct term *t, uint64_t drain_ms, void (*ended)(void *owner),
	      void *owner);

/* Whether nothing is under way that has pointers to it: after its end, answers
 * of under-storage and of the journal are waited for. */
bool term_idle(const struct term *t);

/* It has ended and is idle. */
void term_free(struct term *t);
