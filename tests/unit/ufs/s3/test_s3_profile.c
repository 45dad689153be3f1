#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "ufs/s3/s3_options.h"
#include "ufs/s3/s3_profile.h"

static char *dir;
static struct s3_profile p;
static struct err err;

static int setup(void **)
{
	dir = tempdir_make();
	p = (struct s3_profile){ 0 };
	return 0;
}

static int teardown(void **)
{
	s3_profile_close(&p);
	tempdir_remove(dir);
	return 0;
}

static void load(const char *credentials, const char *config, const char *name)
{
	struct s3_profile_place at = { 0 };

	s3_profile_close(&p);
	at.credentials = mem_str(tempdir_file(dir, "credentials", credentials));
	at.config = mem_str(tempdir_file(dir, "config", config));
	at.name = mem_str(name);
	if (s3_profile_load(&p, &at, &err))
		fail_msg("%s", err.msg);
	s3_profile_place_close(&at);
}

static void each_file_names_its_sections_its_own_way(void **)
{
	load("# a comment\n[work]\naws_access_key_id = id \r\n"
	     "aws_secret_access_key= s+/=\n"
	     "[profile work]\naws_session_token = not-this\n",
	     "[work]\nregion = not-here\n[ profile  work ]\nregion=here\n",
	     "work");
	assert_true(p.found);
	assert_string_equal(p.access_key, "id");
	assert_string_equal(p.secret_key, "s+/=");
	assert_null(p.session_token);
	assert_string_equal(p.region, "here");
	load("", "[profile default]\nregion=a\n[default]\nregion=b\n",
	     "default");
	assert_string_equal(p.region, "b");
	load("[workers]\nregion=a\n", "[profile workers]\nregion=b\n", "work");
	assert_false(p.found);
}

/* Keys and a place, in two files that were saved in another way. */
static void is_read(const char *credentials, const char *config,
		    const char *name)
{
	load(credentials, config, name);
	assert_true(p.found);
	assert_string_equal(p.access_key, "AKID");
	assert_string_equal(p.secret_key, "s+/=#x");
	assert_string_equal(p.region, "eu-west-1");
}

static void files_may_be_saved_in_any_form(void **)
{
	is_read("\xef\xbb\xbf[default]\r\naws_access_key_id = AKID \r\n"
		"aws_secret_access_key = s+/=#x\r\n",
		"\xef\xbb\xbf[default]\r\nregion = eu-west-1", "default");
	is_read("[my team]\r  AWS_ACCESS_KEY_ID: \"AKID\" ; mine\r"
		"  aws_secret_access_key='s+/=#x' # hers\r",
		"[profile \"my team\"]\n\n; a comment\nregion=eu-west-1\n",
		"my team");
	is_read("[default]\naws_access_key_id=AKID\n"
		"aws_secret_access_key=s+/=#x\n",
		"[default]\nregion=nowhere\n"
		"[profile default]\nregion=eu-west-1\n",
		"default");
}

static void what_is_no_text_is_refused_by_name(void **)
{
	char nowhere[] = "/no/file", name[] = "default", *path;
	struct s3_profile_place at = { .credentials = nowhere,
				       .config = nowhere,
				       .name = name };

	assert_int_equal(s3_profile_load(&p, &at, &err), 0);
	assert_false(p.found);
	path = mem_str(tempdir_file(dir, "config", "[default]\n"));
	assert_int_equal(truncate(path, 20), 0);
	at.config = path;
	assert_int_equal(s3_profile_load(&p, &at, &err), -EINVAL);
	assert_non_null(
		strstr(err.msg,
		       "/config: not a text file: line 2 contains a NUL byte"));
	free(path);
}

static void settings_may_have_others_below_them(void **)
{
	load("",
	     "[profile a]\ns3 =\n  endpoint_url = http://not-this\n"
	     "  region = nor-this\nregion = r\nservices = local\n"
	     "[services local]\ns3 = \n  endpoint_url = http://s3\n"
	     "sts =\n    endpoint_url = http://sts\n"
	     "[services other]\ns3 =\n  endpoint_url = http://other\n",
	     "a");
	assert_string_equal(p.region, "r");
	assert_null(p.endpoint);
	assert_string_equal(p.s3_endpoint, "http://s3");
	assert_string_equal(p.sts_endpoint, "http://sts");
	assert_string_equal(p.nested_endpoint, "http://not-this");
}

static void a_secret_may_have_any_characters(void **)
{
	load("[a]\naws_access_key_id = id # mine\n"
	     "aws_secret_access_key = my pass #1\n",
	     "", "a");
	assert_string_equal(p.access_key, "id");
	assert_string_equal(p.secret_key, "my pass #1");
}

/* Docker makes one where the file to be shown is missing. */
static void a_directory_is_as_good_as_no_file(void **)
{
	struct s3_profile_place at = { .credentials = dir,
				       .config = dir,
				       .name = (char[]){ "default" } };

	if (s3_profile_load(&p, &at, &err))
		fail_msg("%s", err.msg);
	assert_false(p.found);
}

static void the_credentials_file_goes_first(void **)
{
	load("[a]\naws_access_key_id=1\naws_secret_access_key=2\n",
	     "[profile a]\naws_access_key_id=3\naws_secret_access_key=4\n"
	     "aws_session_token=5\n",
	     "a");
	assert_string_equal(p.access_key, "1");
	assert_string_equal(p.secret_key, "2");
	assert_null(p.session_token); /* which belongs to 3 and 4 */
	load("",
	     "[profile a]\naws_access_key_id=3\n"
	     "aws_secret_access_key=4\naws_session_token=5\n",
	     "a");
	assert_string_equal(p.session_token, "5");
}

static void a_role_and_keys_of_others_are_seen(void **)
{
	load("",
	     "[profile a]\nrole_arn = arn:aws:iam::1:role/r\n"
	     "web_identity_token_file = /t\nrole_session_name = me\n"
	     "[profile b]\nsource_profile = a\n",
	     "a");
	assert_string_equal(p.role_arn, "arn:aws:iam::1:role/r");
	assert_string_equal(p.token_file, "/t");
	assert_string_equal(p.role_session_name, "me");
	assert_null(p.source);
	load("", "[profile b]\nsource_profile = a\n", "b");
	assert_string_equal(p.source, "a");
}

static void options_say_where_a_profile_is(void **)
{
	const struct ufs_options none = { 0 };
	struct ufs_option given[] = { { "aws.profile", "p" },
				      { "aws.credentialsFile", "/c" } };
	const struct ufs_options o = { .at = given,
				       .n = 2,
				       .aliases = s3_option_aliases };
	struct s3_profile_place at;

	setenv("HOME", "/home/me", 1);
	setenv("AWS_CONFIG_FILE", "~/f", 1);
	unsetenv("AWS_PROFILE");
	unsetenv("AWS_SHARED_CREDENTIALS_FILE");
	s3_profile_find(&at, &o);
	assert_string_equal(at.name, "p");
	assert_string_equal(at.credentials, "/c");
	assert_string_equal(at.config, "/home/me/f");
	assert_true(at.by_name);
	s3_profile_place_close(&at);
	given[1] = (struct ufs_option){ "aws.accessKeyId", "id" };
	s3_profile_find(&at, &o);
	assert_false(at.by_name); /* it is not needed */
	s3_profile_place_close(&at);
	unsetenv("AWS_CONFIG_FILE");
	s3_profile_find(&at, &none);
	assert_string_equal(at.name, "default");
	assert_string_equal(at.credentials, "/home/me/.aws/credentials");
	assert_string_equal(at.config, "/home/me/.aws/config");
	assert_false(at.by_name);
	s3_profile_place_close(&at);
}

static void a_file_that_is_replaced_has_another_stamp(void **)
{
	char *path = mem_str(tempdir_file(dir, "f", "one"));
	char *other = mem_str(tempdir_file(dir, "g", "two"));
	struct s3_stamp before = s3_stamp_of(path), now = s3_stamp_of(path);

	assert_true(s3_stamp_equal(&before, &now));
	assert_int_equal(rename(other, path), 0);
	now = s3_stamp_of(path);
	assert_false(s3_stamp_equal(&before, &now));
	unlink(path);
	before = now;
	now = s3_stamp_of(path);
	assert_false(s3_stamp_equal(&before, &now));
	free(path);
	free(other);
}

TEST_MAIN(TEST_WITH(each_file_names_its_sections_its_own_way),
	  TEST_WITH(files_may_be_saved_in_any_form),
	  TEST_WITH(what_is_no_text_is_refused_by_name),
	  TEST_WITH(settings_may_have_others_below_them),
	  TEST_WITH(a_secret_may_have_any_characters),
	  TEST_WITH(a_directory_is_as_good_as_no_file),
	  TEST_WITH(the_credentials_file_goes_first),
	  TEST_WITH(a_role_and_keys_of_others_are_seen),
	  TEST_WITH(options_say_where_a_profile_is),
	  TEST_WITH(a_file_that_is_replaced_has_another_stamp))
