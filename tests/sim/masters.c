/*
 * Runs one seed of the quorum simulation (masters.h): starts masters and
 * clients, restarts crashed masters, and finally checks that all masters
 * converge.
 */

#include "sim/masters.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "master/journal/journal_state.h"
#include "master/state/state.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define STEPS     300
#define STEP_MS   100
#define AGREE_MS  60000 /* to converge after the last fault */
#define DOWN_MS   3000  /* the longest downtime after a crash */
#define ID_STEP   100   /* added to a slot's id for each new disk */
#define SETTLE_MS 1000
#define FROZEN_MS 2500 /* enough for an election and for some changes */

/* ---- clients ---- */

struct client *masters_client(struct masters_sim *sim, struct loop *l,
			      uint64_t wait_ms)
{
	const char *masters[SLOTS + 1] = { NULL };
	const struct client_options o = {
		.masters = masters,
		.identity = { .role = RPC_CLIENT, .key = sim->key },
		.wait_ms = wait_ms,
		.host = "host",
	};
	unsigned i;

	for (i = 0; i < SLOTS; i++)
		masters[i] = sim_address(i + 1);
	sim_net_join(sim->net, l);
	return client_new(l, &o);
}

void masters_client_close(struct masters_sim *sim, struct loop *l,
			  struct client *c)
{
	client_close(c);
	sim_run(sim->near, 10);
	sim_net_leave(sim->net, l);
	sim_free(l);
}

/* ---- masters ---- */

static enum sim_disk_lie lie;

void masters_disks_lie(enum sim_disk_lie what)
{
	lie = what;
}

static void slot_start(struct masters_sim *sim, unsigned i)
{
	static const char *const seeds[SLOTS + 1] = { "master1:1", "master2:1",
						      "master3:1", "master4:1",
						      "master5:1" };
	struct slot *slot = &sim->slots[i];
	struct sim_master *m = &slot->master;

	m->net = sim->net;
	m->near = sim->near;
	m->key = sim->key;
	m->member = i + 1;
	m->place = slot->place;
	m->seeds = seeds;
	m->id = i + 1 + (raft_id)slot->life * ID_STEP;
	m->joins = i > 0 || slot->life > 0;
	m->checkpoint_bytes = sim->checkpoint_bytes;
	if (sim->seed % 5 ==
	    4) /* The scales differ, and change at a restart. */
		m->timeout_scale = 1 + (i + m->starts) % 3;
	sim_disk_lies(m->disk, lie);
	sim_master_start(m);
}

void slot_pause(struct masters_sim *sim, unsigned i, bool paused)
{
	struct slot *slot = &sim->slots[i];

	if (!slot->master.loop || slot->paused == paused)
		return;
	slot->paused = paused;
	if (paused)
		sim_stop(slot->master.loop);
	else
		sim_continue(slot->master.loop);
}

void slot_crash(struct masters_sim *sim, unsigned i, bool in_order)
{
	struct slot *slot = &sim->slots[i];

	if (!slot->master.loop)
		return;
	if (slot->paused) {
		slot_pause(sim, i, false);
		sim_run(sim->near, 1); /* let its clock catch up */
	}
	slot->master.torn = (unsigned)random_below(3);
	if (in_order && !slot->master.broken)
		sim_master_stop(&slot->master);
	else
		sim_master_crash(&slot->master);
	slot->up_ms = loop_now_ms(sim->near) +
		      (sim->calm ? 0 : random_below(DOWN_MS));
	sim->crashes++;
}

void slots_swap_addresses(struct masters_sim *sim, unsigned a, unsigned b)
{
	const unsigned place = sim->slots[a].place;

	slot_crash(sim, a, false);
	slot_crash(sim, b, false);
	sim->slots[a].place = sim->slots[b].place;
	sim->slots[b].place = place;
}

static struct journal *journal_of(const struct masters_sim *sim, unsigned i)
{
	const struct slot *slot = &sim->slots[i];

	return slot->master.loop ? slot->master.master->journal : NULL;
}

unsigned masters_leader(const struct masters_sim *sim)
{
	unsigned i, found = SLOTS;
	struct journal *j;

	for (i = 0; i < SLOTS; i++) {
		j = journal_of(sim, i);
		if (j && raft_state(&j->raft) == RAFT_LEADER &&
		    (found == SLOTS ||
		     journal_term(j) > journal_term(journal_of(sim, found))))
			found = i;
	}
	return found;
}

/* A master that is down is replaced if a new one joins at its last address. */
static bool slot_was_replaced(const struct masters_sim *sim, unsigned i)
{
	const unsigned leader = masters_leader(sim);
	struct journal_member m;
	unsigned at;

	if (leader == SLOTS || sim->changer.what != CHANGE_NOTHING)
		return false;
	for (at = 0; journal_member(journal_of(sim, leader), at, &m); at++)
		if (m.id == sim->slots[i].master.id)
			return false;
	return true;
}

/* Acts as the operator: restarts crashed masters, replaces removed ones, and
 * adds new ones to the quorum. */
static void act_as_operator(struct masters_sim *sim)
{
	struct slot *slot;
	unsigned i;

	for (i = 0; i < sim->n; i++) {
		slot = &sim->slots[i];
		if (slot->retired) {
			slot_crash(sim, i, false);
			sim_disk_free(slot->master.disk);
			slot->master.disk = sim_disk_new();
			slot->life++;
			slot->retired = slot->added = false;
		}
		if (slot->master.loop && slot->master.broken)
			slot_crash(sim, i, false);
		if (!slot->master.loop && loop_now_ms(sim->near) >= slot->up_ms)
			slot_start(sim, i);
		if (slot_was_replaced(sim, i))
			slot->added = false;
		if (!slot->added && slot->master.loop &&
		    sim->changer.what == CHANGE_NOTHING) {
			slot->added = true;
			changer_begin(&sim->changer, CHANGE_ADD, i);
		}
	}
}

/* ---- convergence ---- */

static unsigned voters(struct journal *j)
{
	struct journal_member m;
	unsigned i, n = 0;

	for (i = 0; journal_member(j, i, &m); i++)
		n += m.votes;
	return n;
}

/* Returns why the masters have not converged, or NULL if they have. */
static const char *disagreement(const struct masters_sim *sim)
{
	const unsigned leader = masters_leader(sim);
	struct journal *j, *first;
	unsigned i;

	if (leader == SLOTS)
		return "there is no leader";
	first = journal_of(sim, leader);
	if (sim->changer.what != CHANGE_NOTHING)
		return "a change of members is under way";
	for (i = 0; i < sim->n; i++) {
		j = journal_of(sim, i);
		if (!j || !sim->slots[i].added)
			return "a master is missing";
		if (!sim->slots[i].master.ready)
			return "a master is not ready";
		if (voters(j) != sim->n)
			return "a master does not vote";
		if ((i == leader) !=
		    (sim->slots[i].master.master->term != NULL))
			return "the leader is not serving, or a follower is";
		if (raft_last_applied(&j->raft) !=
		    raft_last_applied(&first->raft))
			return "a master lags behind";
		if (namespace_digest(j->ns) != namespace_digest(first->ns))
			return "the namespaces differ";
	}
	return NULL;
}

static bool all_idle(const struct masters_sim *sim)
{
	unsigned i;

	for (i = 0; i < N_WRITERS; i++)
		if (!sim->writers[i].idle)
			return false;
	return true;
}

static void step(struct masters_sim *sim, uint64_t ms)
{
	unsigned i;

	sim_run(sim->near, ms);
	act_as_operator(sim);
	for (i = 0; i < N_WRITERS; i++)
		mount_client_check(&sim->writers[i]);
}

/* Stops the clients, and waits until all masters have the same namespace. */
static void agree(struct masters_sim *sim)
{
	const uint64_t until_ms = loop_now_ms(sim->near) + AGREE_MS;
	const char *why;
	unsigned i;

	masters_repair(sim);
	sim->calm = true;
	step(sim, SETTLE_MS);
	for (i = 0; i < N_WRITERS; i++)
		sim->writers[i].stopping = true;
	for (;;) {
		why = all_idle(sim) ? disagreement(sim)
				    : "a client is not done";
		if (!why)
			break;
		if (loop_now_ms(sim->near) > until_ms)
			fail("no agreement: %s", why);
		step(sim, STEP_MS);
	}
}

static void start_clients(struct masters_sim *sim)
{
	for (unsigned i = 0; i < N_WRITERS; i++)
		mount_client_go(&sim->writers[i]);
}

/* Under random faults, the quorum is seldom whole for long enough to replace a
 * leader behind its back.  So each seed ends with that. */
static void depose_leader(struct masters_sim *sim)
{
	start_clients(sim);
	step(sim, STEP_MS);
	masters_freeze_leader(sim, FROZEN_MS);
	step(sim, SETTLE_MS);
	agree(sim);
}

/* ---- from beginning to end ---- */

static void start(struct masters_sim *sim)
{
	unsigned i;

	sim->near = sim_new();
	sim->net = sim_net_new(sim->seed);
	memset(sim->key, 7, sizeof(sim->key));
	sim->storage[0] = fake_ufs_new("fake://a", 1);
	sim->storage[1] = fake_ufs_new("fake://b", 2);
	for (i = 0; i < sim->n; i++)
		sim_master_init(&sim->slots[i].master);
	for (i = 0; i < SLOTS; i++)
		sim->slots[i].place = i + 1;
	sim->slots[0].added = true;
	sim->changer.sim = sim;
	changer_start(&sim->changer);
	for (i = 0; i < N_WRITERS; i++) {
		sim->writers[i].sim = sim;
		sim->writers[i].number = i + 1;
		mount_client_start(&sim->writers[i]);
	}
}

static void stop(struct masters_sim *sim)
{
	unsigned i;

	for (i = 0; i < N_WRITERS; i++)
		mount_client_close(&sim->writers[i]);
	changer_close(&sim->changer);
	for (i = 0; i < sim->n; i++) {
		sim_master_stop(&sim->slots[i].master);
		sim_master_close(&sim->slots[i].master);
	}
	fake_ufs_free(sim->storage[0]);
	fake_ufs_free(sim->storage[1]);
	sim_net_free(sim->net);
	sim_free(sim->near);
}

static void describe(struct masters_sim *sim)
{
	const struct journal *j = journal_of(sim, masters_leader(sim));
	uint64_t done = 0;
	unsigned i;

	for (i = 0; i < N_WRITERS; i++) {
		trace(sim->writers[i].done);
		done += sim->writers[i].done;
	}
	trace(journal_term(j));
	log_info("simulated",
		 "masters=%u operations=%" PRIu64 " term=%" PRIu64
		 " changes=%u falls=%u",
		 sim->n, done, journal_term(j), sim->changer.done,
		 sim->crashes);
	invariants_describe();
}

void masters_run(uint64_t seed)
{
	struct masters_sim *sim = mem_alloc(sizeof(*sim));
	unsigned i;

	random_seed(seed);
	sim->seed = seed;
	sim->n = seed % 3 == 0 ? 5 : 3;
	sim->checkpoint_bytes = seed % 2 ? 4096 : 0;
	start(sim);
	start_clients(sim);
	for (i = 0; i < STEPS; i++) {
		step(sim, random_below(2 * STEP_MS));
		masters_faults(sim);
	}
	agree(sim);
	depose_leader(sim);
	records_check(sim);
	describe(sim);
	stop(sim);
	free(sim);
}
