/* Tests the parser for WebHDFS responses and its classification of errors. */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "ufs/hdfs/hdfs_response.h"

static json_t *file_status(json_int_t number)
{
	return json_pack("{sssssIsIsI}", "type", "FILE", "pathSuffix", "f",
			 "fileId", number, "modificationTime", number, "length",
			 number);
}

static void the_longest_version_fits_and_is_read_back(void **)
{
	json_t *status = file_status(INT64_MAX);
	struct ufs_version summed;
	struct hdfs_version v;
	struct ufs_stat st;
	char digits[65];

	snprintf(digits, sizeof(digits), "%064d", 1);
	assert_true(hdfs_status_parse(status, &st));
	assert_true(S_ISREG(st.mode));
	summed = st.version;
	hdfs_version_add_checksum(&summed, digits);
	assert_int_equal(summed.bytes[summed.len - 1], '1');
	assert_true(hdfs_version_parse(&summed, &v));
	assert_true(v.inode == INT64_MAX && v.length == INT64_MAX);
	assert_true(ufs_version_equal(&v.plain, &st.version));
	assert_false(hdfs_version_parse(&(struct ufs_version){ 3, "1:2" }, &v));
	json_decref(status);
}

/* Whether a page is accepted if its only file has `value` for `key`.  Frees
 * `value`. */
static bool is_page(const char *key, json_t *value, int remaining)
{
	json_t *status = file_status(1), *answer;
	bool more = false, sound;

	json_object_set_new(status, key, value);
	answer = json_pack("{s{s{s{s[o]}}si}}", "DirectoryListing",
			   "partialListing", "FileStatuses", "FileStatus",
			   status, "remainingEntries", remaining);
	sound = hdfs_page_of(answer, &more) != NULL;
	assert_int_equal(more, sound && remaining);
	json_decref(answer);
	return sound;
}

static void an_invalid_entry_fails_its_page(void **)
{
	assert_true(is_page("fileId", json_null(), 0));
	assert_true(is_page("type", json_string("DIRECTORY"), 5));
	assert_false(is_page("owner", json_null(), -1));
	assert_false(is_page("type", json_string("PIPE"), 0));
	assert_false(is_page("type", json_string("SYMLINK"), 0));
	assert_false(is_page("length", json_integer(-1), 0));
	assert_false(is_page("length", json_string("1"), 0));
	assert_false(is_page("modificationTime", json_null(), 0));
	assert_false(is_page("pathSuffix", json_integer(1), 0));
}

static bool is_private(const char *type, const char *permission, bool has_acl)
{
	json_t *status = file_status(1);
	struct ufs_stat st;

	json_object_set_new(status, "type", json_string(type));
	json_object_set_new(status, "permission", json_string(permission));
	json_object_set_new(status, "aclBit", json_boolean(has_acl));
	assert_true(hdfs_status_parse(status, &st));
	json_decref(status);
	return !(acl_limited_mode(st.mode | 0777) & 077);
}

static void an_entry_is_private_unless_all_may_read(void **)
{
	assert_false(is_private("FILE", "644", false));
	assert_false(is_private("DIRECTORY", "1777", false));
	assert_true(is_private("FILE", "640", false));
	assert_true(is_private("FILE", "604", false));
	assert_true(is_private("FILE", "0", false));
	assert_true(is_private("FILE", "644", true));
	assert_true(is_private("DIRECTORY", "744", false));
}

static void unrelated_json_is_rejected(void **)
{
	json_t *others[] = {
		NULL,
		json_array(),
		json_pack("{s{s{}}}", "FileStatuses", "FileStatus"),
		json_pack("{s{ss}}", "FileChecksum", "bytes", "12:x"),
		json_pack("{s{so}}", "FileChecksum", "bytes",
			  json_sprintf("%065d", 1)),
		json_pack("{s{s{s{s[]}}si}}", "DirectoryListing",
			  "partialListing", "FileStatuses", "FileStatus",
			  "remainingEntries", 1),
	};
	struct ufs_stat st;
	bool more;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(others); i++) {
		assert_false(hdfs_status_parse(others[i], &st));
		assert_null(hdfs_page_of(others[i], &more));
		assert_null(hdfs_checksum_of(others[i]));
		json_decref(others[i]);
	}
}

static struct err err;

static enum hdfs_error thrown(const char *exception, const char *message)
{
	char body[256];

	snprintf(body, sizeof(body),
		 "{\"RemoteException\":{\"exception\":\"%s\",\"message\":\"%"
		 "s\"}}",
		 exception, message);
	return hdfs_error_parse(403, body, &err);
}

static void only_hdfs_exceptions_give_enoent(void **)
{
	assert_int_equal(thrown("FileNotFoundException", "/StandbyException"),
			 HDFS_MISSING);
	assert_int_equal(err.code, -ENOENT);
	assert_int_equal(
		thrown("SecurityException", "InvalidToken: StandbyException"),
		HDFS_STANDBY);
	assert_int_equal(hdfs_error_parse(404, "<html>", &err), HDFS_TRANSIENT);
	assert_int_equal(hdfs_error_parse(404, "{\"RemoteException\":1}", &err),
			 HDFS_TRANSIENT);
	assert_int_equal(err.code, -EIO);
}

static void messages_omit_stack_trace_and_token(void **)
{
	thrown("IOException", "broken\\n\\tat org.apache");
	assert_string_equal(err.msg, "IOException: broken");
	thrown("IOException", "/f?delegation=secret");
	assert_string_equal(err.msg, "IOException: /f?");
}

TEST_MAIN(TEST(the_longest_version_fits_and_is_read_back),
	  TEST(an_invalid_entry_fails_its_page),
	  TEST(an_entry_is_private_unless_all_may_read),
	  TEST(unrelated_json_is_rejected),
	  TEST(only_hdfs_exceptions_give_enoent),
	  TEST(messages_omit_stack_trace_and_token))
