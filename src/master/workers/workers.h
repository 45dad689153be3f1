/*
 * The workers: who is there, what they hold, and how to reach them.
 *
 * Soft state, rebuilt when workers register and report; only their ids are in
 * the journal.  The epoch grows whenever the set of live workers or one of
 * their addresses changes; its upper part is where in the journal this master
 * began to lead, so that it grows over restarts and changes of the leader too,
 * whatever the clock says.
 *
 * What a worker has reported (reports.h) stays when it is lost, for a while;
 * when it is back it goes on from there.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "cluster/peer.h"
#include "cluster/worker_table.h"
#include "core/namespace/namespace.h"
#include "core/policy/placement.h"
#include "core/policy/tiers.h"
#include "master/workers/reports.h"
#include "rpc/method.h"
#include "runtime/loop/awake.h"
#include "runtime/loop/timeout.h"

#define WORKERS_EVICTED_PINS 8
#define WORKERS_HEARTBEAT_MS 1000
/* Noticed within 500 ms more. */
#define WORKERS_DEAD_MS timeout_scaled(9000)

struct workers_options {
	struct loop *loop;
	const struct awake_clock *clock; /* measures the workers' silence */
	const struct rpc_identity *identity;
	struct namespace *(*tree)(void *owner);
	uint64_t (*wall_ms)(void *owner);
	void *owner;
	void (*changed)(void *owner); /* the set has, or one has restarted; may
					 be NULL */
	const char *host; /* ours; a worker here is reached by its socket */
	struct reports *reports; /* which outlast this master's term */
};

/* A worker as it has told of itself, since this master began to lead. */
struct known_worker {
	uint32_t id;
	bool live;
	bool retired;   /* decommissioned: it gets no blocks */
	bool forgotten; /* see state/departures.h */
	bool removed;   /* by `admin removeWorker`: reports leave it out */
	bool reporting; /* it has not told all that it has since it registered
			 */
	char **addresses;
	size_t n_addresses;
	char *host, *zone;
	struct failure_domain domain;
	uint64_t node; /* see struct rpc_identity */
	uint64_t capacity, used;
	uint64_t restart_ms;              /* see WORKER_INFO */
	uint32_t pool;                    /* likewise */
	uint64_t draft_bytes, draft_free; /* see NUMBER_DRAFT_BYTES */
	uint64_t dirs_failed;             /* see NUMBER_DIRS_FAILED */
	char failed_dirs[160];            /* their paths, or "" */
	uint64_t withheld;                /* see NUMBER_WITHHELD */
	/* The entries that have the pins of its `evicted_pins`; or 0. */
	uint64_t evicted_pins[WORKERS_EVICTED_PINS];
	bool has_local_replicas; /* see NUMBER_LOCAL_REPLICAS */
	/* From its last heartbeat, in one allocation with their messages, which
	 * end with a NUL. */
	struct storage_fault *storage_faults;
	size_t n_storage_faults;
	struct throttled_mount throttled[STORAGE_FAULTS_MAX];
	size_t n_throttled;
	struct tier_info tiers[N_TIERS]; /* as it has said */
	unsigned n_tiers;
	uint64_t seen_ms;       /* loop's time */
	uint64_t seen_awake_ms; /* by workers_options.clock */
	uint64_t seen_wall_ms;  /* for reports */
	uint64_t heartbeats;    /* So many have come from it. */
	uint64_t life;          /* of the process that has registered last */
	uint64_t former_life;   /* of the process that it has replaced */
	uint64_t place, run;    /* see worker/identity.h */
	/* That process has claimed the id from a new place, and whether a
	 * restart was expected then. */
	bool moved, was_restarting;
	/* That process ends by `stop --persist`, and would not persist further
	 * commits (persist/flush.c). */
	bool fenced;
	/* That process is stopping, and wants its drafts on other workers. */
	bool evacuating;
	/* Its heartbeats arrive, but connecting to it keeps failing. */
	bool unreachable;
	/* Commits of its drafts that were submitted before that, and are not
	 * applied yet. */
	unsigned commits;
	/* To call it, by peer_rpc(): a connection that may be gone on the next
	 * turn. */
	struct peer peer;

	/* private */
	bool hands_over;       /* see NUMBER_HANDOVER */
	uint64_t weight;       /* see workers_weight() */
	struct list new_drops; /* in workers.with_new_drops */
	uint64_t *drops;       /* ids it shall drop */
	size_t n_drops, room, sent;
	struct rpc_pending pending;
	struct timer again;
	struct workers *w;
};

struct workers {
	struct workers_options o;
	struct peer_env env; /* of the workers' peers */
	uint64_t epoch;
	/* Grows when a worker has dropped files or updated their policies, and
	 * when files become stale.  See HEARTBEAT_REPLY. */
	uint64_t revocations;
	struct known_worker **at;
	size_t n;
	struct map by_id;          /* the same workers */
	struct worker_table table; /* the set as it is published */
	/* The live workers, followed by those that are restarting. */
	struct placement_worker *live;
	unsigned n_live, n_restarting;
	struct list with_new_drops;
	unsigned drop_calls; /* since the last check */
	struct timer check;
	struct timer orphans; /* continues workers_drop_stale() */
	bool newcomers;       /* have registered since the last check */
};

void workers_init(struct workers *w, const struct workers_options *o);
/* Notes that the worker is alive now. */
void workers_seen(struct known_worker *k);
/* Ends calls under way; their callbacks come on the next turns, then: */
void workers_stop(struct workers *w);
void workers_close(struct workers *w);

/* This master leads from now on, see journal_numbers.begun: call it before the
 * others. */
void workers_lead(struct workers *w, uint64_t begun);

/* Whether the epoch is one of an earlier leader. */
bool workers_is_earlier_term(const struct workers *w, uint64_t epoch);
/* Continues from the whole set of the previous leader.  It lists workers as
 * live that have not registered yet, so the table must not be published until
 * workers_give_up_missing() has taken those out. */
void workers_inherit(struct workers *w, const struct workers_reply *set);
void workers_give_up_missing(struct workers *w);

/* Decides whether a process with the uuid of `k` is that worker.  Returns 0 if
 * so, -EEXIST if it is a clone, and -EINPROGRESS if that is not known yet. */
int workers_identify(const struct known_worker *k,
		     const struct register_worker_request *req);
/* Takes the id back from a process that has turned out to be a clone. */
void workers_disown(struct known_worker *k);
/* `id` is what the journal gave it.  The number of the last report that needs
 * not be sent again, for the reply. */
uint64_t workers_register(struct workers *w, uint32_t id,
			  const struct register_worker_request *req);
void workers_heartbeat(struct workers *w, const struct heartbeat_request *req,
		       struct heartbeat_reply *reply);

/* Takes a worker out of the set, because its credential was revoked. */
void workers_expel(struct workers *w, uint32_t id);

/* The journal says that a worker was decommissioned, or is back. */
void workers_retire(struct workers *w, uint32_t id, bool retired);

/*
 * Call before submitting any commit of a draft to the journal.  Counts the
 * commit as in flight on the draft's workers, so that `stop --persist` waits
 * for it.  Returns false if all of them are fenced: none would persist the
 * draft, so the commit must not be submitted.
 *
 * Once the journal has a result, pass *counted to workers_end_commit().
 */
bool workers_begin_commit(struct workers *w, const struct staged *staged,
			  unsigned *counted) MUST_CHECK;
void workers_end_commit(struct workers *w, const struct staged *staged,
			unsigned counted);

/* NULL: none of this id. */
struct known_worker *workers_get(const struct workers *w, uint32_t id);
/* Whether only other workers can use the storage of the mount. */
bool workers_is_cut_off(const struct known_worker *k, uint32_t mount);
/* For placement: about its capacity, or 0 if it gets no blocks. */
uint64_t workers_weight(const struct known_worker *k);
/* The live ones. */
struct worker_set workers_set(const struct workers *w);
/* The live workers and those that are restarting: the set that gives blocks
 * their lasting homes. */
struct worker_set workers_homes(const struct workers *w);
/* Whether the worker has stopped, but is still expected back.  Its cached files
 * need no new replicas meanwhile. */
bool workers_is_restarting(const struct workers *w, uint32_t id);
/* Live holders of a file. */
unsigned workers_holders(const struct workers *w, uint64_t file, uint32_t *out,
			 unsigned max);
/* How much of the file they have. */
enum cached_share workers_cached(const struct workers *w, uint64_t file,
				 const uint32_t *holders, unsigned n);

/* The live workers that have bytes of a file, those with its draft first, and
 * how much of it they have. */
unsigned workers_having(const struct workers *w, const struct inode_view *v,
			uint32_t *out, unsigned max, uint32_t *cached);

/* Checks the orphans in the block reports, and has their holders drop those
 * that no longer exist. */
void workers_drop_stale(struct workers *w);

/* Whether each live worker has told all that it has. */
bool workers_have_reported(const struct workers *w);
