/*
 * Finds out whether a client has a file version open, by polling only the
 * workers that can know (wire/retention.h).
 *
 * A client reports an open version to the workers that serve its blocks in the
 * client's view of the cluster, which may be out of date.  So the leader cannot
 * compute all of them.  It polls:
 *
 * - the home worker of the first block;
 * - the workers that cached part of the version when it was replaced;
 * - the workers that have announced a reader (worker/fetch/announcer.h), which
 *   all others do;
 * - the *unsettled* workers, whose announcements may be incomplete.  They have
 *   just joined the set or changed their weight, have missed heartbeats, or run
 *   an older release.  For a new leader, all workers have just joined.
 *
 * The home worker is chosen among the settled workers.  So the home from before
 * a recent change of the set is polled too.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/workers/workers.h"

/* A set of worker ids. */
struct worker_ids {
	uint32_t *at;
	unsigned n, capacity;
};

/* One version that is polled from time to time.  The caller owns the struct. */
struct reader_poll {
	/* The result of the last poll. */
	bool open;            /* A worker knows of a reader. */
	uint64_t reported_ms; /* the time of the latest report; 0: none */
	bool failed;          /* A worker has not replied, or there is none. */
	/* It is the home worker, to which every reader reports; or that has
	 * just lost the reports.  Implies `failed`. */
	bool blind;

	/* private */
	uint64_t id;
	uint32_t home;
	struct worker_ids concerned; /* its holders, and past informants */
	bool concerns_all;           /* It had too many holders to list. */
	unsigned unanswered;
};

struct readers {
	/* private */
	struct workers *workers;
	void (*polled)(struct readers *r, struct reader_poll *p);
	struct map polled_workers; /* struct polled_worker, by id */
	struct map polls;          /* those in progress, by version */
	size_t questions;          /* unanswered pairs of version and worker */
	unsigned calls;

	/* The live workers, divided as of `divided_ms`; 0: out of date. */
	struct placement_worker *settled;
	unsigned n_settled;
	struct worker_ids unsettled;
	/* All live workers, and those that have just left. */
	struct placement_worker *homes;
	unsigned n_homes;
	uint64_t divided_ms;

	struct map announced; /* struct announcement, by version */
	struct list expiry;   /* the same, oldest first */
	bool stopped;
};

/* `polled` is called when a poll has its result.  That may be before
 * readers_poll() returns. */
void readers_init(struct readers *r, struct workers *workers,
		  void (*polled)(struct readers *r, struct reader_poll *p));
/* Abandons all polls.  Calls in flight end with workers_stop(). */
void readers_stop(struct readers *r);
bool readers_idle(const struct readers *r);
void readers_close(struct readers *r);

/* Call when a worker has registered, left or changed its weight. */
void readers_workers_changed(struct readers *r);
/* Takes the call `announce_readers`. */
void readers_announced(struct readers *r,
		       const struct announce_readers_request *req);

/* Call while the version's holders are still known, that is, before
 * workers_drop_stale(). */
void reader_poll_init(struct reader_poll *p, const struct readers *r,
		      uint64_t id);
/* Not while the poll is in progress, unless readers_stop() was called. */
void reader_poll_close(struct reader_poll *p);
/* Whether further polls should wait until some have ended. */
bool readers_are_busy(const struct readers *r);
void readers_poll(struct readers *r, struct reader_poll *p);
