#include "lib/test.h"

#include "csi/mountpoints/plan.h"

static struct plan_node driver, standby;
static struct plan_mountpoint ours, theirs;

/* Both run and hold the mountpoint.  The driver serves it. */
static int setup(void **)
{
	standby = (struct plan_node){ .peer = PLAN_PEER_LISTED,
				      .peer_fits = true };
	driver = standby;
	driver.is_driver = true;
	theirs = (struct plan_mountpoint){ .phase = PLAN_ACTIVE,
					   .holds = true,
					   .peer_holds = true,
					   .served = true,
					   .fits = true };
	ours = theirs;
	ours.server = PLAN_SERVER_READY;
	return 0;
}

static int teardown(void **)
{
	return 0;
}

static void the_standby_serves_only_if_the_driver_does_not(void **)
{
	assert_int_equal(plan_next(&driver, &ours), PLAN_WAIT);
	assert_int_equal(plan_next(&standby, &theirs), PLAN_WAIT);
	standby.peer = PLAN_PEER_PENDING;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_WAIT);
	standby.peer = PLAN_PEER_NONE;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_START);
	standby.peer = PLAN_PEER_LISTED;
	standby.peer_leaving = true;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_START);
	standby.peer_leaving = theirs.served = false;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_WAIT);
	theirs.unserved_ms = PLAN_UNSERVED_MS;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_START);
	theirs.fits = false;
	assert_int_equal(plan_next(&standby, &theirs), PLAN_WAIT);
}

static void a_leaving_driver_takes_nothing_back(void **)
{
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
	driver.leaving = true;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	theirs.served = false;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
}

static void only_takeovers_wait_long_or_for_each_other(void **)
{
	driver.starting = PLAN_TAKEOVERS;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	theirs.served = false;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
	driver.starting = 0;
	theirs.failures = 100;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	theirs.idle_ms = 2000;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
	theirs.served = true;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
}

static void a_mountpoint_is_lost_only_if_no_process_can_hold_it(void **)
{
	theirs.holds = theirs.peer_holds = false;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
	theirs.served = false;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_REMOVE_LOST);
	driver.peer = PLAN_PEER_PENDING;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	ours.broken = true;
	assert_int_equal(plan_next(&driver, &ours), PLAN_WAIT);
	ours.server = PLAN_SERVER_NONE;
	assert_int_equal(plan_next(&driver, &ours), PLAN_REMOVE_LOST);
}

static void an_unmounted_one_waits_for_the_list_of_the_standby(void **)
{
	const struct plan_mountpoint found = { .phase = PLAN_UNMOUNTED };

	assert_int_equal(plan_next(&driver, &found), PLAN_REMOVE);
	driver.peer = PLAN_PEER_NONE;
	assert_int_equal(plan_next(&driver, &found), PLAN_REMOVE);
	driver.peer = PLAN_PEER_PENDING;
	assert_int_equal(plan_next(&driver, &found), PLAN_WAIT);
	assert_true(plan_may_exit(&driver, &found));
}

static void a_stop_needs_a_ready_server_to_commit(void **)
{
	theirs.phase = PLAN_STOPPING;
	driver.leaving = true;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_START);
	theirs.server = PLAN_SERVER_STARTING;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	theirs.server = PLAN_SERVER_READY;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_TERMINATE);
	theirs.server = PLAN_SERVER_ENDING;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_WAIT);
	assert_false(plan_may_exit(&driver, &theirs));
	theirs.overdue = true;
	assert_int_equal(plan_next(&driver, &theirs), PLAN_REMOVE);
}

static void the_driver_exits_when_the_standby_has_promised_to_stay(void **)
{
	assert_false(plan_may_exit(&driver, &theirs));
	driver.peer_stays = true;
	assert_true(plan_may_exit(&driver, &theirs));
	assert_false(plan_may_exit(&driver, &ours));
	driver.stalled_ms = PLAN_HANDOVER_MS;
	assert_true(plan_may_exit(&driver, &ours));
	driver.stalled_ms = 0;
	driver.peer_fits = false;
	assert_true(plan_may_exit(&driver, &ours));
	ours.peer_holds = false;
	assert_false(plan_may_exit(&driver, &ours));
}

static void the_standby_exits_when_a_staying_driver_has_everything(void **)
{
	assert_true(plan_may_exit(&standby, &theirs));
	assert_false(plan_may_exit(&standby, &ours));
	standby.peer_leaving = true;
	assert_false(plan_may_exit(&standby, &theirs));
	standby.peer_leaving = theirs.peer_holds = false;
	assert_false(plan_may_exit(&standby, &theirs));
}

TEST_MAIN(TEST_WITH(the_standby_serves_only_if_the_driver_does_not),
	  TEST_WITH(a_leaving_driver_takes_nothing_back),
	  TEST_WITH(only_takeovers_wait_long_or_for_each_other),
	  TEST_WITH(a_mountpoint_is_lost_only_if_no_process_can_hold_it),
	  TEST_WITH(an_unmounted_one_waits_for_the_list_of_the_standby),
	  TEST_WITH(a_stop_needs_a_ready_server_to_commit),
	  TEST_WITH(the_driver_exits_when_the_standby_has_promised_to_stay),
	  TEST_WITH(the_standby_exits_when_a_staying_driver_has_everything))
