/*
 * The definition of cluster health: a function from facts to a verdict and its
 * reasons.  Commands, metrics and the web UI all show its result.
 *
 * The leader collects the facts (master/health/monitor.h).  If there is no
 * leader, a client collects what it can (show/health.h).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A master that has been silent for this long is unreachable. */
#define HEALTH_SILENT_MS 2000
/* A master that has lacked an entry for this long is behind. */
#define HEALTH_LAG_MS 5000
/* A reason names at most this many objects, and counts the others. */
#define HEALTH_NAMED 5

enum health_verdict {
	HEALTH_HEALTHY,
	HEALTH_DEGRADED, /* the cluster serves, but needs an operator */
	HEALTH_DOWN,     /* it cannot serve */
	HEALTH_VERDICTS
};

/* In the order in which reasons are listed. */
enum health_fault {
	FAULT_NO_LEADER,
	FAULT_NO_WORKER,
	FAULT_MASTER_UNREACHABLE,
	FAULT_MASTER_DIVERGED,
	FAULT_MASTER_BEHIND,
	FAULT_MASTER_JOINING,
	FAULT_LEADER_UNFIT,
	FAULT_JOURNAL_FULL,
	FAULT_CHECKPOINTS_FAILING,
	FAULT_NAMESPACE_FULL,
	FAULT_CREDENTIAL_EXPIRED,
	FAULT_WORKER_LOST,
	FAULT_WORKER_UNREACHABLE,
	FAULT_CACHE_DIR_FAILED,
	FAULT_WORKER_CUT_OFF,
	FAULT_PIN_EVICTED,
	FAULT_FILES_LOST,
	FAULT_PERSIST_STALLED,
	FAULT_STORAGE_THROTTLED,
	FAULT_STORAGE_FAILING,
	HEALTH_FAULTS
};

/* In the facts, an unknown string is "". */

struct health_master {
	uint64_t id;
	const char *address;
	bool leads, votes;
	bool diverged;      /* its namespace differs from the majority's */
	uint64_t silent_ms; /* since its last message; UINT64_MAX: never */
	uint64_t lag_ms;    /* since it was last known to keep up */
};

struct health_worker {
	uint32_t id;
	const char *host, *address;
	bool live, decommissioned, forgotten;
	bool unreachable; /* it sends heartbeats, but takes no connection */
	bool no_capacity; /* all of its cache directories are out of service */
	bool dir_failed;  /* a cache directory is full or out of service */
	const char *failed_dirs; /* their paths; may be NULL or empty */
	/* A mount whose storage only other workers can use, or NULL. */
	const char *cut_off_from, *cut_off_cause;
};

struct health_mount {
	const char *path;
	bool persist_stalled, storage_failing;
	const char *cause;     /* of storage_failing; may be NULL */
	uint64_t throttled_ms; /* so far; 0: its storage is not throttling */
};

/* The origin of the facts. */
enum health_source {
	HEALTH_FROM_LEADER,
	HEALTH_FROM_FOLLOWER, /* only `masters` is known */
	HEALTH_FROM_NOBODY,   /* no master answers */
};

struct health_facts {
	enum health_source source;
	const char *error; /* why the leader did not answer; may be NULL */
	const struct health_master *masters;
	size_t n_masters;
	unsigned timeout_scale; /* for their silence and lag; 0: 1 */
	/* Why the leader should hand over, and does not; or NULL. */
	const char *leader_unfit;
	const struct health_worker *workers;
	size_t n_workers;
	const struct health_mount
		*mounts; /* those without a fault may be absent */
	size_t n_mounts;
	bool journal_full, checkpoints_failing; /* on the leader */
	bool namespace_full;  /* listings are refused at the memory limit */
	bool persist_stalled; /* on any mount */
	uint64_t lost_files;
	/* The paths of the pins whose files were evicted for writes. */
	const char *const *evicted_pins;
	size_t n_evicted_pins;
	const char *const *expired; /* a sentence for each credential */
	size_t n_expired;
};

/* One reason per kind of fault, so the size does not depend on the cluster. */
struct health_result {
	enum health_verdict verdict;
	struct health_finding {
		uint64_t count; /* affected objects; 0: this fault is absent */
		char text[1024];
		const char *fix; /* constant */
	} faults[HEALTH_FAULTS];
};

/* Takes time linear in the number of objects. */
void health_assess(const struct health_facts *facts, struct health_result *out);

/* A decommissioned worker that is not live has been removed, and is not lost.
 */
bool health_worker_is_lost(const struct health_worker *worker);

const char *health_verdict_name(enum health_verdict verdict);
const char *health_fault_name(enum health_fault fault);
