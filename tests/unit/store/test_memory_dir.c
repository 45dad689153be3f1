/* A directory on tmpfs counts whole pages, whatever their size.  The guests of
 * test_guests.py run this with pages of 16 and 64 KiB. */

#include "draft_fixture.h"

#include <stdlib.h>
#include <unistd.h>

enum { FILES = 50 };

static int setup_in_memory(void **state)
{
	if (access("/dev/shm", W_OK) == 0)
		setenv("TMPDIR", "/dev/shm", 1);
	return setup(state);
}

static void assert_all_is_counted(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	assert_in_range(disk_usage(), 0, t.used);
}

static void small_cached_files_are_counted(void **)
{
	for (uint64_t file = 1; file <= FILES; file++) {
		assert_int_equal(fill(file, file * 100), file * 100);
		assert_all_is_counted();
	}
}

static void small_drafts_are_counted(void **)
{
	for (uint64_t draft = 1; draft <= FILES; draft++) {
		assert_int_equal(draft_put(draft, 1, 1, 0, draft * 100, true),
				 0);
		assert_all_is_counted();
	}
}

#define MEMORY_TEST(t) \
	cmocka_unit_test_setup_teardown(t, setup_in_memory, teardown)

TEST_MAIN(MEMORY_TEST(small_cached_files_are_counted),
	  MEMORY_TEST(small_drafts_are_counted))
