/* Tests the detection of a master whose namespace differs from the others'. */

#include "quorum_fixture.h"

#include <string.h>

#include "master/serve/serve.h"
#include "runtime/report/metrics.h"

/* Runs a round, and returns the number of masters that differ. */
static unsigned count_diverged(void)
{
	struct compare *c = &master(leader())->compare;
	unsigned ms;

	compare_now(c);
	assert_int_not_equal(c->round, 0);
	for (ms = 0; ms < 5000 && c->round; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(c->n_compared, MASTERS);
	assert_int_equal(metric_value(METRIC_masters_differ), c->n_diverged);
	return c->n_diverged;
}

/* Changes the namespace, bypassing the journal. */
static void plant_difference(unsigned i)
{
	const struct journal_record r = { .type = JOURNAL_worker,
					  .worker.uuid = { "a worker's uuid.",
							   16 } };
	struct namespace_result res;

	namespace_apply(master_namespace(master(i)), &r, &res);
	assert_int_equal(res.code, 0);
}

static void equal_trees_raise_no_alarm(void **)
{
	uint64_t before;

	assert_int_equal(mount_at("/a"), 0);
	before = digest(leader());
	assert_int_equal(count_diverged(), 0);
	assert_int_equal(digest(leader()), before); /* unchanged */
	/* A tree installed from a checkpoint raises no alarm either. */
	sim_master_crash(&f.q.at[2]);
	mount_many();
	start(2);
	wait_for_same(2);
	assert_int_equal(count_diverged(), 0);
}

static void a_diverged_follower_is_reported(void **)
{
	char texts[MASTERS][QUORUM_WARNING];
	struct master *m = master(leader());

	plant_difference(2);
	assert_int_equal(count_diverged(), 1);
	assert_int_equal(m->compare.diverged[0], 3);
	assert_int_equal(quorum_warnings(m, texts, MASTERS), 1);
	assert_non_null(strstr(texts[0], "namespace that differs"));
	assert_non_null(strstr(texts[0], sim_address(3)));
}

static void a_diverged_leader_is_reported(void **)
{
	plant_difference(leader());
	assert_int_equal(count_diverged(), 1);
	assert_int_equal(master(leader())->compare.diverged[0], leader() + 1);
}

static void namespaces_are_compared_periodically(void **)
{
	struct compare *c = &master(leader())->compare;

	plant_difference(1);
	sim_run(f.loop, 61000);
	assert_int_equal(c->n_diverged, 1);
	assert_true(compare_has_diverged(c, 2));
	/* The round does not wait for a master that has crashed meanwhile. */
	sim_master_crash(&f.q.at[1]);
	sim_run(f.loop, 3000);
	compare_now(c);
	sim_run(f.loop, 1000);
	assert_int_equal(c->round, 0);
	assert_int_equal(c->n_compared, MASTERS - 1);
	assert_int_equal(c->n_diverged, 0);
}

TEST_MAIN(TEST_WITH(equal_trees_raise_no_alarm),
	  TEST_WITH(a_diverged_follower_is_reported),
	  TEST_WITH(a_diverged_leader_is_reported),
	  TEST_WITH(namespaces_are_compared_periodically))
