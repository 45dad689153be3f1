/* The buffer pool of libacached: reuse, size classes and the size limit. */
#include "lib/test.h"

#include <string.h>

#include "library/memory.h"

static void freed_buffers_are_reused(void **)
{
	char *a = memory_get(100000), *b = memory_get(100000), *c;

	assert_int_equal((uintptr_t)a % 64, 0);
	memset(a, 1, 100000);
	memset(b, 2, 100000);
	memory_put(a);
	memory_put(b);
	c = memory_get(99000); /* same size class: the last freed buffer */
	assert_ptr_equal(c, b);
	assert_ptr_equal(memory_get(100000), a);
	memory_put(a);
	memory_put(c);
	memory_put(NULL);
}

/* Each buffer has its full size and overlaps no other. */
static void sizes_do_not_mix(void **)
{
	static const size_t sizes[] = { 1,     4032,  4033,  5000,   8191,
					16385, 70001, 98304, 131072, 1u << 20 };
	unsigned char *at[ARRAY_SIZE(sizes)];
	unsigned round, i;
	size_t n;

	for (round = 0; round < 3; round++) {
		for (i = 0; i < ARRAY_SIZE(sizes); i++) {
			at[i] = memory_get(sizes[i]);
			memset(at[i], (int)(i + round), sizes[i]);
		}
		for (i = 0; i < ARRAY_SIZE(sizes); i++) {
			for (n = 0; n < sizes[i]; n++)
				assert_int_equal(at[i][n], i + round);
			memory_put(at[i]);
		}
	}
}

static void the_pool_has_a_size_limit(void **)
{
	enum { N = 40, SIZE = 4 << 20 };
	void *at[N];
	unsigned i;

	for (i = 0; i < N; i++)
		at[i] = memory_get(SIZE);
	for (i = 0; i < N; i++)
		memory_put(at[i]);
	assert_in_range(memory_kept(), SIZE, 64 << 20);
	assert_null(memory_get(SIZE_MAX - 10));
}

TEST_MAIN(TEST(freed_buffers_are_reused), TEST(sizes_do_not_mix),
	  TEST(the_pool_has_a_size_limit))
