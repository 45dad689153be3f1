/* The rules for owners, the sticky bit and the set-ID bits. */
#include "lib/test.h"

#include <sys/stat.h>

#include "core/ownership.h"

enum { ANN = 1000, BOB, EVE, STAFF = 50, GUESTS };

static const struct ownership file = { S_IFREG | 0666, ANN, STAFF },
			      plain_dir = { S_IFDIR | 0777, ANN, STAFF },
			      sticky_dir = { S_IFDIR | 01777, ANN, STAFF };

static void a_sticky_directory_protects_its_entries(void **)
{
	assert_true(ownership_may_unlink(EVE, plain_dir, BOB));
	assert_false(ownership_may_unlink(EVE, sticky_dir, BOB));
	assert_true(ownership_may_unlink(BOB, sticky_dir, BOB));
	assert_true(ownership_may_unlink(ANN, sticky_dir, BOB));
}

static void a_sticky_directory_protects_its_xattrs(void **)
{
	const struct ownership sticky_file = { S_IFREG | 01666, ANN, STAFF };

	assert_false(ownership_may_set_user_xattr(BOB, sticky_dir));
	assert_true(ownership_may_set_user_xattr(ANN, sticky_dir));
	assert_true(ownership_may_set_user_xattr(BOB, plain_dir));
	assert_true(ownership_may_set_user_xattr(BOB, sticky_file));
}

static void only_the_owner_changes_attributes(void **)
{
	static const struct {
		uint32_t user;
		bool in_group;
		uint32_t uid, gid;
		enum ownership_verdict verdict;
		uint32_t mode; /* after a request for 02755 */
	} cases[] = {
		{ BOB, true, ANN, STAFF, OWNERSHIP_NOT_OWNER, 02755 },
		{ BOB, true, BOB, STAFF, OWNERSHIP_NOT_OWNER, 02755 },
		{ ANN, true, BOB, STAFF, OWNERSHIP_NEW_OWNER, 02755 },
		{ ANN, false, ANN, GUESTS, OWNERSHIP_NOT_IN_GROUP, 02755 },
		{ ANN, true, ANN, GUESTS, OWNERSHIP_ALLOWED, 02755 },
		{ ANN, false, ANN, STAFF, OWNERSHIP_ALLOWED, 0755 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct ownership wanted = { 02755, cases[i].uid, cases[i].gid };

		assert_int_equal(ownership_check_change(cases[i].user,
							cases[i].in_group, file,
							&wanted),
				 cases[i].verdict);
		assert_int_equal(wanted.mode, cases[i].mode);
	}
}

static void a_write_clears_the_set_id_bits(void **)
{
	assert_int_equal(ownership_mode_after_write(06775, true), 0775);
	assert_int_equal(ownership_mode_after_write(06664, false), 0664);
	assert_int_equal(ownership_mode_after_write(06664, true), 02664);
}

static void a_new_file_does_not_run_as_a_foreign_group(void **)
{
	const struct ownership dir = { S_IFDIR | 02777, ANN, STAFF };

	assert_int_equal(ownership_mode_of_new_file(02755, dir, false), 0755);
	assert_int_equal(ownership_mode_of_new_file(02755, dir, true), 02755);
	assert_int_equal(ownership_mode_of_new_file(02644, dir, false), 02644);
	assert_int_equal(ownership_mode_of_new_file(02755, plain_dir, false),
			 02755);
}

TEST_MAIN(TEST(a_sticky_directory_protects_its_entries),
	  TEST(a_sticky_directory_protects_its_xattrs),
	  TEST(only_the_owner_changes_attributes),
	  TEST(a_write_clears_the_set_id_bits),
	  TEST(a_new_file_does_not_run_as_a_foreign_group))
