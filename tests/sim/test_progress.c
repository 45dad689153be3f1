/*
 * Checks that a quorum makes progress: while a majority works, however slowly,
 * a leader emerges and stays.  test_masters.c checks safety.
 *
 * The seed chooses one of `scenarios`, three or five masters, and the sizes of
 * the faults.
 */

#include <inttypes.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/state/state.h"
#include "sim/call_cost.h"
#include "sim/random.h"
#include "sim/seeds.h"

enum { STEP_MS = 10, LISTERS = 1000 };

static const uint8_t key[32] = "the key of a simulated cluster";
static const struct rpc_identity identity = { .role = RPC_CLIENT, .key = key };

/* A client that has at most one call in flight. */
struct caller {
	struct rpc_pending pending;
	struct rpc_client *rpc;
	bool calling;
	uint64_t answers, longest_ms;
};

/* A master that stops for `pause_ms` in each `period_ms`. */
struct slow_process {
	uint64_t pause_ms, period_ms, next_ms;
};

static struct {
	struct loop *loop;
	struct sim_net *net;
	struct sim_quorum q;
	bool gone[SIM_QUORUM_MAX]; /* killed, frozen or cut off */
	struct slow_process slow[SIM_QUORUM_MAX];
	unsigned leader; /* the last one that was awaited */
	uint64_t term;   /* of that leader */
} sim;

static uint64_t now_ms(void)
{
	return loop_now_ms(sim.loop);
}

static void step(void)
{
	for (unsigned i = 0; i < sim.q.n; i++) {
		struct slow_process *p = &sim.slow[i];

		if (sim.gone[i] || !p->pause_ms || now_ms() < p->next_ms)
			continue;
		sim_spend(sim.q.at[i].loop, p->pause_ms);
		p->next_ms = now_ms() + sim_ahead_ms(sim.q.at[i].loop) +
			     p->period_ms - p->pause_ms;
	}
	sim_run(sim.loop, STEP_MS);
}

/* ---- leaders ---- */

static uint64_t term_of(unsigned i)
{
	return journal_term(sim.q.at[i].master->journal);
}

/* Whether a leader of a later term has committed its barrier. */
static bool find_new_leader(void)
{
	for (unsigned i = 0; i < sim.q.n; i++) {
		if (sim.gone[i] || !sim.q.at[i].master->term ||
		    term_of(i) <= sim.term)
			continue;
		sim.leader = i;
		sim.term = term_of(i);
		trace(now_ms());
		return true;
	}
	return false;
}

static bool leader_stays(void)
{
	for (unsigned i = 0; i < sim.q.n; i++)
		if (!sim.gone[i] && term_of(i) > sim.term)
			return false;
	return sim.q.at[sim.leader].master->term != NULL;
}

static bool leader_stays_for(uint64_t ms)
{
	for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms; step())
		if (!leader_stays())
			return false;
	return true;
}

static void expect_no_election(uint64_t ms, const char *fault)
{
	if (!leader_stays_for(ms))
		fail("%s: the leader was deposed", fault);
}

/* `limit_ms` is for one election, and each split vote adds as much again. */
static void expect_leader_within(uint64_t limit_ms, const char *fault)
{
	const uint64_t began_ms = now_ms(), term = sim.term;

	while (!find_new_leader()) {
		if (now_ms() - began_ms > 3 * limit_ms)
			fail("%s: no leader after %" PRIu64 " ms", fault,
			     now_ms() - began_ms);
		step();
	}
	if (now_ms() - began_ms > (sim.term - term) * limit_ms)
		fail("%s: a leader only after %" PRIu64 " ms", fault,
		     now_ms() - began_ms);
	expect_no_election(10000, fault);
}

static void kill_master(unsigned i)
{
	sim.gone[i] = true;
	sim_master_crash(&sim.q.at[i]);
}

static void slow_disk(unsigned i, uint64_t sync_ms)
{
	sim_disk_delay(sim.q.at[i].disk, sync_ms);
	sim_disk_sync_time(sim.q.at[i].disk, sync_ms);
}

/* ---- clients ---- */

static void on_answer(struct rpc_pending *p, int code, const void *)
{
	struct caller *c = container_of(p, struct caller, pending);

	if (code)
		fail("a call has failed: %s", p->err.msg);
	c->calling = false;
	c->answers++;
	c->longest_ms = most(c->longest_ms, now_ms() - p->sent_ms);
}

static void call(struct caller *c, const struct rpc_method *method,
		 const void *request)
{
	if (c->calling)
		return;
	if (!c->rpc)
		c->rpc = rpc_client_new(sim.loop, sim_address(sim.leader + 1),
					&identity);
	c->calling = true;
	c->pending = (struct rpc_pending){ .fd = -1 };
	rpc_call(c->rpc, method, &c->pending, request, on_answer);
}

/* ---- scenarios ---- */

static void masters_pause(void)
{
	for (unsigned i = 0; i < 10; i++) {
		const uint64_t ms = 500 + random_below(2500);
		const bool followers = random_once_in(3);

		for (unsigned k = 0; k < sim.q.n; k++)
			if (k == sim.leader ? !followers
					    : followers || random_once_in(4))
				sim_spend(sim.q.at[k].loop, ms);
		expect_no_election(ms + 100 + random_below(2000), "a pause");
	}
}

/* The limit is the longest election timeout, and a tick. */
static void the_leader_is_killed(void)
{
	kill_master(sim.leader);
	expect_leader_within(1100, "a kill");
}

static void the_leaders_host_dies(void)
{
	sim.gone[sim.leader] = true;
	for (unsigned i = 0; i < sim.q.n; i++)
		if (i != sim.leader)
			sim_net_part(sim.net, sim.q.at[sim.leader].loop,
				     sim.q.at[i].loop, true);
	expect_leader_within(2000, "a dead host");
}

static void the_leader_freezes(void)
{
	struct loop *frozen = sim.q.at[sim.leader].loop;

	sim.gone[sim.leader] = true;
	sim_stop(frozen);
	expect_leader_within(5000, "a frozen leader");
	sim_continue(frozen);
	expect_no_election(5000, "a thawed leader");
}

static void disks_are_slow(void)
{
	const bool very_slow = random_once_in(2);

	for (unsigned i = 0; i < sim.q.n; i++)
		slow_disk(i, very_slow ? 500 : 150);
	kill_master(sim.leader);
	expect_leader_within(very_slow ? 20000 : 5000, "slow disks");
}

/* A listing takes 4 ms, as with a quarter of a core.  The listers have a
 * connection each, or share a few with the reader. */
static void clients_list_at_once(void)
{
	const struct list_request list = { .path = { "/", 1 } };
	const struct stat_request stat = { .path = { "/", 1 } };
	const unsigned connections = random_once_in(2) ? LISTERS : 2;
	struct caller *listers = mem_array(LISTERS, sizeof(*listers));
	struct caller reader = { 0 };
	unsigned i;

	for (i = 0; i < LISTERS; i++) {
		listers[i].rpc = listers[i % connections].rpc;
		call(&listers[i], RPC_MASTER_METHOD(list), &list);
	}
	expect_no_election(1000, "a burst");
	reader.rpc = listers[0].rpc;
	call_cost_set(0, 4);
	for (uint64_t end_ms = now_ms() + 15000; now_ms() < end_ms;) {
		for (i = 0; i < LISTERS; i++)
			call(&listers[i], RPC_MASTER_METHOD(list), &list);
		call(&reader, RPC_MASTER_METHOD(stat), &stat);
		expect_no_election(50, "a burst");
	}
	expect_no_election(5000, "a burst");
	if (reader.longest_ms > 1000)
		fail("a reader waited for %" PRIu64 " ms", reader.longest_ms);
	for (i = 0; i < LISTERS; i++)
		if (listers[i].calling || listers[i].answers < 4)
			fail("lister %u got %" PRIu64 " answers", i,
			     listers[i].answers);
	for (i = 0; i < connections; i++)
		rpc_client_close(listers[i].rpc);
	free(listers);
}

/* Only a bare majority is left, with syncs of up to 1 s and pauses of up to
 * 6 s. */
static void everything_is_slow(void)
{
	const uint64_t end_ms = now_ms() + 900000;

	for (unsigned i = 0; i < sim.q.n; i++) {
		struct slow_process *p = &sim.slow[i];

		slow_disk(i, random_below(1000));
		p->pause_ms = random_below(random_once_in(2) ? 6000 : 1000);
		p->period_ms = p->pause_ms + 200 + random_below(5000);
	}
	for (unsigned i = 0; i < sim.q.n / 2; i++)
		kill_master((sim.leader + i) % sim.q.n);
	while (!find_new_leader() || !leader_stays_for(120000)) {
		if (now_ms() > end_ms)
			fail("slow masters: no leader has stayed");
		step();
	}
}

static void (*const scenarios[])(void) = {
	masters_pause,      the_leader_is_killed, the_leaders_host_dies,
	the_leader_freezes, disks_are_slow,       clients_list_at_once,
	everything_is_slow,
};

static void run(uint64_t seed)
{
	random_seed(seed);
	sim.loop = sim_new();
	sim.net = sim_net_new(seed);
	sim_net_join(sim.net, sim.loop);
	sim_quorum_init(&sim.q, seed % 3 ? 3 : 5, sim.loop, sim.net, key);
	/* Restarts give each master other random timeouts for each seed. */
	for (unsigned i = 0; i < sim.q.n; i++) {
		sim_master_stop(&sim.q.at[i]);
		sim.q.at[i].starts = (unsigned)random_below(1000000);
		sim_quorum_start(&sim.q, i);
		sim_run(sim.loop, 2000 + random_below(1000));
	}
	if (!find_new_leader())
		fail("there is no leader at the start");
	scenarios[seed % ARRAY_SIZE(scenarios)]();

	for (unsigned i = 0; i < sim.q.n; i++)
		if (sim.q.at[i].loop)
			sim_master_crash(&sim.q.at[i]);
	sim_quorum_close(&sim.q);
	sim_net_leave(sim.net, sim.loop);
	sim_net_free(sim.net);
	sim_free(sim.loop);
}

int main(int argc, char **argv)
{
	return seeds_main(argc, argv, run, 1);
}
