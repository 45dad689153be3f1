/* `retain` meets its bounds on every trace of the simulator. */

#include "lib/test.h"

#include <stdlib.h>

#include "bench/traces/trace.h"

static void play_all(uint32_t size, enum layout layout)
{
	struct outcome o;
	unsigned i;

	for (i = 0;; i++) {
		struct trace t = { .size = size, .layout = layout };

		t.seed[2] = (unsigned short)layout;
		if (!trace_make(&t, i))
			break;
		o = trace_replay(&t);
		free(t.events);
		if (o.retain < o.required)
			fail_msg("%s: %.1f %% hits, but %.1f %% are required",
				 t.name, o.retain, o.required);
	}
	assert_int_not_equal(i, 0);
}

static void flat_directories(void **)
{
	play_all(10000, FLAT);
}

static void a_directory_for_each_file(void **)
{
	play_all(10000, SAMPLE_DIRS);
}

static void class_directories(void **)
{
	play_all(3000, CLASS_DIRS);
}

static void ten_directories(void **)
{
	play_all(1000, TEN_DIRS);
}

static void all_in_one_directory(void **)
{
	play_all(2000, ONE_DIR);
}

/* `make bench BENCH=eviction` plays a thousand. */
static void generated_traces(void **)
{
	struct summary s = { 0 };

	for (uint32_t seed = 0; seed < 40; seed++)
		summary_add(&s, seed, 400);
	if (s.behind_lru)
		fail_msg("seed %u: %.1f points below LRU", s.worst_seed,
			 s.worst);
	assert_int_equal(s.harmed, 0);
	assert_true(s.gain > 0 && s.gain_kept >= 0.9 * s.gain);
}

TEST_MAIN(TEST(generated_traces), TEST(flat_directories),
	  TEST(a_directory_for_each_file), TEST(class_directories),
	  TEST(ten_directories), TEST(all_in_one_directory))
