/* Compares the set of slots with an array of flags. */

#include "lib/test.h"

#include <string.h>

#include "master/workers/slot_set.h"

/* Two ranges, the second of which ends with the highest slot. */
#define SLOTS 80000U
#define FIRST (UINT32_MAX - SLOTS + 1)

static bool model[SLOTS];

static void assert_same(const struct slot_set *s)
{
	uint64_t at = 0, n = 0;
	uint32_t slot;

	for (uint32_t i = 0; i < SLOTS; i++) {
		assert_int_equal(slot_set_has(s, FIRST + i), model[i]);
		if (!model[i])
			continue;
		n++;
		assert_true(slot_set_next(s, &at, &slot));
		assert_int_equal(slot, FIRST + i);
	}
	assert_false(slot_set_next(s, &at, &slot));
	assert_int_equal(s->n, n);
}

/* The ranges begin as arrays, and become bitmaps. */
static void it_has_what_was_added(void **)
{
	struct slot_set s = { 0 };
	uint64_t random = 1;
	uint32_t i;

	for (unsigned step = 1; step <= 60000; step++) {
		random = random * 6364136223846793005 + 1442695040888963407;
		i = (uint32_t)(random >> 33) % SLOTS;
		if (random >> 62)
			assert_int_equal(slot_set_add(&s, FIRST + i),
					 !model[i]);
		else
			assert_int_equal(slot_set_remove(&s, FIRST + i),
					 model[i]);
		model[i] = random >> 62;
		if (step == 3000 || step % 30000 == 0)
			assert_same(&s);
	}
	while (slot_set_take(&s, &i)) {
		assert_true(model[i - FIRST]);
		model[i - FIRST] = false;
	}
	assert_same(&s);
	slot_set_clear(&s);
}

static void new_members_do_not_starve_old_ones(void **)
{
	struct slot_set s = { 0 };
	uint32_t slot;

	slot_set_add(&s, 0);
	slot_set_add(&s, UINT32_MAX);
	for (unsigned i = 0; i < 4; i++) {
		assert_true(slot_set_take(&s, &slot));
		assert_int_equal(slot, i % 2 ? UINT32_MAX : 0);
		slot_set_add(&s, slot);
	}
	slot_set_clear(&s);
}

TEST_MAIN(TEST(it_has_what_was_added), TEST(new_members_do_not_starve_old_ones))
