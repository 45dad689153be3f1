/* Tests the long wait for a leader (cluster/leader_wait.h). */
#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "fake.h"
#include "runtime/report/metrics.h"

enum { USUAL_MS = 30000, LONG_MS = 900000 };

struct test_call {
	struct cluster_call call;
	bool done;
	int code;
};

static struct fake fake;
static struct test_call first, second;

static int setup(void **)
{
	fake_init_waiting(&fake, LONG_MS);
	return 0;
}

static int teardown(void **)
{
	fake_close(&fake);
	assert_int_equal(metric_value(METRIC_leader_waits), 0);
	return 0;
}

static void on_reply(struct cluster_call *call, int code, const void *)
{
	struct test_call *t = container_of(call, struct test_call, call);

	t->done = true;
	t->code = code;
}

static void start(struct test_call *t, struct client_operation operation)
{
	t->done = false;
	client_run(fake.client, &t->call, operation, on_reply);
}

static void stop_masters(void)
{
	fake_stop(&fake.master[0]);
	fake_stop(&fake.master[1]);
}

/* Within a second. */
static void assert_times_out_in(const struct test_call *t, unsigned ms)
{
	fake_run(&fake, ms - 100);
	assert_false(t->done);
	fake_run(&fake, 1200);
	assert_true(t->done);
	assert_int_equal(t->code, -ETIMEDOUT);
}

static void a_call_outlasts_an_outage(void **)
{
	stop_masters();
	start(&first, client_getattr(1, 0));
	start(&second, client_worker_report(1)); /* needs the worker set */
	fake_run(&fake, LONG_MS - 5000);
	assert_false(first.done || second.done);
	assert_int_equal(metric_value(METRIC_leader_waits), 3);
	fake_start(&fake.master[1]);
	fake_run(&fake, 2000);
	assert_true(first.done && second.done);
	assert_int_equal(first.code, 0);
	assert_int_not_equal(second.code, -ETIMEDOUT);
}

static void a_retry_after_the_timeout_waits_briefly(void **)
{
	stop_masters();
	start(&first, client_getattr(1, 0));
	assert_times_out_in(&first, LONG_MS);
	assert_non_null(strstr(first.call.err.msg, "waited 900000 ms"));
	start(&first, client_getattr(1, 0));
	assert_times_out_in(&first, 1000);
	fake_run(&fake, 6000);
	start(&first, client_getattr(1, 0));
	assert_times_out_in(&first, LONG_MS);
}

static void a_hurried_call_shortens_no_other(void **)
{
	stop_masters();
	start(&first, client_getattr(1, 0));
	client_hurry(&first.call);
	assert_times_out_in(&first, USUAL_MS);
	start(&first, client_getattr(1, 0));
	assert_times_out_in(&first, LONG_MS);
}

static void a_call_that_is_hurried_late_ends_soon(void **)
{
	stop_masters();
	start(&first, client_getattr(1, 0));
	fake_run(&fake, 2 * USUAL_MS);
	client_hurry(&first.call);
	fake_run(&fake, 1100);
	assert_true(first.done);
}

static void a_stop_limits_all_waits(void **)
{
	stop_masters();
	start(&first, client_getattr(1, 0));
	fake_run(&fake, 2 * USUAL_MS);
	client_hurry_all(fake.client);
	start(&second, client_getattr(1, 0));
	assert_times_out_in(&first, USUAL_MS);
	assert_true(second.done);
}

static void call_a_stopped_worker(void (*meanwhile)(void))
{
	start(&first, client_worker_report(1));
	fake_run(&fake, 100);
	assert_true(first.done);
	if (meanwhile)
		meanwhile();
	fake_stop(&fake.worker[0]);
	start(&first, client_worker_report(1));
}

static void the_wait_for_a_worker_is_as_usual(void **)
{
	call_a_stopped_worker(NULL);
	assert_times_out_in(&first, USUAL_MS);
}

static void without_a_leader_a_worker_may_have_moved(void **)
{
	call_a_stopped_worker(stop_masters);
	assert_times_out_in(&first, LONG_MS);
}

static void a_worker_has_the_usual_time_afterwards(void **)
{
	call_a_stopped_worker(stop_masters);
	fake_run(&fake, 3 * USUAL_MS);
	fake_start(&fake.master[1]);
	fake_run(&fake, USUAL_MS - 2000);
	assert_false(first.done);
	fake_run(&fake, 5000);
	assert_true(first.done);
	assert_int_equal(first.code, -ETIMEDOUT);
}

static void the_wait_may_be_shorter_than_usual(void **)
{
	fake_close(&fake);
	fake_init_waiting(&fake, 5000);
	stop_masters();
	start(&first, client_getattr(1, 0));
	assert_times_out_in(&first, 5000);
}

TEST_MAIN(TEST_WITH(a_call_outlasts_an_outage),
	  TEST_WITH(a_retry_after_the_timeout_waits_briefly),
	  TEST_WITH(a_hurried_call_shortens_no_other),
	  TEST_WITH(a_call_that_is_hurried_late_ends_soon),
	  TEST_WITH(a_stop_limits_all_waits),
	  TEST_WITH(the_wait_for_a_worker_is_as_usual),
	  TEST_WITH(without_a_leader_a_worker_may_have_moved),
	  TEST_WITH(a_worker_has_the_usual_time_afterwards),
	  TEST_WITH(the_wait_may_be_shorter_than_usual))
