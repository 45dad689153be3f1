/*
 * Ends TTLs, within seconds of their time.
 *
 * Whoever leads looks for those that are over, also since before it led: the
 * workers drop what they have below the path, and when all of them have, the
 * journal is told that the TTL is gone.  So one that is interrupted is done
 * again by the next leader.  A worker that is away drops its part when it is
 * back (struct missed_ttl).  Master's loop.
 */
#pragma once

#include "core/namespace/rules.h"
#include "master/journal/journal.h"
#include "master/workers/drop.h"

struct expiry {
	struct loop *loop;
	struct journal *journal;
	struct workers *workers;

	struct timer look;
	uint64_t not_before_ms; /* loop's time: workers tell what they have */
	uint64_t at;            /* the place among the rules */
	bool busy;              /* with `ttl` */
	struct ruled_path ttl;
	uint64_t root;                 /* what has its path */
	uint64_t ruled_by[RULE_KINDS]; /* that */
	struct drop_below drop;
	struct journal_req req;
	bool stopped;
};

void expiry_init(struct expiry *e, struct loop *loop, struct journal *journal,
		 struct workers *workers);
/* A worker has registered, or told of many files: what it has may not be known
 * yet, and would stay. */
void expiry_wait(struct expiry *e);
/* Begins none any more; one may be under way. */
void expiry_stop(struct expiry *e);
bool expiry_idle(const struct expiry *e);
