#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/text.h"
#include "show/cluster.h"

static const char *size(uint64_t bytes)
{
	static char out[32];

	text_size(out, sizeof(out), bytes);
	return out;
}

static void sizes_are_in_binary_units(void **)
{
	assert_string_equal(size(0), "0B");
	assert_string_equal(size(1023), "1023B");
	assert_string_equal(size(300000), "292.97KB");
	assert_string_equal(size(UINT64_C(3) << 29), "1.50GB");
}

static void sizes_are_read(void **)
{
	static const char *const wrong[] = { "",
					     "-1",
					     "1.5",
					     "K",
					     "1KK",
					     "1X",
					     "99999999999999999999",
					     "17179869184G" };
	uint64_t n;
	size_t i;

	assert_int_equal(text_parse_size("17", &n), 0);
	assert_int_equal(n, 17);
	assert_int_equal(text_parse_size("4k", &n), 0);
	assert_int_equal(n, 4096);
	assert_int_equal(text_parse_size("2GB", &n), 0);
	assert_int_equal(n, UINT64_C(2) << 30);
	for (i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_int_equal(text_parse_size(wrong[i], &n), -EINVAL);
}

static void modes_look_as_ls_shows_them(void **)
{
	char mode[11];

	text_mode(mode, 040755);
	assert_string_equal(mode, "drwxr-xr-x");
	text_mode(mode, 0100640);
	assert_string_equal(mode, "-rw-r-----");
	text_mode(mode, 0120777);
	assert_string_equal(mode, "lrwxrwxrwx");
}

static void a_name_cannot_forge_a_line(void **)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	text_name(f, "a\nb\033[31m", 8);
	fclose(f);
	assert_string_equal(text, "a\\012b\\033[31m");
	free(text);
}

/* What text_print_json() makes of a name. */
static void prints(const char *name, const char *want)
{
	json_t *value = text_json(name, strlen(name));
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	text_print_json(f, value, JSON_ENCODE_ANY, "");
	fclose(f);
	assert_string_equal(text, want);
	json_decref(value);
	free(text);
}

static void json_does_nothing_to_a_terminal(void **)
{
	prints("gr\u00fc\u00dfe", "\"gr\u00fc\u00dfe\"");
	prints("a\033[1m", "\"a\\u001B[1m\"");
	prints("a\302\2331m", "\"a\\u009B1m\"");
	prints("a\xff", "\"a\ufffdff\"");
}

static void a_user_is_looked_up_by_number(void **)
{
	const char *root = text_user(0);

	assert_string_equal(root, "root");
	assert_string_equal(text_user(4000000000u), "4000000000");
	assert_ptr_equal(text_user(0), root);
	assert_string_equal(text_group(4000000000u), "4000000000");
}

static void replicas_are_described_in_plain_words(void **)
{
	char *text = replicas_text(
		text_str("3 copies, on workers 1, 2 (coming), 3 (coming): "
			 "readers waited for those that there were (30 uses)"));

	assert_string_equal(text, "3 replicas, on workers 1, 2 (being copied), "
				  "3 (being copied): reads were queuing at the "
				  "existing replicas (30 uses)");
	free(text);
}

TEST_MAIN(TEST(replicas_are_described_in_plain_words),
	  TEST(sizes_are_in_binary_units), TEST(sizes_are_read),
	  TEST(modes_look_as_ls_shows_them), TEST(a_name_cannot_forge_a_line),
	  TEST(json_does_nothing_to_a_terminal),
	  TEST(a_user_is_looked_up_by_number))
