/* Tests how a meeting's secret is found in a file. */
#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/run/meeting/secret_text.h"
#include "runtime/config/textfile.h"

#define NAME "ACACHED_MEET_SECRET"

static void assert_secret(const char *text, bool is_file, const char *wanted)
{
	char *copy = mem_str(text);
	struct secret_text s;
	struct err err;

	if (secret_text_find(&s, copy, is_file, &err))
		fail_msg("%s: %s", text, err.msg);
	assert_string_equal(textfile_unquote(s.value), wanted);
	free(copy);
}

static void the_last_assignment_of_the_name_counts(void **)
{
	static const char *const texts[] = {
		NAME "=old\n" NAME "=new\n",
		"OLD_" NAME "=a\n" NAME "=new\nOLD_" NAME "=b\n" NAME "_2=c",
		NAME " = new # " NAME "=a\r\n#" NAME "=b\r\n",
		"export " NAME "='new'; true\necho $" NAME " ${" NAME ":-a}",
		NAME "=new\nexport " NAME "\nNOTE='set\n" NAME "=a'\n",
		"A=it's\ndeclare -x " NAME "=\"new\"\nB=it's",
		"env:\n  " NAME ": new\n",
		"{\"" NAME "\": \"new\"}",
		"Environment=\"" NAME "=new\" \"A=b\"",
		"$env:" NAME " = 'new'",
		"setenv " NAME " new",
		"set -gx " NAME " new",
	};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		assert_secret(texts[i], true, "new");
}

static void passwords_keep_their_signs(void **)
{
	static const char *const secrets[] = { "aB=cd", "ABCD=", "ABCD==",
					       "#a;b",  "a$b",   "a b" };

	for (size_t i = 0; i < ARRAY_SIZE(secrets); i++) {
		char *text = mem_printf(NAME "=%s\n", secrets[i]);

		assert_secret(secrets[i], true, secrets[i]);
		assert_secret(text, true, secrets[i]);
		assert_secret(text, false, secrets[i]);
		free(text);
	}
	assert_secret(NAME "='$(a) #b'", true, "$(a) #b");
	assert_secret(NAME "=\"a\nb\"\nC=d", true, "a\nb");
	assert_secret("'ABCD=e'", true, "ABCD=e");
	assert_secret("ABCD=e #f", false, "ABCD=e #f");
}

static void errors_name_the_line_and_no_secret(void **)
{
	static const char *const lines[] = {
		"OLD_" NAME "=xyz", "export TOKEN = xyz",
		"MySecret=xyz",     "api_key=xyz",
		"S3_KEY=xyz",       "secret: xyz",
		NAME " xyz",        NAME "= # xyz",
		NAME "='xyz",       NAME "='x'yz",
		NAME "=$(cat xyz)", NAME "=`cat xyz`",
		NAME "=\"$xyz\"",   NAME "=${xyz}",
		NAME "=xyz\\\nz",   NAME "+=xyz",
		NAME "=xyz A=b",    NAME "=xyz; true",
		NAME ": |\n xyz",   NAME "=\xe2\x80\x9cxyz\xe2\x80\x9d",
	};

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		char *text = mem_printf("# a\n\n%s\n", lines[i]);
		struct secret_text s;
		struct err err;

		if (secret_text_find(&s, text, true, &err) != -EINVAL)
			fail_msg("%s is accepted", lines[i]);
		assert_non_null(strstr(err.msg, "line 3"));
		assert_null(strstr(err.msg, "xyz"));
		free(text);
	}
}

TEST_MAIN(TEST(the_last_assignment_of_the_name_counts),
	  TEST(passwords_keep_their_signs),
	  TEST(errors_name_the_line_and_no_secret))
