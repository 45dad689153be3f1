/* Tests which objects and versions count as the same for sharing. */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/identity.h"

struct object {
	const char *uri, *path;
	struct ufs_option options[2];
};

static char *name_of(const struct object *o)
{
	struct ufs_identity id;
	char *name;

	ufs_identity_init(&id, o->uri, o->options,
			  (o->options[0].key ? 1U : 0) +
				  (o->options[1].key ? 1U : 0));
	name = mem_printf("%s%s", id.root, o->path);
	ufs_identity_close(&id);
	return name;
}

static void a_name_has_server_bucket_and_key(void **)
{
	static const struct {
		int object;
		struct object as;
	} all[] = {
		{ 1, { "s3://bucket", "a/b", { { 0 } } } },
		{ 1, { "s3://bucket/a/", "b", { { 0 } } } },
		{ 1,
		  { "s3a://bucket/a", "b", { { "s3.anonymous", "true" } } } },
		{ 1,
		  { "snapshot://1",
		    "b",
		    { { "snapshot.storage", "s3://bucket" },
		      { "snapshot.prefix", "a" } } } },
		{ 2, { "s3://bucket", "ab", { { 0 } } } },
		{ 3, { "s3://other", "a/b", { { 0 } } } },
		{ 4,
		  { "s3://bucket",
		    "a/b",
		    { { "s3.endpoint", "http://127.0.0.1:2" } } } },
		{ 5,
		  { "s3://bucket",
		    "a/b",
		    { { "s3.endpoint", "http://127.0.0.1:3" } } } },
		{ 6, { "gs://bucket", "a/b", { { 0 } } } },
		{ 7, { "hf://a", "b/c", { { 0 } } } },
		{ 8, { "hf://a/b", "c", { { 0 } } } },
		{ 9, { "file:///a%20b", "c", { { 0 } } } },
		{ 10, { "file:///", "a%20b/c", { { 0 } } } },
	};

	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		for (size_t k = 0; k < i; k++) {
			char *a = name_of(&all[i].as), *b = name_of(&all[k].as);

			if (all[i].object == all[k].object)
				assert_string_equal(a, b);
			else
				assert_string_not_equal(a, b);
			free(a);
			free(b);
		}
}

static bool is_strong(const char *uri, const char *version)
{
	struct ufs_version v = { .len = (uint8_t)strlen(version) };
	struct ufs_identity id;

	memcpy(v.bytes, version, v.len);
	ufs_identity_init(&id, uri, NULL, 0);
	v = ufs_identity_version(&id, &v);
	ufs_identity_close(&id);
	return v.len > 0;
}

static void weak_versions_are_not_shared(void **)
{
	assert_true(is_strong("s3://bucket", "0001-2"));
	assert_false(is_strong("s3://bucket", ""));
	assert_false(is_strong("s3://bucket", "0000-1"));
	assert_false(is_strong("s3://bucket", "W/\"abc\""));
	assert_true(is_strong("webhdfs://host", "7:1000:5"));
	assert_false(is_strong("webhdfs://host", "0:1000:5"));
	assert_true(is_strong("https://host", "5,,1000,abc"));
	assert_false(is_strong("https://host", "5,,1000,"));
	assert_false(is_strong("unknown://host", "abc"));
}

TEST_MAIN(cmocka_unit_test(a_name_has_server_bucket_and_key),
	  cmocka_unit_test(weak_versions_are_not_shared))
