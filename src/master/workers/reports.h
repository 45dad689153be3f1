/*
 * What the workers have said that they hold.
 *
 * Every master hears it, not only the one that leads: so the next one that does
 * knows who has what, and is told the difference.  Soft, in no checkpoint.
 *
 * Reports are increments with a number.  They do not come by the journal, so a
 * file in them may not be in the tree yet, or no more.  Such files are doubts,
 * until the master that leads has them dropped, or finds them.  Master's loop.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "master/workers/holders.h"
#include "wire/messages.h"

/* A worker that has reported. */
struct reporter {
	uint32_t worker;
	uint64_t life, heard; /* its run, and the number of its last report */
	uint64_t seen_ms;     /* loop's time */
};

/* A TTL has ended while a worker was away, who still has what lies below it. */
struct missed_ttl {
	uint32_t worker;
	uint64_t root;
	uint64_t back_ms; /* when it reported again; 0: it has not */
};

struct reports {
	struct holders holders;
	struct reporter *at;
	size_t n;
	uint64_t *doubts; /* files */
	size_t n_doubts, room;
	size_t n_put_off; /* the first of them: their holders must register */
	struct missed_ttl *missed;
	size_t n_missed;
};

void reports_init(struct reports *r);
void reports_close(struct reports *r);

/* The number of the last report of a worker's run; 0: it is to report all, and
 * what another run of it has said is void. */
uint64_t reports_heard(struct reports *r, uint32_t worker, uint64_t life);
/* False: one before it is missing, and the worker is to report all. */
bool reports_take(struct reports *r, const struct namespace *ns,
		  const struct holds_request *req, uint64_t now_ms);
/* These versions are no more. */
void reports_stale(struct reports *r, const struct namespace *ns,
		   const uint64_t *files, size_t n);

/* The TTL of an inode has ended: it is noted for each worker that is silent. */
void reports_ttl_ended(struct reports *r, uint64_t root, uint64_t now_ms);
/* The same for a worker of which the leader knows that it is away. */
void reports_ttl_missed(struct reports *r, struct missed_ttl missed);

/* The worker still has these, which it was to drop. */
void reports_not_dropped(struct reports *r, const struct namespace *ns,
			 uint32_t worker, const uint64_t *files, size_t n);

/* Forgets what a worker has said. */
void reports_forget(struct reports *r, uint32_t worker);
/* The same for one who has said nothing for an hour.  Each call also frees a
 * slice of what was forgotten. */
void reports_expire(struct reports *r, uint64_t now_ms);
/* Forgets all. */
void reports_clear(struct reports *r);
