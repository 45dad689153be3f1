#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "client/names.h"

static struct names n;

static int setup(void **state ATTR_UNUSED)
{
	names_init(&n);
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	names_close(&n);
	return 0;
}

static void put(uint64_t parent, const char *name, uint64_t id,
		uint64_t position)
{
	const struct attr a = { .id = id, .version = { "v", 1 } };

	names_put(&n, parent, name, strlen(name), &a,
		  (struct lease_stamp){ .position = position });
}

/* Its id, or 0. */
static uint64_t get(uint64_t parent, const char *name)
{
	const struct known_name *k = names_get(&n, parent, name, strlen(name));

	return k ? k->attr.id : 0;
}

static void a_name_is_what_was_put_last(void **state ATTR_UNUSED)
{
	assert_null(names_get(&n, 1, "a", 1));
	put(1, "a", 10, 5);
	put(1, "a", 11, 6);
	assert_int_equal(get(1, "a"), 11);
	assert_null(names_get_id(&n, 10));
	assert_ptr_equal(names_get_id(&n, 11), names_get(&n, 1, "a", 1));
	assert_int_equal(names_get(&n, 1, "a", 1)->stamp.position, 6);
	assert_null(names_get(&n, 1, "a", 1)->attr.version.ptr);
}

static void directories_do_not_share_names(void **state ATTR_UNUSED)
{
	put(1, "a", 10, 5);
	put(2, "a", 20, 5);
	put(1, "ab", 30, 5);
	assert_int_equal(get(1, "a"), 10);
	assert_int_equal(get(2, "a"), 20);
	assert_int_equal(get(1, "ab"), 30);
	assert_int_equal(get(2, "ab"), 0);
	assert_int_equal(get(1, ""), 0);
}

/* More names than places: the newest are all known. */
static void a_name_that_lost_its_place_is_asked_for(void **state ATTR_UNUSED)
{
	enum { MANY = 2 * NAMES_SLOTS };
	char name[32];
	uint64_t id;
	int i;

	for (i = 1; i <= MANY; i++) {
		snprintf(name, sizeof(name), "%d", i);
		put(7, name, (uint64_t)i, 5);
	}
	for (i = 1; i <= MANY; i++) {
		snprintf(name, sizeof(name), "%d", i);
		id = get(7, name);
		assert_int_equal(id, i > MANY - NAMES_SLOTS ? i : 0);
		assert_ptr_equal(names_get_id(&n, (uint64_t)i),
				 names_get(&n, 7, name, strlen(name)));
	}
}

static void a_directory_is_complete_until_a_name_makes_room(
	void **state ATTR_UNUSED)
{
	char name[16];
	unsigned i;

	put(1, "a", 10, 5);
	names_set_complete(&n, 1, (struct lease_stamp){ .position = 5 });
	for (i = 2; i < NAMES_SLOTS; i++) {
		snprintf(name, sizeof(name), "%u", i);
		put(2, name, 100 + i, 5);
	}
	assert_int_equal(names_complete(&n, 1).position, 5);
	assert_int_equal(names_complete(&n, 2).position, 0);
	put(2, "last", 11, 5);
	assert_int_equal(get(1, "a"), 0);
	assert_int_equal(names_complete(&n, 1).position, 0);
}

static void names_go_on_with_the_next_version(void **state ATTR_UNUSED)
{
	put(1, "a", 10, 5);
	put(10, "", 10, 6);
	names_renew(&n, 10, &(struct attr){ .id = 20, .length = 7 });
	assert_int_equal(get(1, "a"), 20);
	assert_int_equal(names_get(&n, 1, "a", 1)->stamp.position, 5);
	assert_null(names_get_id(&n, 10));
	assert_int_equal(names_get_id(&n, 20)->attr.length, 7);
}

TEST_MAIN(TEST_WITH(a_directory_is_complete_until_a_name_makes_room),
	  TEST_WITH(names_go_on_with_the_next_version),
	  TEST_WITH(a_name_is_what_was_put_last),
	  TEST_WITH(directories_do_not_share_names),
	  TEST_WITH(a_name_that_lost_its_place_is_asked_for))
