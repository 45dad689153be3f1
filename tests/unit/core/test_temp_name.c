/* The formats of temporary names, which released versions also use. */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "core/temp_name.h"

static void assert_path(char *path, const char *expected)
{
	assert_string_equal(path, expected);
	free(path);
}

static void names_have_the_released_formats(void **)
{
	char name[TEMP_NAME_UPLOAD_SIZE];

	temp_name_for_upload(name, 0xab);
	assert_string_equal(name, ".acached-upload-00000000000000ab");
	assert_path(temp_name_for_copy("/a/f", 0xab),
		    "/a/.copying-00000000000000ab");
	assert_path(temp_name_for_job("/a/f", 0x1f, 0x2e), "/a/.copying-1f-2e");
}

static void a_copy_is_written_beside_its_destination(void **)
{
	assert_path(temp_name_for_job("/f", 1, 2), "/.copying-1-2");
	assert_path(temp_name_for_job("a/b/f", 1, 2), "a/b/.copying-1-2");
	assert_path(temp_name_for_copy("f", UINT64_MAX),
		    ".copying-ffffffffffffffff");
}

static void names_are_recognised_by_their_prefix(void **)
{
	static const struct {
		const char *name;
		bool reserved, upload;
	} cases[] = {
		{ ".acached-upload-00000000000000ab", true, true },
		{ ".acached-parts-1", true, false },
		{ ".acached-", true, false },
		{ ".acached", false, false },
		{ "x.acached-upload-1", false, false },
		{ ".copying-1-2", false, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const char *name = cases[i].name;

		assert_int_equal(temp_name_is_reserved(name, strlen(name)),
				 cases[i].reserved);
		assert_int_equal(temp_name_is_upload(name, strlen(name)),
				 cases[i].upload);
	}
	assert_false(temp_name_is_reserved(".acached-x", 8));
}

static void only_whole_forms_count_as_generated(void **)
{
	static const struct {
		const char *name;
		bool generated;
	} cases[] = {
		{ ".acached-upload-00000000000000ab", true },
		{ ".copying-00000000000000ab", true },
		{ ".copying-1f-2e", true },
		{ ".acached-upload-1-2", false },
		{ ".copying-", false },
		{ ".copying-1", false },
		{ ".copying-1-", false },
		{ ".copying--1", false },
		{ ".copying-2027-01", false },
		{ ".copying-1-2.json", false },
		{ ".copying-00000000000000abc", false },
		{ ".copying-notes", false },
		{ "00000000000000ab", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(temp_name_is_generated(cases[i].name,
							strlen(cases[i].name)),
				 cases[i].generated);
}

TEST_MAIN(TEST(names_have_the_released_formats),
	  TEST(a_copy_is_written_beside_its_destination),
	  TEST(names_are_recognised_by_their_prefix),
	  TEST(only_whole_forms_count_as_generated))
