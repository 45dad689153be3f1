/* Tests the lookup of mount options by the aliases that other systems use. */

#include "lib/test.h"

#include <errno.h>

#include "ufs/ufs_option.h"

static const struct ufs_alias aliases[] = {
	{ "fs.key", "x.key" },
	{ "fs.key.*", "x.key" },
	{ "fs.bucket.*.key", "x.key" },
	{ "fs.buffer", NULL },
	{ NULL, NULL },
};

/* Sets these two options to "1" and "2", and returns the key that applies to
 * the account "ours". */
static const char *key_of(const char *first, const char *second)
{
	const struct ufs_option given[] = { { first, "1" }, { second, "2" } };
	const struct ufs_options o = { given, 2, aliases, "ours" };
	struct err err = { 0 };

	if (ufs_options_check(&o, &err) == -EINVAL)
		return "refused";
	return ufs_option_text(&o, "x.key", NULL);
}

static void an_alias_means_our_name(void **)
{
	assert_string_equal(key_of("fs.buffer", "fs.key"), "2");
	assert_string_equal(key_of("x.key", "fs.key"), "refused");
}

static void the_option_for_this_account_wins(void **)
{
	assert_string_equal(key_of("fs.key", "fs.key.ours.example"), "2");
	assert_string_equal(key_of("fs.key", "fs.bucket.ours.key"), "2");
	assert_string_equal(key_of("fs.key.ours", "fs.bucket.ours.key"),
			    "refused");
}

static void the_option_for_another_account_is_ignored(void **)
{
	assert_null(key_of("fs.key.ours2", "fs.bucket.ours.too.key"));
	assert_string_equal(key_of("fs.key.theirs", "fs.key"), "2");
}

static void other_names_are_unknown(void **)
{
	static const char *const names[] = { "x.key", "x.site.*", NULL };
	const struct ufs_ops ops = { .options = names, .aliases = aliases };

	assert_true(ufs_option_is_known(&ops, "x.site.a"));
	assert_true(ufs_option_is_known(&ops, "fs.bucket.b.key"));
	assert_false(ufs_option_is_known(&ops, "fs.bucket.key"));
	assert_false(ufs_option_is_known(&ops, "x.keys"));
}

TEST_MAIN(TEST(an_alias_means_our_name), TEST(the_option_for_this_account_wins),
	  TEST(the_option_for_another_account_is_ignored),
	  TEST(other_names_are_unknown))
