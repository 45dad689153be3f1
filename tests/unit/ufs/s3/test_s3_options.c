#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/option.h"
#include "ufs/s3/s3_options.h"

#define GIVEN(...)                                       \
	{ (struct ufs_option[]){ __VA_ARGS__ },          \
	  sizeof((struct ufs_option[]){ __VA_ARGS__ }) / \
		  sizeof(struct ufs_option),             \
	  s3_option_aliases, "bucket" }

static struct err err;

static void an_alias_is_found_by_our_name(void **)
{
	const struct ufs_options o = GIVEN({ "s3a.accessKeyId", "id" },
					   { "alluxio.underfs.s3.region", "r" },
					   { "s3.endpoint", "e" });

	assert_int_equal(ufs_options_check(&o, &err), 0);
	assert_string_equal(ufs_option_text(&o, "aws.accessKeyId", NULL), "id");
	assert_string_equal(ufs_option_text(&o, "s3.region", NULL), "r");
	assert_string_equal(ufs_option_text(&o, "s3.endpoint", NULL), "e");
	assert_null(ufs_option_text(&o, "aws.secretKey", NULL));
}

static void what_is_given_goes_before_the_environment(void **)
{
	const struct ufs_options none = { 0 };
	const struct ufs_options o = GIVEN({ "s3.region", "given" });
	const struct ufs_options empty = GIVEN({ "s3.region", "" });

	setenv("ACACHED_TEST", "environment", 1);
	assert_string_equal(ufs_option_text(&o, "s3.region", "ACACHED_TEST"),
			    "given");
	assert_string_equal(ufs_option_text(&none, "s3.region", "ACACHED_TEST"),
			    "environment");
	/* an option may be given empty to say: not that of the environment */
	assert_null(ufs_option_text(&empty, "s3.region", "ACACHED_TEST"));
	setenv("ACACHED_TEST", "", 1);
	assert_null(ufs_option_text(&none, "s3.region", "ACACHED_TEST"));
}

static void two_names_of_one_thing_must_agree(void **)
{
	const struct ufs_options same = GIVEN(
		{ "s3.endpoint", "e" }, { "alluxio.underfs.s3.endpoint", "e" });
	const struct ufs_options other = GIVEN({ "aws.secretKey", "hidden" },
					       { "s3a.secretKey", "veiled" });

	assert_int_equal(ufs_options_check(&same, &err), 0);
	assert_int_equal(ufs_options_check(&other, &err), -EINVAL);
	assert_string_equal(err.msg,
			    "aws.secretKey and s3a.secretKey are the same "
			    "option but have different values; remove one");
}

static void what_has_no_effect_is_taken(void **)
{
	const struct ufs_options o =
		GIVEN({ "alluxio.underfs.s3.inherit.acl", "false" },
		      { "alluxio.underfs.s3.upload.threads.max", "20" });

	assert_int_equal(ufs_options_check(&o, &err), 0);
}

static void values_that_are_none_are_named(void **)
{
	const struct ufs_options o =
		GIVEN({ "alluxio.underfs.s3.threads.max", "many" },
		      { "alluxio.underfs.s3.disable.dns.buckets", "yes" });
	unsigned n = 7;
	bool b = true;

	assert_int_equal(
		ufs_option_number(ufs_option_find(&o, "s3.max-requests"), 9, "",
				  &n, &err),
		-EINVAL);
	assert_string_equal(err.msg, "alluxio.underfs.s3.threads.max=many: "
				     "expected a number from 1 to 9");
	assert_int_equal(
		ufs_option_bool(ufs_option_find(&o, "s3.path-style"), &b, &err),
		-EINVAL);
	assert_int_equal(
		ufs_option_bool(ufs_option_find(&o, "s3.tls"), &b, &err), 0);
	assert_true(b && n == 7);
}

static void what_hadoop_has_for_this_bucket_wins(void **)
{
	const struct ufs_options o =
		GIVEN({ "fs.s3a.endpoint", "all" },
		      { "fs.s3a.bucket.bucket.2.endpoint", "other" },
		      { "fs.s3a.bucket.bucket.endpoint", "this" },
		      { "fs.s3a.bucket.other.endpoint.region", "r" });

	assert_int_equal(ufs_options_check(&o, &err), 0);
	assert_string_equal(ufs_option_text(&o, "s3.endpoint", NULL), "this");
	assert_null(ufs_option_text(&o, "s3.region", NULL));
}

static void every_alias_leads_to_an_option_as_secret_as_itself(void **)
{
	const struct ufs_alias *a, *b;

	for (a = s3_option_aliases; a->name; a++) {
		for (b = a + 1; b->name; b++)
			assert_string_not_equal(a->name, b->name);
		if (!a->ours)
			continue;
		assert_true(ufs_option_is_known(&ufs_s3, a->ours));
		assert_int_equal(option_is_secret(a->name, strlen(a->name)),
				 option_is_secret(a->ours, strlen(a->ours)));
	}
	assert_false(ufs_option_is_known(&ufs_s3, "fs.s3a.assumed.role.arn"));
	assert_false(ufs_option_is_known(&ufs_s3, "fs.s3a.proxy.domain"));
}

TEST_MAIN(TEST(an_alias_is_found_by_our_name),
	  TEST(what_is_given_goes_before_the_environment),
	  TEST(two_names_of_one_thing_must_agree),
	  TEST(what_has_no_effect_is_taken),
	  TEST(values_that_are_none_are_named),
	  TEST(what_hadoop_has_for_this_bucket_wins),
	  TEST(every_alias_leads_to_an_option_as_secret_as_itself))
