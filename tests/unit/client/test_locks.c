/*
 * Tests cluster-wide file locks between several clients.  Three real masters
 * run on the simulated network.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/leases/locks.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/state/state.h"

enum { MASTERS = 3, HOSTS = 3, AT_ONCE_MS = 60, INO = 77, RUNS = 1 };

static const uint8_t key[32] = "the key of a simulated cluster";

/* A mountpoint, with one operation at a time. */
struct host {
	struct loop *loop;
	struct client *client;
	struct locks *locks;
	void *memory;
	struct lock_op op;
	int code;   /* or RUNS */
	bool holds; /* as its program believes */
};

static struct fixture {
	struct sim_net *net;
	struct sim_quorum masters;
	struct loop *loop;
	struct host hosts[HOSTS];
} f;

static struct host *const a = &f.hosts[0], *const b = &f.hosts[1];

static void host_start(struct host *h)
{
	const char *const all[] = { sim_address(1), sim_address(2),
				    sim_address(3), NULL };
	const struct client_options o = {
		.masters = all,
		.identity = { .role = RPC_CLIENT, .key = key },
	};

	sim_net_join(f.net, h->loop);
	h->client = client_new(h->loop, &o);
	h->locks = locks_new(h->client, h->memory);
}

static void host_kill(struct host *h)
{
	sim_net_crash(f.net, h->loop);
	locks_close(h->locks);
	client_close(h->client);
	sim_run(f.loop, 10);
	sim_net_leave(f.net, h->loop);
}

static void on_done(struct lock_op *op, int code)
{
	container_of(op, struct host, op)->code = code;
}

static struct held_lock whole(uint64_t owner, enum lock_type type)
{
	return (struct held_lock){ .range = { INO, 0, INT64_MAX, type, false },
				   .owner = owner,
				   .handle = owner };
}

static void begin(struct host *h, enum lock_verb verb, struct held_lock lock)
{
	h->op = (struct lock_op){ .verb = verb, .lock = lock, .done = on_done };
	h->code = RUNS;
	locks_run(h->locks, &h->op);
}

/* Waits for the operation, and returns how long that took. */
static uint64_t await(struct host *h)
{
	uint64_t ms;

	for (ms = 0; h->code == RUNS; ms++) {
		assert_true(ms < 70000);
		sim_run(f.loop, 1);
	}
	return ms;
}

static int run(struct host *h, enum lock_verb verb, struct held_lock lock)
{
	begin(h, verb, lock);
	await(h);
	return h->code;
}

static int try(struct host *h, enum lock_type type)
{
	return run(h, LOCKS_TRY, whole(1, type));
}

static void cut_off(struct host *h, bool parted)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++)
		if (f.masters.at[i].loop)
			sim_net_part(f.net, h->loop, f.masters.at[i].loop,
				     parted);
}

static struct lock_keeper *keeper(void)
{
	return &f.masters.at[sim_quorum_elect(&f.masters)].master->term->locks;
}

static void restart_leader(void)
{
	const unsigned leader = sim_quorum_elect(&f.masters);

	sim_master_crash(&f.masters.at[leader]);
	sim_quorum_start(&f.masters, leader);
}

static int setup(void **)
{
	struct host *h;

	f = (struct fixture){ .loop = sim_new(), .net = sim_net_new(1) };
	sim_net_join(f.net, f.loop);
	sim_quorum_init(&f.masters, MASTERS, f.loop, f.net, key);
	for (h = f.hosts; h < f.hosts + HOSTS; h++) {
		h->loop = sim_new_beside(f.loop);
		h->memory = mem_alloc(LOCKS_MEMORY);
		host_start(h);
	}
	return 0;
}

static int teardown(void **)
{
	struct host *h;

	for (h = f.hosts; h < f.hosts + HOSTS; h++) {
		host_kill(h);
		free(h->memory);
		sim_free(h->loop);
	}
	sim_quorum_close(&f.masters);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

static void a_lock_holds_against_all_other_owners(void **)
{
	assert_int_equal(try(a, LOCK_SHARED), 0);
	assert_int_equal(try(b, LOCK_SHARED), 0);
	assert_int_equal(try(b, LOCK_EXCLUSIVE), -EAGAIN);
	assert_int_equal(try(a, LOCK_NONE), 0);
	assert_int_equal(try(b, LOCK_EXCLUSIVE), 0);
	sim_run(f.loop, 60000);
	assert_int_equal(run(b, LOCKS_TRY, whole(2, LOCK_SHARED)), -EAGAIN);
	assert_int_equal(run(a, LOCKS_TEST, whole(1, LOCK_SHARED)), -EAGAIN);
	assert_int_equal(a->op.in_the_way.range.type, LOCK_EXCLUSIVE);
	assert_int_equal(run(b, LOCKS_RELEASE, whole(1, LOCK_NONE)), 0);
	assert_int_equal(run(a, LOCKS_TEST, whole(1, LOCK_EXCLUSIVE)), 0);
}

static void a_waiter_gets_a_released_lock_at_once(void **)
{
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	begin(b, LOCKS_WAIT, whole(1, LOCK_SHARED));
	sim_run(f.loop, 100000);
	restart_leader();
	sim_run(f.loop, 10000);
	assert_int_equal(b->code, RUNS);
	assert_int_equal(try(a, LOCK_SHARED), 0);
	assert_true(await(b) < AT_ONCE_MS);
	assert_int_equal(b->code, 0);
}

static void a_cancelled_lock_leaves_nothing(void **)
{
	unsigned ms;

	for (ms = 0; ms < 30; ms++) {
		begin(a, LOCKS_WAIT, whole(1, LOCK_EXCLUSIVE));
		sim_run(f.loop, ms % 5);
		if (a->code == RUNS)
			locks_cancel(&a->op);
		await(a);
		if (a->code == 0)
			assert_int_equal(try(a, LOCK_NONE), 0);
		sim_run(f.loop, AT_ONCE_MS);
		assert_int_equal(try(b, LOCK_EXCLUSIVE), 0);
		assert_int_equal(try(b, LOCK_NONE), 0);
	}
}

static void a_new_leader_waits_for_all_lock_tables(void **)
{
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	sim_stop(a->loop);
	restart_leader();
	begin(b, LOCKS_TRY, whole(1, LOCK_EXCLUSIVE));
	sim_run(f.loop, LEASE_MS - 1000);
	assert_int_equal(b->code, RUNS);
	sim_continue(a->loop);
	assert_true(await(b) < 1000);
	assert_int_equal(b->code, -EAGAIN);
	assert_false(locks_lost(a->locks, INO));
}

/* The holder is slow too, so the leader finds no renewal when it goes on. */
static void locks_outlast_pauses_of_the_masters(void **)
{
	enum { LEADER = 1, FOLLOWERS = 2 };
	const unsigned leader = sim_quorum_elect(&f.masters);

	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	begin(b, LOCKS_WAIT, whole(1, LOCK_EXCLUSIVE));
	for (unsigned round = 0; round < 30; round++) {
		const unsigned paused = 1 + round % 3;
		const uint64_t ms = paused == LEADER ? 3000 : 8000;

		sim_run(f.loop, 3000 + 37 * round);
		for (unsigned i = 0; i < MASTERS; i++)
			if (paused & (i == leader ? LEADER : FOLLOWERS))
				sim_spend(f.masters.at[i].loop, ms);
		sim_spend(a->loop, ms + 3000);
		sim_run(f.loop, ms + 3000);
		assert_int_equal(b->code, RUNS);
		assert_int_equal(sim_quorum_leader(&f.masters), leader);
	}
	assert_false(locks_lost(a->locks, INO));
	assert_int_equal(try(a, LOCK_NONE), 0);
	await(b);
	assert_int_equal(b->code, 0);
}

static void locks_outlast_a_long_time_without_masters(void **)
{
	unsigned i;

	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	for (i = 0; i < MASTERS; i++)
		sim_master_crash(&f.masters.at[i]);
	sim_run(f.loop, 100000);
	for (i = 0; i < MASTERS; i++)
		sim_quorum_start(&f.masters, i);
	assert_int_equal(try(b, LOCK_SHARED), -EAGAIN);
	assert_int_equal(try(a, LOCK_NONE), 0);
}

static void the_next_process_takes_over_the_locks(void **)
{
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	host_kill(a);
	host_start(a);
	sim_run(f.loop, 60000);
	assert_int_equal(try(b, LOCK_SHARED), -EAGAIN);
	assert_int_equal(run(a, LOCKS_TRY, whole(2, LOCK_SHARED)), -EAGAIN);
	assert_int_equal(try(a, LOCK_NONE), 0);
	assert_int_equal(try(b, LOCK_SHARED), 0);
}

static void a_partitioned_client_learns_of_lost_locks(void **)
{
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	assert_true(lock_keeper_has(keeper(), locks_session(a->locks, INO)));
	cut_off(a, true);
	begin(b, LOCKS_WAIT, whole(1, LOCK_EXCLUSIVE));
	assert_in_range(await(b), LEASE_MS, LEASE_MS + 1100);
	assert_false(lock_keeper_has(keeper(), locks_session(a->locks, INO)));
	assert_int_equal(try(b, LOCK_NONE), 0);
	restart_leader(); /* the new leader must not restore them */
	cut_off(a, false);
	sim_run(f.loop, LEASE_MS);
	assert_true(locks_lost(a->locks, INO));
	assert_int_not_equal(locks_session(a->locks, INO), 0);
	assert_int_equal(try(a, LOCK_EXCLUSIVE), -EIO);
	assert_int_equal(try(a, LOCK_NONE), -EIO);
	assert_false(locks_lost(a->locks, INO));
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
}

static void lock_and_fall_silent(enum lock_type type, uint64_t ms)
{
	assert_int_equal(try(a, type), 0);
	cut_off(a, true);
	sim_run(f.loop, ms);
}

static bool is_lost_on_return(void)
{
	cut_off(a, false);
	sim_run(f.loop, LEASE_MS);
	return locks_lost(a->locks, INO);
}

static void a_silent_host_keeps_locks_that_nobody_needs(void **)
{
	lock_and_fall_silent(LOCK_SHARED, 590000);
	assert_int_equal(try(b, LOCK_SHARED), 0);
	lock_keeper_note_commit(keeper(), INO + 1, 0);
	assert_false(is_lost_on_return());
	sim_run(f.loop, 20000);
	assert_int_equal(try(b, LOCK_EXCLUSIVE), -EAGAIN);
}

static void a_silent_host_yields_to_the_first_attempt(void **)
{
	lock_and_fall_silent(LOCK_EXCLUSIVE, 8000);
	assert_int_equal(try(b, LOCK_SHARED), 0);
	assert_true(is_lost_on_return());
}

static void a_silent_host_outlasts_a_futile_attempt(void **)
{
	lock_and_fall_silent(LOCK_SHARED, 8000);
	assert_int_equal(try(&f.hosts[2], LOCK_SHARED), 0);
	assert_int_equal(try(b, LOCK_EXCLUSIVE), -EAGAIN);
	assert_false(is_lost_on_return());

	cut_off(a, true);
	begin(b, LOCKS_WAIT, whole(1, LOCK_EXCLUSIVE));
	sim_run(f.loop, 8000);
	assert_int_equal(try(&f.hosts[2], LOCK_NONE), 0);
	await(b);
	assert_int_equal(b->code, 0);
	assert_true(is_lost_on_return());
}

static void a_silent_host_yields_to_a_test(void **)
{
	lock_and_fall_silent(LOCK_EXCLUSIVE, 8000);
	assert_int_equal(run(b, LOCKS_TEST, whole(1, LOCK_SHARED)), 0);
	assert_true(is_lost_on_return());
}

static void a_silent_host_yields_to_a_commit(void **)
{
	for (unsigned ms = 100; ms < 9000; ms += 8000) {
		lock_and_fall_silent(LOCK_EXCLUSIVE, ms);
		lock_keeper_note_commit(keeper(), INO, 0);
		sim_run(f.loop, 8000);
		assert_true(is_lost_on_return());
		assert_int_equal(try(a, LOCK_NONE), -EIO);
	}
}

static void a_commit_renews_its_own_session(void **)
{
	lock_and_fall_silent(LOCK_EXCLUSIVE, 8000);
	assert_true(
		lock_keeper_confirm(keeper(), locks_session(a->locks, INO)));
	lock_keeper_note_commit(keeper(), INO, locks_session(a->locks, INO));
	assert_int_equal(try(b, LOCK_SHARED), -EAGAIN);
	sim_run(f.loop, 8000);
	assert_false(is_lost_on_return());
}

static void silent_locks_end_after_ten_minutes(void **)
{
	lock_and_fall_silent(LOCK_EXCLUSIVE, 610000);
	assert_true(is_lost_on_return());
}

static void silent_locks_end_with_the_leader(void **)
{
	lock_and_fall_silent(LOCK_EXCLUSIVE, 8000);
	restart_leader();
	cut_off(a, true);
	sim_quorum_elect(&f.masters);
	sim_run(f.loop, 10000);
	assert_true(is_lost_on_return());
}

static void an_idle_session_ends(void **)
{
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
	assert_int_equal(try(a, LOCK_NONE), 0);
	assert_int_equal(keeper()->sessions.used, 1);
	sim_run(f.loop, LEASE_MS);
	assert_int_equal(keeper()->sessions.used, 0);
	assert_int_equal(try(a, LOCK_EXCLUSIVE), 0);
}

static void too_many_locks_are_refused(void **)
{
	struct held_lock byte = whole(1, LOCK_SHARED);
	unsigned i;

	for (i = 0; i <= LOCKS_OF_FILE_MAX; i++) {
		byte.range.first = byte.range.last = 2 * i;
		assert_int_equal(run(a, LOCKS_TRY, byte),
				 i < LOCKS_OF_FILE_MAX ? 0 : -ENOLCK);
	}
	assert_int_equal(try(a, LOCK_NONE), 0);
	assert_int_equal(try(b, LOCK_EXCLUSIVE), 0);
}

static unsigned below(unsigned limit)
{
	static uint64_t x = 1;

	x = x * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(x >> 33) % limit;
}

/* The host's program locks, holds the lock for a while, and unlocks.  Returns
 * whether it has acquired the lock. */
static bool program_step(struct host *h)
{
	if (h->code == RUNS) {
		if (below(200) == 0)
			locks_cancel(&h->op);
	} else if (h->op.lock.range.type == LOCK_NONE || h->code) {
		begin(h, LOCKS_WAIT, whole(1, LOCK_EXCLUSIVE));
	} else if (!h->holds) {
		h->holds = true;
		return true;
	} else if (below(20) == 0) {
		h->holds = false;
		begin(h, LOCKS_TRY, whole(1, LOCK_NONE));
	}
	return false;
}

static void there_are_never_two_holders(void **)
{
	unsigned ms, holders, grants = 0;
	struct host *h;

	sim_net_set(f.net, &(struct sim_net_faults){ 1, 8, 2000 });
	for (ms = 1; ms < 120000; ms++) {
		holders = 0;
		for (h = f.hosts; h < f.hosts + HOSTS; h++) {
			grants += program_step(h);
			holders += h->holds;
			assert_false(locks_lost(h->locks, INO));
		}
		assert_true(holders <= 1);
		h = &f.hosts[below(HOSTS)];
		if (h->code != RUNS && below(300) == 0) {
			host_kill(h);
			host_start(h);
		}
		if (ms % 7000 == 0)
			restart_leader();
		sim_run(f.loop, 1);
	}
	assert_true(grants > 500);
	for (h = f.hosts; h < f.hosts + HOSTS; h++) {
		if (h->code == RUNS)
			locks_cancel(&h->op);
		await(h);
	}
}

TEST_MAIN(TEST_WITH(a_lock_holds_against_all_other_owners),
	  TEST_WITH(a_waiter_gets_a_released_lock_at_once),
	  TEST_WITH(a_cancelled_lock_leaves_nothing),
	  TEST_WITH(a_new_leader_waits_for_all_lock_tables),
	  TEST_WITH(locks_outlast_pauses_of_the_masters),
	  TEST_WITH(locks_outlast_a_long_time_without_masters),
	  TEST_WITH(the_next_process_takes_over_the_locks),
	  TEST_WITH(a_partitioned_client_learns_of_lost_locks),
	  TEST_WITH(a_silent_host_keeps_locks_that_nobody_needs),
	  TEST_WITH(a_silent_host_yields_to_the_first_attempt),
	  TEST_WITH(a_silent_host_outlasts_a_futile_attempt),
	  TEST_WITH(a_silent_host_yields_to_a_test),
	  TEST_WITH(a_silent_host_yields_to_a_commit),
	  TEST_WITH(a_commit_renews_its_own_session),
	  TEST_WITH(silent_locks_end_after_ten_minutes),
	  TEST_WITH(silent_locks_end_with_the_leader),
	  TEST_WITH(an_idle_session_ends),
	  TEST_WITH(too_many_locks_are_refused),
	  TEST_WITH(there_are_never_two_holders))
