/* The limits of POSIX and NFSv4 ACLs, and the modes that they leave. */

#include "lib/test.h"

#include <string.h>

#include "base/acl_limits.h"

enum { ALLOW, DENY, READ = 1, WRITE = 2 };

struct nfs4_acl {
	unsigned char bytes[256];
	size_t len;
};

static void nfs4_add(struct nfs4_acl *acl, int type, int mask, const char *who)
{
	unsigned char *entry = acl->bytes + acl->len;

	entry[3] = (unsigned char)type;
	entry[11] = (unsigned char)mask;
	entry[15] = (unsigned char)strlen(who);
	memcpy(entry + 16, who, entry[15]);
	acl->len += 16 + ((strlen(who) + 3) & ~(size_t)3);
}

static uint32_t nfs4_mode(const struct nfs4_acl *acl, uint32_t mode)
{
	return acl_limited_mode(mode |
				acl_limits_of_nfs4(acl->bytes, acl->len, mode));
}

static uint32_t posix_mode(int named, int group, uint32_t mode)
{
	unsigned char acl[4 + 5 * 8] = { [0] = 2,  [4] = 1,   [12] = 2,
					 [20] = 4, [28] = 16, [36] = 32 };

	acl[14] = (unsigned char)named;
	acl[22] = (unsigned char)group;
	return acl_limited_mode(mode | acl_limits_of_posix(acl, sizeof(acl)));
}

static void a_mask_gives_the_group_nothing(void **)
{
	assert_int_equal(posix_mode(4, 0, 0640), 0600);
	assert_int_equal(posix_mode(6, 4, 0664), 0644);
	assert_int_equal(posix_mode(0, 4, 0644), 0600);
	assert_int_equal(posix_mode(7, 7, 0646), 0644);
	assert_int_equal(posix_mode(7, 7, 02775), 02775);
}

static void nfs4_entries_count_in_order(void **)
{
	struct nfs4_acl acl = { .len = 4 };

	nfs4_add(&acl, ALLOW, READ | WRITE, "OWNER@");
	nfs4_add(&acl, ALLOW, READ, "GROUP@");
	assert_int_equal(acl_limits_of_nfs4(acl.bytes, acl.len, 0640), 0);
	nfs4_add(&acl, ALLOW, READ | WRITE, "ada@example");
	assert_int_equal(nfs4_mode(&acl, 0660), 0640);
	nfs4_add(&acl, DENY, READ, "bob@example");
	nfs4_add(&acl, ALLOW, READ, "EVERYONE@");
	assert_int_equal(nfs4_mode(&acl, 0664), 0640);
	acl.len -= 5;
	assert_int_equal(nfs4_mode(&acl, 0664), 0600);
}

TEST_MAIN(TEST(a_mask_gives_the_group_nothing),
	  TEST(nfs4_entries_count_in_order))
