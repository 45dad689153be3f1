#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "core/policy/page_bypass.h"

#define KIB   UINT64_C(1024)
#define SHARD (4096 * KIB)

static struct page_bypass b;
static struct bypass_open o;
static bool in_order;

/* A job whose memory holds 100 shards. */
static int setup(void **)
{
	memset(&b, 0, sizeof(b));
	o = (struct bypass_open){
		.length = SHARD, .job = 1, .memory = 100 * SHARD, .now_ms = 1
	};
	in_order = true;
	return 0;
}

static int teardown(void **)
{
	return 0;
}

/* Reads `n` files, and returns how many got direct I/O. */
static unsigned epoch(uint64_t first, unsigned n, uint64_t step)
{
	struct bypass_read r = { .in_order = in_order, .now_ms = o.now_ms };
	unsigned direct = 0;

	for (o.id = first; o.id < first + n; o.id++) {
		r.id = o.id;
		r.direct = page_bypass_open(&b, &o);
		r.len = r.direct ? step : 128 * KIB;
		direct += r.direct;
		for (uint64_t at = 0; at < o.length; at += r.len)
			page_bypass_note_read(&b, &r);
	}
	return direct;
}

static void only_data_beyond_memory_is_direct(void **)
{
	assert_int_equal(epoch(1, 90, 32 * KIB) + epoch(1, 90, 32 * KIB), 0);
	assert_int_equal(epoch(1000, 300, 32 * KIB), 300);
	assert_int_equal(epoch(1000, 300, 32 * KIB), 300);
	epoch(1, 90, 32 * KIB);
	assert_int_equal(epoch(1, 90, 32 * KIB), 0);
}

static void other_and_later_jobs_start_cached(void **)
{
	assert_int_equal(epoch(1, 300, SHARD), 200);
	o.job = 2;
	assert_int_equal(epoch(1000, 90, SHARD), 0);
	o.job = 1;
	o.now_ms += 3600000;
	assert_int_equal(epoch(2000, 90, SHARD), 0);
}

static void short_and_random_reads_stay_cached(void **)
{
	assert_in_range(epoch(1, 1000, 8 * KIB), 1, 60);
	in_order = false;
	assert_in_range(epoch(2000, 1000, SHARD), 0, 1);
	o.length = 2 * o.memory;
	assert_int_equal(epoch(4000, 2, SHARD), 0);
}

enum { FITTING = 500000 }; /* small files: far more than there are slots */

/* Opens `n` random files of a set, and returns the percentage of direct opens.
 */
static unsigned draw(unsigned set, unsigned n, unsigned parts)
{
	static unsigned seed;
	struct bypass_read r = { .len = 100 * KIB / parts,
				 .in_order = parts == 1 };
	unsigned direct = 0;

	o.length = 100 * KIB;
	o.memory = FITTING * o.length;
	for (unsigned i = 0; i < n; i++) {
		o.id = 1 + (unsigned)rand_r(&seed) % set;
		r.id = o.id;
		r.direct = page_bypass_open_small(&b, &o);
		direct += r.direct;
		for (unsigned k = 0; k < parts; k++)
			page_bypass_note_small_read(&b, &r);
	}
	return (direct * 100 + n - 1) / n;
}

static void small_files_are_direct_if_hits_are_rare(void **)
{
	assert_int_equal(draw(FITTING, 3 * FITTING, 1), 0);
	assert_int_equal(draw(2 * FITTING, 3 * FITTING, 1), 0);
	draw(20 * FITTING, 2 * FITTING, 1);
	assert_in_range(draw(20 * FITTING, FITTING, 1), 99, 100);
	assert_in_range(draw(10, 1000, 1), 0, 1);
	draw(FITTING / 2, FITTING / 2, 1);
	assert_int_equal(draw(FITTING / 2, FITTING, 1), 0);
}

static void small_files_read_in_parts_stay_cached(void **)
{
	assert_int_equal(draw(20 * FITTING, 4 * FITTING, 2), 1);
}

TEST_MAIN(TEST_WITH(small_files_are_direct_if_hits_are_rare),
	  TEST_WITH(small_files_read_in_parts_stay_cached),
	  TEST_WITH(only_data_beyond_memory_is_direct),
	  TEST_WITH(other_and_later_jobs_start_cached),
	  TEST_WITH(short_and_random_reads_stay_cached))
