/*
 * A term: the period in which this master is the leader, and all state that
 * exists only during it.
 *
 * The term owns the modules that only a leader runs, such as metadata loading,
 * the worker registry and the jobs.  The journal and the RPC server outlive it.
 * Everything else is discarded with the term, because another master may lead
 * before the next one: workers register and report again, and jobs continue
 * from their notes.  Runs on the master's loop.
 */
#pragma once

#include "master/jobs/jobs.h"
#include "master/leases/commit_turns.h"
#include "master/leases/locks.h"
#include "master/leases/page_demand.h"
#include "master/leases/sessions.h"
#include "master/memory/forgetter.h"
#include "master/metadata/loader.h"
#include "master/metadata/mounts.h"
#include "master/metadata/sync.h"
#include "master/objects/objects.h"
#include "master/persist/persister.h"
#include "master/policy/expiry.h"
#include "master/policy/partial_pins.h"
#include "master/retention/inode_reclaimer.h"
#include "master/retention/retention.h"
#include "master/state/departures.h"
#include "master/state/worker_wait.h"
#include "master/workers/gateways.h"
#include "master/workers/mount_sums.h"
#include "master/workers/policy_updates.h"
#include "master/workers/preloader.h"
#include "master/workers/replicator.h"
#include "master/workers/upload_progress.h"
#include "master/workers/workers.h"
#include "rpc/server.h"

struct term_options {
	struct loop *loop;
	struct journal *journal;
	const struct storage_env *storage;
	const struct rpc_identity *identity; /* with the cluster's id */
	const char *host;                    /* this machine's name */
	struct reports *reports;             /* of the workers */
	struct change_log *changes;          /* of the namespace */
	struct resume_notes *notes;          /* of the jobs */
	struct leftovers *leftovers;         /* or NULL */
	struct leftovers *backups;           /* as in struct master_options */
	const struct command_times *times;
	uint64_t member;            /* this master */
	bool syncs_new_mounts;      /* see struct master_options */
	unsigned most_workers;      /* that will register; 0 if unknown */
	uint64_t forget_workers_ms; /* see departures.h; 0: never */
	const char *answers_file;   /* see objects/answers.h; or NULL */
	uint64_t negative_ttl_ms;
	uint64_t memory_limit;   /* of the namespace, in bytes; 0: none */
	uint64_t memory_ceiling; /* see memory_limit_init() */
	unsigned durable;        /* replicas of unpersisted data; 0 means 1 */
	uint64_t (*wall_ms)(void *owner);
	void *owner;
};

enum term_state {
	TERM_SERVES, /* serving calls */
	TERM_DRAINS, /* letting work in flight finish */
	TERM_ENDED,  /* late callbacks only free their requests */
};

struct term {
	struct term_options o;
	enum term_state state;
	struct list link; /* for the owner's use */

	struct mounts mounts;
	uint64_t mount_changes;  /* changes with each mount and unmount */
	struct list mount_turns; /* queued mount table changes */
	struct loader loader;
	struct objects objects;
	struct syncer syncer;
	struct sessions sessions;
	struct page_demand page_demand;
	struct lock_keeper locks;
	struct workers workers;
	struct gateways gateways;
	struct policy_updater policy_updater;
	struct mount_sums mount_sums;
	struct upload_progress upload_progress;
	struct expiry expiry;
	struct pin_estimate pin_estimate;
	struct partial_pins partial_pins;
	struct duplicates duplicates;
	struct load_dispatcher dispatcher;
	struct jobs jobs;
	struct preloader preloader;
	struct reclaimer reclaimer;
	struct forgetter forgetter;
	struct replicator replicator;
	struct persister persister;
	struct retention retention;
	struct commit_turns commit_turns;
	struct worker_wait worker_wait;
	struct departures departures;
	unsigned calls; /* not yet answered */
	/* By the loop's clock.  An earlier leader may have activated a cluster
	 * key just before this term began. */
	uint64_t began_ms, key_activated_ms;

	/* private: shutdown */
	uint64_t drain_until_ms;
	struct timer poll;
	void (*ended)(void *owner);
	void *ended_owner;
};

/* Call when the journal reports that this master is the leader.  The journal's
 * `begun` (journal_numbers()) must differ from that of the previous term,
 * because worker set epochs are derived from it.  Everything that `o` points to
 * must outlive the term. */
struct term *term_begin(const struct term_options *o);

/* Runs `handler` with the term as its role, and counts the call until it is
 * answered. */
void term_answer(struct term *t, struct rpc_call *call, const void *req,
		 rpc_handler handler);

/* False while the leftovers of an earlier run are persisted.  They are compared
 * with the names and versions that it knew, which a listing would replace. */
bool term_may_list_unasked(const struct term *t);

/* Call for each record that is applied while the term serves or drains. */
void term_applied(struct term *t, const struct journal_record *record,
		  const struct namespace_result *res);

/* Gives work in flight up to `drain_ms` to finish, then calls `ended`, which
 * may be NULL.  With 0, the term has ended when this returns, but `ended` is
 * still called later. */
void term_end(struct term *t, uint64_t drain_ms, void (*ended)(void *owner),
	      void *owner);

/* Whether the term has ended and no request that points to it is in flight.
 * Storage and journal requests can outlast the end. */
bool term_idle(const struct term *t);

/* Requires term_idle(). */
void term_free(struct term *t);
