/* Tests the estimate of repeated fetches. */

#include "lib/test.h"

#include "core/policy/refetches.h"

static uint64_t epoch(struct refetches *r, uint64_t files, uint64_t pages,
		      uint64_t now_ms)
{
	uint64_t repeats = 0;

	for (uint64_t i = 0; i < files * pages; i++)
		repeats += refetches_note(r, 1 + i / pages, i % pages, now_ms);
	return repeats;
}

static void only_later_epochs_repeat_at_any_size(void **)
{
	static const uint64_t shapes[][2] = {
		{ 10, 1 }, { 1000000, 1 }, { 1, 1000000 }, { 1000, 1000 }
	};

	for (size_t i = 0; i < ARRAY_SIZE(shapes); i++) {
		const uint64_t files = shapes[i][0], pages = shapes[i][1];
		const uint64_t n = files * pages;
		struct refetches r = { 0 };

		assert_int_equal(epoch(&r, files, pages, 1), 0);
		assert_in_range(epoch(&r, files, pages, 2), n - n / 20,
				n + n / 20);
		assert_true(r.sample.used <= REFETCHES_SAMPLE_MAX);
		refetches_close(&r);
	}
}

static void a_thin_sample_starts_anew(void **)
{
	struct refetches r = { 0 };

	epoch(&r, 200000, 1, 0);
	assert_int_equal(epoch(&r, 3, 1, REFETCHES_RESTART_MS), 0);
	assert_int_equal(epoch(&r, 3, 1, REFETCHES_RESTART_MS), 3);
	refetches_close(&r);
}

TEST_MAIN(TEST(only_later_epochs_repeat_at_any_size),
	  TEST(a_thin_sample_starts_anew))
