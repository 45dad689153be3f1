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

static void flat_directories(void **state ATTR_UNUSED)
{
	play_all(10000, FLAT);
}

static void a_directory_for_each_file(void **state ATTR_UNUSED)
{
	play_all(10000, SAMPLE_DIRS);
}

static void class_directories(void **state ATTR_UNUSED)
{
	play_all(3000, CLASS_DIRS);
}

static void ten_directories(void **state ATTR_UNUSED)
{
	play_all(1000, TEN_DIRS);
}

static void all_in_one_directory(void **state ATTR_UNUSED)
{
	play_all(2000, ONE_DIR);
}

TEST_MAIN(TEST(flat_directories), TEST(a_directory_for_each_file),
	  TEST(class_directories), TEST(ten_directories),
	  TEST(all_in_one_directory))
