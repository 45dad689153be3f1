/* Tests the parser for objects, listings and errors of Google's JSON API. */
#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "ufs/gcs/gcs_json.h"

#define PAGE(more) "{\"kind\":\"storage#objects\"" more "}"
#define ITEM(name, size)                                \
	"{\"name\":\"" name "\",\"size\":\"" size "\"," \
	"\"generation\":\"17\",\"updated\":\"1970-01-02T00:00:01.5Z\"}"
#define ITEMS(items)   ",\"items\":[" items "]"
#define ERROR(message) "{\"error\":{\"message\":\"" message "\"}}"

static void an_object_has_size_time_and_generation(void **)
{
	struct ufs_stat st;

	assert_true(gcs_json_object(ITEM("k", "5000000000"), "k", &st));
	assert_int_equal(st.size, 5000000000);
	assert_int_equal(st.mtime_ns, 86401000000000);
	assert_int_equal(st.version.len, 2);
	assert_memory_equal(st.version.bytes, "17", 2);
	assert_false(gcs_json_object(ITEM("other", "1"), "k", &st));
	assert_false(gcs_json_object(ITEM("k\\u0000x", "1"), "k", &st));
	assert_false(gcs_json_object("", "k", &st));
}

static void a_name_with_a_nul_is_not_cut(void **)
{
	static const char page[] = PAGE(ITEMS(
		ITEM("a\\u0000b", "1")) ",\"prefixes\":[\"d/\",\"\\u0000/\"]");
	struct keys_listing l = { 0 };

	assert_true(gcs_json_page(page, &l));
	assert_int_equal(l.n_objects, 0);
	assert_int_equal(l.n_prefixes, 1);
	assert_int_equal(l.n_nuls, 2);
	keys_listing_close(&l);
}

static void invalid_pages_are_rejected(void **)
{
	static const char *const bad[] = {
		"",
		"{}",
		"[]",
		"<html>",
		ERROR("Backend Error"),
		PAGE(","),
		PAGE(",\"items\":{}"),
		PAGE(",\"prefixes\":[1]"),
		PAGE(",\"nextPageToken\":1"),
		PAGE(ITEMS("null")),
		PAGE(ITEMS("{\"name\":\"k\",\"size\":\"1\"}")),
		PAGE(ITEMS(ITEM("k", "-1"))),
		PAGE(ITEMS(ITEM("k", "1x"))),
		PAGE(ITEMS(ITEM("k", "99999999999999999999"))),
		PAGE(ITEMS(ITEM("\xff", "1"))),
	};
	struct keys_listing l = { 0 };
	size_t i;

	assert_true(gcs_json_page(PAGE(""), &l));
	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_false(gcs_json_page(bad[i], &l));
		keys_listing_close(&l);
	}
}

static void errors_map_to_codes_and_advice(void **)
{
	static const struct {
		const char *key, *body, *words;
		int status, code;
		bool transient;
	} rows[] = {
		{ "k", "No such object: b/k", "", 404, -ENOENT, false },
		{ "k", ERROR("No such object: b/k"), "", 404, -ENOENT, false },
		{ NULL, "No such object: b/k", "", 404, -EIO, true },
		{ "k", ERROR("Not Found"), "gs.endpoint", 404, -EIO, true },
		{ "k", "", "gs.endpoint", 404, -EIO, true },
		{ "k", "The specified bucket does not exist.", "bucket's name",
		  404, -EIO, false },
		{ "a\nb", "", "", 400, -ENOENT, false },
		{ "\xff", "", "", 400, -ENOENT, false },
		{ "k", "a requester pays bucket", "gs.user-project", 400, -EIO,
		  false },
		{ "k", "Provided scope(s)", "read_only", 403, -EACCES, false },
		{ "k", "\x1b\"\nmore", "403 ??;", 403, -EACCES, false },
		{ "k", "{\"error\":7}", "412", 412, ERR_CHANGED, false },
	};
	struct gcs_request_info asked = { 0 };
	struct err err;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		asked.key = rows[i].key;
		assert_int_equal(gcs_json_error(rows[i].status, rows[i].body,
						&asked, &err),
				 rows[i].transient);
		assert_int_equal(err.code, rows[i].code);
		assert_non_null(strstr(err.msg, rows[i].words));
	}
}

TEST_MAIN(TEST(an_object_has_size_time_and_generation),
	  TEST(a_name_with_a_nul_is_not_cut), TEST(invalid_pages_are_rejected),
	  TEST(errors_map_to_codes_and_advice))
