/* What is fetched before it is asked for. */

#include "worker_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "worker/fetch/fetches.h"

static void read_in_order(uint64_t id, uint64_t from, uint64_t to)
{
	for (; from < to; from += MIB)
		assert_int_equal(read_some(id, from, MIB), MIB);
	run(100);
}

static void what_is_read_in_order_is_fetched_ahead(void **)
{
	put_file(1, 60 * MIB);
	read_in_order(1, 0, MIB);
	assert_int_equal(numbers()->bytes, 4 * MIB);
	read_in_order(1, MIB, 3 * MIB);
	assert_int_equal(numbers()->bytes, (4 + 12) * MIB);
	read_in_order(1, 3 * MIB, 9 * MIB);
	assert_int_equal(numbers()->bytes, (12 + 16) * MIB);
	/* Nothing for who jumps, to what is there or to what is not. */
	read_in_order(1, 24 * MIB, 25 * MIB);
	read_in_order(1, 50 * MIB, 51 * MIB);
	assert_int_equal(numbers()->bytes, (28 + 1) * MIB);
	read_in_order(1, 0, 60 * MIB);
	assert_int_equal(numbers()->bytes, 60 * MIB);
}

/* However much of the file is there by then. */
static void who_jumps_about_gets_what_he_asks_for(void **)
{
	const uint64_t size = 60 * MIB, page = 128 * KIB, len = 60 * KIB;
	bool wanted[480] = { false };
	uint64_t at, i, n = 0;

	put_file(1, size);
	srand(1);
	for (i = 0; i < 1000; i++) {
		/* Never where another one has ended. */
		at = (uint64_t)rand() % (size / 8192 - 8) * 8192 + 4096;
		assert_int_equal(read_some(1, at, len), len);
		n += !wanted[at / page];
		wanted[at / page] = true;
		n += !wanted[(at + len - 1) / page];
		wanted[(at + len - 1) / page] = true;
		assert_int_equal(numbers()->bytes, n * page);
	}
	assert_in_range(n, 300, 480);
}

static void who_begins_in_the_middle_gets_as_much_again(void **)
{
	const uint64_t from = 10 * MIB + 12 * KIB, page = 128 * KIB;
	uint64_t at = from, len = 16 * KIB;

	put_file(1, 60 * MIB);
	for (; at < from + 3 * MIB; at += len) {
		assert_int_equal(read_some(1, at, len), len);
		assert_true(numbers()->bytes <=
			    2 * (at + len - from) + 2 * page);
	}
	assert_true(numbers()->reads < 12);
}

/* A header is read from the start too. */
static void a_short_read_at_the_start_is_no_stream(void **)
{
	put_file(1, 60 * MIB);
	assert_int_equal(read_some(1, 0, 64 * KIB), 64 * KIB);
	run(100);
	assert_int_equal(numbers()->bytes, 128 * KIB);
	assert_int_equal(read_some(1, 64 * KIB, 128 * KIB), 128 * KIB);
	run(100);
	assert_int_equal(numbers()->bytes, 4 * MIB);
}

static void on_predicted(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
}

/* Reads one MiB with a prediction, and waits for it in steps of `step_ms`. */
static void read_with(uint64_t offset, uint64_t span, uint64_t until,
		      unsigned step_ms)
{
	static char buf[MIB];
	struct rpc_pending pending = { .data = buf, .data_len = MIB };
	const struct read_request req = {
		.id = 1,
		.offset = offset,
		.len = MIB,
		.run_span = span,
		.run_until = until,
	};

	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &pending, &req,
		 on_predicted);
	for (unsigned ms = 0; pending.data_got < MIB && ms < 1000;
	     ms += step_ms)
		run(step_ms);
	assert_int_equal(pending.data_got, MIB);
}

/* Returns all bytes fetched so far. */
static uint64_t read_predicted(uint64_t offset, uint64_t span, uint64_t until)
{
	read_with(offset, span, until, 100);
	return numbers()->bytes;
}

static void a_clients_prediction_replaces_the_workers(void **)
{
	put_file(1, 60 * MIB);
	for (uint64_t at = 0; at < 7 * MIB; at += MIB)
		assert_int_equal(read_predicted(at, at + MIB, 8 * MIB),
				 8 * MIB);
	/* The window limits it. */
	assert_int_equal(read_predicted(7 * MIB, 8 * MIB, UINT64_MAX),
			 (8 + 16) * MIB);
}

static void a_run_across_opens_is_predicted_here(void **)
{
	put_file(1, 60 * MIB);
	for (uint64_t at = 0; at < 3 * MIB; at += MIB)
		read_predicted(at, MIB, at + MIB);
	assert_int_equal(numbers()->bytes, 16 * MIB);
}

/* What failed and nobody waited for is nobody's failure. */
static void what_was_fetched_ahead_in_vain_is_no_readers_error(void **)
{
	put_file(1, 60 * MIB);
	read_in_order(1, 0, 2 * MIB);
	/* The next unit comes, those after it do not. */
	fake_ufs_fail(f.ufs, 1, 2, -EIO);
	assert_int_equal(read_some(1, 2 * MIB, MIB), MIB);
	assert_int_equal(numbers()->failed, 2);
	assert_int_equal(read_some(1, 50 * MIB, MIB), MIB);
	assert_int_equal(read_some(1, 8 * MIB, MIB), MIB);
}

/* What cannot be cached is fetched ahead only as far as it can be held. */
static void what_is_pushed_out_is_not_fetched_ahead(void **)
{
	const uint64_t size = 40 * MIB, files = 8;
	uint64_t at, id;

	node_stop(0);
	f.capacity = MIB;
	f.evictor = "retain";
	node_start(0);
	for (id = 1; id <= files; id++)
		put_file(id, size);
	for (at = 0; at < size; at += MIB)
		for (id = 1; id <= files; id++)
			assert_int_equal(read_some(id, at, MIB), MIB);
	assert_true(numbers()->bytes < (files + 1) * size);
	/* One alone is fetched ahead. */
	put_file(9, size);
	at = numbers()->bytes;
	for (id = 0; id < 6; id++)
		assert_int_equal(read_some(9, id * 4 * MIB, 4 * MIB), 4 * MIB);
	run(100);
	assert_true(numbers()->bytes > at + 24 * MIB);
	for (; id < 10; id++)
		assert_int_equal(read_some(9, id * 4 * MIB, 4 * MIB), 4 * MIB);
	assert_int_equal(numbers()->bytes, at + size);
}

/* However much there is to fetch ahead. */
static void what_is_wanted_does_not_wait_for_what_may_be(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 100, .max_ms = 100 };
	struct reading r[4];
	unsigned ms = 0;
	uint64_t id;

	node_stop(0);
	f.capacity = 300 * MIB;
	f.max_fetching = 32 * MIB;
	node_start(0);
	for (id = 1; id <= 4; id++)
		put_file(id, 60 * MIB);
	/* What was fetched ahead goes, so that it is wanted again. */
	for (id = 1; id <= 3; id++) {
		read_in_order(id, 0, 16 * MIB);
		store_drop(f.nodes[0].store, id);
	}
	fake_ufs_set(f.ufs, &slow);
	for (id = 1; id <= 4; id++) {
		read_begin(&r[id - 1], 0, id, id < 4 ? 16 * MIB : 0, MIB);
		run(3);
	}
	for (; !r[3].calls && ms < 1000; ms++)
		run(1);
	assert_true(ms < 250);
	run(2000);
	for (id = 1; id <= 4; id++)
		read_end(&r[id - 1]);
}

/* Reads a MiB, and lets no more time pass than that takes. */
static void read_at_once(uint64_t offset)
{
	struct reading r;

	read_begin(&r, 0, 1, offset, MIB);
	while (!r.calls)
		run(1);
	read_end(&r);
	assert_int_equal(r.n, MIB);
}

static void restart_with(uint64_t capacity, unsigned latency_ms)
{
	const struct fake_ufs_faults slow = { .min_ms = latency_ms,
					      .max_ms = latency_ms };

	node_stop(0);
	f.capacity = capacity;
	node_start(0);
	fake_ufs_set(f.ufs, &slow);
}

/* Nothing is cached here, so this also shows that the stream holds it all. */
static void the_window_grows_with_latency_up_to_the_budget(void **)
{
	uint64_t at;

	f.max_fetching = 96 * MIB;
	restart_with(MIB, 400);
	put_file(1, 128 * MIB);
	for (at = 0; at < 128 * MIB; at += MIB) {
		read_at_once(at);
		assert_true(numbers()->bytes <= at + 52 * MIB);
	}
	assert_in_range(numbers()->most_reading, 10, 12);
	assert_int_equal(numbers()->bytes, 128 * MIB);
}

static void read_fast(uint64_t id, uint64_t to)
{
	struct reading r;

	for (uint64_t at = 0; at < to; at += 4 * MIB) {
		read_begin(&r, 0, id, at, 4 * MIB);
		while (!r.calls)
			run(1);
		read_end(&r);
		assert_int_equal(r.n, 4 * MIB);
	}
}

/* Returns the MiB that were fetched for the first 4 MiB of a new file. */
static uint64_t read_head(uint64_t id, uint64_t size)
{
	const uint64_t before = numbers()->bytes;

	put_file(id, size);
	read_fast(id, 4 * MIB);
	run(1000);
	return (numbers()->bytes - before) / MIB;
}

static void a_file_starts_wide_after_one_was_read_through(void **)
{
	const uint64_t size = 160 * MIB;

	restart_with(MIB, 150);
	put_file(1, size);
	read_fast(1, size);
	assert_int_equal(numbers()->bytes, size);
	assert_int_equal(read_head(2, size), size / MIB);
	assert_true(numbers()->most_reading > FETCH_ALLOWANCE / FETCH_UNIT);
	read_head(3, size);
	assert_in_range(read_head(4, size), 4, 4 + 32);
}

static void numbered_directories_are_read_alike(void **)
{
	static const char *const paths[] = { "day=9/a", "val/a", "day=10/a" };
	const uint64_t size = 16 * MIB;

	for (uint64_t id = 1; id <= ARRAY_SIZE(paths); id++) {
		f.files[id].path = paths[id - 1];
		f.files[id].size = size;
		f.files[id].content = fake_ufs_put(f.ufs, paths[id - 1], size);
	}
	read_in_order(1, 0, size);
	read_in_order(2, 0, MIB);
	assert_in_range(in_store(2), MIB, 4 * MIB);
	read_in_order(3, 0, MIB);
	assert_int_equal(in_store(3), size);
}

static void the_first_tensor_of_the_next_shard_fetches_little(void **)
{
	const uint64_t size = 160 * MIB;

	restart_with(MIB, 150);
	strcpy(f.ending, ".safetensors");
	put_file(1, size);
	read_fast(1, size);
	assert_in_range(read_head(2, size), 4, 4 + 32);
}

static void only_one_abandoned_stream_is_trusted(void **)
{
	uint64_t before = 0;

	restart_with(MIB, 150);
	for (uint64_t id = 1; id <= 2; id++) {
		before = numbers()->bytes;
		put_file(id, 400 * MIB);
		read_fast(id, 48 * MIB);
		run(1000);
	}
	assert_in_range(before, 160 * MIB, 5 * 48 * MIB);
	assert_in_range(numbers()->bytes - before, 48 * MIB, 128 * MIB);
}

/* The second reader starts within the first one's window, as after a change of
 * workers.  */
static void a_second_reader_takes_over_a_window(void **)
{
	const uint64_t end = 160 * MIB;

	restart_with(1024 * MIB, 150);
	put_file(1, 900 * MIB);
	read_fast(1, 48 * MIB);
	for (uint64_t at = 60 * MIB; at < end; at += MIB)
		read_with(at, at + MIB, 900 * MIB, 1);
	run(500);
	assert_in_range(numbers()->bytes, end + 140 * MIB, 900 * MIB);
}

static void the_window_of_a_slow_reader_stays_small(void **)
{
	restart_with(MIB, 20);
	put_file(1, 200 * MIB);
	read_in_order(1, 0, 40 * MIB);
	assert_int_equal(numbers()->bytes, (40 + 16) * MIB);
}

static void streams_of_one_file_survive_reads_out_of_order(void **)
{
	const uint64_t second = 100 * MIB;
	uint64_t i, at;

	restart_with(MIB, 0);
	put_file(1, 200 * MIB);
	for (i = 0; i < 24; i++) {
		at = (i < 8 ? i : i ^ 3) * MIB;
		read_in_order(1, at, at + MIB);
		read_in_order(1, second + at, second + at + MIB);
	}
	assert_int_equal(numbers()->bytes, 2 * (24 + 16) * MIB);
}

static void the_home_of_the_next_block_fetches_ahead_too(void **)
{
	const uint64_t block = 8 * MIB;
	uint64_t id, theirs = 0;

	f.block_size = block;
	restart_with(300 * MIB, 0);
	node_start(1);
	run(3000);
	for (id = 1; id < N_FILES && !theirs; id++) {
		put_file(id, 2 * block);
		read_some(id, 0, KIB);
		if (!in_store(id)) /* The first block is not ours. */
			continue;
		read_in_order(id, 0, 4 * MIB);
		theirs = store_present(f.nodes[1].store, id, block, block);
		assert_int_equal(in_store(id) + theirs, 2 * block);
	}
	assert_int_equal(theirs, block);
	assert_int_equal(numbers()->any_overlaps, 0);
}

/* Returns the bytes that were fetched for reads at five places. */
static uint64_t read_here_and_there(uint64_t id, size_t len)
{
	const uint64_t before = numbers()->bytes, mib[] = { 0, 30, 10, 36, 20 };
	size_t i;

	put_file(id, 40 * MIB + 5);
	for (i = 0; i < ARRAY_SIZE(mib); i++)
		assert_int_equal(read_some(id, mib[i] * MIB, len), len);
	run(1000);
	return numbers()->bytes - before;
}

static void weights_are_fetched_whole_for_large_reads_only(void **)
{
	restart_with(300 * MIB, 20);
	assert_int_equal(read_here_and_there(1, MIB), (4 + 4) * MIB);
	strcpy(f.ending, ".safetensors");
	assert_int_equal(read_here_and_there(2, 4 * KIB), 5 * STORE_PAGE);
	assert_int_equal(read_here_and_there(3, MIB), 40 * MIB + 5);
	assert_int_equal(in_store(3), 40 * MIB + 5);
	assert_true(numbers()->most_reading >= 8);
}

static void a_sweep_does_not_run_far_beyond_its_reader(void **)
{
	restart_with(1024 * MIB, 20);
	strcpy(f.ending, ".safetensors");
	put_file(1, 900 * MIB);
	for (uint64_t i = 0; i < 5; i++)
		assert_int_equal(read_some(1, i * 150 * MIB, 3 * MIB), 3 * MIB);
	run(5000);
	assert_in_range(numbers()->bytes, 500 * MIB, 700 * MIB);
}

/* Lets a second pass. */
static void expect_at(unsigned node, uint64_t id, uint64_t at, uint64_t len)
{
	const struct fetch_ahead_request req = { .id = id,
						 .epoch = f.epoch,
						 .expected_at = at,
						 .expected_len = len };
	struct fetch_ahead_reply reply;

	assert_int_equal(call_worker(node, RPC_WORKER_METHOD(fetch_ahead), &req,
				     &reply, sizeof(reply)),
			 0);
}

static void expected_bytes_are_fetched_once_and_in_parallel(void **)
{
	restart_with(300 * MIB, 50);
	put_file(1, 200 * MIB + 5);
	assert_int_equal(read_some(1, 30 * MIB, MIB), MIB);
	expect_at(0, 1, 8 * MIB, 100 * MIB);
	assert_int_equal(numbers()->bytes, 100 * MIB);
	assert_true(numbers()->most_reading >= 8);
	expect_at(0, 1, 100 * MIB, UINT64_MAX);
	expect_at(0, 1, UINT64_MAX, UINT64_MAX);
	assert_int_equal(numbers()->bytes, 192 * MIB + 5);
}

/* Such a range may be stored before the guess that has the file's start. */
static void expected_bytes_count_as_fetched_ahead(void **)
{
	struct store_file_state st;

	put_file(1, 20 * MIB);
	expect_at(0, 1, 4 * MIB, 16 * MIB);
	assert_int_equal(store_file_state(f.nodes[0].store, 1, &st), 0);
	assert_true(st.ahead);
	open_file(1);
	assert_int_equal(store_file_state(f.nodes[0].store, 1, &st), 0);
	assert_false(st.ahead);
}

static void expected_bytes_evict_nothing_in_use(void **)
{
	f.evictor = "lru";
	restart_with(64 * MIB, 20);
	put_file(1, 30 * MIB);
	put_file(2, 100 * MIB);
	put_file(3, 20 * MIB);
	f.files[3].rules.never = true;
	read_in_order(1, 0, 30 * MIB);
	expect_at(0, 3, 0, 20 * MIB);
	expect_at(0, 2, 0, 100 * MIB);
	assert_int_equal(in_store(1), 30 * MIB);
	assert_in_range(in_store(2), 4 * MIB, 34 * MIB);
	assert_int_equal(numbers()->bytes, 30 * MIB + in_store(2));
}

static void a_failure_ends_the_expected_fetches(void **)
{
	restart_with(300 * MIB, 20);
	put_file(1, 200 * MIB);
	fake_ufs_fail(f.ufs, 0, 1, -EIO);
	expect_at(0, 1, 0, 100 * MIB);
	expect_at(0, 1, 100 * MIB, 50 * MIB);
	assert_in_range(numbers()->bytes, 0, 16 * MIB);
	assert_int_equal(read_some(1, 0, MIB), MIB);
}

static void expected_bytes_wait_for_the_window_and_expire(void **)
{
	restart_with(300 * MIB, 0);
	put_file(1, 200 * MIB);
	put_file(2, 200 * MIB);
	fake_ufs_hold(f.ufs, true);
	expect_at(0, 1, 0, 200 * MIB);
	expect_at(0, 2, 0, 200 * MIB);
	assert_int_equal(numbers()->reading, 4 + 1);
	run(2000);
	fake_ufs_hold(f.ufs, false);
	run(1000);
	assert_int_equal(numbers()->bytes, (16 + 4) * MIB);
}

static void expected_ranges_of_several_hosts_are_merged(void **)
{
	restart_with(300 * MIB, 0);
	put_file(1, 200 * MIB);
	fake_ufs_hold(f.ufs, true);
	expect_at(0, 1, 0, 40 * MIB);
	expect_at(0, 1, 40 * MIB, 20 * MIB);
	expect_at(0, 1, 0, 20 * MIB);
	fake_ufs_hold(f.ufs, false);
	run(1000);
	assert_int_equal(in_store(1), 60 * MIB);
	assert_int_equal(numbers()->bytes, 60 * MIB);
}

static void a_reader_widens_an_expected_range_to_the_file(void **)
{
	restart_with(300 * MIB, 20);
	strcpy(f.ending, ".safetensors");
	put_file(1, 200 * MIB);
	expect_at(0, 1, 0, 40 * MIB);
	fake_ufs_hold(f.ufs, true);
	expect_at(0, 1, 40 * MIB, 40 * MIB);
	for (uint64_t i = 0; i < 6; i++)
		assert_int_equal(read_some(1, i % 2 * 20 * MIB + i * MIB, MIB),
				 MIB);
	fake_ufs_hold(f.ufs, false);
	run(1000);
	assert_int_equal(in_store(1), 200 * MIB);
	assert_int_equal(numbers()->bytes, 200 * MIB);
}

static void only_its_home_fetches_an_expected_block(void **)
{
	const uint64_t block = 8 * MIB;

	f.block_size = block;
	restart_with(300 * MIB, 0);
	node_start(1);
	run(3000);
	put_file(2, 9 * block);
	expect_at(0, 2, 0, 8 * block);
	assert_in_range(numbers()->bytes, block, 7 * block);
	expect_at(1, 2, 0, 8 * block);
	assert_int_equal(numbers()->bytes, 8 * block);
}

static void one_tensor_is_read_ahead_at_once_and_alone(void **)
{
	restart_with(300 * MIB, 0);
	strcpy(f.ending, ".gguf");
	put_file(1, 100 * MIB);
	read_in_order(1, 0, MIB);
	read_in_order(1, 40 * MIB, 42 * MIB);
	assert_int_equal(numbers()->bytes, (4 + 4 + 16) * MIB);
}

static void a_short_tensor_after_a_long_one_is_fetched_alone(void **)
{
	uint64_t before;

	restart_with(300 * MIB, 0);
	strcpy(f.ending, ".safetensors");
	put_file(1, 200 * MIB);
	read_in_order(1, 0, 16 * MIB);
	before = numbers()->bytes;
	read_in_order(1, 100 * MIB, 101 * MIB);
	assert_int_equal(numbers()->bytes - before, MIB);
}

static void a_tensor_is_read_ahead_backwards_too(void **)
{
	uint64_t mib;

	restart_with(300 * MIB, 0);
	strcpy(f.ending, ".pt");
	put_file(1, 100 * MIB);
	read_in_order(1, 23 * MIB, 24 * MIB);
	read_in_order(1, 22 * MIB, 23 * MIB);
	assert_int_equal(numbers()->bytes, 20 * MIB);
	for (mib = 22; mib > 0; mib--)
		read_in_order(1, (mib - 1) * MIB, mib * MIB);
	assert_int_equal(numbers()->bytes, 24 * MIB);
	assert_int_equal(numbers()->reads, 3 + 5);
}

static void weights_larger_than_the_cache_are_not(void **)
{
	restart_with(30 * MIB, 0);
	strcpy(f.ending, ".safetensors");
	assert_int_equal(read_here_and_there(1, MIB), (4 + 4) * MIB);
}

static void weights_that_evict_each_other_are_fetched_whole_once(void **)
{
	const uint64_t size = 40 * MIB + 5, reads = 30;
	uint64_t i;

	f.evictor = "lru";
	restart_with(50 * MIB, 0);
	strcpy(f.ending, ".safetensors");
	put_file(1, size);
	put_file(2, size);
	for (i = 0; i < reads; i++)
		assert_int_equal(read_some(1 + i % 2, i * 7 % 40 * MIB, MIB),
				 MIB);
	assert_in_range(numbers()->bytes, 2 * size, 2 * size + reads * MIB);
	/* After a pause the model is being loaded anew. */
	run(3000);
	for (i = 0; i < 6; i++)
		assert_int_equal(read_some(1, i * 7 * MIB, MIB), MIB);
	assert_int_equal(in_store(1), size);
}

static void fetching_weights_stops_at_a_failure(void **)
{
	f.max_fetching = 48 * MIB;
	restart_with(300 * MIB, 20);
	strcpy(f.ending, ".safetensors");
	fake_ufs_fail(f.ufs, 5, 1, -EIO);
	assert_true(read_here_and_there(1, MIB) < 30 * MIB);
	assert_int_equal(numbers()->failed, 1);
	read_in_order(1, 20 * MIB, 28 * MIB);
}

static void gaps_and_backward_reads_take_few_requests(void **)
{
	const uint64_t size = 24 * MIB;

	put_file(1, size);
	for (uint64_t at = 0; at < size; at += 300 * KIB)
		assert_int_equal(read_some(1, at, 512), 512);
	assert_in_range(numbers()->reads, 1, 20);
	put_file(2, size);
	for (uint64_t at = size; at; at -= 96 * KIB)
		assert_int_equal(read_some(2, at - 96 * KIB, 96 * KIB),
				 96 * KIB);
	assert_in_range(numbers()->reads, 1, 40);
	assert_in_range(numbers()->bytes, size, 2 * size);
}

static void a_record_takes_one_request(void **)
{
	struct fake_ufs_numbers before;

	put_file(1, 200 * MIB);
	read_in_order(1, 180 * MIB, 183 * MIB);
	before = *numbers();
	for (uint64_t i = 4; i > 0; i--)
		read_in_order(1, i * 20 * MIB, (i * 20 + 3) * MIB);
	assert_int_equal(numbers()->reads - before.reads, 4);
	assert_int_equal(numbers()->bytes - before.bytes, 12 * MIB);
}

/* The readers share out the files, and pause for 12 s after every eighth of
 * their `size` bytes.  Nothing is cached. */
static void read_slowly(uint64_t readers, uint64_t files, uint64_t size)
{
	const uint64_t len = size / 16;

	restart_with(64 * KIB, 0);
	for (uint64_t id = 1; id <= files; id++)
		put_file(id, readers / files * size);
	for (uint64_t i = 0; i < 16; i++) {
		for (uint64_t r = 0; r < readers; r++)
			assert_int_equal(read_some(1 + r % files,
						   r / files * size + i * len,
						   len),
					 len);
		run(i % 2 * 12000);
	}
	assert_in_range(numbers()->bytes, readers * size,
			readers * size * 6 / 5);
}

static void a_slow_reader_fetches_refused_bytes_once(void **)
{
	read_slowly(1, 1, 24 * MIB);
}

static void small_files_are_fetched_once_too(void **)
{
	f.memory = 56 * MIB;
	read_slowly(20, 20, 2 * MIB);
}

static void a_hundred_streams_share_the_least_memory(void **)
{
	f.memory = 56 * MIB;
	buffer_pool_start(f.loop, f.memory);
	read_slowly(100, 25, 2 * MIB);
	buffer_pool_stop();
	assert_in_range(metric_value(METRIC_buffers_peak), 1, f.memory);
}

static void abandoned_streams_yield_their_memory(void **)
{
	uint64_t before;

	f.memory = 56 * MIB;
	restart_with(64 * KIB, 0);
	for (uint64_t id = 1; id <= 8; id++) {
		put_file(id, 60 * MIB);
		read_in_order(id, 0, MIB);
	}
	run(11000);
	before = numbers()->bytes;
	put_file(9, 60 * MIB);
	read_in_order(9, 0, 20 * MIB);
	assert_in_range(numbers()->bytes - before, 24 * MIB, 30 * MIB);
}

/* The readers of the first files have left too recently to count as gone. */
static void cached_ranges_yield_their_memory_at_once(void **)
{
	uint64_t before;

	f.memory = 96 * MIB;
	restart_with(256 * MIB, 5);
	for (uint64_t id = 1; id <= 8; id++) {
		put_file(id, 60 * MIB);
		read_fast(id, 4 * MIB);
		run(20);
	}
	before = numbers()->reads;
	put_file(9, 40 * MIB);
	read_in_order(9, 0, 40 * MIB);
	assert_in_range(numbers()->reads - before, 10, 12);
}

/* Holding every range until it is read fetches 2.8 times the bytes here. */
static void read_ahead_does_not_evict_itself(void **)
{
	const uint64_t readers = 32, size = 32 * MIB;

	f.evictor = "lru";
	f.memory = 128 * MIB;
	restart_with(256 * MIB, 5);
	for (uint64_t id = 1; id <= readers; id++)
		put_file(id, size);
	for (uint64_t at = 0; at < size; at += MIB)
		for (uint64_t id = 1; id <= readers; id++)
			assert_int_equal(read_some(id, at, MIB), MIB);
	assert_in_range(numbers()->bytes * 100 / (readers * size), 100, 300);
}

/* None of the later files is long enough to show that its reader is fast. */
static void abandoned_streams_yield_to_short_runs(void **)
{
	uint64_t id, before = 0;

	f.memory = 56 * MIB;
	restart_with(64 * KIB, 0);
	for (id = 1; id <= 40; id++) {
		put_file(id, MIB);
		assert_int_equal(read_some(id, 0, KIB), KIB);
	}
	run(11000);
	for (; id <= 42; id++) {
		before = numbers()->reads;
		put_file(id, 2 * MIB);
		for (uint64_t at = 0; at < 2 * MIB; at += STORE_PAGE)
			assert_int_equal(read_some(id, at, STORE_PAGE),
					 STORE_PAGE);
	}
	assert_int_equal(numbers()->reads - before, 1);
}

/* Twenty readers take turns, one per second. */
static void a_fast_reader_spares_slow_ones(void **)
{
	const uint64_t len = 256 * KIB, size = 8 * len, slow = 20;
	uint64_t before, fetched = 0;

	f.memory = 56 * MIB;
	restart_with(64 * KIB, 0);
	for (uint64_t id = 1; id <= slow + 40; id++)
		put_file(id, id <= slow ? size : 4 * MIB);
	for (uint64_t i = 0; i < 8 * slow; i++) {
		before = numbers()->bytes;
		assert_int_equal(read_some(1 + i % slow, i / slow * len, len),
				 len);
		run(1000);
		fetched += numbers()->bytes - before;
		if (i > 2 * slow && i % 4 == 0)
			read_in_order(slow + i / 4, 0, 4 * MIB);
	}
	assert_in_range(fetched, slow * size, slow * size * 6 / 5);
}

static void held_bytes_are_cached_once_there_is_room(void **)
{
	const uint64_t size = 12 * MIB;

	restart_with(20 * MIB, 0);
	put_file(1, 18 * MIB);
	f.files[1].rules.pinned = true;
	read_in_order(1, 0, 18 * MIB);
	put_file(2, size);
	read_in_order(2, 0, 3 * MIB);
	assert_int_equal(in_store(2), 0);
	store_drop(f.nodes[0].store, 1);
	run(60000);
	read_in_order(2, 0, size);
	assert_int_equal(in_store(2), size);
	assert_int_equal(numbers()->bytes, 18 * MIB + size);
}

TEST_MAIN(TEST_WITH(gaps_and_backward_reads_take_few_requests),
	  TEST_WITH(a_second_reader_takes_over_a_window),
	  TEST_WITH(a_short_tensor_after_a_long_one_is_fetched_alone),
	  TEST_WITH(a_clients_prediction_replaces_the_workers),
	  TEST_WITH(a_run_across_opens_is_predicted_here),
	  TEST_WITH(a_record_takes_one_request),
	  TEST_WITH(a_slow_reader_fetches_refused_bytes_once),
	  TEST_WITH(small_files_are_fetched_once_too),
	  TEST_WITH(a_hundred_streams_share_the_least_memory),
	  TEST_WITH(abandoned_streams_yield_their_memory),
	  TEST_WITH(abandoned_streams_yield_to_short_runs),
	  TEST_WITH(cached_ranges_yield_their_memory_at_once),
	  TEST_WITH(read_ahead_does_not_evict_itself),
	  TEST_WITH(numbered_directories_are_read_alike),
	  TEST_WITH(a_fast_reader_spares_slow_ones),
	  TEST_WITH(held_bytes_are_cached_once_there_is_room),
	  TEST_WITH(what_is_read_in_order_is_fetched_ahead),
	  TEST_WITH(who_jumps_about_gets_what_he_asks_for),
	  TEST_WITH(who_begins_in_the_middle_gets_as_much_again),
	  TEST_WITH(a_short_read_at_the_start_is_no_stream),
	  TEST_WITH(what_was_fetched_ahead_in_vain_is_no_readers_error),
	  TEST_WITH(what_is_pushed_out_is_not_fetched_ahead),
	  TEST_WITH(what_is_wanted_does_not_wait_for_what_may_be),
	  TEST_WITH(the_window_grows_with_latency_up_to_the_budget),
	  TEST_WITH(a_file_starts_wide_after_one_was_read_through),
	  TEST_WITH(the_first_tensor_of_the_next_shard_fetches_little),
	  TEST_WITH(only_one_abandoned_stream_is_trusted),
	  TEST_WITH(a_sweep_does_not_run_far_beyond_its_reader),
	  TEST_WITH(expected_bytes_are_fetched_once_and_in_parallel),
	  TEST_WITH(expected_bytes_count_as_fetched_ahead),
	  TEST_WITH(expected_bytes_evict_nothing_in_use),
	  TEST_WITH(a_failure_ends_the_expected_fetches),
	  TEST_WITH(expected_bytes_wait_for_the_window_and_expire),
	  TEST_WITH(expected_ranges_of_several_hosts_are_merged),
	  TEST_WITH(a_reader_widens_an_expected_range_to_the_file),
	  TEST_WITH(only_its_home_fetches_an_expected_block),
	  TEST_WITH(the_window_of_a_slow_reader_stays_small),
	  TEST_WITH(streams_of_one_file_survive_reads_out_of_order),
	  TEST_WITH(the_home_of_the_next_block_fetches_ahead_too),
	  TEST_WITH(weights_are_fetched_whole_for_large_reads_only),
	  TEST_WITH(one_tensor_is_read_ahead_at_once_and_alone),
	  TEST_WITH(a_tensor_is_read_ahead_backwards_too),
	  TEST_WITH(weights_larger_than_the_cache_are_not),
	  TEST_WITH(weights_that_evict_each_other_are_fetched_whole_once),
	  TEST_WITH(fetching_weights_stops_at_a_failure))
