#include "lib/test.h"

#include "core/policy/ghosts.h"

static struct ghosts g;

static int setup(void **)
{
	g = (struct ghosts){ 0 };
	ghosts_resize(&g, 100);
	return 0;
}

static int teardown(void **)
{
	ghosts_close(&g);
	return 0;
}

static void remembers_when(void **)
{
	assert_null(ghosts_find(&g, 7));
	ghosts_add(&g, 7, 41);
	assert_int_equal(ghosts_find(&g, 7)->tick, 41);
	assert_int_equal(ghosts_find(&g, 7)->gap, GHOST_NO_GAP);
	assert_null(ghosts_find(&g, 8));
}

static void growing_keeps_them(void **)
{
	uint64_t id;

	for (id = 1; id <= 50; id++)
		ghosts_add(&g, id, (uint32_t)id);
	ghosts_resize(&g, 50000);
	for (uint64_t last = 51; last <= 200; last++) {
		assert_in_range(g.n, 1, last - 50); /* a segment at a time */
		ghosts_add(&g, last, (uint32_t)last);
		for (id = 1; id <= last; id++)
			assert_int_equal(ghosts_find(&g, id)->tick, id);
	}
	assert_int_equal(g.n, g.wanted);
}

static void forgets_the_oldest(void **)
{
	unsigned kept = 0;
	uint64_t id;

	for (id = 1; id <= 10000; id++)
		ghosts_add(&g, id, (uint32_t)id);
	assert_null(ghosts_find(&g, 1));
	for (id = 9951; id <= 10000; id++)
		kept += ghosts_find(&g, id) != NULL;
	assert_in_range(kept, 45, 50);
}

TEST_MAIN(TEST_WITH(remembers_when), TEST_WITH(growing_keeps_them),
	  TEST_WITH(forgets_the_oldest))
