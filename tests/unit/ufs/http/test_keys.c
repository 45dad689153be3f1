/*
 * Tests how key listings become directories, for cases that occur only in
 * object stores other than S3.  s3/test_ufs_s3.c covers the rest.
 */
#include "lib/test.h"

#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/http/keys.h"

static void add(struct keys_listing *l, const char *key, bool directory)
{
	*keys_listing_add_object(l) = (struct keys_object){
		.key = mem_str(key),
		.etag = mem_str("e"),
		.size = 1,
		.sized = !directory,
		.directory = directory,
	};
}

/* In `names`, a slash follows each directory and a space follows each file. */
static void expect(struct keys_listing *l, struct ufs_req *req,
		   const char *names, unsigned skipped)
{
	struct keys_page page = { .module = "ufs",
				  .bucket = "b",
				  .prefix = "" };
	struct text got = { 0 };
	size_t i;

	assert_int_equal(keys_page_take(&page, l, req, &req->err), 0);
	text_add(&got, "");
	for (i = 0; i < req->n_entries; i++)
		text_addf(&got, "%s%c", req->entries[i].name,
			  S_ISDIR(req->entries[i].stat.mode) ? '/' : ' ');
	assert_string_equal(got.at, names);
	assert_int_equal(req->skipped, skipped);
	text_close(&got);
	keys_page_close(&page);
	keys_listing_close(l);
}

static void a_directory_that_is_an_object_too_comes_once(void **)
{
	struct keys_listing l = { .truncated = true, .next = mem_str("t") };
	struct ufs_req req = { .path = "" };

	add(&l, "a", true);
	assert_true(keys_listing_add_prefix(&l, "a/"));
	add(&l, "b", true);
	add(&l, "b-", false);
	expect(&l, &req, "a/b/b- ", 0);
	assert_true(keys_listing_add_prefix(&l, "b-/"));
	assert_true(keys_listing_add_prefix(&l, "b/"));
	assert_true(keys_listing_add_prefix(&l, "c/"));
	expect(&l, &req, "c/", 1);
	assert_null(req.token);
}

static struct keys_listing *goes_on(struct keys_listing *l, const char *token)
{
	l->truncated = true;
	l->next = mem_str(token);
	return l;
}

static void a_prefix_on_several_pages_comes_once(void **)
{
	struct keys_listing l = { 0 };
	struct ufs_req req = { .path = "" };

	assert_true(keys_listing_add_prefix(&l, "a/"));
	expect(goes_on(&l, "1"), &req, "a/", 0);
	assert_true(keys_listing_add_prefix(&l, "a/"));
	expect(goes_on(&l, "2"), &req, "", 0);
	assert_true(keys_listing_add_prefix(&l, "a/"));
	assert_true(keys_listing_add_prefix(&l, "ab/"));
	expect(&l, &req, "ab/", 0);
}

static void a_file_wins_across_an_empty_page(void **)
{
	struct keys_listing l = { 0 };
	struct ufs_req req = { .path = "" };

	add(&l, "a", false);
	expect(goes_on(&l, "1"), &req, "a ", 0);
	expect(goes_on(&l, "2"), &req, "", 0);
	assert_true(keys_listing_add_prefix(&l, "a/"));
	expect(&l, &req, "", 1);
}

static void add_empty(struct keys_listing *l, const char *key)
{
	add(l, key, false);
	l->objects[l->n_objects - 1].size = 0;
	l->objects[l->n_objects - 1].mtime_s = 7;
}

static void an_empty_object_waits_for_its_directory(void **)
{
	struct keys_page page = { .module = "ufs", .prefix = "" };
	struct keys_listing l = { 0 };
	struct ufs_req req = { .path = "" };

	add_empty(&l, "a");
	assert_true(keys_listing_add_prefix(&l, "a/"));
	add_empty(&l, "b");
	add_empty(&l, "c");
	add_empty(&l, "c d");
	expect(goes_on(&l, "1"), &req, "b a/", 0);
	expect(goes_on(&l, "2"), &req, "", 0);
	add(&l, "c.x", false);
	expect(goes_on(&l, "3"), &req, "c.x c d ", 0);
	assert_true(keys_listing_add_prefix(&l, "c/"));
	add_empty(&l, "d");
	expect(goes_on(&l, "4"), &req, "c/", 0);

	assert_int_equal(keys_page_take(&page, &l, &req, &req.err), 0);
	assert_int_equal(req.n_entries, 1);
	assert_string_equal(req.entries->name, "d");
	assert_int_equal(req.entries->stat.mtime_ns, 7000000000);
	assert_int_equal(req.entries->stat.version.len, 1);
	assert_memory_equal(req.entries->stat.version.bytes, "e", 1);
	keys_page_close(&page);
}

TEST_MAIN(TEST(an_empty_object_waits_for_its_directory),
	  TEST(a_file_wins_across_an_empty_page),
	  TEST(a_prefix_on_several_pages_comes_once),
	  TEST(a_directory_that_is_an_object_too_comes_once))
