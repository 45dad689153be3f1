/* Tests how the master sums the blocks of a file over its workers. */

#include "lib/test.h"

#include "master/jobs/unreported.h"
#include "master/workers/held_blocks.h"

#define WORKERS 200
#define FILE_ID 7
#define BLOCK   1000
#define LENGTH  ((WORKERS - 1) * BLOCK + 1)

static struct reports reports;
static struct placement_worker workers[WORKERS];

static void report(uint32_t worker, const uint32_t *blocks, size_t n)
{
	static const uint64_t file = FILE_ID;
	const struct block_list list = { file, { blocks, n } };

	holders_add(&reports.holders, file, worker);
	held_blocks_apply(
		&reports.blocks, &reports.holders,
		&(struct holds_request){ .worker = worker,
					 .added = { &file, 1 },
					 .blocks = { &list, n > 0 } });
}

/* The first `live` workers are live. */
static uint64_t cached(unsigned live)
{
	const struct worker_set set = { 1 + live, workers, live };

	return held_blocks_bytes(
		&reports.blocks, &reports.holders, &set,
		(struct held_file_size){ FILE_ID, LENGTH, BLOCK });
}

static void each_block_of_a_live_worker_counts_once(void **)
{
	reports_init(&reports);
	for (uint32_t i = 0; i < WORKERS; i++) {
		workers[i].id = i + 1;
		report(i + 1, (uint32_t[]){ 0, i, UINT32_MAX }, 3);
	}
	assert_int_equal(cached(WORKERS), LENGTH);
	assert_int_equal(cached(3), 3 * BLOCK);

	report(2, NULL, 0); /* it has evicted the file, and begun again */
	assert_int_equal(cached(WORKERS), LENGTH - BLOCK);
	held_blocks_remove_worker(&reports.blocks, WORKERS);
	assert_int_equal(cached(WORKERS), LENGTH - BLOCK - 1);
	holders_complete(&reports.holders, FILE_ID, 2);
	assert_int_equal(cached(WORKERS), LENGTH);
	assert_int_equal(cached(1), BLOCK);
	reports_close(&reports);
}

static void a_file_may_have_any_length(void **)
{
	const struct held_file_size file = { FILE_ID, INT64_MAX, BLOCK };
	const struct worker_set set = { 1, workers, 1 };

	reports_init(&reports);
	workers[0].id = 1;
	report(1, (uint32_t[]){ 0, UINT32_MAX }, 2);
	assert_int_equal(held_blocks_bytes(&reports.blocks, &reports.holders,
					   &set, file),
			 2 * BLOCK);
	reports_close(&reports);
}

static void a_job_waits_only_for_unreported_blocks(void **)
{
	struct known_worker k = { .id = 1, .live = true }, *known = &k;
	struct workers w = { .o.reports = &reports, .at = &known, .n = 1 };
	struct unreported u = { 0 };

	map_init(&w.by_id);
	map_put(&w.by_id, k.id, &k);

	reports_init(&reports);
	report(1, (uint32_t[]){ 4 }, 1);
	unreported_add(&u, &w, FILE_ID, 1, 2);
	assert_int_equal(unreported_prune(&u, &w), 1);
	report(1, (uint32_t[]){ 4, 9 }, 2);
	assert_int_equal(unreported_prune(&u, &w), 0);

	/* A worker of release 0.2.0 reports no blocks. */
	report(1, NULL, 0);
	unreported_add(&u, &w, FILE_ID, 1, 2);
	assert_int_equal(unreported_prune(&u, &w), 1);
	k.heartbeats += 2;
	assert_int_equal(unreported_prune(&u, &w), 0);
	unreported_close(&u);
	map_close(&w.by_id);
	reports_close(&reports);
}

TEST_MAIN(TEST(each_block_of_a_live_worker_counts_once),
	  TEST(a_file_may_have_any_length),
	  TEST(a_job_waits_only_for_unreported_blocks))
