/* Gives the checker of generated programs (states.h) right and wrong storages.
 */

#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "sim/states.h"

/* A job fills tmp, swaps it for last, and removes the old checkpoint. */
enum { LAST = 1, TMP_A = 2, TMP_B = 4, OLD = 8, NEW_A = 16, NEW_B = 32 };

#define SET(files) (&(struct file_set){ { files } })

static struct states s;

static int record_swap(void **)
{
	static const struct state_file files[] = {
		{ "last/a", 1, false, 5 }, { "tmp/a", 2, false, 4 },
		{ "tmp/b", 3, false, 4 },  { "old/a", 1, false, 4 },
		{ "last/a", 2, false, 5 }, { "last/b", 3, false, 5 },
	};
	static const uint64_t sets[] = {
		LAST,
		LAST | TMP_A,
		LAST | TMP_A | TMP_B,
		OLD | TMP_A | TMP_B,
		OLD | NEW_A | NEW_B,
		NEW_A | NEW_B,
	};

	states_close(&s);
	memset(&s, 0, sizeof(s));
	for (unsigned i = 0; i < ARRAY_SIZE(files); i++)
		assert_int_equal(states_file(&s, &files[i]), i);
	for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
		states_add(&s,
			   &(struct state){ *SET(sets[i]), 100 * i, i == 1 });
	return 0;
}

static void a_state_is_whole_and_never_older(void **)
{
	assert_true(states_advance(&s, SET(LAST | TMP_B)));
	assert_false(states_advance(&s, SET(0)));
	assert_false(states_advance(&s, SET(OLD | TMP_A)));
	assert_true(states_advance(&s, SET(NEW_A | NEW_B)));
	assert_false(states_advance(&s, SET(LAST)));
}

static const char *early(uint64_t files)
{
	const struct state_file *f =
		states_find_early(&s, SET(files), SET(files));

	return f ? f->path : "";
}

static void a_directory_appears_whole(void **)
{
	assert_string_equal(early(TMP_A | TMP_B), "");
	assert_string_equal(early(LAST | TMP_A), "tmp/a");
	assert_string_equal(early(LAST | NEW_B), "last/b");
}

/* A job writes a large file, `parts` small ones and a marker.  Says whether
 * one of the files `left` is early. */
static bool is_left_early(unsigned parts, uint64_t left)
{
	struct state now = { 0 };

	states_close(&s);
	memset(&s, 0, sizeof(s));
	for (unsigned i = 0; i < parts + 2; i++) {
		struct state_file f = { "done", i ? i : 100, false, 0 };

		if (i <= parts)
			snprintf(f.path, sizeof(f.path), "part%u.json", i);
		set_put(&now.files, states_file(&s, &f), true);
		states_add(&s, &now);
	}
	return states_find_left_early(&s, SET(left), 100);
}

static void only_a_series_may_have_gaps(void **)
{
	enum { DATA = 1, THIRD = 8, MARKER = 2 << STATE_SERIES_MIN };

	assert_false(is_left_early(STATE_SERIES_MIN, DATA | THIRD));
	assert_true(is_left_early(STATE_SERIES_MIN - 1, DATA | THIRD));
	assert_true(is_left_early(STATE_SERIES_MIN, THIRD));
	assert_true(is_left_early(STATE_SERIES_MIN, DATA | THIRD | MARKER));
}

static void the_latest_whole_state_gives_the_lag(void **)
{
	assert_int_equal(states_outdated_ms(&s, SET(OLD)), 0);
	assert_int_equal(states_outdated_ms(&s, SET(LAST | TMP_A)), 200);
	assert_int_equal(states_outdated_ms(&s, SET(NEW_A | NEW_B)),
			 UINT64_MAX);
}

static void a_rename_brings_no_version(void **)
{
	assert_false(states_has_other_version(&s, SET(OLD), SET(LAST)));
	assert_true(states_has_other_version(&s, SET(NEW_A), SET(LAST)));
}

TEST_MAIN(cmocka_unit_test(only_a_series_may_have_gaps),
	  cmocka_unit_test_setup(a_state_is_whole_and_never_older, record_swap),
	  cmocka_unit_test_setup(a_directory_appears_whole, record_swap),
	  cmocka_unit_test_setup(the_latest_whole_state_gives_the_lag,
				 record_swap),
	  cmocka_unit_test_setup(a_rename_brings_no_version, record_swap))
