/* Tests when a web server's response matches the known version of a file. */
#include "lib/test.h"

#include "ufs/web/web_version.h"

enum { NOW = 100 };

static void responses_are_matched_against_versions(void **)
{
	static const struct {
		struct {
			int size, mtime_s;
			const char *etag;
		} then, now;
		enum web_trust trust;
		enum web_match match;
	} table[] = {
		{ { 1, 5, "a" }, { 1, 5, "\"a\"" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, 5, "a" }, { 2, 5, "a" }, WEB_BY_ETAG, WEB_OTHER },
		{ { 1, 5, "a" }, { 1, 5, "b" }, WEB_BY_ETAG, WEB_OTHER },
		{ { 1, 5, "a" }, { 1, 5, "" }, WEB_BY_ETAG, WEB_OTHER },
		{ { 1, 5, "a" }, { 1, NOW, "a" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, -1, "a" }, { 1, -1, "a" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, 5, "W/a" }, { 1, 5, "a" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, 5, "W/a" }, { 1, 6, "W/a" }, WEB_BY_ETAG, WEB_OTHER },
		{ { 1, -1, "W/a" },
		  { 1, -1, "W/a" },
		  WEB_BY_ETAG,
		  WEB_UNKNOWABLE },
		{ { 1, -1, "" }, { 1, -1, "" }, WEB_BY_ETAG, WEB_UNKNOWABLE },
		{ { 1, 5, "" }, { 1, 5, "a" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, 5, "5-1" }, { 1, 6, "6-1" }, WEB_BY_ETAG, WEB_OTHER },
		{ { 1, 99, "a" }, { 1, 99, "a" }, WEB_BY_ETAG, WEB_YOUNG },
		{ { 1, 98, "a" }, { 1, 98, "a" }, WEB_BY_ETAG, WEB_SAME },
		{ { 1, 5, "a" }, { 1, 5, "b" }, WEB_BY_TIME, WEB_SAME },
		{ { 1, 5, "a" }, { 1, 6, "a" }, WEB_BY_TIME, WEB_OTHER },
		{ { 1, 5, "a" }, { 1, 6, "b" }, WEB_BY_SIZE, WEB_SAME },
		{ { 1, 5, "a" }, { 2, 5, "a" }, WEB_BY_SIZE, WEB_OTHER },
	};
	struct web_attrs f;
	struct ufs_stat st;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(table); i++) {
		web_attrs_set(&f, table[i].then.size, table[i].then.mtime_s,
			      table[i].then.etag);
		web_attrs_stat(&f, table[i].trust, "u", &st);
		web_attrs_set(&f, table[i].now.size, table[i].now.mtime_s,
			      table[i].now.etag);
		if (web_version_match(&st.version, &f, table[i].trust, "u",
				      NOW) != table[i].match)
			fail_msg("row %zu", i);
		assert_int_equal(web_version_match(&st.version, &f,
						   table[i].trust, "v", NOW),
				 WEB_OTHER);
	}
}

TEST_MAIN(TEST(responses_are_matched_against_versions))
