/* Tests how the master sums the blocks of a file over its workers. */

#include "lib/test.h"

#include "master/workers/held_blocks.h"

#define WORKERS 200
#define FILE_ID 7
#define BLOCK   1000
#define LENGTH  ((WORKERS - 1) * BLOCK + 1)

static struct holders holders;
static struct held_blocks held;
static struct placement_worker workers[WORKERS];

static void report(uint32_t worker, const uint32_t *blocks, size_t n)
{
	static const uint64_t file = FILE_ID;
	const struct block_list list = { file, { blocks, n } };

	holders_add(&holders, file, worker);
	held_blocks_apply(
		&held, &holders,
		&(struct holds_request){ .worker = worker,
					 .added = { &file, 1 },
					 .blocks = { &list, n > 0 } });
}

/* The first `live` workers are live. */
static uint64_t cached(unsigned live)
{
	const struct worker_set set = { 1 + live, workers, live };

	return held_blocks_bytes(
		&held, &holders, &set,
		(struct held_file_size){ FILE_ID, LENGTH, BLOCK });
}

static void each_block_of_a_live_worker_counts_once(void **state ATTR_UNUSED)
{
	holders_init(&holders);
	for (uint32_t i = 0; i < WORKERS; i++) {
		workers[i].id = i + 1;
		report(i + 1, (uint32_t[]){ 0, i, UINT32_MAX }, 3);
	}
	assert_int_equal(cached(WORKERS), LENGTH);
	assert_int_equal(cached(3), 3 * BLOCK);

	report(2, NULL, 0); /* it has evicted the file, and begun again */
	assert_int_equal(cached(WORKERS), LENGTH - BLOCK);
	held_blocks_remove_worker(&held, WORKERS);
	assert_int_equal(cached(WORKERS), LENGTH - BLOCK - 1);
	holders_complete(&holders, FILE_ID, 2);
	assert_int_equal(cached(WORKERS), LENGTH);
	assert_int_equal(cached(1), BLOCK);
	held_blocks_close(&held);
	holders_close(&holders);
}

TEST_MAIN(TEST(each_block_of_a_live_worker_counts_once))
