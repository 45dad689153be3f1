/* Tests the formatting and editing of ACLs in Hadoop's text syntax. */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "show/acl_spec.h"

static struct acl_list lists[SCOPES];

static const char *name_of(void *, bool group, uint32_t id)
{
	static char name[16];

	snprintf(name, sizeof(name), "%c%u", group ? 'g' : 'u', id);
	return name;
}

static bool id_of(void *, bool group, const char *name, uint32_t *id)
{
	*id = (uint32_t)strtoul(name + 1, NULL, 10);
	return name[0] == (group ? 'g' : 'u');
}

static const struct acl_names names = { name_of, id_of, NULL };

static int setup(void **)
{
	acl_spec_of_mode(&lists[SCOPE_ACCESS], 0640);
	lists[SCOPE_DEFAULT].len = 0;
	return 0;
}

static int teardown(void **)
{
	for (enum acl_scope s = 0; s < SCOPES; s++)
		assert_true((s == SCOPE_DEFAULT && !lists[s].len) ||
			    acl_is_valid(lists[s].bytes, lists[s].len));
	return 0;
}

static int edit(enum acl_edit how, const char *spec)
{
	return acl_spec_edit(lists, how, spec, &names, NULL);
}

static void shows(uint32_t mode, const char *wanted)
{
	struct text t = { 0 };

	text_add(&t, "");
	acl_spec_show(lists, &names, &t);
	for (size_t i = 0; i + 1 < t.len; i++)
		if (!t.at[i])
			t.at[i] = ',';
	assert_string_equal(t.at, wanted);
	assert_int_equal(acl_mode(lists[0].bytes, lists[0].len), mode);
	text_close(&t);
}

static void the_mask_is_computed_unless_it_is_given(void **)
{
	shows(0640, "");
	assert_int_equal(edit(EDIT_MODIFY, "user:u2:-w-,user:u10:--x"), 0);
	shows(0670, "user:u10:--x,user:u2:-w-,group::r--");
	assert_int_equal(edit(EDIT_MODIFY, "mask::r--,group:g1:rwx"), 0);
	shows(0640, "user:u10:--x,user:u2:-w-,group::r--,group:g1:rwx");
	assert_int_equal(edit(EDIT_REMOVE, "group:g1:,user:u10"), 0);
	shows(0660, "user:u2:-w-,group::r--");
	assert_int_equal(edit(EDIT_REMOVE_ALL, NULL), 0);
	shows(0640, "");
}

static void a_default_acl_copies_missing_entries(void **)
{
	assert_int_equal(edit(EDIT_SET, "default:other::r--"), 0);
	shows(0640, "default:user::rw-,default:group::r--,default:other::r--");
	assert_int_equal(edit(EDIT_SET, "user::r--,group::---,other::---"), 0);
	shows(0400, "default:user::rw-,default:group::r--,default:other::r--");
	assert_int_equal(edit(EDIT_REMOVE_DEFAULT, NULL), 0);
	shows(0400, "");
}

static void a_refused_edit_changes_nothing(void **)
{
	static const char *const malformed[] = {
		"user",          "default",       "default:",     "owner::rwx",
		"user:u1:",      "user:u1:rw",    "user:u1:rwxx", "user:u1:xwr",
		"user:u1:rwx:x", "mask::rwx,:::",
	};

	assert_int_equal(edit(EDIT_MODIFY, "user:u1:r--"), 0);
	for (size_t i = 0; i < ARRAY_SIZE(malformed); i++)
		assert_int_equal(edit(EDIT_MODIFY, malformed[i]), -EINVAL);
	assert_int_equal(edit(EDIT_MODIFY, "user:nobody:r--"), -EDOM);
	assert_int_equal(edit(EDIT_MODIFY, "mask:u1:r--"), -EDOM);
	assert_int_equal(edit(EDIT_MODIFY, "other::r--,other::rwx"), -EDOM);
	assert_int_equal(edit(EDIT_REMOVE, "mask::"), -EDOM);
	assert_int_equal(edit(EDIT_REMOVE, "other::"), -EDOM);
	assert_int_equal(edit(EDIT_SET, "user::rwx,other::rwx"), -EDOM);
	shows(0640, "user:u1:r--,group::r--");
}

static int add_users(unsigned from, unsigned n)
{
	struct text spec = { 0 };
	int code;

	for (unsigned i = from; i < from + n; i++)
		text_addf(&spec, "user:u%u:r--,", i);
	code = edit(EDIT_MODIFY, spec.at);
	text_close(&spec);
	return code;
}

static void a_list_has_1024_entries_at_most(void **)
{
	assert_int_equal(add_users(0, 3000), -EDOM);
	assert_int_equal(add_users(0, 1020), 0);
	assert_int_equal(lists[SCOPE_ACCESS].len, ACL_BYTES_MAX);
	assert_int_equal(add_users(2000, 1), -EDOM);
	assert_int_equal(add_users(2000, 1024), -EDOM);
}

TEST_MAIN(TEST_WITH(the_mask_is_computed_unless_it_is_given),
	  TEST_WITH(a_default_acl_copies_missing_entries),
	  TEST_WITH(a_refused_edit_changes_nothing),
	  TEST_WITH(a_list_has_1024_entries_at_most))
