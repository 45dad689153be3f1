/* Compares the estimate of distinct bytes with their sum. */
#include "lib/test.h"

#include "base/amount.h"
#include "core/policy/distinct.h"

static struct distinct d;

/* Each epoch cuts the files differently.  Returns the sum of their sizes. */
static uint64_t read_epochs(uint64_t files, uint64_t most_bytes)
{
	uint64_t sum = 0;

	d = (struct distinct){ 0 };
	for (uint64_t epoch = 1; epoch <= 3; epoch++) {
		const uint64_t piece = epoch * DISTINCT_PAGE;

		sum = 0;
		for (uint64_t id = 1; id <= files; id++) {
			const uint64_t size = most_bytes / (1 + id % 3);

			for (uint64_t at = 0; at < size; at += piece)
				distinct_set(&d, id, at,
					     least(piece, size - at), true);
			sum += size;
		}
	}
	return sum;
}

static void few_pages_are_counted_exactly(void **)
{
	for (uint64_t files = 0; files <= 100; files += 10) {
		const uint64_t sum = read_epochs(files, 1000000);

		assert_int_equal(distinct_bytes(&d), sum);
		for (uint64_t id = 2; id <= files + 1; id++)
			distinct_set(&d, id, 0, 1000000, false);
		assert_int_equal(distinct_bytes(&d), files ? 500000 : 0);
	}
}

static void many_pages_are_estimated(void **)
{
	for (uint64_t pages = 2000; pages <= 2000000; pages *= 3)
		for (uint64_t files = 1; files <= pages; files *= 10) {
			const uint64_t sum =
				read_epochs(files, pages * 100000 / files);

			assert_in_range(distinct_bytes(&d), sum * 85 / 100,
					sum * 115 / 100);
		}
}

TEST_MAIN(TEST(few_pages_are_counted_exactly), TEST(many_pages_are_estimated))
