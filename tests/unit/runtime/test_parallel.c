/* Tests parallel_run(), including when threads cannot be created. */

#include "lib/test.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include "runtime/threads/parallel.h"

#define STEPS 100000

static struct fixture {
	bool no_threads;
	atomic_uint next, calls, sum;
} f;

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*run)(void *arg), void *arg);
int __real_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*run)(void *arg), void *arg);

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*run)(void *arg), void *arg)
{
	return f.no_threads ? EAGAIN
			    : __real_pthread_create(thread, attr, run, arg);
}

static void count(void *)
{
	atomic_fetch_add(&f.calls, 1);
	while (atomic_fetch_add(&f.next, 1) < STEPS)
		atomic_fetch_add(&f.sum, 1);
}

static void run(void)
{
	f.next = f.calls = f.sum = 0;
	parallel_run(count, NULL);
	assert_int_equal(f.sum, STEPS);
}

static void all_have_ended_when_it_returns(void **)
{
	cpu_set_t mine;
	int i;

	assert_int_equal(sched_getaffinity(0, sizeof(mine), &mine), 0);
	for (i = 0; i < 100; i++) {
		run();
		assert_in_range(f.calls, 1, CPU_COUNT(&mine));
		assert_true(f.calls > 1 || CPU_COUNT(&mine) == 1);
	}
}

static void the_caller_does_it_alone_where_there_are_no_threads(void **)
{
	f.no_threads = true;
	run();
	f.no_threads = false;
	assert_int_equal(f.calls, 1);
}

TEST_MAIN(TEST(all_have_ended_when_it_returns),
	  TEST(the_caller_does_it_alone_where_there_are_no_threads))
