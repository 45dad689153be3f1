/* Tests the record of why opens were cache hits or misses. */

#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "lib/sim.h"
#include "worker/fetch/fetcher.h"

static uint64_t now;

static uint64_t wall_ms(void)
{
	return now;
}

static struct worker_env env = { .wall_ms = wall_ms };
static struct fetcher fetcher;

static int setup(void **)
{
	fetcher = (struct fetcher){ .env = &env, .loop = sim_new() };
	now = 1000;
	return 0;
}

static int teardown(void **)
{
	history_close(&fetcher.history);
	sim_free(fetcher.loop);
	return 0;
}

static const struct history_entry *get(uint64_t file)
{
	return history_get(&fetcher.history, file);
}

static void assert_last_open(uint64_t file, const char *wanted)
{
	char said[HISTORY_TEXT];

	history_last_open(&fetcher, file, said);
	assert_string_equal(said, wanted);
}

static void the_last_open_is_remembered(void **)
{
	assert_null(get(5));
	assert_last_open(5, "");
	history_note_open(&fetcher, 5, false, false);
	assert_last_open(5, "miss: never cached since the worker started");
	assert_int_equal(get(5)->open_ms, 1000);
	now = 2000;
	history_note(&fetcher, 5, OUTCOME_CACHED);
	history_note_open(&fetcher, 5, true, true);
	assert_last_open(5, "hit");
	assert_int_equal(get(5)->open_ms, 2000);
}

static void a_miss_has_its_reason(void **)
{
	history_note(&fetcher, 1, OUTCOME_NOT_ADMITTED);
	history_note_open(&fetcher, 1, false, false);
	assert_last_open(1,
			 "miss: not admitted, what is kept is read as often");
	history_note(&fetcher, 2, OUTCOME_EVICTED);
	history_note_open(&fetcher, 2, false, false);
	assert_last_open(2, "miss: evicted to make room");
	history_note_open(&fetcher, 3, false, true);
	assert_last_open(3, "miss: not complete");
}

static void what_became_of_it_later_does_not_change_the_last_open(void **)
{
	char now_says[HISTORY_TEXT];

	history_note(&fetcher, 1, OUTCOME_EVICTED);
	history_note_open(&fetcher, 1, false, false);
	history_note(&fetcher, 1, OUTCOME_FREED);
	assert_last_open(1, "miss: evicted to make room");
	history_state(&fetcher, 1, false, now_says);
	assert_string_equal(now_says, "freed by a command");
}

static struct file make_file(uint64_t id, char *path)
{
	struct file f = {
		.fetcher = &fetcher, .id = id, .has_info = true, .path = path
	};

	return f;
}

#define ID(n, slot) ((uint64_t)(n) << 32 | (slot))

static void a_version_is_told_from_another_file_in_its_slot(void **)
{
	struct file first = make_file(ID(1, 7), (char[]){ "a/b" });
	struct file second = make_file(ID(2, 7), (char[]){ "a/b" });
	struct file other = make_file(ID(3, 7), (char[]){ "a/c" });

	history_note_file(&first, OUTCOME_CACHED, 0);
	history_note_open(&fetcher, second.id, false, false);
	assert_null(get(first.id));
	/* Whose path it is is learned by the read. */
	assert_last_open(second.id,
			 "miss: never cached since the worker started");
	map_put(&fetcher.files.by_id, second.id, &second);
	assert_last_open(second.id, "miss: changed in under-storage");
	history_note_file(&second, OUTCOME_CACHED, 0);
	map_put(&fetcher.files.by_id, other.id, &other);
	history_note_open(&fetcher, other.id, false, false);
	assert_last_open(other.id,
			 "miss: never cached since the worker started");
	map_close(&fetcher.files.by_id);
}

static void a_fetch_that_failed_says_how(void **)
{
	struct file f = make_file(9, (char[]){ "x" });

	history_note_file(&f, OUTCOME_FAILED, -EACCES);
	history_note_open(&fetcher, 9, false, false);
	assert_last_open(9, "miss: its fetch failed: Permission denied");
}

static void as_many_as_promised(void **)
{
	uint64_t i;

	for (i = 1; i <= HISTORY_MAX + 10; i++)
		history_note_open(&fetcher, i, true, true);
	for (i = 1; i <= 10; i++)
		assert_null(get(i));
	for (; i <= HISTORY_MAX + 10; i++)
		assert_non_null(get(i));
	assert_int_equal(fetcher.history.by_slot.used, HISTORY_MAX);
}

static void assert_state(uint64_t file, bool partly, const char *wanted)
{
	char said[HISTORY_TEXT];

	history_state(&fetcher, file, partly, said);
	assert_string_equal(said, wanted);
}

static void an_old_outcome_is_right_or_unknown(void **)
{
	const uint64_t n = UINT64_C(3) * HISTORY_MAX;
	char said[HISTORY_TEXT];
	uint64_t unknown = 0;

	for (uint64_t i = 1; i <= n; i++)
		history_note(&fetcher, ID(i * i % 1009, i),
			     i % 2 ? OUTCOME_FREED : OUTCOME_EVICTED);
	for (uint64_t i = 1; i <= n; i++) {
		history_state(&fetcher, ID(i * i % 1009, i), false, said);
		if (strncmp(said, "unknown", 7) == 0)
			unknown++;
		else
			assert_string_equal(said,
					    i % 2 ? "freed by a command"
						  : "evicted to make room");
	}
	assert_in_range(unknown, 1, n / 10);
}

static void the_reason_agrees_with_the_cached_bytes(void **)
{
	assert_state(1, true, "not complete"); /* after a restart */
	history_note(&fetcher, 1,
		     history_refine(OUTCOME_NOT_ADMITTED, STORE_REFUSED_PINS));
	history_note(&fetcher, 1, OUTCOME_CACHED);
	assert_state(1, true, "not admitted, pinned files hold the space");
	assert_state(1, false, "evicted to make room");
}

TEST_MAIN(TEST_WITH(an_old_outcome_is_right_or_unknown),
	  TEST_WITH(the_reason_agrees_with_the_cached_bytes),
	  TEST_WITH(the_last_open_is_remembered),
	  TEST_WITH(a_miss_has_its_reason),
	  TEST_WITH(what_became_of_it_later_does_not_change_the_last_open),
	  TEST_WITH(a_version_is_told_from_another_file_in_its_slot),
	  TEST_WITH(a_fetch_that_failed_says_how),
	  TEST_WITH(as_many_as_promised))
