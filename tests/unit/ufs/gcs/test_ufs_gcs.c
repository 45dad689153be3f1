/*
 * Tests the Google Cloud Storage driver against a scripted HTTP server, with
 * responses that Google sends but the emulator does not.
 */
#include "lib/test.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/ufs.h"

#define BYTES  "123456789"
#define OURS   "x-goog-generation: 7\r\nETag: CAE=\r\n"
#define OTHER  "x-goog-generation: 8\r\nETag: CAE=\r\n"
#define HASHED OURS "x-goog-hash: crc32c=4waSgw==\r\nx-goog-hash: md5=x\r\n"
#define REST   "Content-Range: bytes 4-8/9\r\n"
#define GZIP   OURS "x-goog-stored-content-encoding: gzip\r\n"
#define OBJECT "{\"name\":\"p/k\",\"size\":\"9\",\"generation\":\"7\"}"
#define EMPTY  "{\"kind\":\"storage#objects\",\"nextPageToken\":\"t+\"}"

static const struct ufs_version seven = { 1, "7" };

static struct fixture {
	struct loop *loop;
	struct http_fake *server;
	struct ufs *ufs;
	struct ufs_req req;
	char buf[9];
	ssize_t result;
} f;

static void on_progress(struct ufs_req *, size_t n)
{
	assert_memory_equal(f.buf, BYTES, n);
}

static int setup(void **)
{
	char url[64];
	const struct ufs_option options[] = { { "gs.endpoint", url },
					      { "gs.user-project", "ours" } };
	const struct ufs_env env = { .loop = loop_uv_new(),
				     .options = options,
				     .n_options = ARRAY_SIZE(options) };

	signal(SIGPIPE, SIG_IGN);
	f = (struct fixture){
		.loop = env.loop,
		.server = http_fake_new(env.loop),
		.req = { .path = "k",
			 .buf = f.buf,
			 .len = sizeof(f.buf),
			 .version = &seven,
			 .whole = true,
			 .progress = on_progress },
	};
	snprintf(url, sizeof(url), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	return ufs_open(&f.ufs, &env, "gs://b/p", NULL);
}

static int teardown(void **)
{
	f.ufs->ops->close(f.ufs);
	http_fake_free(f.server);
	loop_uv_free(f.loop);
	return 0;
}

/* The connection ends if the body is shorter than `length`. */
static void respond_partly(int status, const char *fields, const char *body,
			   size_t length)
{
	char raw[512];

	snprintf(raw, sizeof(raw),
		 "HTTP/1.1 %d X\r\n%sContent-Length: %zu\r\n\r\n%s", status,
		 fields, length, body);
	http_fake_answer(f.server, raw, strlen(body) < length);
}

static void respond(int status, const char *fields, const char *body)
{
	respond_partly(status, fields, body, strlen(body));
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

static bool asked(const char *text)
{
	return strstr(http_fake_head(f.server), text) != NULL;
}

static void a_read_is_one_get_of_its_generation(void **)
{
	respond(200, HASHED, BYTES);
	assert_int_equal(run(ufs_gcs.read), 9);
	assert_true(asked("GET /storage/v1/b/b/o/p%2Fk?alt=media&"
			  "ifGenerationMatch=7&userProject=ours "));
	assert_false(asked("Range") || asked("If-Match"));
	assert_true(ufs_version_equal(&f.req.stat.version, &seven));

	respond(200, OTHER, "abcdefghi");
	assert_int_equal(run(ufs_gcs.read), ERR_CHANGED);
	f.req.version = &(struct ufs_version){ 4, "etag" };
	respond(200, OURS, "abcdefghi");
	assert_int_equal(run(ufs_gcs.read), ERR_CHANGED);
	assert_false(asked("ifGenerationMatch"));
}

static void crc32c_covers_a_resumed_read(void **)
{
	respond_partly(200, HASHED, "1x34", 9);
	respond(206, OURS REST, "56789");
	respond(200, HASHED, BYTES);
	assert_int_equal(run(ufs_gcs.read), 9);
	assert_non_null(strstr(http_fake_all(f.server), "Range: bytes=4-8"));
	assert_int_equal(http_fake_requests(f.server), 3);
}

static void a_read_of_any_version_keeps_the_first(void **)
{
	f.req.version = NULL;
	respond_partly(200, OURS, "1234", 9);
	respond(206, OTHER REST, "efghi");
	assert_int_equal(run(ufs_gcs.read), ERR_CHANGED);
}

static void gzip_may_come_in_chunks(void **)
{
	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\n" GZIP "Content-Encoding: gzip\r\n"
			 "x-goog-stored-content-length: 9\r\n"
			 "Transfer-Encoding: chunked\r\n\r\n"
			 "9\r\n" BYTES "\r\n0\r\n\r\n",
			 false);
	assert_int_equal(run(ufs_gcs.read), 9);
}

static void transcoded_data_is_rejected(void **)
{
	static const char *const heads[] = {
		GZIP,
		(OURS "x-goog-stored-content-encoding: identity\r\n"
		      "Content-Encoding: gzip\r\n"),
		"x-goog-generation: 7x\r\n",
		"ETag: 7\r\n",
	};
	size_t i;

	f.req.whole = false;
	for (i = 0; i < ARRAY_SIZE(heads); i++) {
		respond(200, heads[i], "abcdefghi");
		assert_int_equal(run(ufs_gcs.read), -EIO);
	}
}

static void metadata_confirms_a_range_past_the_end(void **)
{
	f.req.whole = false;
	f.req.offset = 9;
	respond(416, "", "");
	respond(200, "", OBJECT);
	assert_int_equal(run(ufs_gcs.read), 0);
	respond(200, OURS, BYTES);
	respond(200, "", OBJECT);
	assert_int_equal(run(ufs_gcs.read), 0);

	f.req.offset = 8;
	respond(416, "", "");
	respond(200, "", OBJECT);
	assert_int_equal(run(ufs_gcs.read), -EIO);

	f.req.len = 0;
	f.req.version = &(struct ufs_version){ 1, "6" };
	respond(200, "", OBJECT);
	assert_int_equal(run(ufs_gcs.read), ERR_CHANGED);
}

static void a_directory_is_found_behind_empty_pages(void **)
{
	respond(403, "", "");
	respond(200, "", EMPTY);
	respond(200, "",
		"{\"kind\":\"storage#objects\",\"prefixes\":[\"p/k/d/\"]}");
	assert_int_equal(run(ufs_gcs.stat), 0);
	assert_true(S_ISDIR(f.req.stat.mode));
	assert_true(asked("&prefix=p%2Fk%2F&") && asked("&pageToken=t%2B&"));

	respond(404, "", "No such object: b/p/k");
	respond(200, "", EMPTY);
	respond(200, "", EMPTY);
	assert_int_equal(run(ufs_gcs.stat), -EIO);
}

TEST_MAIN(TEST_WITH(a_read_is_one_get_of_its_generation),
	  TEST_WITH(crc32c_covers_a_resumed_read),
	  TEST_WITH(a_read_of_any_version_keeps_the_first),
	  TEST_WITH(gzip_may_come_in_chunks),
	  TEST_WITH(transcoded_data_is_rejected),
	  TEST_WITH(metadata_confirms_a_range_past_the_end),
	  TEST_WITH(a_directory_is_found_behind_empty_pages))
