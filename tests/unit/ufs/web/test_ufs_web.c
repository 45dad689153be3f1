/*
 * Tests the web server driver against a scripted HTTP server, in orders of
 * events that cannot be forced on a real server.
 */
#include "lib/test.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/web/web.h"

static struct fixture {
	struct ufs_env env;
	struct http_fake *server;
	struct ufs *ufs;
	struct ufs_stat entry; /* the first of the last page */
	struct ufs_version version;
	char bytes[8];
	bool done;
	ssize_t rv;
} f;

static int setup(void **)
{
	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){ .env.loop = loop_uv_new() };
	f.server = http_fake_new(f.env.loop);
	return workpool_new(&f.env.pool, "ufs", 0);
}

static int teardown(void **)
{
	if (f.ufs)
		f.ufs->ops->close(f.ufs);
	workpool_close(f.env.pool);
	while (loop_turn(f.env.loop))
		continue;
	http_fake_free(f.server);
	loop_uv_free(f.env.loop);
	return 0;
}

static int open_with(const char *key, const char *value)
{
	const struct ufs_option option = { key, value };
	struct ufs_env env = f.env;
	struct err err;
	char uri[64];

	env.options = &option;
	env.n_options = key != NULL;
	snprintf(uri, sizeof(uri), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	return ufs_open(&f.ufs, &env, uri, &err);
}

static void on_done(struct ufs_req *req, ssize_t rv)
{
	if (req->n_entries)
		f.entry = req->entries[0].stat;
	f.done = true;
	f.rv = rv;
	loop_uv_stop(f.env.loop);
}

static void run(ssize_t rv)
{
	assert_false(f.done);
	loop_uv_run(f.env.loop);
	assert_int_equal(f.rv, rv);
	f.done = false;
}

#define DATE "Thu, 01 Jan 2015 00:00:00 GMT"

/* The connection stays open, even if `body` is shorter than `length`. */
static void answer(size_t length, const char *body)
{
	char raw[512];

	snprintf(raw, sizeof(raw),
		 "HTTP/1.1 200 OK\r\nLast-Modified: " DATE
		 "\r\nContent-Length: %zu\r\n\r\n%s",
		 length, body);
	http_fake_answer(f.server, raw, false);
}

static void look_up(const char *path, size_t size)
{
	struct ufs_req req = { .path = path };

	answer(size, "");
	web_stat(f.ufs, &req, on_done);
	run(0);
	f.version = req.stat.version;
}

#define ROW(n)                                                \
	"{\"name\":\"" #n "\",\"type\":\"file\",\"size\":" #n \
	",\"mtime\":\"" DATE "\"}"

static void a_lookup_invalidates_the_cached_listing(void **)
{
	static const char rows[] = "[" ROW(1) "," ROW(2) "," ROW(3) "]";
	struct ufs_req req = { .path = "", .limit = 1 };

	assert_int_equal(open_with(NULL, NULL), 0);
	answer(strlen(rows), rows);
	web_list(f.ufs, &req, on_done);
	run(0);
	look_up("2", 20);
	answer(20, "");
	web_list(f.ufs, &req, on_done);
	run(0);
	assert_int_equal(f.entry.size, 20);

	/* An expired listing resumes after its last name. */
	web_listings_close(container_of(f.ufs, struct web_mount, ufs));
	answer(strlen(rows), rows);
	web_list(f.ufs, &req, on_done);
	run(0);
	assert_int_equal(f.entry.size, 3);
	assert_false(req.more);
}

static void a_page_is_cancelled_with_its_stats(void **)
{
	struct ufs_req req = { .path = "" };

	assert_int_equal(open_with("http.list", "list"), 0);
	answer(3, "a\nb");
	web_list(f.ufs, &req, on_done);
	while (http_fake_waiting(f.server) < 2)
		loop_uv_run_once(f.env.loop);
	web_cancel(f.ufs, &req);
	run(-ECANCELED);
}

static void a_list_is_read_once_without_head(void **)
{
	struct ufs_req req = { .path = "d" };

	assert_int_equal(open_with("http.list", "list"), 0);
	answer(3, "d/f");
	web_stat(f.ufs, &req, on_done);
	run(0);
	http_fake_answer(f.server,
			 "HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n", false);
	answer(3, "<<<"); /* This would be refused, if it were read. */
	web_stat(f.ufs, &req, on_done);
	run(0);
}

static void a_lookup_overtakes_the_stats_of_a_page(void **)
{
	static const char page[] =
		"<title>Index of</title><a href=a><a href=b></html>";
	struct ufs_req list = { .path = "" }, lookup = { .path = "c" };

	assert_int_equal(open_with("http.max-requests", "1"), 0);
	answer(strlen(page), page);
	web_list(f.ufs, &list, on_done);
	while (http_fake_requests(f.server) < 2)
		loop_uv_run_once(f.env.loop);
	web_stat(f.ufs, &lookup, on_done);
	answer(1, "");
	answer(2, "");
	run(0);
	assert_int_equal(lookup.stat.size, 2);
	answer(3, "");
	run(0);
}

static void a_token_outlives_its_instance(void **)
{
	static const char mine[] =
		"<title>Index of</title><a href=a/><a href=b/></html>";
	static const char others[] =
		"<title>Index of</title><a href=x/><a href=y/></html>";
	struct ufs_req first = { .path = "d", .limit = 1 },
		       other = { .path = "e", .limit = 1 };

	assert_int_equal(open_with("http.max-requests", "1"), 0);
	answer(strlen(mine), mine);
	web_list(f.ufs, &first, on_done);
	run(0);
	f.ufs->ops->close(f.ufs);
	assert_int_equal(open_with("http.max-requests", "1"), 0);
	answer(strlen(others), others);
	web_list(f.ufs, &other, on_done);
	run(0);
	answer(strlen(mine), mine);
	web_list(f.ufs, &first, on_done);
	run(0);
	assert_int_equal(http_fake_requests(f.server), 3);
	ufs_req_close(&first);
	ufs_req_close(&other);
}

static void a_download_serves_before_it_ends(void **)
{
	struct ufs_req req = { .path = "f",
			       .offset = 2,
			       .len = 3,
			       .buf = f.bytes,
			       .version = &f.version };

	assert_int_equal(open_with("http.spool-dir", "."), 0);
	look_up("f", 100);
	answer(100, "0");
	answer(100, "012345");
	answer(100, "");
	web_read(f.ufs, &req, on_done);
	run(3);
	assert_string_equal(f.bytes, "234");
	assert_int_equal(req.stat.size, 100);
	req.offset = 4;
	web_read(f.ufs, &req, on_done);
	web_cancel(f.ufs, &req);
	run(-ECANCELED);
	assert_int_equal(http_fake_requests(f.server), 4);
}

static void a_file_too_large_to_spool_fails(void **)
{
	struct ufs_req req = {
		.path = "f", .len = 1, .buf = f.bytes, .version = &f.version
	};

	assert_int_equal(open_with("http.spool-dir", "."), 0);
	look_up("f", 2);
	answer(2, "01");
	answer(2, "01");
	answer(2, "");
	web_read(f.ufs, &req, on_done);
	run(1);
	look_up("f", SIZE_MAX / 4);
	answer(SIZE_MAX / 4, "0");
	web_read(f.ufs, &req, on_done);
	run(-EIO);
	assert_non_null(strstr(req.err.msg, "No space"));
	assert_true(list_empty(
		&container_of(f.ufs, struct web_mount, ufs)->spools));
}

static void bad_options_are_refused(void **)
{
	assert_int_equal(open_with("http.password", "p"), -EINVAL);
	assert_int_equal(open_with("http.token", "t\n"), -EINVAL);
	assert_int_equal(open_with("http.version", "md5"), -EINVAL);
	assert_int_equal(open_with("http.list", "list?sig=1"), -EINVAL);
}

TEST_MAIN(TEST_WITH(a_lookup_invalidates_the_cached_listing),
	  TEST_WITH(a_page_is_cancelled_with_its_stats),
	  TEST_WITH(a_list_is_read_once_without_head),
	  TEST_WITH(a_lookup_overtakes_the_stats_of_a_page),
	  TEST_WITH(a_token_outlives_its_instance),
	  TEST_WITH(a_download_serves_before_it_ends),
	  TEST_WITH(a_file_too_large_to_spool_fails),
	  TEST_WITH(bad_options_are_refused))
