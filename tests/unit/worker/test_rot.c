/* Cached bytes that rot on a worker's disk: they are fetched again where
 * under-storage has them, and refused where it does not answer. */

#include "worker_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "runtime/report/log.h"
#include "runtime/report/metrics.h"

enum { FILES = 12 };

static char wanted[32], found[512];

static int match(const char *path, const struct stat *, int, struct FTW *ftw)
{
	if (strncmp(path + ftw->base, wanted, strlen(wanted)) == 0)
		snprintf(found, sizeof(found), "%s", path);
	return 0;
}

/* Flips a bit in the backing file. */
static void flip(uint64_t id, uint64_t offset)
{
	uint8_t byte;
	int fd;

	snprintf(wanted, sizeof(wanted), "%016" PRIx64 ".", id);
	found[0] = '\0';
	nftw(f.nodes[0].dir, match, 8, FTW_PHYS);
	fd = open(found, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
	byte ^= 1 << offset % 8;
	assert_int_equal(pwrite(fd, &byte, 1, (off_t)offset), 1);
	close(fd);
}

static uint64_t size_of(uint64_t id)
{
	return id % 4 ? id * 9000 : 2 * MIB + id;
}

static uint64_t fetches(void)
{
	return fake_ufs_numbers(f.ufs)->reads;
}

static void cache_all(void)
{
	uint64_t id;

	log_set_level(LOG_LEVEL_ERROR);
	for (id = 1; id <= FILES; id++) {
		put_file(id, size_of(id));
		assert_int_equal(read_file(id), size_of(id));
	}
	run(100);
}

static void it_is_fetched_again(void **)
{
	uint64_t id, before, round;

	cache_all();
	for (round = 0; round < 6; round++) {
		if (round % 2)
			node_stop(0);
		for (id = 1 + round % 3; id <= FILES; id += 3)
			flip(id, (id * 7919 + round * 104729) % size_of(id));
		if (round % 2)
			node_start(0);
		for (id = 1; id <= FILES; id++) {
			before = fetches();
			assert_int_equal(read_file(id), size_of(id));
			assert_int_equal(fetches() > before,
					 id % 3 == (1 + round % 3) % 3);
		}
		run(100);
	}
	before = fetches();
	for (id = 1; id <= FILES; id++)
		assert_int_equal(read_file(id), size_of(id));
	assert_int_equal(fetches(), before);
}

static void it_is_refused_when_nobody_else_has_it(void **)
{
	uint64_t id;

	cache_all();
	for (id = 1; id <= FILES; id += 2)
		flip(id, id * 1000);
	fake_ufs_fail(f.ufs, 0, 1000, -EIO);
	for (id = 1; id <= FILES; id++) {
		if (id % 2)
			assert_true(read_file(id) < 0);
		else
			assert_int_equal(read_file(id), size_of(id));
	}
}

/* The result of a read by a caller that compares checksums. */
static struct {
	struct rpc_pending pending;
	size_t sums, mismatches;
	uint32_t source;
	bool correct;
} checked;

static void on_checked(struct rpc_pending *p, int code, const void *reply)
{
	const struct read_reply *r = reply;
	const char *page = p->data;

	assert_int_equal(code, 0);
	checked.source = r->source;
	checked.sums = r->sums.n;
	for (size_t i = 0; i < r->sums.n; i++, page += READ_SUM_BYTES)
		checked.mismatches +=
			crc32c(0, page, READ_SUM_BYTES) != r->sums.at[i];
}

static void read_mib(struct read_request req)
{
	static char buf[MIB];

	req.len = MIB;
	memset(&checked, 0, sizeof(checked));
	checked.pending.data = buf;
	checked.pending.data_len = MIB;
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &checked.pending,
		 &req, on_checked);
	run(100);
	assert_int_equal(checked.pending.data_got, MIB);
	checked.correct = fake_ufs_compare(f.files[req.id].content, req.offset,
					   buf, MIB) == MIB;
}

static void read_checked(uint64_t id, uint64_t offset)
{
	read_mib((struct read_request){
		.id = id, .offset = offset, .checks = true });
}

/* Leaves the file's bytes from 4 to 16 MiB in read-ahead buffers. */
static void start_stream(uint64_t id)
{
	log_set_level(LOG_LEVEL_ERROR);
	put_file(id, 40 * MIB);
	for (uint64_t at = 0; at < 4 * MIB; at += MIB)
		assert_int_equal(read_some(id, at, MIB), MIB);
}

static void read_ahead_is_sent_from_the_store_with_checksums(void **)
{
	start_stream(1);
	read_checked(1, 4 * MIB);
	assert_true(checked.correct);
	assert_int_equal(checked.sums, MIB / READ_SUM_BYTES);
	assert_int_equal(checked.mismatches, 0);
	assert_int_equal(checked.source, SOURCE_UFS);

	/* The caller sees damage, and repeats its read without `checks`. */
	flip(1, 5 * MIB + 7);
	read_checked(1, 5 * MIB);
	assert_int_equal(checked.mismatches, !checked.correct);
	assert_int_equal(read_some(1, 5 * MIB, MIB), MIB);

	/* Parts of pages have no checksums, so they come from the buffer. */
	flip(1, 6 * MIB + 5000);
	read_checked(1, 6 * MIB + 4096);
	assert_true(checked.correct);
	assert_int_equal(checked.sums, 0);
}

static void damaged_read_ahead_is_dropped_on_request(void **)
{
	start_stream(1);
	flip(1, 5 * MIB + 7);
	read_mib((struct read_request){
		.id = 1, .offset = 5 * MIB, .if_present = true });
	assert_true(checked.correct);
	assert_int_equal(store_present(f.nodes[0].store, 1, 5 * MIB, 1), 0);
}

static void read_ahead_that_has_left_the_store_is_sent_from_its_buffer(void **)
{
	start_stream(1);
	store_drop(f.nodes[0].store, 1);
	read_checked(1, 4 * MIB);
	assert_true(checked.correct);
	assert_int_equal(checked.sums, 0);
}

static struct open_reply opened;

static void on_open(struct rpc_pending *p, int code, const void *reply)
{
	assert_int_equal(code, 0);
	assert_int_equal(p->fd, -1);
	opened = *(const struct open_reply *)reply;
}

static void it_is_not_granted_after_a_restart(void **)
{
	const uint64_t id = FILES - 1;
	const struct open_request req = { .id = id, .grant = true };
	struct rpc_pending pending = { .fd = -1 };
	uint64_t before;

	cache_all();
	node_stop(0);
	flip(id, 5000);
	node_start(0);
	opened = (struct open_reply){ .complete = true };
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &pending, &req,
		 on_open);
	run(100);
	assert_int_equal(opened.length, size_of(id));
	assert_false(opened.complete);
	before = fetches();
	assert_int_equal(read_file(id), size_of(id));
	assert_int_equal(fetches(), before + 1);
}

static struct scrub_reply scrub(bool start, uint64_t rate)
{
	const struct scrub_request req = { .start = start, .rate = rate };
	struct scrub_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(scrub), &req, &reply,
				     sizeof(reply)),
			 0);
	return reply;
}

static void a_scrub_is_called_for_and_counted(void **)
{
	uint64_t damaged = metric_value(METRIC_damaged_files);
	uint64_t files = metric_value(METRIC_scrubbed_files);
	uint64_t bytes = metric_value(METRIC_scrubbed_bytes), before;
	struct scrub_reply r;

	cache_all();
	flip(5, 100);
	flip(8, 2 * MIB);
	r = scrub(false, 0);
	assert_int_equal(r.running + r.passes, 0);
	r = scrub(true, MIB);
	assert_int_equal(r.running, 1);
	assert_true(r.to_do > 4 * MIB);
	run(20000);
	r = scrub(false, 0);
	assert_int_equal(r.running, 0);
	assert_int_equal(r.passes, 1);
	assert_int_equal(r.files, FILES);
	assert_int_equal(r.damaged, 2);
	assert_int_equal(r.to_do, 0);
	assert_int_equal(metric_value(METRIC_damaged_files) - damaged, 2);
	assert_int_equal(metric_value(METRIC_scrubbed_files) - files, FILES);
	assert_true(metric_value(METRIC_scrubbed_bytes) - bytes > 4 * MIB);
	before = fetches();
	assert_int_equal(read_file(8), size_of(8));
	assert_true(fetches() > before);
}

TEST_MAIN(TEST_WITH(it_is_fetched_again),
	  TEST_WITH(it_is_refused_when_nobody_else_has_it),
	  TEST_WITH(read_ahead_is_sent_from_the_store_with_checksums),
	  TEST_WITH(damaged_read_ahead_is_dropped_on_request),
	  TEST_WITH(read_ahead_that_has_left_the_store_is_sent_from_its_buffer),
	  TEST_WITH(it_is_not_granted_after_a_restart),
	  TEST_WITH(a_scrub_is_called_for_and_counted))
