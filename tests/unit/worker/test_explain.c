/*
 * Tests the calls that report on a worker's cache: explain (where a file is
 * cached, and why an open missed), worker_report and busiest.
 */

#include "serve_fixture.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Holds copies of a reply's strings and arrays, which outlive the callback. */
struct explained {
	struct rpc_pending pending;
	struct explain_reply reply;
	char last_open[160];
	uint64_t blocks[8];
	int calls;
};

static void on_explained(struct rpc_pending *p, int code, const void *reply)
{
	struct explained *e = container_of(p, struct explained, pending);
	size_t i;

	assert_int_equal(code, 0);
	e->calls++;
	e->reply = *(const struct explain_reply *)reply;
	snprintf(e->last_open, sizeof(e->last_open), "%.*s",
		 (int)e->reply.last_open.len, e->reply.last_open.ptr);
	for (i = 0; i < e->reply.blocks.n && i < ARRAY_SIZE(e->blocks); i++)
		e->blocks[i] = e->reply.blocks.at[i];
}

static struct explained call_explain(uint64_t id, bool verify)
{
	const struct explain_request req = { .id = id, .verify = verify };
	struct explained e = { 0 };

	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(explain), &e.pending,
		 &req, on_explained);
	run(100);
	assert_int_equal(e.calls, 1);
	return e;
}

static struct explained explain(uint64_t id)
{
	return call_explain(id, false);
}

static void explain_reports_hits_and_misses(void **)
{
	struct explained e;

	put_file(1, 100 * KIB);
	e = explain(1);
	assert_string_equal(e.last_open, "");
	assert_int_equal(e.reply.present, 0);

	open_file(1);
	e = explain(1);
	assert_string_equal(e.last_open,
			    "miss: never cached since the worker started");
	assert_true(e.reply.last_open_ms > 1700000000000);

	read_file(1);
	open_file(1);
	e = explain(1);
	assert_string_equal(e.last_open, "hit");
	assert_int_equal(e.reply.length, 100 * KIB);
	assert_int_equal(e.reply.present, 100 * KIB);
	assert_true(e.reply.complete && e.reply.verified);
	assert_int_equal(e.reply.blocks.n, 1);
	assert_int_equal(e.blocks[0], 100 * KIB);
}

static void an_empty_file_is_always_cached(void **)
{
	const struct load_request req = { .id = 1 };
	struct load_reply reply;

	put_file(1, 0);
	assert_true(open_file(1).complete);
	assert_int_equal(CALL(load, &req, &reply), 0);
	assert_true(reply.complete);
	assert_true(explain(1).reply.complete);
	assert_string_equal(explain(1).last_open, "hit");
}

static void explain_reports_eviction(void **)
{
	uint64_t id;

	for (id = 1; id <= 10; id++) {
		put_file(id, 10 * MIB);
		read_file(id);
	}
	run(2000);
	open_file(1);
	assert_string_equal(explain(1).last_open, "miss: evicted to make room");
}

static void explain_reports_refused_admission(void **)
{
	uint64_t id;

	restart_with_retain();
	for (id = 1; id <= 10; id++) {
		put_file(id, 10 * MIB);
		read_file(id);
	}
	open_file(10);
	assert_string_equal(
		explain(10).last_open,
		"miss: not admitted, what is kept is read as often");
	open_file(1);
	assert_string_equal(explain(1).last_open, "hit");
}

static void explain_reports_cached_bytes_per_block(void **)
{
	struct explained e;

	put_file(1, 600 * MIB);
	read_some(1, 520 * MIB, 10);
	read_some(1, 10 * MIB, 10);
	e = explain(1);
	assert_int_equal(e.reply.blocks.n, 3);
	assert_int_equal(e.blocks[0], 128 * KIB);
	assert_int_equal(e.blocks[1], 0);
	assert_int_equal(e.blocks[2], 128 * KIB);
}

static void on_report(struct rpc_pending *, int code, const void *reply)
{
	const struct worker_report_reply *r = reply;
	bool found = false;
	size_t i;

	assert_int_equal(code, 0);
	for (i = 0; i < r->numbers.n; i++) {
		if (r->numbers.at[i].name.len != 5 ||
		    memcmp(r->numbers.at[i].name.ptr, "files", 5) != 0)
			continue;
		assert_int_equal(r->numbers.at[i].value, 1);
		found = true;
	}
	assert_true(found);
	assert_int_equal(r->warnings.n, 0);
}

static void a_report_has_numbers(void **)
{
	const struct worker_report_request req = { .all = true };
	struct rpc_pending pending = { 0 };

	put_file(1, 100 * KIB);
	read_file(1);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(worker_report), &pending,
		 &req, on_report);
	run(100);
}

/* Flips a bit in the cached copy of a file. */
static void damage(uint64_t id, off_t offset)
{
	char pattern[4200];
	glob_t found;
	uint8_t byte;
	int fd;

	snprintf(pattern, sizeof(pattern), "%s/*/%016llx.*", f.nodes[0].dir,
		 (unsigned long long)id);
	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	assert_int_equal(found.gl_pathc, 1);
	fd = open(found.gl_pathv[0], O_RDWR | O_CLOEXEC);
	assert_int_equal(pread(fd, &byte, 1, offset), 1);
	byte ^= 4;
	assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
	close(fd);
	globfree(&found);
}

static void explain_verifies_cached_data_on_request(void **)
{
	struct explained e;

	put_file(1, 3 * MIB + 500);
	read_file(1);
	e = call_explain(1, true);
	assert_true(e.reply.complete);
	assert_int_equal(e.reply.present, 3 * MIB + 500);
	damage(1, 2 * MIB + 77777);
	e = call_explain(1, false);
	assert_true(e.reply.complete); /* not verified yet */
	e = call_explain(1, true);
	assert_false(e.reply.complete);
	assert_true(e.reply.present <= 2 * MIB + 500);
	assert_int_equal(read_file(1), 3 * MIB + 500);
	assert_true(call_explain(1, true).reply.complete);
	assert_false(call_explain(9, true).reply.complete); /* not there */
}

static void many_files_can_be_verified_concurrently(void **)
{
	const uint64_t n = 40;
	struct explained e[40];
	struct explain_request req = { .verify = true };
	uint64_t i;

	memset(e, 0, sizeof(e));
	for (i = 0; i < n; i++) {
		put_file(i + 1, 10 * KIB);
		read_file(i + 1);
	}
	damage(7, 100);
	for (i = 0; i < n; i++) {
		req.id = i + 1;
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(explain),
			 &e[i].pending, &req, on_explained);
	}
	run(1000);
	for (i = 0; i < n; i++) {
		assert_int_equal(e[i].calls, 1);
		assert_int_equal(e[i].reply.complete, i + 1 != 7);
	}
}

static char busy_text[200];

static void on_busiest(struct rpc_pending *, int code, const void *reply)
{
	const struct busiest_reply *r = reply;
	size_t i, n;

	assert_int_equal(code, 0);
	n = (size_t)snprintf(busy_text, sizeof(busy_text),
			     "%d:", (int)r->opens);
	for (i = 0; i < r->files.n; i++)
		n += (size_t)snprintf(busy_text + n, sizeof(busy_text) - n,
				      " %d=%d", (int)r->files.at[i].id,
				      (int)r->files.at[i].opens);
}

static const char *busiest(uint64_t last_ms, uint32_t limit)
{
	const struct busiest_request req = { last_ms, limit };
	struct rpc_pending pending = { .fd = -1 };

	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(busiest), &pending, &req,
		 on_busiest);
	run(10);
	return busy_text;
}

static void busiest_lists_the_most_opened_files(void **)
{
	const uint64_t two = 2;
	const struct release_request again = { .opened = { &two, 1 } };
	struct release_reply reply;
	int i;

	assert_string_equal(busiest(0, 0), "0:");
	put_file(1, 10 * KIB);
	put_file(2, 10 * KIB);
	put_file(3, 10 * KIB);
	for (i = 0; i < 3; i++)
		open_file(2);
	open_file(3);
	open_file(1);
	open_file(3);
	/* Clients open granted files themselves, and report that later. */
	assert_int_equal(CALL(release, &again, &reply), 0);
	assert_string_equal(busiest(0, 0), "7: 2=4 3=2 1=1");
	assert_string_equal(busiest(0, 2), "7: 2=4 3=2");
	run(5000);
	open_file(1);
	assert_string_equal(busiest(4000, 0), "1: 1=1");
	assert_string_equal(busiest(30000, 1), "8: 2=4");
	run(61000);
	assert_string_equal(busiest(0, 0), "0:");
}

static void only_the_last_opens_are_counted(void **)
{
	int i;

	put_file(1, 10 * KIB);
	put_file(2, 10 * KIB);
	for (i = 0; i < 50; i++)
		open_file(1);
	for (i = 0; i < 4090; i++)
		open_file(2);
	assert_string_equal(busiest(1000000000, 0), "4096: 2=4090 1=6");
}

TEST_MAIN(TEST_WITH(explain_reports_hits_and_misses),
	  TEST_WITH(an_empty_file_is_always_cached),
	  TEST_WITH(explain_reports_eviction),
	  TEST_WITH(explain_reports_refused_admission),
	  TEST_WITH(explain_reports_cached_bytes_per_block),
	  TEST_WITH(a_report_has_numbers),
	  TEST_WITH(explain_verifies_cached_data_on_request),
	  TEST_WITH(many_files_can_be_verified_concurrently),
	  TEST_WITH(busiest_lists_the_most_opened_files),
	  TEST_WITH(only_the_last_opens_are_counted))
