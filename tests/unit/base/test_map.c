#include "lib/test.h"

#include "base/map.h"

static char things[4096];

/* Keys that share their low bits, as the master's ids do. */
static uint64_t key(size_t i)
{
	return (uint64_t)i << 32 | 7;
}

static void what_was_put_is_got(void **)
{
	struct map m;
	size_t i;

	map_init(&m);
	assert_null(map_get(&m, 7));
	assert_null(map_remove(&m, 7));
	for (i = 0; i < sizeof(things); i++)
		assert_null(map_put(&m, key(i), &things[i]));
	assert_ptr_equal(map_put(&m, key(5), &things[6]), &things[5]);
	assert_ptr_equal(map_put(&m, key(5), &things[5]), &things[6]);
	assert_int_equal(m.used, sizeof(things));
	for (i = 0; i < sizeof(things); i++)
		assert_ptr_equal(map_get(&m, key(i)), &things[i]);
	map_close(&m);
}

static void removing_leaves_all_others(void **)
{
	struct map m;
	size_t i;

	map_init(&m);
	for (i = 0; i < sizeof(things); i++)
		map_put(&m, key(i), &things[i]);
	for (i = 0; i < sizeof(things); i += 3)
		assert_ptr_equal(map_remove(&m, key(i)), &things[i]);
	for (i = 0; i < sizeof(things); i++)
		assert_ptr_equal(map_get(&m, key(i)),
				 i % 3 ? &things[i] : NULL);
	map_close(&m);
}

static void a_walk_sees_each_once(void **)
{
	unsigned char seen[100] = { 0 };
	struct map_slot *slot;
	struct map m;
	size_t i, at = 0;

	map_init(&m);
	assert_null(map_next(&m, &at));
	for (i = 0; i < sizeof(seen); i++)
		map_put(&m, i, &things[i]);
	for (at = 0; (slot = map_next(&m, &at));)
		seen[slot->key]++;
	for (i = 0; i < sizeof(seen); i++)
		assert_int_equal(seen[i], 1);
	map_close(&m);
}

/* The most slots in a row that are used: what a put may have to look at. */
static size_t longest_row(const struct map *m)
{
	size_t i, row = 0, longest = 0;

	for (i = 0; i < m->size; i++) {
		row = m->slots[i].value ? row + 1 : 0;
		longest = row > longest ? row : longest;
	}
	return longest;
}

/* As with what a worker reports, which comes in the order of its own map. */
static void one_is_filled_in_the_order_of_another(void **)
{
	const struct map_slot *slot;
	struct map from, to;
	size_t i, at = 0;

	map_init(&from);
	map_init(&to);
	for (i = 0; i < 1400000; i++)
		map_put(&from, i, things);
	while ((slot = map_next(&from, &at))) {
		map_put(&to, slot->key, things);
		if (to.used == to.size - to.size / 4) /* as full as it gets */
			assert_in_range(longest_row(&to), 1, 1000);
	}
	assert_int_equal(to.used, from.used);
	map_close(&from);
	map_close(&to);
}

TEST_MAIN(TEST(what_was_put_is_got), TEST(removing_leaves_all_others),
	  TEST(a_walk_sees_each_once),
	  TEST(one_is_filled_in_the_order_of_another))
