/*
 * A quorum of simulated masters for tests.  They replicate one journal, and
 * each is a simulated process with its own disk.  Member `i` listens on
 * sim_address(i + 1).
 */
#pragma once

#include "lib/sim_master.h"

#define SIM_QUORUM_MAX 5

struct sim_quorum {
	struct loop *loop; /* any loop on the simulated clock */
	struct sim_net *net;
	unsigned n;
	struct sim_master at[SIM_QUORUM_MAX];
};

/* Starts `n` masters, and returns when all of them are voters. */
void sim_quorum_init(struct sim_quorum *q, unsigned n, struct loop *loop,
		     struct sim_net *net, const uint8_t key[32]);
/* Stops the running masters and frees all of them. */
void sim_quorum_close(struct sim_quorum *q);

/* Restarts master `i` after a crash. */
void sim_quorum_start(struct sim_quorum *q, unsigned i);
/* Adds member `i` if `there`, else removes it.  Returns the result code. */
int sim_quorum_change(struct sim_quorum *q, unsigned i, bool there);

/* Returns the leader's index, or q->n if there is none.  Asserts that there is
 * at most one. */
unsigned sim_quorum_leader(const struct sim_quorum *q);
/* Runs the clock until there is a leader, and returns its index. */
unsigned sim_quorum_elect(struct sim_quorum *q);
/* Returns the number of voters according to master `by`. */
unsigned sim_quorum_voters(const struct sim_quorum *q, unsigned by);
