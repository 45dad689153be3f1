/*
 * Tests the escaping of file names and the normalization of paths for Hadoop
 * clients.
 */
#include "lib/test.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "api/webhdfs/names.h"
#include "base/mem.h"

#define R "\xef\xbf\xbd"

static void assert_round_trip(const char *name)
{
	struct text json = { 0 };
	json_t *string;
	char *escaped;

	hdfs_name_quote(&json, name, strlen(name));
	string = json_loads(json.at, JSON_DECODE_ANY, NULL);
	assert_non_null(string);
	escaped = mem_str(json_string_value(string));
	assert_null(strchr(escaped, ':'));
	hdfs_name_read(escaped);
	assert_string_equal(escaped, name);
	free(escaped);
	json_decref(string);
	text_close(&json);
}

static void every_name_is_valid_json_and_round_trips(void **)
{
	static const char bytes[] = R "3aef:\"\\\n\xff";
	const unsigned n = sizeof(bytes) - 1;
	char name[8] = R;

	for (unsigned i = 0; i < n * n * n * n; i++) {
		for (unsigned at = 3, rest = i; at < 7; at++, rest /= n)
			name[at] = bytes[rest % n];
		assert_round_trip(name);
		assert_round_trip(name + 3);
	}
}

static void path_is(const char *escaped, const char *wanted)
{
	char *path = mem_str(escaped);

	assert_int_equal(hdfs_path_read(path), wanted != NULL);
	if (wanted)
		assert_string_equal(path, wanted);
	free(path);
}

static void a_path_loses_needless_slashes(void **)
{
	path_is("/", "/");
	path_is("///", "/");
	path_is("//a//b+%;:/", "/a/b+%;:");
	path_is("", NULL);
	path_is("a/b", NULL);
	path_is("/a/../b", NULL);
}

static void escapes_cannot_change_the_directory(void **)
{
	path_is("/a" R "2fb", "/a" R "2fb");
	path_is("/" R "2e" R "2e", "/" R "2e" R "2e");
	path_is("/a" R "00", "/a" R "00");
	path_is("/a" R "f", "/a" R "f");
}

static void noncanonical_escapes_stay_literal(void **)
{
	path_is("/" R "c3" R "a9", "/" R "c3" R "a9");
	path_is("/" R "ef" R "bf" R "bd", "/" R "ef" R "bf" R "bd");
	path_is("/" R "3a/" R "c3" R "a9/" R "c3", "/:/" R "c3" R "a9/\xc3");
}

static void link_is(const char *link, const char *path, const char *wanted)
{
	char *target = hdfs_path_relative(link, path);

	assert_string_equal(target, wanted);
	free(target);
}

static void link_targets_are_relative_to_their_directory(void **)
{
	link_is("/a/link", "/a/f", "f");
	link_is("/a/b/link", "/a/bc/f", "../bc/f");
	link_is("/a/b/link", "/f", "../../f");
	link_is("/link", "/link/f", "link/f");
	link_is("/a/link", "/", "../.");
}

TEST_MAIN(TEST(every_name_is_valid_json_and_round_trips),
	  TEST(a_path_loses_needless_slashes),
	  TEST(escapes_cannot_change_the_directory),
	  TEST(noncanonical_escapes_stay_literal),
	  TEST(link_targets_are_relative_to_their_directory))
