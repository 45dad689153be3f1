/* Tests the scheduling of TLS handshakes, with jobs that only use up time. */

#include "lib/test.h"

#include <pthread.h>
#include <sched.h>
#include <string.h>

#include "rpc/pacer.h"
#include "runtime/loop/loop_uv.h"

enum { JOBS = 100, JOB_US = 600 };

struct job {
	struct pacer_job job;
	int finished_as; /* 1 for the first; 0: not yet */
	bool ran_on_loop;
};

static struct fixture {
	struct loop *loop;
	pthread_t thread;
	struct pacer *pacer;
	struct job jobs[JOBS];
	int finished;
} f;

static int setup(void **)
{
	memset(&f, 0, sizeof(f));
	f.loop = loop_uv_new();
	f.thread = pthread_self();
	f.pacer = pacer_new(f.loop);
	return 0;
}

static int teardown(void **)
{
	pacer_stop_threads(f.pacer);
	pacer_free(f.pacer);
	loop_uv_free(f.loop);
	return 0;
}

static int job_work(struct pacer_job *job)
{
	const uint64_t end_us = loop_clock_us(f.loop) + JOB_US;

	container_of(job, struct job, job)->ran_on_loop =
		pthread_equal(pthread_self(), f.thread);
	while (loop_clock_us(f.loop) < end_us)
		;
	return 7;
}

static void job_done(struct pacer_job *job, int code)
{
	assert_int_equal(code, 7);
	container_of(job, struct job, job)->finished_as = ++f.finished;
	loop_uv_stop(f.loop);
}

static void submit(int i, enum pacer_priority priority)
{
	f.jobs[i].job.work = job_work;
	f.jobs[i].job.done = job_done;
	pacer_submit(f.pacer, &f.jobs[i].job, priority);
}

static void run_until(int finished)
{
	while (f.finished < finished)
		loop_uv_run_once(f.loop);
}

static void a_turn_runs_only_a_slice_of_the_backlog(void **)
{
	for (int i = 0; i < JOBS; i++)
		submit(i, PACER_NEW);
	for (int before = 0; before < JOBS; before = f.finished) {
		loop_uv_run_once(f.loop);
		assert_in_range(f.finished - before, 0, 4);
	}
	for (int i = 0; i < JOBS; i++)
		assert_true(f.jobs[i].ran_on_loop);
}

static void masters_and_started_handshakes_go_first(void **)
{
	submit(0, PACER_NEW);
	submit(1, PACER_NEW);
	submit(2, PACER_STARTED);
	submit(3, PACER_QUORUM);
	assert_true(pacer_cancel(&f.jobs[0].job));
	run_until(3);
	assert_int_equal(f.jobs[3].finished_as, 1);
	assert_int_equal(f.jobs[2].finished_as, 2);
	assert_int_equal(f.jobs[1].finished_as, 3);
	assert_int_equal(f.jobs[0].finished_as, 0);
	assert_false(pacer_cancel(&f.jobs[1].job));
}

static void threads_take_over_a_backlog(void **)
{
	cpu_set_t cpus;

	assert_int_equal(sched_getaffinity(0, sizeof(cpus), &cpus), 0);
	pacer_allow_threads(f.pacer);
	f.jobs[JOBS / 2].job.on_loop = true;
	for (int i = 0; i < JOBS; i++)
		submit(i, PACER_NEW);
	run_until(JOBS);
	for (int i = 0; i < JOBS; i++)
		assert_int_equal(f.jobs[i].ran_on_loop,
				 i == JOBS / 2 || CPU_COUNT(&cpus) == 1);
}

#define PACED(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

TEST_MAIN(PACED(a_turn_runs_only_a_slice_of_the_backlog),
	  PACED(masters_and_started_handshakes_go_first),
	  PACED(threads_take_over_a_backlog))
