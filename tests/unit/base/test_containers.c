/* FOR_EACH and ARRAY_PUSH. */

#include "lib/test.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/list.h"

struct item {
	unsigned value;
	struct list link;
};

/* Each bit of `freed` says whether the walk frees the item of that number. */
static void walk_and_free(unsigned n, unsigned freed)
{
	struct list head;

	list_init(&head);
	for (unsigned i = 0; i < n; i++) {
		struct item *item = mem_alloc(sizeof(*item));

		item->value = i;
		list_push_back(&head, &item->link);
	}

	unsigned seen = 0;

	FOR_EACH (struct item, item, &head, link) {
		assert_int_equal(item->value, seen++);
		if (!(freed >> item->value & 1))
			continue;
		list_remove(&item->link);
		free(item);
	}
	assert_int_equal(seen, n);

	unsigned kept = 0;

	FOR_EACH (struct item, item, &head, link) {
		kept |= 1U << item->value;
		free(item);
	}
	assert_int_equal(kept ^ freed, (1U << n) - 1);
}

static void a_walk_may_free_any_of_its_items(void **)
{
	for (unsigned n = 0; n <= 5; n++)
		for (unsigned freed = 0; freed < 1U << n; freed++)
			walk_and_free(n, freed);
}

struct pairs {
	struct pair {
		unsigned first, second;
	} *at;
	size_t n, capacity;
};

static void an_array_keeps_its_elements_while_it_grows(void **)
{
	constexpr unsigned count = 10000;
	struct pairs a = {};
	unsigned growths = 0;

	for (unsigned i = 0; i < count; i++) {
		growths += a.n == a.capacity;
		ARRAY_PUSH(&a, { i, ~i });
		assert_in_range(a.n, 1, a.capacity);
	}
	assert_int_equal(a.n, count);
	assert_in_range(growths, 1, 14);
	for (unsigned i = 0; i < count; i++) {
		assert_int_equal(a.at[i].first, i);
		assert_int_equal(a.at[i].second, ~i);
	}
	free(a.at);
}

static void a_push_may_read_the_array_that_it_moves(void **)
{
	struct pairs a = {};

	ARRAY_PUSH(&a, { 1, 2 });
	while (a.n < 1000)
		ARRAY_PUSH(&a, a.at[a.n - 1]);
	for (size_t i = 0; i < a.n; i++)
		assert_int_equal(a.at[i].second, 2);
	free(a.at);
}

static void a_push_evaluates_each_argument_once(void **)
{
	struct {
		unsigned *at;
		size_t n, capacity;
	} arrays[2] = {}, *next = arrays;
	unsigned value = 7;

	ARRAY_PUSH(next++, value++);
	assert_ptr_equal(next, arrays + 1);
	assert_int_equal(value, 8);
	assert_int_equal(arrays[0].n, 1);
	assert_int_equal(arrays[0].at[0], 7);
	free(arrays[0].at);
}

TEST_MAIN(TEST(a_walk_may_free_any_of_its_items),
	  TEST(an_array_keeps_its_elements_while_it_grows),
	  TEST(a_push_may_read_the_array_that_it_moves),
	  TEST(a_push_evaluates_each_argument_once))
