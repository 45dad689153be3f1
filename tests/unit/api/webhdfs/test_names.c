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

static void comes_back(const char *name)
{
	struct text json = { 0 };
	json_t *string;
	char *spelling;

	hdfs_name_quote(&json, name, strlen(name));
	string = json_loads(json.at, JSON_DECODE_ANY, NULL);
	assert_non_null(string);
	spelling = mem_str(json_string_value(string));
	assert_null(strchr(spelling, ':'));
	hdfs_name_read(spelling);
	assert_string_equal(spelling, name);
	free(spelling);
	json_decref(string);
	text_close(&json);
}

static void every_name_is_json_and_comes_back(void **state ATTR_UNUSED)
{
	static const char bytes[] = R "3aef:\"\\\n\xff";
	const unsigned n = sizeof(bytes) - 1;
	char name[8] = R;

	for (unsigned i = 0; i < n * n * n * n; i++) {
		for (unsigned at = 3, rest = i; at < 7; at++, rest /= n)
			name[at] = bytes[rest % n];
		comes_back(name);
		comes_back(name + 3);
	}
}

static void path_is(const char *spelling, const char *wanted)
{
	char *path = mem_str(spelling);

	assert_int_equal(hdfs_path_read(path), wanted != NULL);
	if (wanted)
		assert_string_equal(path, wanted);
	free(path);
}

static void a_path_loses_needless_slashes(void **state ATTR_UNUSED)
{
	path_is("/", "/");
	path_is("///", "/");
	path_is("//a//b+%;:/", "/a/b+%;:");
	path_is("", NULL);
	path_is("a/b", NULL);
	path_is("/a/../b", NULL);
}

static void no_spelling_leads_to_another_directory(void **state ATTR_UNUSED)
{
	path_is("/a" R "2fb", "/a" R "2fb");
	path_is("/" R "2e" R "2e", "/" R "2e" R "2e");
	path_is("/a" R "00", "/a" R "00");
	path_is("/a" R "f", "/a" R "f");
}

static void what_no_listing_would_spell_is_itself(void **state ATTR_UNUSED)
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

static void a_link_leads_on_from_its_directory(void **state ATTR_UNUSED)
{
	link_is("/a/link", "/a/f", "f");
	link_is("/a/b/link", "/a/bc/f", "../bc/f");
	link_is("/a/b/link", "/f", "../../f");
	link_is("/link", "/link/f", "link/f");
	link_is("/a/link", "/", "../.");
}

TEST_MAIN(TEST(every_name_is_json_and_comes_back),
	  TEST(a_path_loses_needless_slashes),
	  TEST(no_spelling_leads_to_another_directory),
	  TEST(what_no_listing_would_spell_is_itself),
	  TEST(a_link_leads_on_from_its_directory))
