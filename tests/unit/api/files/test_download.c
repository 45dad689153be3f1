/* Streaming downloads of the gateways.  The test acts as the workers and as the
 * client's connection. */
#include "lib/test.h"

#include <errno.h>

#include "api/files/download.h"
#include "api/files/files_state.h"
#include "fake_request.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "runtime/memory/buffer.h"

enum { ID = 7, MIB = 1 << 20, LENGTH = 64 * MIB + 5, MANY = 48 };

static struct fixture {
	struct api api;
	struct api_files files;
	struct files_shared shared;
	struct fake_request req;
	int open_code, failed, begun;
	size_t in_use;
	bool master_knows; /* that the version is stale */
	struct task master;
	struct cluster_call *call;
	cluster_done_fn call_done;

	struct client_read *reads[1024]; /* in flight */
	size_t n_reads;
	uint64_t asked; /* bytes */
	char buf[HTTP_PIECE];
} f;

#define WRAP(type, name, ...)            \
	type __wrap_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__)

WRAP(bool, client_grant_open, struct client *, uint64_t)
{
	return false;
}

WRAP(void *, client_grant_get, struct client *, uint64_t)
{
	return NULL;
}

static void on_opened(struct task *t)
{
	struct client_open *open = container_of(t, struct client_open, task);

	open->done(open, f.open_code);
}

WRAP(void, client_open, struct client *, struct client_open *open,
     client_open_fn done)
{
	open->done = done;
	loop_post(f.api.loop, &open->task, on_opened);
}

WRAP(void, client_read, struct client *, struct client_read *read,
     client_read_fn done)
{
	read->done = done;
	assert_true(f.n_reads < ARRAY_SIZE(f.reads));
	f.reads[f.n_reads++] = read;
	f.asked += read->len;
}

WRAP(void, client_read_cancel, struct client_read *read)
{
	read->err.code = -ECANCELED;
}

WRAP(uint64_t, client_in_use_ms, const struct client *)
{
	return CLIENT_IN_USE_MS;
}

WRAP(void, client_in_use, struct client *, const struct client_file *files,
     size_t n)
{
	f.in_use += n && files[0].id == ID;
}

static void on_master(struct task *)
{
	f.call_done(f.call, f.master_knows ? -ESTALE : 0, NULL);
}

WRAP(void, client_run, struct client *, struct cluster_call *call,
     struct client_operation, cluster_done_fn done)
{
	f.call = call;
	f.call_done = done;
	loop_post(f.api.loop, &f.master, on_master);
}

/* Completes the most recent read, with data if `code` is 0. */
static void complete_last_read(int code)
{
	struct client_read *read;

	assert_true(f.n_reads > 0);
	read = f.reads[--f.n_reads];
	if (!code)
		code = read->err.code;
	if (!code)
		fake_ufs_bytes(ID, read->offset, read->buf, read->len);
	read->done(read, code ? code : (ssize_t)read->len);
}

static void on_begins(struct api_request *)
{
	f.begun++;
}

static void on_failed(struct api_request *, int code)
{
	assert_int_equal(f.failed, 0);
	f.failed = code;
}

static void start(struct api_request *req, uint64_t offset, uint64_t len)
{
	const struct attr attr = { .id = ID, .length = LENGTH };

	download_start(req, &(struct download_options){ &attr, offset, len, 200,
							NULL, false, on_begins,
							on_failed });
	sim_run(f.api.loop, 1);
}

static void offer_buffer(struct api_request *req, uint64_t left)
{
	req->filling = true;
	req->source->fill(req->source, f.buf,
			  left < sizeof(f.buf) ? (size_t)left : sizeof(f.buf));
}

/* Receives `len` bytes and compares them with the file at `offset`. */
static void take(struct fake_request *req, uint64_t offset, uint64_t len)
{
	while (!req->base.status)
		complete_last_read(0);
	for (; len;
	     offset += (uint64_t)req->given, len -= (uint64_t)req->given) {
		offer_buffer(&req->base, len);
		while (req->base.filling)
			complete_last_read(0);
		assert_true(req->given > 0);
		assert_int_equal(
			fake_ufs_compare(ID, offset, f.buf, (size_t)req->given),
			req->given);
	}
}

static void hang_up(struct api_request *req)
{
	req->over = true;
	if (req->source && !req->filling)
		req->source->ended(req->source);
}

static int setup(void **)
{
	memset(&f, 0, sizeof(f));
	f.api = (struct api){ .loop = sim_new(), .files = &f.files };
	f.files.api = &f.api;
	f.files.shared = &f.shared;
	buffer_pool_start(f.api.loop, 0);
	list_init(&f.files.downloads);
	list_init(&f.files.in_use.link);
	fake_request_init(&f.req, &f.api, NULL);
	return 0;
}

static int teardown(void **)
{
	while (f.n_reads) {
		assert_int_equal(f.reads[f.n_reads - 1]->err.code, -ECANCELED);
		complete_last_read(0);
	}
	assert_int_equal(f.shared.download_bytes, 0);
	assert_true(list_empty(&f.files.downloads));
	fake_request_close(&f.req);
	buffer_pool_stop();
	sim_free(f.api.loop);
	return 0;
}

static void parts_are_sent_in_order(void **)
{
	const uint64_t offset = 12345, len = 9 * MIB + 77;

	start(&f.req.base, offset, len);
	assert_int_equal(f.begun, 0);
	take(&f.req, offset, len);
	assert_int_equal(f.begun, 1);
	assert_int_equal(f.req.length, len);
	assert_int_equal(f.asked, len);
	hang_up(&f.req.base);
}

static void a_head_reads_nothing(void **)
{
	f.req.base.head.method = "HEAD";
	start(&f.req.base, 0, LENGTH);
	assert_int_equal(f.req.length, LENGTH);
	assert_int_equal(f.begun, 1);
	assert_int_equal(f.asked, 0);
}

static void an_early_disconnect_wastes_few_reads(void **)
{
	start(&f.req.base, 0, LENGTH);
	take(&f.req, 0, 4096);
	hang_up(&f.req.base);
	assert_in_range(f.asked, 4096, MIB / 2);
}

static void read_ahead_is_limited(void **)
{
	start(&f.req.base, 0, LENGTH);
	take(&f.req, 0, 12 * MIB);
	assert_in_range(f.asked, 15 * MIB, 17 * MIB);
	hang_up(&f.req.base);
}

static void downloads_share_a_memory_limit(void **)
{
	static struct fake_request req[MANY];
	size_t i;

	for (i = 0; i < MANY; i++) {
		fake_request_init(&req[i], &f.api, NULL);
		start(&req[i].base, 0, LENGTH);
		take(&req[i], 0, 4 * MIB);
	}
	assert_in_range(f.shared.download_bytes, 100 * MIB,
			(129 + MANY / 4) * MIB);
	for (i = 0; i < MANY; i++)
		hang_up(&req[i].base);
	while (f.n_reads)
		complete_last_read(0);
	for (i = 0; i < MANY; i++)
		fake_request_close(&req[i]);
}

static void a_failed_open_is_left_to_the_caller(void **)
{
	f.open_code = -ESTALE;
	f.master_knows = true;
	start(&f.req.base, 0, LENGTH);
	assert_int_equal(f.failed, -ESTALE);
	assert_int_equal(f.begun + f.req.base.status + f.asked, 0);
}

static void a_stale_version_waits_for_the_master(void **)
{
	start(&f.req.base, 0, LENGTH);
	complete_last_read(ERR_CHANGED);
	sim_run(f.api.loop, 300);
	assert_int_equal(f.failed, 0);
	f.master_knows = true;
	sim_run(f.api.loop, 300);
	assert_int_equal(f.failed, -ESTALE);
	assert_int_equal(f.begun + f.req.base.status, 0);
}

static void the_wait_for_the_master_times_out(void **)
{
	start(&f.req.base, 0, LENGTH);
	complete_last_read(ERR_CHANGED);
	sim_run(f.api.loop, 2100);
	assert_int_equal(f.failed, -ESTALE);
}

static void a_later_failure_aborts_the_response(void **)
{
	start(&f.req.base, 0, LENGTH);
	take(&f.req, 0, 5 * MIB);
	complete_last_read(-ESTALE);
	offer_buffer(&f.req.base, LENGTH);
	assert_true(f.req.given < 0);
	assert_int_equal(f.failed, 0);
	hang_up(&f.req.base);
}

static void a_short_read_is_a_failure(void **)
{
	start(&f.req.base, 0, LENGTH);
	complete_last_read(100);
	assert_int_equal(f.failed, -EIO);
}

static void the_file_is_reported_as_in_use(void **)
{
	start(&f.req.base, 0, LENGTH);
	take(&f.req, 0, 100);
	sim_run(f.api.loop, 3 * CLIENT_IN_USE_MS);
	assert_int_equal(f.in_use, 3);
	hang_up(&f.req.base);
	sim_run(f.api.loop, 3 * CLIENT_IN_USE_MS);
	assert_int_equal(f.in_use, 3);
}

static void a_disconnect_cancels_a_stalled_read(void **)
{
	start(&f.req.base, 0, LENGTH);
	take(&f.req, 0, HTTP_PIECE);
	offer_buffer(&f.req.base, LENGTH);
	assert_true(f.req.base.filling);
	hang_up(&f.req.base);
	sim_run(f.api.loop, CLIENT_IN_USE_MS);
	assert_false(f.req.base.filling);
}

TEST_MAIN(TEST_WITH(parts_are_sent_in_order), TEST_WITH(a_head_reads_nothing),
	  TEST_WITH(an_early_disconnect_wastes_few_reads),
	  TEST_WITH(read_ahead_is_limited),
	  TEST_WITH(downloads_share_a_memory_limit),
	  TEST_WITH(a_failed_open_is_left_to_the_caller),
	  TEST_WITH(a_stale_version_waits_for_the_master),
	  TEST_WITH(the_wait_for_the_master_times_out),
	  TEST_WITH(a_later_failure_aborts_the_response),
	  TEST_WITH(a_short_read_is_a_failure),
	  TEST_WITH(the_file_is_reported_as_in_use),
	  TEST_WITH(a_disconnect_cancels_a_stalled_read))
