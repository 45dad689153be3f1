/* Tests that a leader that has been replaced without knowing it serves no stale
 * reads. */

#include "quorum_fixture.h"

#define FROZEN_MS 10000 /* to replace a frozen leader, with a scale of 2 */

/* A client that repeatedly requests the mounts from one master. */
struct reader {
	struct rpc_pending pending;
	struct rpc_client *rpc;
	uint64_t begun_ms;   /* 0: no call is in flight */
	uint64_t written_ms; /* when a mount was added; 0: none yet */
	unsigned answers, stale;
};

static void on_mounts(struct rpc_pending *p, int code, const void *reply)
{
	struct reader *r = container_of(p, struct reader, pending);
	const struct mounts_reply *m = reply;

	if (!code && r->written_ms && r->begun_ms > r->written_ms)
		r->stale += m->mounts.n == 0;
	r->answers += !code;
	r->begun_ms = 0;
}

static void run_reader(struct reader *r)
{
	const struct mounts_request req = { 0 };

	if (!r->begun_ms) {
		r->begun_ms = loop_now_ms(f.loop);
		r->pending = (struct rpc_pending){ .fd = -1 };
		rpc_call(r->rpc, RPC_MASTER_METHOD(mounts), &r->pending, &req,
			 on_mounts);
	}
	sim_run(f.loop, 1);
}

/* Partitions master 0 from the others, or heals the partition. */
static void part(bool parted)
{
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[1].loop, parted);
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[2].loop, parted);
}

/* Has another master become the leader and add a mount that master 0 does not
 * know of. */
static void lead_elsewhere(struct reader *r)
{
	unsigned ms, next = 0;

	for (ms = 0; ms < FROZEN_MS && !next; ms++) {
		run_reader(r);
		next = master(1)->term ? 1 : master(2)->term ? 2 : 0;
	}
	assert_int_not_equal(next, 0);
	assert_int_equal(mount_by(next, "/new"), 0);
	r->written_ms = loop_now_ms(f.loop);
}

static void begin_to_read(struct reader *r)
{
	static const struct rpc_identity identity = { .role = RPC_CLIENT,
						      .key = key };
	unsigned ms;

	r->rpc = rpc_client_new(f.loop, sim_address(1), &identity);
	for (ms = 0; ms < 100; ms++)
		run_reader(r);
	assert_true(r->answers > 10);
}

static void end_reading(struct reader *r)
{
	unsigned ms;

	for (ms = 0; ms < ELECT_MS; ms++)
		run_reader(r);
	assert_int_equal(r->stale, 0);
	rpc_client_close(r->rpc);
	part(false);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(digest(0), digest(leader()));
}

static void a_partitioned_leader_serves_no_stale_reads(void **)
{
	struct reader r = { 0 };

	begin_to_read(&r);
	part(true);
	lead_elsewhere(&r);
	end_reading(&r);
}

/* As after SIGSTOP, the leader has not yet read the messages that the other
 * masters sent meanwhile. */
static void a_paused_leader_serves_no_stale_reads(void **)
{
	struct reader r = { 0 };

	begin_to_read(&r);
	sim_stop(f.q.at[0].loop);
	lead_elsewhere(&r);
	run_reader(&r);
	part(true);
	sim_continue(f.q.at[0].loop);
	end_reading(&r);
}

/* Restarts the masters with these timeout scales, and makes master 0 lead. */
static void restart_with_scales(unsigned of_leader, unsigned of_followers)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++) {
		sim_master_stop(&f.q.at[i]);
		f.q.at[i].timeout_scale = i ? of_followers : of_leader;
		start(i);
		sim_run(f.loop, CATCH_UP_MS);
	}
	i = leader();
	if (i != 0) { /* It transfers the leadership to the first member. */
		sim_master_stop(&f.q.at[i]);
		start(i);
		sim_run(f.loop, CATCH_UP_MS);
	}
	assert_int_equal(leader(), 0);
}

/* It still considers itself the leader long after the others have elected one.
 */
static void a_leader_with_longer_timeouts_serves_no_stale_reads(void **state)
{
	restart_with_scales(TIMEOUT_SCALE_MAX, 1);
	a_partitioned_leader_serves_no_stale_reads(state);
}

static void a_leader_with_shorter_timeouts_serves_no_stale_reads(void **state)
{
	restart_with_scales(1, 2);
	a_paused_leader_serves_no_stale_reads(state);
}

static void the_timeout_scale_delays_an_election(void **)
{
	restart_with_scales(5, 5);
	part(true);
	sim_run(f.loop, 2400);
	assert_false(master(1)->term || master(2)->term);
	sim_run(f.loop, 10000);
	assert_true(master(1)->term || master(2)->term);
	part(false);
	sim_run(f.loop, ELECT_MS);
}

/* The first silences could be those of frozen leaders. */
static void a_leader_that_keeps_pausing_gets_more_time(void **)
{
	unsigned elections = 0, frozen;

	for (unsigned round = 0; round < 20; round++) {
		const uint64_t term = journal_term(master(leader())->journal);

		sim_spend(f.q.at[leader()].loop, 5500);
		sim_run(f.loop, 8000);
		elections += journal_term(master(leader())->journal) > term;
	}
	assert_in_range(elections, 3, 6);

	/* A quiet minute restores the short wait. */
	sim_run(f.loop, 61000);
	frozen = leader();
	sim_spend(f.q.at[frozen].loop, 5500);
	sim_run(f.loop, 8000);
	assert_int_not_equal(leader(), frozen);
}

TEST_MAIN(TEST_WITH(a_leader_that_keeps_pausing_gets_more_time),
	  TEST_WITH(a_leader_with_longer_timeouts_serves_no_stale_reads),
	  TEST_WITH(a_leader_with_shorter_timeouts_serves_no_stale_reads),
	  TEST_WITH(the_timeout_scale_delays_an_election),
	  TEST_WITH(a_partitioned_leader_serves_no_stale_reads),
	  TEST_WITH(a_paused_leader_serves_no_stale_reads))
