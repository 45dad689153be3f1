/* Tests extended attributes and POSIX ACLs in the namespace. */

#include "writing_fixture.h"

#include "core/acl.h"

static void extended_attributes_are_set_and_removed(void **)
{
	static const char large[XATTR_BYTES_MAX];

	set_xattr("/m/f", "user.a", bytes("1"), XATTR_IF_EXISTS, -ENODATA);
	set_xattr("/m/f", "user.a", bytes(""), XATTR_IF_NEW, 0);
	assert_true(was_invalidated(get("/m").id, t.res.id, false));
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_IF_NEW, -EEXIST);
	set_xattr("/m/f", "user.b", (schema_bytes){ large, sizeof(large) - 12 },
		  XATTR_ALWAYS, 0);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ALWAYS, -ENOSPC);
	set_xattr("/m/f", "user.b", bytes(""), XATTR_REMOVE, 0);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ALWAYS, 0);
	set_xattr("/m/f", "", bytes("1"), XATTR_ALWAYS, -ERANGE);
	commit_as("/m/f", 1, WRITE_THROUGH, 0);
	assert_memory_equal(xattr_of("/m/f", "user.a").ptr, "1", 1);
	assert_true(get("/m/f").flags & ATTR_HAS_XATTRS);
	set_xattr("/m/f", "user.a", bytes(""), XATTR_REMOVE, 0);
	assert_false(get("/m/f").flags & ATTR_HAS_XATTRS);
}

#define ENTRY(tag, bits) tag, 0, bits, 0, 9, 0, 0, 0
#define ACL(...)                                                           \
	(schema_bytes)                                                     \
	{                                                                  \
		(const unsigned char[]){ 2, 0, 0, 0, __VA_ARGS__ },        \
			4 + sizeof((const unsigned char[]){ __VA_ARGS__ }) \
	}
/* A named user has all permissions, and the owning group may read. */
#define SHARED(owner, mask, others)                                     \
	ACL(ENTRY(1, owner), ENTRY(2, 7), ENTRY(4, 4), ENTRY(16, mask), \
	    ENTRY(32, others))

static void assert_acl(const char *path, const char *name, schema_bytes acl)
{
	assert_int_equal(xattr_of(path, name).len, acl.len);
	assert_memory_equal(xattr_of(path, name).ptr, acl.ptr, acl.len);
}

static void an_acl_and_the_mode_follow_each_other(void **)
{
	set_xattr("/m/f", ACL_ACCESS_NAME, SHARED(6, 7, 0), 0, 0);
	assert_int_equal(get("/m/f").mode, S_IFREG | 0670);
	APPLY(0, set_attr, at("/m/f"), GIVEN_MODE, 0451);
	assert_acl("/m/f", ACL_ACCESS_NAME, SHARED(4, 5, 1));
	set_xattr("/m/f", ACL_ACCESS_NAME,
		  ACL(ENTRY(1, 7), ENTRY(4, 4), ENTRY(32, 0)), 0, 0);
	assert_int_equal(get("/m/f").mode, S_IFREG | 0740);
	assert_null(xattr_of("/m/f", ACL_ACCESS_NAME).ptr);
	set_xattr("/m/f", ACL_ACCESS_NAME,
		  ACL(ENTRY(1, 7), ENTRY(2, 7), ENTRY(4, 4), ENTRY(32, 0)), 0,
		  -EINVAL);
	set_xattr("/m/f", ACL_DEFAULT_NAME, SHARED(7, 7, 5), 0, -EACCES);
}

static void a_default_acl_is_inherited(void **)
{
	set_xattr("/m/d", ACL_DEFAULT_NAME, SHARED(7, 7, 5), 0, 0);
	create("/m/d/e", S_IFDIR | 0777, 0);
	assert_int_equal(get("/m/d/e").mode, S_IFDIR | 0775);
	assert_acl("/m/d/e", ACL_DEFAULT_NAME, SHARED(7, 7, 5));
	create("/m/d/e/g", S_IFREG | 0666, 0);
	assert_int_equal(get("/m/d/e/g").mode, S_IFREG | 0664);
	assert_acl("/m/d/e/g", ACL_ACCESS_NAME, SHARED(6, 6, 4));
	assert_null(xattr_of("/m/d/e/g", ACL_DEFAULT_NAME).ptr);
}

TEST_MAIN(TEST_WITH(extended_attributes_are_set_and_removed),
	  TEST_WITH(an_acl_and_the_mode_follow_each_other),
	  TEST_WITH(a_default_acl_is_inherited))
