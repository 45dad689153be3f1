/*
 * Tests the names of link objects, and their order in listings.  The requests
 * are tested on real storages, in test_stored_links.py.
 */

#include "lib/test.h"

#include <string.h>

#include "ufs/links/links.h"

static size_t link_len(const char *path)
{
	return ufs_link_path_len(path, strlen(path));
}

static void an_object_stands_for_one_valid_name(void **)
{
	static const char *const ordinary[] = {
		"",
		"a",
		"a.rclonelink/b",
		"a.rclonelinks",
		".rclonelink",
		"d/.rclonelink",
		"..rclonelink",
		"d/...rclonelink",
		"a.rclonelink.rclonelink",
	};

	assert_int_equal(link_len("a.rclonelink"), 1);
	assert_int_equal(link_len("d.rclonelink/.a.rclonelink"), 15);
	for (size_t i = 0; i < ARRAY_SIZE(ordinary); i++)
		assert_int_equal(link_len(ordinary[i]), 0);
}

static void the_name_of_an_object_has_255_bytes(void **)
{
	char name[256 + 1];

	memset(name, 'a', sizeof(name));
	memcpy(name + sizeof(name) - sizeof(UFS_LINK_SUFFIX), UFS_LINK_SUFFIX,
	       sizeof(UFS_LINK_SUFFIX));
	assert_int_equal(link_len(name), 0);
	assert_int_equal(link_len(name + 1), UFS_LINK_NAME_MAX);
}

static void a_key_precedes_only_if_it_does_in_every_storage(void **)
{
	assert_true(link_key_precedes("a", "b"));
	assert_true(link_key_precedes("a", "a.rclonelink"));
	assert_true(link_key_precedes("a", "a/"));
	assert_true(link_key_precedes("a/z", "a0"));
	assert_true(link_key_precedes("z", "\xc3\xbc"));
	assert_false(link_key_precedes("a", "a"));
	assert_false(link_key_precedes("ab", "a"));
	assert_false(link_key_precedes("a.rclonelink", "a/"));
	assert_false(link_key_precedes("a/", "a.rclonelink"));
}

TEST_MAIN(TEST(an_object_stands_for_one_valid_name),
	  TEST(the_name_of_an_object_has_255_bytes),
	  TEST(a_key_precedes_only_if_it_does_in_every_storage))
