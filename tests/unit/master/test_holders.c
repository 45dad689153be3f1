#include "lib/test.h"

#include <string.h>

#include "master/workers/holders.h"

static struct holders h;
static uint32_t out[100];

static int setup(void **)
{
	holders_init(&h);
	return 0;
}

static int teardown(void **)
{
	holders_close(&h);
	return 0;
}

static unsigned get(uint64_t file)
{
	return holders_get(&h, file, out, 100);
}

static void a_file_has_the_holders_that_said_so(void **)
{
	assert_int_equal(get(7), 0);
	holders_add(&h, 7, 1);
	holders_add(&h, 7, 1);
	assert_int_equal(get(7), 1);
	assert_int_equal(out[0], 1);
	holders_add(&h, 7, 5);
	holders_add(&h, 7, 3);
	holders_add(&h, 7, 5);
	assert_int_equal(get(7), 3);
	assert_int_equal(out[1], 5);
	assert_int_equal(out[2], 3);
	assert_int_equal(holders_get(&h, 7, out, 2), 2);
	assert_true(holders_has(&h, 7, 3));
	assert_false(holders_has(&h, 7, 4));
	assert_false(holders_has(&h, 8, 3));
	assert_int_equal(get(8), 0);
}

static void who_has_all_of_it_is_known(void **)
{
	assert_false(holders_is_complete(&h, 7, 1));
	holders_add(&h, 7, 1);
	assert_false(holders_is_complete(&h, 7, 1));
	holders_complete(&h, 7, 1);
	assert_true(holders_is_complete(&h, 7, 1));
	holders_add(&h, 7, 1); /* it lost all and has a part again */
	assert_false(holders_is_complete(&h, 7, 1));
	holders_complete(&h, 7, 1);
	assert_false(holders_is_complete(&h, 7, 2));
	assert_int_equal(get(7), 1);
	assert_int_equal(out[0], 1);
	holders_add(&h, 7, 2);
	assert_true(holders_is_complete(&h, 7, 1));
	assert_false(holders_is_complete(&h, 7, 2));
	holders_complete(&h, 7, 2);
	holders_complete(&h, 7, 3);
	assert_true(holders_is_complete(&h, 7, 2));
	assert_true(holders_is_complete(&h, 7, 3));
	holders_add(&h, 7, 3);
	assert_false(holders_is_complete(&h, 7, 3));
	assert_int_equal(get(7), 3);
	holders_remove(&h, 7, 2);
	assert_false(holders_is_complete(&h, 7, 2));
	holders_add(&h, 7, 2); /* a part again */
	assert_false(holders_is_complete(&h, 7, 2));
	holders_complete(&h, 8, 0xffffffff);
	assert_true(holders_is_complete(&h, 8, 0xffffffff));
}

static void one_that_has_it_no_more_goes(void **)
{
	holders_add(&h, 7, 1);
	holders_remove(&h, 7, 2);
	assert_int_equal(get(7), 1);
	holders_add(&h, 7, 2);
	holders_remove(&h, 7, 1);
	assert_int_equal(get(7), 1);
	assert_int_equal(out[0], 2);
	holders_remove(&h, 7, 2);
	assert_int_equal(get(7), 0);
	holders_remove(&h, 7, 2);
	assert_int_equal(holders_files_held(&h), 0);
}

static void a_worker_goes_with_all_it_has(void **)
{
	uint64_t file;

	for (file = 1; file <= 1000; file++) {
		holders_add(&h, file, 1);
		if (file % 2)
			holders_add(&h, file, 2);
	}
	assert_int_equal(holders_files_held(&h), 1000);
	holders_remove_worker(&h, 1);
	assert_int_equal(holders_files_held(&h), 500);
	for (file = 1; file <= 1000; file++)
		assert_int_equal(get(file), file % 2);
}

static void a_forgotten_file_has_none(void **)
{
	holders_add(&h, 7, 1);
	holders_add(&h, 7, 2);
	holders_forget(&h, 7);
	holders_forget(&h, 7);
	assert_int_equal(get(7), 0);
}

static void the_files_of_a_worker_come_in_pages(void **)
{
	const uint64_t other = UINT64_C(9) << 32 | 70000; /* another version */
	uint64_t at = 0, page[64], file;
	unsigned n = 0, i, k;
	bool seen[300] = { false };

	for (file = 1; file <= 300; file++) {
		holders_add(&h, file * 1000, file % 3 ? 1 : 2);
		if (file % 5 == 0)
			holders_add(&h, file * 1000, 3);
	}
	holders_add(&h, other, 1);
	do {
		k = holders_files(&h, 1, &at, page, 64);
		for (i = 0; i < k; i++, n++) {
			if (page[i] == other)
				continue;
			assert_int_not_equal(page[i] / 1000 % 3, 0);
			assert_false(seen[page[i] / 1000 - 1]);
			seen[page[i] / 1000 - 1] = true;
		}
	} while (at);
	assert_int_equal(n, 201);
}

#define SLOTS    40000 /* more than a part */
#define VERSIONS 2
#define WORKERS  4

/* 0: it has none of the file, 1: a part, 2: all. */
static uint8_t model[SLOTS][VERSIONS][WORKERS];

static uint32_t worker_of(unsigned w)
{
	return w == 3 ? UINT32_MAX : w + 1;
}

static void compare_with_model(uint64_t slot)
{
	unsigned v, w, n;

	for (v = 0; v < VERSIONS; v++) {
		const uint64_t file = (uint64_t)v << 32 | slot;

		for (w = n = 0; w < WORKERS; w++) {
			n += model[slot][v][w] > 0;
			assert_int_equal(holders_has(&h, file, worker_of(w)),
					 model[slot][v][w] > 0);
			assert_int_equal(
				holders_is_complete(&h, file, worker_of(w)),
				model[slot][v][w] == 2);
		}
		assert_int_equal(get(file), n);
	}
}

static void whatever_happens_they_are_who_said_so(void **)
{
	uint64_t random = 1, slot, file;
	unsigned step, v, w, i, n;

	memset(model, 0, sizeof(model));
	for (step = 0; step < 200000; step++) {
		random = random * 6364136223846793005 + 1442695040888963407;
		slot = (random >> 33) % 50 * 799;
		v = random >> 60 & 1;
		w = random >> 58 & 3;
		file = (uint64_t)v << 32 | slot;
		if (step % 10000 == 9999) {
			holders_remove_worker(&h, worker_of(w));
			for (i = 0; i < SLOTS; i++)
				model[i][0][w] = model[i][1][w] = 0;
		}
		switch (random >> 54 & 7) {
		case 0:
			holders_forget(&h, file);
			memset(model[slot][v], 0, WORKERS);
			break;
		case 1:
		case 2:
		case 3:
			holders_remove(&h, file, worker_of(w));
			model[slot][v][w] = 0;
			break;
		case 4:
		case 5:
			holders_complete(&h, file, worker_of(w));
			model[slot][v][w] = 2;
			break;
		default:
			holders_add(&h, file, worker_of(w));
			model[slot][v][w] = 1;
		}
		compare_with_model(slot);
	}
	for (slot = n = 0; slot < SLOTS; slot++) {
		compare_with_model(slot);
		n += get(slot) > 0;
		n += get(UINT64_C(1) << 32 | slot) > 0;
	}
	assert_int_equal(holders_files_held(&h), n);
	assert_false(holders_sweep(&h));
}

static void a_worker_with_a_million_files_goes_in_slices(void **)
{
	enum { MILLION = 1000000 };
	unsigned slices = 0;
	uint64_t file;

	for (file = 1; file <= MILLION; file++) {
		holders_complete(&h, file, 1);
		if (file % 4 == 0)
			holders_add(&h, file, 2);
	}
	holders_remove_worker(&h, 1);
	assert_true(holders_files_held(&h) > MILLION / 2);
	/* It is back with a part of half of them before they are swept. */
	for (file = 1; file <= MILLION; file++) {
		assert_int_equal(get(file), file % 4 == 0);
		if (file % 8 < 4)
			holders_add(&h, file, 1);
	}
	while (holders_sweep(&h))
		assert_true(++slices < 1000);
	assert_int_equal(holders_files_held(&h), MILLION / 8 * 5);
	for (file = 1; file <= MILLION; file++) {
		assert_int_equal(get(file), (file % 4 == 0) + (file % 8 < 4));
		assert_false(holders_is_complete(&h, file, 1));
	}
}

static unsigned n_swept;

static void on_swept(void *, uint32_t slot)
{
	assert_int_equal(slot % 10, 0);
	n_swept++;
}

static void a_full_report_loses_only_what_it_omits(void **)
{
	struct file_holder holder;
	uint64_t file;

	h.swept = on_swept;
	for (file = 1; file <= 1000; file++)
		holders_complete(&h, file, 1);
	holders_begin_report(&h, 1);
	assert_false(holders_sweep(&h));
	assert_int_equal(get(7), 0);
	assert_int_equal(holders_describe(&h, 7, &holder, 1), 1);
	assert_true(holder.complete && !holder.confirmed);
	for (file = 1; file <= 1000; file++)
		if (file % 10)
			holders_complete(&h, file, 1);
	holders_end_report(&h, 1);
	assert_int_equal(holders_describe(&h, 10, &holder, 1), 0);
	assert_false(holders_sweep(&h));
	assert_int_equal(n_swept, 100);
	assert_int_equal(holders_files_held(&h), 900);
}

/* Each takes one call, however many files the other workers have. */
static void listing_and_removing_visit_only_own_files(void **)
{
	const uint64_t last = UINT32_MAX;
	uint64_t at = 0, page[8];

	for (uint64_t file = 1; file <= 300000; file++)
		holders_complete(&h, file, 1);
	holders_complete(&h, 5, 2);
	holders_complete(&h, last, 2);
	assert_int_equal(holders_files(&h, 2, &at, page, 8), 2);
	assert_int_equal(at, 0);
	assert_int_equal(page[1], last);
	at = 300001;
	assert_int_equal(holders_files(&h, 0, &at, page, 8), 1);
	assert_int_equal(at, 0);
	holders_remove_worker(&h, 2);
	assert_false(holders_need_sweep(&h));
	assert_int_equal(holders_files_held(&h), 300000);
}

TEST_MAIN(TEST_WITH(a_full_report_loses_only_what_it_omits),
	  TEST_WITH(listing_and_removing_visit_only_own_files),
	  TEST_WITH(a_worker_with_a_million_files_goes_in_slices),
	  TEST_WITH(a_file_has_the_holders_that_said_so),
	  TEST_WITH(who_has_all_of_it_is_known),
	  TEST_WITH(one_that_has_it_no_more_goes),
	  TEST_WITH(a_worker_goes_with_all_it_has),
	  TEST_WITH(a_forgotten_file_has_none),
	  TEST_WITH(the_files_of_a_worker_come_in_pages),
	  TEST_WITH(whatever_happens_they_are_who_said_so))
