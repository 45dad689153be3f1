/*
 * Tests the Azure driver against a scripted HTTP server, with responses that
 * the Azurite emulator never sends.
 */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/ufs.h"

#define REASON(code) "x-ms-error-code: " code "\r\n"
#define RANGE(bytes) "ETag: \"v\"\r\nContent-Range: bytes " bytes "/9\r\n"
#define MD5_OF_ABC   "Content-MD5: kAFQmDzST7DWlj99KOF/cg==\r\n"

static struct fixture {
	struct loop *loop;
	struct http_fake *server;
	char url[32], buf[3];
	struct ufs *ufs;
	struct ufs_req req;
	ssize_t result;
} f;

static void mount_at(const char *uri, const char *key, const char *value)
{
	const struct ufs_option options[] = { { "azure.endpoint", f.url },
					      { key, value } };
	const struct ufs_env env = { .loop = f.loop,
				     .options = options,
				     .n_options = ARRAY_SIZE(options) };

	assert_int_equal(ufs_open(&f.ufs, &env, uri, NULL), 0);
}

static void mount_with(const char *key, const char *value)
{
	mount_at("wasb://c@a.localhost", key, value);
}

static int setup(void **)
{
	static const struct ufs_version version = { 1, "v" };

	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){
		.loop = loop_uv_new(),
		.req = { .path = "d/k", .buf = f.buf, .len = sizeof(f.buf) },
	};
	f.req.version = &version;
	f.server = http_fake_new(f.loop);
	snprintf(f.url, sizeof(f.url), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	return 0;
}

static int teardown(void **)
{
	ufs_azure.close(f.ufs);
	http_fake_free(f.server);
	loop_uv_free(f.loop);
	return 0;
}

/* Queues a response whose body is `missing` bytes short of Content-Length. */
static void answer(int status, const char *fields, const char *body,
		   size_t missing)
{
	char *raw =
		mem_printf("HTTP/1.1 %d -\r\n%sContent-Length: %zu\r\n\r\n%s",
			   status, fields, strlen(body) + missing, body);

	http_fake_answer(f.server, raw, missing > 0);
	free(raw);
}

static void on_done(struct ufs_req *, ssize_t result)
{
	f.result = result;
	loop_uv_stop(f.loop);
}

static ssize_t run(void (*op)(struct ufs *, struct ufs_req *, ufs_done_fn))
{
	op(f.ufs, &f.req, on_done);
	loop_uv_run(f.loop);
	return f.result;
}

static void the_clock_of_the_storage_is_adopted_once(void **)
{
	mount_with("azure.key", "a2V5");
	answer(403, "Date: Mon, 01 Jan 2001 10:30:00 GMT\r\n", "", 0);
	answer(403, "Date: Tue, 01 Jan 2002 10:30:00 GMT\r\n", "", 0);
	assert_int_equal(run(ufs_azure.read), -EACCES);
	assert_int_equal(http_fake_requests(f.server), 2);
	answer(206, RANGE("0-2"), "abc", 0);
	assert_int_equal(run(ufs_azure.read), 3);
	assert_non_null(strstr(http_fake_head(f.server),
			       "x-ms-date: Mon, 01 Jan 2001 10:"));
}

static void on_progress(struct ufs_req *req, size_t n)
{
	assert_memory_equal(req->buf, "abc", n);
}

static void md5_covers_a_resumed_read(void **)
{
	mount_with("azure.verify", "md5");
	f.req.progress = on_progress;
	answer(206, RANGE("0-2") MD5_OF_ABC, "X", 2);
	answer(206, RANGE("1-2"), "bc", 0);
	answer(206, RANGE("0-2") MD5_OF_ABC, "a", 2);
	answer(206, RANGE("1-2") "Content-MD5: other\r\n", "bc", 0);
	assert_int_equal(run(ufs_azure.read), 3);
	assert_int_equal(http_fake_requests(f.server), 4);
}

static void only_blob_not_found_gives_enoent(void **)
{
	mount_with("azure.attempts", "1");
	answer(404, "", "", 0);
	assert_int_equal(run(ufs_azure.stat), -EIO);
	answer(404, REASON("ContainerNotFound"), "", 0);
	assert_int_equal(run(ufs_azure.list), -EIO);
	answer(404, REASON("ResourceNotFound"), "", 0);
	assert_int_equal(run(ufs_azure.stat), -EACCES);

	/* Neither d/k nor d is a file that would explain this refusal. */
	answer(400, REASON("InvalidInput\x1b[2J"), "", 0);
	answer(404, REASON("BlobNotFound"), "", 0);
	answer(404, REASON("BlobNotFound"), "", 0);
	assert_int_equal(run(ufs_azure.list), -EIO);
	assert_non_null(strstr(f.req.err.msg, "d/k: 400 InvalidInput;"));

	f.req.path = "no UTF-8: \xff";
	answer(400, "", "", 0);
	assert_int_equal(run(ufs_azure.list), -ENOENT);
}

static void a_search_through_empty_pages_ends(void **)
{
	static const char page[] = "<EnumerationResults><Blobs/><NextMarker>m"
				   "</NextMarker></EnumerationResults>";

	mount_with("azure.sas", "sig=s");
	f.req.path = "";
	answer(200, "", page, 0);
	answer(200, "", page, 0);
	assert_int_equal(run(ufs_azure.stat), -EIO);
	assert_non_null(strstr(http_fake_head(f.server), "&marker=m&"));
}

static void the_wait_for_a_token_is_cancelled(void **)
{
	mount_with("azure.metadata-endpoint", f.url);
	ufs_azure.read(f.ufs, &f.req, on_done);
	ufs_azure.cancel(f.ufs, &f.req);
	loop_uv_run(f.loop);
	assert_int_equal(f.result, -ECANCELED);

	answer(200, "", "{\"access_token\": \"old\"}", 0);
	answer(401, REASON("InvalidAuthenticationInfo"), "", 0);
	answer(200, "", "{\"access_token\": \"new\"}", 0);
	answer(403, REASON("AuthorizationPermissionMismatch"), "", 0);
	assert_int_equal(run(ufs_azure.read), -EACCES);
	assert_non_null(strstr(http_fake_head(f.server), "Bearer new\r\n"));
	assert_non_null(strstr(f.req.err.msg, "Storage Blob Data Reader"));
}

static void secondary_region_signs_as_primary(void **)
{
	mount_at("wasb://c@a-secondary.localhost", "azure.key", "a2V5");
	answer(206, RANGE("0-2"), "abc", 0);
	assert_int_equal(run(ufs_azure.read), 3);
	assert_non_null(strstr(http_fake_head(f.server), "SharedKey a:"));
}

static void a_cancelled_stat_finds_no_directory(void **)
{
	mount_at("wasb://c@a.localhost/p", "azure.auth", "none");
	f.req.path = "";
	answer(200, "", "<EnumerationResults><Blobs/></EnumerationResults>", 0);
	ufs_azure.stat(f.ufs, &f.req, on_done);
	while (http_fake_requests(f.server) < 2)
		loop_uv_run_once(f.loop);
	ufs_azure.cancel(f.ufs, &f.req);
	loop_uv_run(f.loop);
	assert_int_equal(f.result, -ECANCELED);
}

TEST_MAIN(TEST_WITH(a_cancelled_stat_finds_no_directory),
	  TEST_WITH(secondary_region_signs_as_primary),
	  TEST_WITH(the_clock_of_the_storage_is_adopted_once),
	  TEST_WITH(md5_covers_a_resumed_read),
	  TEST_WITH(only_blob_not_found_gives_enoent),
	  TEST_WITH(a_search_through_empty_pages_ends),
	  TEST_WITH(the_wait_for_a_token_is_cancelled))
