#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "client/names/names.h"

enum { MEMORY = 1 << 20 };

static struct names n;
static struct known_name room;

static int setup(void **)
{
	names_init(&n, &(struct region_options){ .memory = MEMORY });
	return 0;
}

static int teardown(void **)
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
	const struct known_name *k =
		names_get(&n, parent, name, strlen(name), &room);

	return k ? k->attr.id : 0;
}

static void a_name_is_what_was_put_last(void **)
{
	assert_null(names_get(&n, 1, "a", 1, &room));
	put(1, "a", 10, 5);
	put(1, "a", 11, 6);
	assert_int_equal(get(1, "a"), 11);
	assert_null(names_get_id(&n, 10, &room));
	assert_true(names_has_id(&n, 11));
	assert_int_equal(names_get(&n, 1, "a", 1, &room)->stamp.position, 6);
	assert_null(names_get(&n, 1, "a", 1, &room)->attr.version.ptr);
}

static void directories_do_not_share_names(void **)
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

static void put_numbered(uint64_t parent, unsigned i)
{
	char name[32];

	snprintf(name, sizeof(name), "image-%06u.png", i);
	put(parent, name, 100 + i, 5);
}

static void the_newest_names_stay(void **)
{
	enum { MANY = 30000, BYTES_EACH = 125 };

	for (unsigned i = 1; i <= MANY; i++)
		put_numbered(7, i);
	assert_false(names_has_id(&n, 101));
	assert_int_equal(get(7, "image-000001.png"), 0);
	for (unsigned i = MANY - MEMORY / BYTES_EACH; i <= MANY; i++)
		assert_true(names_has_id(&n, 100 + i));
	assert_int_equal(get(7, "image-030000.png"), 100 + MANY);
}

static void a_directory_is_complete_until_a_name_is_evicted(void **)
{
	const struct lease_stamp stamp = { .position = 5 };

	put(1, "a", 10, 5);
	put_numbered(2, 0);
	names_set_complete(&n, 1, stamp);
	for (unsigned i = 1; get(1, "a"); i++) {
		assert_int_equal(names_complete(&n, 1).position, 5);
		put_numbered(2, i);
	}
	assert_int_equal(names_complete(&n, 1).position, 0);
}

/* Otherwise the rest of a listing could evict it, and it would seem missing. */
static void a_name_that_is_put_again_is_not_evicted(void **)
{
	for (unsigned i = 0; i < 30000; i += 100) {
		put(1, "a", 10, 5);
		for (unsigned k = 0; k < 100; k++)
			put_numbered(1, i + k);
		assert_int_equal(get(1, "a"), 10);
	}
}

static void every_attribute_is_kept(void **)
{
	const struct attr a = { 1,           2, 3,  4,  5,  6,  { "etag", 4 },
				{ "to", 2 }, 9, 10, 11, 12, 13, 14 };
	const struct attr *got = &room.attr;

	n.with_bytes = true;
	put(1, "a", 1, 5);
	names_put(&n, 1, "a", 1, &a, (struct lease_stamp){ .position = 6 });
	assert_non_null(names_get_id(&n, 1, &room));
	assert_true(got->length == 2 && got->mode == 3 && got->uid == 4 &&
		    got->gid == 5 && got->mtime_ns == 6 && got->ino == 9 &&
		    got->ctime_ns == 10 && got->persistence == 11 &&
		    got->flags == 12 && got->other_names == 13 &&
		    got->ticket == 14);
	assert_memory_equal(got->version.ptr, "etag", 4);
	assert_memory_equal(got->target.ptr, "to", 2);
}

static void an_update_that_does_not_fit_invalidates(void **)
{
	put(1, "a", 10, 5);
	names_renew(&n, 10, &(struct attr){ .id = 20, .ino = 10 });
	assert_int_equal(names_get_id(&n, 20, &room)->stamp.position, 0);
}

static void a_replaced_entry_can_stay(void **)
{
	n.keeps_replaced = true;
	put(1, "a", 10, 5);
	put(1, "a", 11, 6);
	assert_int_equal(names_get_id(&n, 10, &room)->stamp.position, 0);
}

static void names_go_on_with_the_next_version(void **)
{
	put(1, "a", 10, 5);
	put(10, "", 10, 6);
	names_renew(&n, 10, &(struct attr){ .id = 20, .length = 7 });
	assert_int_equal(get(1, "a"), 20);
	assert_int_equal(names_get(&n, 1, "a", 1, &room)->stamp.position, 5);
	assert_null(names_get_id(&n, 10, &room));
	assert_int_equal(names_get_id(&n, 20, &room)->attr.length, 7);
}

TEST_MAIN(TEST_WITH(a_directory_is_complete_until_a_name_is_evicted),
	  TEST_WITH(names_go_on_with_the_next_version),
	  TEST_WITH(a_name_is_what_was_put_last),
	  TEST_WITH(directories_do_not_share_names),
	  TEST_WITH(the_newest_names_stay),
	  TEST_WITH(a_name_that_is_put_again_is_not_evicted),
	  TEST_WITH(every_attribute_is_kept),
	  TEST_WITH(an_update_that_does_not_fit_invalidates),
	  TEST_WITH(a_replaced_entry_can_stay))
