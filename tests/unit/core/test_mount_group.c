/* What -o mount_group shows, and what it stores. */
#include "lib/test.h"

#include <linux/posix_acl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/access_bits.h"

enum { ANN = 100, BOB, GROUP = 50, OTHER_GROUP };

static const struct mount_group none, reading = { true, false, GROUP },
				      writing = { true, true, GROUP };

#define ENTRY(tag, permissions, id) tag, 0, permissions, 0, id, 0, 0, 0
#define ACL(owner, bob, group, mask, others)                               \
	((unsigned char[]){                                                \
		2, 0, 0, 0, ENTRY(ACL_USER_OBJ, owner, 0),                 \
		ENTRY(ACL_USER, bob, BOB), ENTRY(ACL_GROUP_OBJ, group, 0), \
		ENTRY(ACL_MASK, mask, 0), ENTRY(ACL_OTHER, others, 0) })
#define ACL_LEN sizeof(ACL(0, 0, 0, 0, 0))

static void modes_are_shown_as_the_kubelet_sets_them(void **)
{
	assert_int_equal(mount_group_shown_mode(&writing, S_IFREG | 0401),
			 S_IFREG | 0661);
	assert_int_equal(mount_group_shown_mode(&reading, S_IFREG),
			 S_IFREG | 0440);
	assert_int_equal(mount_group_shown_mode(&writing, S_IFDIR | 01000),
			 S_IFDIR | 03770);
	assert_int_equal(mount_group_shown_mode(&reading, S_IFDIR),
			 S_IFDIR | 02550);
	assert_int_equal(mount_group_shown_mode(&none, S_IFDIR), S_IFDIR);
}

static uint32_t stores(uint32_t stored, uint32_t wanted)
{
	return mount_group_mode_to_store(&writing, stored, GROUP, wanted);
}

static void a_shown_mode_changes_nothing(void **)
{
	for (uint32_t bits = 0; bits <= 07777; bits++) {
		const uint32_t modes[] = { S_IFREG | bits, S_IFDIR | bits };

		for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
			const uint32_t m = modes[i];

			assert_int_equal(
				stores(m, mount_group_shown_mode(&writing, m)),
				m);
			assert_int_equal(
				mount_group_mode_to_store(&none, m, 0, 06775),
				06775);
		}
	}
}

static void chmod_stores_what_it_changes(void **)
{
	assert_int_equal(stores(S_IFREG | 0644, 0775), 0755); /* +x */
	assert_int_equal(stores(S_IFREG | 0444, 0775), 0555);
	assert_int_equal(stores(S_IFREG | 0600, 0664), 0644); /* o+r */
	assert_int_equal(stores(S_IFREG | 0600, 0777), 0777);
	assert_int_equal(stores(S_IFREG | 0600, 0640), 0640);
	assert_int_equal(stores(S_IFREG | 0444, 0644), 0644);
	assert_int_equal(stores(S_IFDIR | 0755, 02700), 0700);
	assert_int_equal(stores(S_IFREG | 0755, 02775), 02755);
	assert_int_equal(mount_group_mode_to_store(&writing, S_IFREG | 0755,
						   OTHER_GROUP, 02775),
			 0755);
}

static void an_acl_keeps_only_what_was_changed(void **)
{
	const unsigned char *stored = ACL(4, 4, 0, 4, 0);
	unsigned char *acl = ACL(4, 4, 0, 4, 0);

	mount_group_show_acl(&writing, S_IFREG | 0440, acl, ACL_LEN);
	assert_memory_equal(acl, ACL(6, 4, 6, 6, 0), ACL_LEN);
	mount_group_acl_to_store(&writing, S_IFREG | 0440, stored, ACL_LEN, acl,
				 ACL_LEN);
	assert_memory_equal(acl, stored, ACL_LEN);

	acl = ACL(6, 6, 6, 6, 4); /* setfacl -m u:bob:rw */
	mount_group_acl_to_store(&writing, S_IFREG | 0644, NULL, 0, acl,
				 ACL_LEN);
	assert_memory_equal(acl, ACL(6, 6, 4, 6, 4), ACL_LEN);
}

static void only_members_gain_access(void **)
{
	const struct attr file = { .mode = S_IFREG | 0600, .gid = OTHER_GROUP };
	const schema_bytes acls[] = { { 0 }, { ACL(6, 0, 0, 0, 0), ACL_LEN } };
	const struct access_user member = { ANN, GROUP,
					    .mount_group = writing };
	const struct access_user reader = { ANN, GROUP,
					    .mount_group = reading };
	const struct access_user stranger = { ANN, OTHER_GROUP,
					      .mount_group = writing };

	for (size_t i = 0; i < ARRAY_SIZE(acls); i++) {
		assert_true(access_is_granted(&member, &file, acls[i],
					      R_OK | W_OK));
		assert_false(access_is_granted(&member, &file, acls[i], X_OK));
		assert_true(access_is_granted(&reader, &file, acls[i], R_OK));
		assert_false(access_is_granted(&reader, &file, acls[i], W_OK));
		assert_false(
			access_is_granted(&stranger, &file, acls[i], R_OK));
	}
}

TEST_MAIN(TEST(modes_are_shown_as_the_kubelet_sets_them),
	  TEST(a_shown_mode_changes_nothing),
	  TEST(chmod_stores_what_it_changes),
	  TEST(an_acl_keeps_only_what_was_changed),
	  TEST(only_members_gain_access))
