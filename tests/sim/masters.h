/*
 * A deterministic simulation of a quorum: three or five masters and their
 * clients run in one thread, with a simulated network, disks and clock.  The
 * seed determines everything that happens.
 *
 * It checks that each term has one leader, that the same commands produce the
 * same namespace, that each command is applied once, and that the replies are
 * linearizable (lib/history.h).  A violation ends the process through fail().
 */
#pragma once

#include "client/operations.h"
#include "lib/history.h"
#include "lib/sim_master.h"
#include "lib/sim_net.h"
#include "sim/random.h"

#define SLOTS     5 /* machines for masters */
#define N_WRITERS 5

struct masters_sim;

/* mount_client.c: a client that mounts, updates, unmounts and lists, and
 * records the replies. */

struct mount_client {
	struct masters_sim *sim;
	unsigned number; /* from 1 */
	struct loop *loop;
	struct client *client;
	struct timer timer;
	bool stopping, idle;
	uint64_t began_ms, done;

	/* the operation */
	struct cluster_call call;
	struct history_op op;
	unsigned key; /* the path that it uses */
};

void mount_client_start(struct mount_client *w);
void mount_client_go(
	struct mount_client *w); /* until `stopping`; then it is idle */
void mount_client_close(struct mount_client *w);
/* Fails if an operation has been in progress for too long. */
void mount_client_check(const struct mount_client *w);
/* Fails unless the recorded history is linearizable. */
void records_check(struct masters_sim *sim);

/* membership.c: a client that changes the quorum, one change at a time. */

enum changer_what { CHANGE_NOTHING, CHANGE_ADD, CHANGE_REMOVE, HAND_OVER };

struct changer {
	struct masters_sim *sim;
	struct loop *loop;
	struct client *client;
	struct cluster_call call;
	struct timer timer;
	enum changer_what what; /* the change in progress */
	unsigned slot;
	char id[17]; /* of its master, in hexadecimal */
	uint64_t began_ms;
	unsigned done;
};

void changer_start(struct changer *c);
/* Does nothing while another change is in progress. */
void changer_begin(struct changer *c, enum changer_what what, unsigned slot);
void changer_close(struct changer *c);

/* masters.c */

/* A machine for a master. */
struct slot {
	struct sim_master master;
	unsigned place; /* its address is sim_address(place) */
	bool added;     /* it has been added to the quorum */
	bool retired;   /* removed; to be replaced with an empty disk */
	bool paused;    /* as by SIGSTOP */
	unsigned life;  /* how often its disk was replaced */
	uint64_t up_ms; /* when a crashed master restarts */
};

struct masters_sim {
	uint64_t seed;
	unsigned n; /* the intended number of masters */
	struct sim_net *net;
	struct loop *near; /* of no process; provides the clock */
	uint8_t key[32];
	struct fake_ufs *storage[2];
	struct slot slots[SLOTS];
	struct mount_client writers[N_WRITERS];
	struct changer changer;
	uint64_t checkpoint_bytes;
	bool calm; /* no more faults are injected */
	unsigned crashes;
};

/* Runs a seed from beginning to end. */
void masters_run(uint64_t seed);
/* Makes the disks faulty, to test that the simulation detects it. */
void masters_disks_lie(enum sim_disk_lie lie);
/* Creates a client that is configured with all addresses. */
struct client *masters_client(struct masters_sim *sim, struct loop *l,
			      uint64_t wait_ms);
void masters_client_close(struct masters_sim *sim, struct loop *l,
			  struct client *c);
/* The slot of the leader with the newest term, or SLOTS if there is none. */
unsigned masters_leader(const struct masters_sim *sim);
/* Stops or crashes a master.  It restarts after a random delay. */
void slot_crash(struct masters_sim *sim, unsigned i, bool in_order);
/* Crashes the masters of two slots, and exchanges their addresses.  Slots
 * beyond `n` are unused. */
void slots_swap_addresses(struct masters_sim *sim, unsigned a, unsigned b);
void slot_pause(struct masters_sim *sim, unsigned i, bool paused);

/* masters_faults.c */

/* May inject a random fault.  Called periodically. */
void masters_faults(struct masters_sim *sim);
/* Pauses the leader and two clients for `ms`, as if their host were frozen.
 * They resume cut off from the other masters, so only the leader's lease
 * prevents stale replies.  All masters must be running. */
void masters_freeze_leader(struct masters_sim *sim, uint64_t ms);
/* Ends all faults. */
void masters_repair(struct masters_sim *sim);

/* invariants.c: checks every raft message and every applied command. */

/* Sets how many raft messages per million are dropped. */
void raft_drop_messages(unsigned per_million);
void invariants_describe(void);
