/*
 * Expires TTL policies within seconds of their deadline.
 *
 * The leader scans for expired TTLs, including those that expired before it was
 * elected.  It has the workers drop their cached data below the path, and
 * journals the expiry only when all live workers are done.  The next leader
 * therefore repeats an interrupted expiry.  An unreachable worker drops its
 * data when it returns (struct missed_ttl).  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/policy/rules.h"
#include "master/journal/journal.h"
#include "master/workers/drop.h"

struct expiry {
	struct loop *loop;
	struct journal *journal;
	struct workers *workers;

	struct timer scan;
	uint64_t not_before_ms; /* loop time; see expiry_postpone() */
	uint64_t began_ms;      /* loop time */
	uint64_t at;            /* cursor in the policies */
	bool busy;              /* an expiry is in progress */
	struct ruled_path ttl;
	uint64_t root;                 /* id of the entry at the TTL's path */
	uint64_t ruled_by[RULE_KINDS]; /* where that entry's policies are set */
	struct drop_below drop;
	struct journal_req req;
	bool stopped;
};

void expiry_init(struct expiry *e, struct loop *loop, struct journal *journal,
		 struct workers *workers);
/* Postpones expiry after a worker has registered or reported many files.  Its
 * block report may be incomplete, and unreported files would stay cached.  In a
 * large cluster that is always so, and no TTL waits for more than a minute. */
void expiry_postpone(struct expiry *e);
/* Starts no further expiry; one may still be in progress. */
void expiry_stop(struct expiry *e);
bool expiry_idle(const struct expiry *e);
