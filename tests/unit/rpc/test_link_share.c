/*
 * Tests when and how far connections are paced.  A model of a link takes the
 * place of the kernel's sockets (rpc/tcp_flow.h).
 */

#include "lib/test.h"

#include <string.h>

#include "lib/sim.h"
#include "rpc/link_share.h"
#include "rpc/tcp_flow.h"

#define RATE UINT64_C(1000000000) /* of a reader, in bytes per second */

enum { FLOWS = 1000, READERS = 8, NEWCOMER = READERS, PACKET = 64 << 10 };

static struct loop *loop;
static struct link_share share;
static unsigned n_flows, n_samples, n_limits;

/* The index is the descriptor. */
static struct model {
	struct link_flow flow;
	struct tcp_flow_state state;
	uint64_t rate, limit;
} flows[FLOWS];

struct tcp_flow_state tcp_flow_state(int fd)
{
	n_samples++;
	return flows[fd].state;
}

void tcp_flow_limit(int fd, uint64_t rate)
{
	n_limits++;
	flows[fd].limit = rate;
}

static int setup(void **)
{
	loop = sim_new();
	link_share_init(&share, loop);
	memset(flows, 0, sizeof(flows));
	n_flows = n_samples = n_limits = 0;
	return 0;
}

static int teardown(void **)
{
	while (n_flows)
		link_flow_close(&flows[--n_flows].flow);
	link_share_close(&share);
	sim_free(loop);
	return 0;
}

/* Adds flows that have a backlog, and wait in the host's queue. */
static void add_flows(unsigned n, uint64_t rate)
{
	for (; n > 0; n--, n_flows++) {
		link_flow_init(&flows[n_flows].flow);
		flows[n_flows].rate = rate;
		flows[n_flows].state = (struct tcp_flow_state){
			.unsent = PACKET,
			.in_flight = PACKET,
			.queued = PACKET,
			.rtt_us = 50000,
		};
	}
}

static uint64_t paced_rate(const struct model *m)
{
	return m->limit && m->limit < m->rate ? m->limit : m->rate;
}

/* Returns for how long the first flow was limited. */
static unsigned run(unsigned ms)
{
	unsigned limited_ms = 0;
	struct model *m;

	for (; ms >= LINK_SHARE_TICK_MS; ms -= LINK_SHARE_TICK_MS) {
		for (m = flows; m < flows + n_flows; m++) {
			link_share_note_write(&share, &m->flow,
					      (int)(m - flows));
			m->state.acked +=
				paced_rate(m) * LINK_SHARE_TICK_MS / 1000;
		}
		limited_ms += flows[0].limit ? LINK_SHARE_TICK_MS : 0;
		sim_run(loop, LINK_SHARE_TICK_MS);
	}
	return limited_ms;
}

static void starve_a_newcomer(void)
{
	add_flows(READERS, RATE);
	run(1000);
	add_flows(1, RATE / 5);
	run(1000);
}

static void an_unsaturated_link_is_hardly_sampled(void **)
{
	add_flows(FLOWS - 1, RATE);
	add_flows(1, RATE / 100);
	for (unsigned i = 0; i < FLOWS; i++)
		flows[i].state.rtt_us = 100;
	run(10000);
	assert_in_range(n_samples, 1, 10 * 8);
	assert_int_equal(n_limits, 0);

	sim_run(loop, 10000);
	assert_true(list_empty(&share.tick.link));
}

static void a_long_distance_link_is_not_limited(void **)
{
	add_flows(READERS, RATE);
	add_flows(1, RATE / 100);
	for (unsigned i = 0; i < n_flows; i++)
		flows[i].state.in_flight = flows[i].rate / 20;
	run(10000);
	assert_int_equal(n_limits, 0);
}

static void equal_shares_are_not_limited(void **)
{
	add_flows(READERS, RATE);
	add_flows(READERS, RATE * 2 / 3);
	run(10000);
	assert_int_equal(n_limits, 0);
}

static void flows_that_are_slow_by_themselves_limit_nobody(void **)
{
	add_flows(2, RATE / 100);
	flows[0].state.queued = 0; /* a slow receiver */
	flows[1].state.unsent = 0; /* it requests little */
	add_flows(READERS, RATE);
	run(10000);
	assert_int_equal(n_limits, 0);
}

static void readers_make_room_for_a_starved_flow(void **)
{
	starve_a_newcomer();
	for (unsigned i = 0; i < READERS; i++)
		assert_in_range(flows[i].limit, RATE * 2 / 3, RATE * 8 / 9);
	assert_int_equal(flows[NEWCOMER].limit, 0);

	flows[NEWCOMER].state.unsent = 0;
	run(LINK_SHARE_TICK_MS);
	for (unsigned i = 0; i < READERS; i++)
		assert_int_equal(flows[i].limit, 0);
}

static void a_reader_keeps_half_of_its_rate(void **)
{
	add_flows(1, RATE);
	add_flows(20, RATE / 100);
	run(1000);
	assert_in_range(flows[0].limit, RATE / 2, RATE * 2 / 3);
}

static void slow_flows_do_not_lower_the_limit(void **)
{
	add_flows(100, RATE / 1000);
	for (unsigned i = 0; i < n_flows; i++)
		flows[i].state.queued = 0;
	starve_a_newcomer();
	assert_in_range(flows[100].limit, RATE * 2 / 3, RATE * 8 / 9);
}

static void pacing_that_does_not_help_is_rare(void **)
{
	starve_a_newcomer();
	assert_in_range(run(LINK_SHARE_BACKOFF_MS), 1, LINK_SHARE_PACING_MS);
	assert_in_range(run(LINK_SHARE_BACKOFF_MS), 1, LINK_SHARE_PACING_MS);
}

static void limits_end_with_the_starved_connection(void **)
{
	starve_a_newcomer();
	link_flow_close(&flows[--n_flows].flow);
	sim_run(loop, LINK_SHARE_TICK_MS);
	for (unsigned i = 0; i < READERS; i++)
		assert_int_equal(flows[i].limit, 0);
	assert_int_equal(n_limits, 2 * READERS);
}

TEST_MAIN(TEST_WITH(an_unsaturated_link_is_hardly_sampled),
	  TEST_WITH(a_long_distance_link_is_not_limited),
	  TEST_WITH(equal_shares_are_not_limited),
	  TEST_WITH(flows_that_are_slow_by_themselves_limit_nobody),
	  TEST_WITH(readers_make_room_for_a_starved_flow),
	  TEST_WITH(a_reader_keeps_half_of_its_rate),
	  TEST_WITH(slow_flows_do_not_lower_the_limit),
	  TEST_WITH(pacing_that_does_not_help_is_rare),
	  TEST_WITH(limits_end_with_the_starved_connection))
