/* Tests the buffer pool: reuse, its limit, idle release and thread safety. */

#include "lib/test.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/sim.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "runtime/threads/parallel.h"

#define MIB   ((size_t)1 << 20)
#define LIMIT (8 * MIB)

static struct loop *loop;

static int setup(void **)
{
	loop = sim_new();
	buffer_pool_start(loop, LIMIT);
	return 0;
}

static int teardown(void **)
{
	buffer_pool_stop();
	sim_free(loop);
	assert_int_equal(metric_value(METRIC_buffers_used), 0);
	assert_int_equal(metric_value(METRIC_buffers_spare), 0);
	return 0;
}

/* With AddressSanitizer the pool does not reuse buffers. */
static void assert_spare(size_t bytes)
{
	assert_int_equal(metric_value(METRIC_buffers_spare),
			 WITH_ASAN ? 0 : bytes);
}

static void any_length_can_be_allocated(void **)
{
	const size_t page = (size_t)getpagesize();
	size_t len;
	char *buf;

	for (len = 0; len < 2 * LIMIT; len += len / 3 + 1) {
		assert_in_range(
			buffer_cost(len), len,
			len < BUFFER_PAGED
				? len
				: len + (len / 4 > page ? len / 4 : page));
		assert_true(len < BUFFER_PAGED || buffer_cost(len) % page == 0);
		buf = memset(buffer_get(len), 1, len);
		assert_true(len < BUFFER_PAGED || (uintptr_t)buf % page == 0);
		buffer_put(buf, len);
	}
	assert_int_equal(buffer_cost(4 * MIB), 4 * MIB);
}

static void buffers_are_reused_in_lifo_order(void **)
{
	void *a = buffer_get(MIB), *b = buffer_get(MIB), *again;

	buffer_put(a, MIB);
	buffer_put(b, MIB);
	again = buffer_get(MIB - 1000);
	assert_true(WITH_ASAN ? again != a && again != b : again == b);
	buffer_put(again, MIB - 1000);
}

static void free_buffers_are_released_at_the_limit(void **)
{
	void *all[12];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(all); i++)
		all[i] = buffer_get(MIB);
	for (i = 0; i < ARRAY_SIZE(all); i++)
		buffer_put(all[i], MIB);
	assert_spare(LIMIT);
	all[0] = buffer_get(3 * MIB);
	assert_spare(LIMIT - 3 * MIB);
	buffer_put(all[0], 3 * MIB);
}

static void idle_buffers_are_released(void **)
{
	void *idle = buffer_get(MIB);
	unsigned char present;
	int i;

	buffer_put(idle, MIB);
	for (i = 0; i < 10; i++) {
		buffer_put(buffer_get(2 * MIB), 2 * MIB);
		sim_run(loop, 1000);
	}
	assert_spare(2 * MIB);
	assert_true(WITH_ASAN || mincore(idle, 1, &present) < 0);
	sim_run(loop, 6000);
	assert_spare(0);
}

static void use_many(void *wrong)
{
	static atomic_uint marks;
	unsigned i, mark;
	uint8_t *buf;
	size_t len;

	for (i = 0; i < 2000; i++) {
		len = (size_t)(i % 4 + 1) * 10000;
		mark = marks++ % 256;
		buf = memset(buffer_get(len), (int)mark, len);
		if (memcmp(buf, buf + 1, len - 1) != 0 || buf[0] != mark)
			++*(atomic_uint *)wrong;
		buffer_put(buf, len);
	}
}

static void threads_never_share_one(void **)
{
	atomic_uint wrong = 0;

	parallel_run(use_many, &wrong);
	assert_int_equal(wrong, 0);
}

TEST_MAIN(TEST_WITH(any_length_can_be_allocated),
	  TEST_WITH(buffers_are_reused_in_lifo_order),
	  TEST_WITH(free_buffers_are_released_at_the_limit),
	  TEST_WITH(idle_buffers_are_released),
	  TEST_WITH(threads_never_share_one))
