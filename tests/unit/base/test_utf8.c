/* Tests UTF-8 validation, and the escaping of names for terminals and JSON. */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"

static void for_people(const char *name, const char *want)
{
	char *text = utf8_for_terminal(name, strlen(name));

	assert_string_equal(text, want);
	free(text);
}

static void for_json(const char *name, const char *want)
{
	char *text = utf8_for_json(name, strlen(name));
	char *back = utf8_from_json(text, NULL);

	assert_string_equal(text, want);
	assert_string_equal(back, name);
	free(back);
	free(text);
}

static void characters_have_their_length(void **)
{
	assert_int_equal(utf8_length("a", 1), 1);
	assert_int_equal(utf8_length("\u00fc", 2), 2);
	assert_int_equal(utf8_length("\u20ac", 3), 3);
	assert_int_equal(utf8_length("\U0001f600", 4), 4);
	assert_int_equal(utf8_length("\u20ac", 2), 0);
	assert_int_equal(utf8_length("\xff", 1), 0);
	assert_int_equal(utf8_length("\xc0\x80", 2), 0);     /* overlong */
	assert_int_equal(utf8_length("\xed\xa0\x80", 3), 0); /* surrogate */
	assert_int_equal(utf8_length("\xf4\x90\x80\x80", 4), 0);
	assert_int_equal(utf8_length("", 0), 0);
}

static void printable_names_are_unchanged(void **)
{
	static const char *const names[] = {
		"",
		"a b\\c",
		"gr\u00fc\u00dfe",
		"\u05e9\u05dc\u05d5\u05dd",
		"\u6570\u636e",
		"\U0001f468\u200d\U0001f469",
		"\ufffd",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(names); i++) {
		for_people(names[i], names[i]);
		for_json(names[i], names[i]);
	}
}

static void control_characters_are_escaped(void **)
{
	for_people("a\nb\033[31m\x7f", "a\\012b\\033[31m\\177");
	for_people("a\302\23331m", "a\\302\\23331m");
	for_people("a\u202egnp.exe", "a\\342\\200\\256gnp.exe");
	for_people("\u2066\u2028\u200f", "\\342\\201\\246\\342\\200\\250"
					 "\\342\\200\\217");
	for_people("a\xff\x9b", "a\\377\\233");
}

static void different_names_are_different_in_json(void **)
{
	for_json("a\xff"
		 "b",
		 "a\ufffdffb");
	for_json("a\xfe"
		 "b",
		 "a\ufffdfeb");
	for_json("\xe2\x82", "\ufffde2\ufffd82");
	/* This input equals the first case's output, so it must be escaped. */
	for_json("a\ufffdffb", "a\ufffdef\ufffdbf\ufffdbdffb");
	for_json("a\ufffdFF", "a\ufffdFF");
}

TEST_MAIN(TEST(characters_have_their_length),
	  TEST(printable_names_are_unchanged),
	  TEST(control_characters_are_escaped),
	  TEST(different_names_are_different_in_json))
