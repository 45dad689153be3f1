/* The tree of the objects that a job's listings have shown. */
#include "api/job/listed_tree.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/test.h"

enum { PAGE = 100 };

static void add(struct listed_tree *t, const char *key, uint64_t size)
{
	struct keys_object o = { .key = (char *)(uintptr_t)key,
				 .size = size,
				 .sized = true };

	listed_tree_add(
		t, "b",
		&(struct keys_listing){ .objects = &o, .n_objects = 1 });
}

/* The size of each object is its number. */
static void add_page(struct listed_tree *t, unsigned first, unsigned step)
{
	struct keys_object objects[PAGE] = { 0 };
	char keys[PAGE][16];

	for (unsigned i = 0; i < PAGE; i++) {
		objects[i].size = first + i * step;
		objects[i].sized = true;
		objects[i].key = keys[i];
		snprintf(keys[i], sizeof(keys[i]), "d/%07u", first + i * step);
	}
	listed_tree_add(t, "b",
			&(struct keys_listing){ .objects = objects,
						.n_objects = PAGE });
}

static uint64_t parent_of(struct listed_tree *t, const char *key)
{
	const struct listed_entry *e = listed_tree_find(t, "b", key);
	struct tree_entry entry;
	uint64_t dir;

	assert_non_null(e);
	assert_true(listed_tree_locate(t, e->id, &entry, &dir));
	return dir;
}

static void expect_names(struct listed_tree *t, uint64_t dir, const char *after,
			 const char *expected)
{
	const struct tree_listing l = { .dir = dir,
					.after = after,
					.limit = PAGE };
	struct tree_entry page[PAGE];
	const size_t n = listed_tree_list(t, &l, page);
	struct text names = { 0 };

	text_add(&names, "");
	for (size_t i = 0; i < n; i++) {
		text_addf(&names, "%s%s ", page[i].name,
			  page[i].is_dir ? "/" : "");
		free((void *)(uintptr_t)page[i].name);
	}
	assert_string_equal(names.at, expected);
	text_close(&names);
}

static void keys_form_a_tree_in_the_order_of_names(void **)
{
	static const char *const keys[] = { "a-b/x", "a.b",  "a/x", "a/y/z",
					    "z",     "z/x",  "e/",  "f//g",
					    "../h",  "i\1j", "" };
	struct tree_entry entry;
	struct listed_tree t;
	uint64_t root, length;
	char *name;

	listed_tree_init(&t, 1 << 20);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		add(&t, keys[i], i);
	root = parent_of(&t, "a.b");
	expect_names(&t, root, "", "a/ a-b/ a.b z ");
	expect_names(&t, root, "a", "a-b/ a.b z ");
	expect_names(&t, root, "b", "z ");
	expect_names(&t, parent_of(&t, "a/x"), "", "x y/ ");
	assert_false(listed_tree_locate(&t, root, &entry, &root));
	assert_null(listed_tree_find(&t, "b", "a"));
	assert_null(listed_tree_find(&t, "b", "a\1x"));
	assert_null(listed_tree_find(&t, "other", "a/x"));

	add(&t, "a/y/z", 77);
	name = listed_tree_name(&t, listed_tree_find(&t, "b", "a/y/z")->id,
				&length);
	assert_string_equal(name, "b/a/y/z");
	assert_int_equal(length, 77);
	free(name);
	listed_tree_close(&t);
}

static void overlapping_pages_are_merged(void **)
{
	enum { STEP = 30, N = STEP * PAGE };
	struct tree_listing l = { .after = "", .limit = N + 1 };
	struct tree_entry *all = calloc(l.limit, sizeof(*all));
	struct listed_tree t;

	listed_tree_init(&t, 16 << 20);
	for (unsigned i = 0; i < STEP; i++) {
		add_page(&t, i * 7 % STEP, STEP);
		add_page(&t, i * 11 % 20 * PAGE, 1);
	}
	l.dir = parent_of(&t, "d/0000000");
	assert_int_equal(listed_tree_list(&t, &l, all), N);
	for (unsigned i = 0; i < N; i++) {
		assert_int_equal(strtoul(all[i].name, NULL, 10), i);
		assert_int_equal(all[i].length, i);
		free((void *)(uintptr_t)all[i].name);
	}
	free(all);
	listed_tree_close(&t);
}

static void only_unused_keys_and_ids_are_forgotten(void **)
{
	enum { BYTES = 256 << 10, N = 100000 };
	struct listed_tree t;
	uint64_t dir;
	char key[16];

	listed_tree_init(&t, BYTES);
	add(&t, "c/used", 1);
	dir = parent_of(&t, "c/used");
	for (unsigned i = 0; i < N; i += PAGE) {
		add_page(&t, i, 1);
		snprintf(key, sizeof(key), "d/%07u", i);
		assert_non_null(listed_tree_find(&t, "b", key));
		expect_names(&t, dir, "", "used ");
		assert_non_null(listed_tree_find(&t, "b", "c/used"));
		assert_true(t.keys.bytes <= BYTES);
	}
	assert_null(listed_tree_find(&t, "b", "d/0001000"));
	assert_true(t.recent.used + t.older.used < N / PAGE / 2);
	listed_tree_close(&t);
}

TEST_MAIN(TEST(keys_form_a_tree_in_the_order_of_names),
	  TEST(overlapping_pages_are_merged),
	  TEST(only_unused_keys_and_ids_are_forgotten))
