/* Tests that whitespace and quotes are stripped from environment variables. */

#include "lib/test.h"

#include <stdlib.h>

#include "runtime/config/environment.h"

static void whitespace_and_quotes_are_stripped(void **)
{
	setenv("AWS_ACCESS_KEY_ID", "AKIA\n", 1);
	setenv("AWS_SECRET_ACCESS_KEY", "\"a+/b=\"\r", 1);
	setenv("AWS_REGION", " \r\n", 1);
	setenv("ACACHED_MASTER", "host:1 ", 1);
	setenv("AWS_PROFILE", "my profile", 1);
	setenv("OTHER", "kept \n", 1);
	environment_clean();
	assert_string_equal(getenv("AWS_ACCESS_KEY_ID"), "AKIA");
	assert_string_equal(getenv("AWS_SECRET_ACCESS_KEY"), "a+/b=");
	assert_string_equal(getenv("AWS_REGION"), "");
	assert_string_equal(getenv("ACACHED_MASTER"), "host:1");
	assert_string_equal(getenv("AWS_PROFILE"), "my profile");
	assert_string_equal(getenv("OTHER"), "kept \n");
}

TEST_MAIN(TEST(whitespace_and_quotes_are_stripped))
