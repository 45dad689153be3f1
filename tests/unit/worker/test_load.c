/* Files that are cached by order. */

#include "worker_fixture.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "runtime/report/metrics.h"
#include "worker/state.h"

static void a_file_is_loaded_whole(void **)
{
	const struct load_request req = { .id = 1 };
	struct load_reply reply;

	put_file(1, 23 * MIB + 1);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_int_equal(reply.bytes, 23 * MIB + 1);
	assert_int_equal(reply.fetched, 23 * MIB + 1);
	assert_true(reply.complete);
	assert_int_equal(in_store(1), 23 * MIB + 1);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_int_equal(reply.fetched, 0);
	assert_true(reply.complete);
}

/* How often the master is asked for a load that brings the file's info. */
static unsigned asks_of_load(uint64_t id, uint64_t told_id, uint64_t epoch)
{
	const unsigned before = f.files_asked;
	struct load_request req = { .id = id, .epoch = epoch };
	struct load_reply reply;

	put_file(id, 100 * KIB);
	say_file(&req.file, told_id);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_true(reply.complete);
	assert_int_equal(read_file(id), 100 * KIB);
	return f.files_asked - before;
}

static void a_load_with_the_info_asks_no_master(void **)
{
	assert_int_equal(asks_of_load(1, 1, f.epoch), 0);
	assert_int_equal(asks_of_load(2, 1, f.epoch), 1);
	assert_int_equal(asks_of_load(3, 3, 0), 1);
}

static struct load_result results[3];

static void on_batch(struct rpc_pending *, int code, const void *reply)
{
	const struct load_files_reply *r = reply;

	assert_int_equal(code, 0);
	assert_int_equal(r->results.n, ARRAY_SIZE(results));
	memcpy(results, r->results.at, sizeof(results));
}

static void load_batch(const struct load_item *items)
{
	const struct load_files_request req = {
		.files = { items, ARRAY_SIZE(results) },
		.epoch = f.epoch,
	};
	struct rpc_pending pending = { .fd = -1 };

	memset(results, 0xff, sizeof(results));
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load_files), &pending,
		 &req, on_batch);
	run(3000);
}

static void a_batch_has_a_result_for_each_file(void **)
{
	const unsigned asked = f.files_asked;
	struct load_item items[3] = { 0 };

	for (unsigned i = 0; i < 3; i++) {
		put_file(i + 1, 100 * KIB);
		say_file(&items[i].file, i + 1);
	}
	items[2].check = true;
	load_batch(items);
	assert_true(results[0].complete && results[1].complete);
	assert_false(results[2].complete || results[2].error);
	assert_int_equal(in_store(3), 0);
	assert_int_equal(f.files_asked, asked);
	assert_int_equal(read_file(2), 100 * KIB);

	items[0].check = true;
	items[1].file = (struct file_info){ .id = 9 };
	f.file_code = -ESTALE;
	load_batch(items);
	assert_true(results[0].complete && results[0].blocks == 1);
	assert_int_equal(results[1].error, ESTALE);
}

/* Returns the bytes that a preload of one piece fetches. */
static uint64_t preload(uint64_t id, uint64_t offset)
{
	const uint64_t before = metric_value(METRIC_preloaded_bytes);
	const struct load_item item = { .file.id = id, .check = true };
	const struct load_files_request req = {
		.files = { &item, 1 },
		.epoch = f.epoch,
		.preload = { &offset, 1 },
	};
	struct load_files_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load_files), &req,
				     &reply, sizeof(reply)),
			 0);
	return metric_value(METRIC_preloaded_bytes) - before;
}

static void a_preload_fetches_only_what_is_kept(void **)
{
	struct store *store = f.nodes[0].store;
	uint64_t fetched = 0;

	put_file(1, MIB);
	assert_int_equal(preload(1, UINT64_MAX), 0);
	assert_int_equal(preload(1, 0), MIB);
	assert_int_equal(close(store_grant(store, 1)), 0);
	store_drop(store, 1);
	assert_int_equal(preload(1, 0), MIB);
	assert_int_equal(in_store(1), MIB);
	store_release(store, 1);

	put_file(2, 100 * MIB);
	for (uint64_t at = 0; at < 100 * MIB; at += LOAD_REQUEST_BYTES)
		fetched += preload(2, at);
	assert_in_range(fetched, 48 * MIB, 64 * MIB);
	assert_int_equal(in_store(2), fetched);
}

/* Preloads the files 1 to `n`. */
static struct preload_files_reply preload_list(size_t n, uint32_t lanes,
					       uint32_t begin_ms)
{
	uint64_t ids[N_FILES];
	const struct preload_files_request req = {
		{ ids, n }, f.epoch, lanes, begin_ms
	};
	struct preload_files_reply reply;

	for (size_t i = 0; i < n; i++)
		ids[i] = i + 1;
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(preload_files), &req,
				     &reply, sizeof(reply)),
			 0);
	return reply;
}

static void a_list_is_preloaded_in_lanes(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 200, .max_ms = 200 };
	struct preload_files_reply r;

	for (uint64_t id = 1; id <= 20; id++)
		put_file(id, 10 * KIB);
	read_file(1);
	run(100);
	fake_ufs_set(f.ufs, &slow);
	r = preload_list(20, 3, 500);
	assert_int_equal(r.begun, 1 + 3 * 3);
	assert_int_equal(r.fetched, 3 * 3);
	assert_int_equal(r.bytes, 10 * KIB * 3 * 3);
	assert_int_equal(r.refused + r.failed + r.wasted, 0);
	for (uint64_t id = 1; id <= 20; id++)
		assert_int_equal(in_store(id), id <= r.begun ? 10 * KIB : 0);

	r = preload_list(20, 20, 500);
	assert_int_equal(r.begun, 20);
	assert_int_equal(r.fetched, 10);
}

static void a_list_stops_at_a_failure(void **)
{
	struct preload_files_reply r;

	put_file(1, 10 * KIB);
	put_file(3, 10 * KIB);
	r = preload_list(3, 1, 10000);
	assert_int_equal(r.begun, 2);
	assert_int_equal(r.fetched, 1);
	assert_int_equal(r.failed, 1);
}

static void a_list_fetches_only_what_is_kept(void **)
{
	struct preload_files_reply r;
	uint64_t cached = 0;

	for (uint64_t id = 1; id <= 25; id++)
		put_file(id, 4 * MIB);
	r = preload_list(25, 2, 10000);
	for (uint64_t id = 1; id <= 25; id++)
		cached += in_store(id);
	assert_int_equal(r.begun, 25);
	assert_in_range(r.refused, 9, 13);
	assert_int_equal(r.fetched, 25 - r.refused);
	assert_int_equal(r.bytes, cached);
}

static void a_file_that_does_not_fit_is_not_loaded(void **)
{
	const struct load_request req = { .id = 1 };
	struct load_reply reply;

	put_file(1, 100 * MIB);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_false(reply.complete);
	assert_in_range(in_store(1), 1, 64 * MIB);
}

static void a_load_replaces_what_is_not_used(void **)
{
	struct load_request req = { .id = 30 };
	struct load_reply reply;
	uint64_t id;

	node_stop(0);
	f.evictor = "retain";
	node_start(0);
	for (id = 1; id <= 8; id++) {
		put_file(id, 10 * MIB);
		read_file(id);
	}
	assert_int_equal(in_store(8), 0);
	put_file(30, 20 * MIB);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_true(reply.complete);
}

/* The range is still in memory, so the storage is not asked again. */
static void a_load_caches_a_range_that_was_refused(void **)
{
	struct load_request req = { .id = 0 };
	struct load_reply reply;

	node_stop(0);
	f.evictor = "retain";
	node_start(0);
	do {
		put_file(++req.id, 3 * MIB);
		read_file(req.id);
		run(100);
	} while (in_store(req.id));
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req, &reply,
				     sizeof(reply)),
			 0);
	assert_true(reply.complete);
	assert_int_equal(reply.fetched, 0);
	assert_int_equal(in_store(req.id), 3 * MIB);
}

struct loading {
	struct rpc_pending pending;
	unsigned ended;
};

static void on_loaded(struct rpc_pending *p, int code, const void *)
{
	assert_int_equal(code, 0);
	container_of(p, struct loading, pending)->ended++;
}

/* The cache fills while the preload fetches, so the range stays in memory. */
static void a_refused_preload_is_cached_by_its_read(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 8000, .max_ms = 8000 };
	const struct load_item item = { .file.id = 1, .check = true };
	const uint64_t offset = 0;
	struct load_files_request req = { .files = { &item, 1 },
					  .preload = { &offset, 1 } };
	struct loading loading = { 0 };

	node_stop(0);
	f.evictor = "lru";
	node_start(0);
	put_file(1, MIB);
	req.epoch = f.epoch;
	fake_ufs_set(f.ufs, &slow);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load_files),
		 &loading.pending, &req, on_loaded);
	run(100);
	fake_ufs_set(f.ufs, &(struct fake_ufs_faults){ 0 });
	for (uint64_t id = 2; id < N_FILES; id++) {
		put_file(id, MIB + 128 * KIB);
		read_file(id);
	}
	assert_int_equal(loading.ended, 0);
	run(5000);
	assert_int_equal(loading.ended, 1);
	assert_int_equal(in_store(1), 0);
	assert_int_equal(read_file(1), MIB);
	run(100);
	assert_int_equal(in_store(1), MIB);
}

static void a_load_is_as_fast_as_it_may_be(void **)
{
	struct load_request req = { .job = 7, .bandwidth = 4 * MIB };
	struct loading loads[3] = { 0 };
	uint64_t all;

	for (req.id = 1; req.id <= 3; req.id++) {
		put_file(req.id, 8 * MIB);
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load),
			 &loads[req.id - 1].pending, &req, on_loaded);
	}
	run(3000);
	all = in_store(1) + in_store(2) + in_store(3);
	assert_in_range(all, 8 * MIB, 16 * MIB);
	run(2000); /* of 6 s that it takes: the last one waits for the end */
	assert_int_equal(loads[0].ended + loads[1].ended + loads[2].ended, 2);
	run(1200);
	assert_int_equal(loads[0].ended + loads[1].ended + loads[2].ended, 3);
	assert_int_equal(in_store(3), 8 * MIB);
}

/* Nobody has asked the new worker for the blocks whose home it becomes. */
static void a_new_worker_takes_no_blocks_from_a_load(void **)
{
	struct load_request req = { .job = 7, .bandwidth = MIB };
	struct loading loads[8] = { 0 };

	for (req.id = 1; req.id <= 8; req.id++) {
		put_file(req.id, 5 * MIB);
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load),
			 &loads[req.id - 1].pending, &req, on_loaded);
	}
	run(100);
	node_start(1);
	run(45000);
	for (req.id = 1; req.id <= 8; req.id++) {
		assert_int_equal(loads[req.id - 1].ended, 1);
		assert_int_equal(in_store(req.id), 5 * MIB);
	}
}

/* Whoever is the home: only those that are named have it. */
static void who_is_not_named_loads_nothing(void **)
{
	const uint32_t us[] = { 1 }, others[] = { 2 };
	struct load_request req = { .workers = { others, 1 } };
	struct load_reply reply;

	node_start(1);
	run(2000);
	for (req.id = 1; req.id <= 8; req.id++) {
		put_file(req.id, MIB);
		assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req,
					     &reply, sizeof(reply)),
				 0);
		assert_int_equal(in_store(req.id), 0);
	}
	req.workers.at = us;
	for (req.id = 1; req.id <= 8; req.id++) {
		assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &req,
					     &reply, sizeof(reply)),
				 0);
		assert_true(reply.complete);
		assert_int_equal(in_store(req.id), MIB);
	}
}

enum { MANY = 60, READ_FILE = MANY + 1 };

static struct rpc_pending many[MANY];
static unsigned n_loaded, n_failed;

static void on_one_of_many(struct rpc_pending *, int code, const void *reply)
{
	if (!code && ((const struct load_reply *)reply)->complete)
		n_loaded++;
	else
		n_failed++;
}

static void load_many(uint64_t job, uint64_t bandwidth)
{
	struct load_request req = { .job = job, .bandwidth = bandwidth };

	n_loaded = n_failed = 0;
	for (req.id = 1; req.id <= MANY; req.id++) {
		put_file(req.id, 256 * KIB);
		many[req.id - 1] = (struct rpc_pending){ .fd = -1 };
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load),
			 &many[req.id - 1], &req, on_one_of_many);
	}
}

/* Somebody has just read; then MANY files are to be loaded. */
static void load_beside_reader(uint64_t job, uint64_t bandwidth)
{
	put_file(READ_FILE, KIB);
	assert_int_equal(read_file(READ_FILE), KIB);
	load_many(job, bandwidth);
}

/* A client tells each second that it has opened a granted file. */
static void read_granted_for(unsigned seconds)
{
	const uint64_t id = READ_FILE;
	const struct release_request req = { .opened = { &id, 1 } };
	struct release_reply reply;

	while (seconds--) /* A call lets a second pass. */
		assert_int_equal(call_worker(0, RPC_WORKER_METHOD(release),
					     &req, &reply, sizeof(reply)),
				 0);
}

static void a_load_goes_on_beside_readers(void **)
{
	load_beside_reader(7, 0);
	read_granted_for(1);
	assert_int_equal(n_loaded, MANY);
}

/* The most requests that the storage has at once from a load beside a reader.
 */
static unsigned most_requests(uint64_t job, uint64_t bandwidth)
{
	const struct fake_ufs_faults slow = { .min_ms = 2000, .max_ms = 2000 };

	load_beside_reader(job, bandwidth);
	/* Forget how quick the storage was for the reader. */
	*fetches_window(file_find(&f.nodes[0].worker->fetcher, READ_FILE)) =
		(struct storage_window){ 0 };
	fake_ufs_set(f.ufs, &slow);
	read_granted_for(20);
	assert_int_equal(n_loaded, MANY);
	return numbers()->most_reading;
}

static void a_load_leaves_connections_to_readers(void **)
{
	const uint64_t yields = metric_value(METRIC_load_yields);

	/* The limit starts at 16, and has time to grow once or twice. */
	assert_in_range(most_requests(7, 0), 20, 32);
	assert_true(metric_value(METRIC_load_yields) > yields);
}

static void a_load_leaves_memory_to_readers(void **)
{
	f.nodes[0].worker->loads.max_fetching = 8 * MIB;
	assert_int_equal(most_requests(7, 0), 2 * MIB / (256 * KIB));
}

static void a_load_with_a_bandwidth_does_not_yield(void **)
{
	assert_int_equal(most_requests(7, 100 * MIB), MANY);
}

/* Also those that had to wait for memory or for the mount, and those of a load
 * with a bandwidth. */
static void all_reads_of_a_load_are_background(void **)
{
	f.nodes[0].worker->fetcher.fetches.shares.max = 2 * MIB;
	load_many(7, 100 * MIB);
	run(5000);
	assert_int_equal(n_loaded, MANY);
	assert_int_equal(numbers()->background, MANY);
	put_file(READ_FILE, KIB);
	assert_int_equal(read_file(READ_FILE), KIB);
	assert_int_equal(numbers()->background, MANY);
}

static void missing_copies_do_not_yield(void **)
{
	assert_int_equal(most_requests(0, 0), MANY);
}

static void a_load_that_yields_can_be_cancelled(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 500, .max_ms = 500 };

	load_beside_reader(7, 0);
	fake_ufs_set(f.ufs, &slow);
	run(100);
	rpc_cancel(&many[MANY - 1]);
	run(2 * THROTTLE_READ_MS);
	assert_int_equal(n_loaded, MANY - 1);
	assert_int_equal(in_store(MANY), 0);
}

static void a_reader_may_fetch_what_a_load_waits_for(void **)
{
	load_beside_reader(7, 4 * MIB);
	run(100);
	assert_int_equal(read_file(MANY), 256 * KIB);
	run(5000);
	assert_int_equal(n_failed, 0);
	assert_int_equal(n_loaded, MANY);
}

TEST_MAIN(TEST_WITH(a_file_is_loaded_whole),
	  TEST_WITH(a_load_with_the_info_asks_no_master),
	  TEST_WITH(a_load_is_as_fast_as_it_may_be),
	  TEST_WITH(a_load_goes_on_beside_readers),
	  TEST_WITH(a_load_leaves_memory_to_readers),
	  TEST_WITH(a_load_leaves_connections_to_readers),
	  TEST_WITH(a_load_with_a_bandwidth_does_not_yield),
	  TEST_WITH(all_reads_of_a_load_are_background),
	  TEST_WITH(missing_copies_do_not_yield),
	  TEST_WITH(a_load_that_yields_can_be_cancelled),
	  TEST_WITH(a_reader_may_fetch_what_a_load_waits_for),
	  TEST_WITH(a_new_worker_takes_no_blocks_from_a_load),
	  TEST_WITH(who_is_not_named_loads_nothing),
	  TEST_WITH(a_batch_has_a_result_for_each_file),
	  TEST_WITH(a_preload_fetches_only_what_is_kept),
	  TEST_WITH(a_list_is_preloaded_in_lanes),
	  TEST_WITH(a_list_stops_at_a_failure),
	  TEST_WITH(a_list_fetches_only_what_is_kept),
	  TEST_WITH(a_refused_preload_is_cached_by_its_read),
	  TEST_WITH(a_file_that_does_not_fit_is_not_loaded),
	  TEST_WITH(a_load_replaces_what_is_not_used),
	  TEST_WITH(a_load_caches_a_range_that_was_refused))
