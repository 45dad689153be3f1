/* A quorum of three masters on the simulated network, each with its own disk.
 * Masters are numbered from 0; master i has the raft id i + 1. */
#pragma once

#include "lib/test.h"

#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/state/state.h"

#define MASTERS     3
#define URI         "fake://bucket"
#define ELECT_MS    3000
#define CATCH_UP_MS 5000

extern const uint8_t key[32];

extern struct fixture {
	struct loop *loop;
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum q;
	uint64_t sequence;
} f;

int setup(void **state);
int teardown(void **state);

struct master *master(unsigned i);
/* Returns MASTERS if there is no leader. */
unsigned leader(void);
unsigned wait_for_leader(void);
void start(unsigned i);
/* Adds master i to the quorum, or removes it.  Returns the code. */
int change(unsigned i, bool there);
/* The number of voters according to master i. */
unsigned voters(unsigned i);

/* A journal request whose callback, on_done(), records the result. */
struct command {
	struct journal_req req;
	int calls, code;
};

void on_done(struct journal_req *req, const struct namespace_result *res);

/* Journals a mount on master i, or on the leader.  Returns the code. */
int mount_by(unsigned i, const char *path);
int mount_at(const char *path);
/* Journals enough mounts for the log to be truncated several times. */
void mount_many(void);

uint64_t digest(unsigned i);
/* Waits until master i has the leader's namespace. */
void wait_for_same(unsigned i);
