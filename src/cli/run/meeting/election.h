/*
 * Chooses which cluster of earlier runs a job continues, and so its master.  A
 * cache is valid only together with the journal of its cluster.  No I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A state directory that a node could use. */
struct election_offer {
	unsigned node;
	uint64_t cluster;
	uint64_t run; /* the number of the cluster's last run that used it */
	uint64_t ended_ms; /* when that run ended; only a journal knows it */
	bool has_journal;
	bool unpersisted; /* that run may have left writes behind */
};

/*
 * Returns the offer of the master, or NULL to start a new cluster.  The offers
 * are ordered by node.
 *
 * A cluster with unpersisted writes wins if the job is `writable`, and is
 * otherwise left alone.  The latest writes go first, because persisting older
 * ones would make them stale.  Among the other clusters, the one with the most
 * nodes wins, and then the latest.
 */
const struct election_offer *election_choose(
	const struct election_offer *offers, size_t n, bool writable);
