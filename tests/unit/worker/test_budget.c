/*
 * Tests the worker's memory budget, with workers that have the minimum of
 * memory: slow disks, hung storages and stalled clients must not block other
 * reads.
 */

#include "worker_fixture.h"

#include <errno.h>

#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "slow_disk.h"

#define MEMORY (56 * MIB)

enum { FILES = 20 };

static struct reading r[2 * FILES];
static bool only_on_disk;

extern typeof(store_try_open_range) __wrap_store_try_open_range,
	__real_store_try_open_range;

ssize_t __wrap_store_try_open_range(struct store *s,
				    const struct store_req *req,
				    struct store_range *range)
{
	return only_on_disk ? -EAGAIN
			    : __real_store_try_open_range(s, req, range);
}

static void begin(uint64_t file_size, bool cached)
{
	unsigned id;

	node_stop(0);
	only_on_disk = false;
	f.memory = MEMORY;
	f.capacity = 100 * MIB;
	node_start(0);
	for (id = 1; id <= FILES; id++) {
		put_file(id, file_size);
		f.files[id].rules.never = !cached;
	}
	buffer_pool_start(f.loop, MEMORY);
}

static void read_each_file(uint64_t offset, size_t len)
{
	unsigned i;

	for (i = 0; i < FILES; i++)
		read_begin(&r[i], 0, i + 1, offset, len);
}

/* Asserts that all reads succeeded within the memory limit, and that all
 * buffers are eventually released. */
static void end(unsigned reads, unsigned workers)
{
	unsigned i;

	buffer_pool_stop();
	for (i = 0; i < reads; i++) {
		read_end(&r[i]);
		assert_int_equal(r[i].code, 0);
	}
	assert_in_range(metric_value(METRIC_buffers_peak), 1, workers * MEMORY);
	run(25000);
	if (metric_value(METRIC_buffers_used)) /* by unread read-ahead */
		run(3600000);
	assert_int_equal(metric_value(METRIC_buffers_used), 0);
}

static void uncached_ranges_are_discarded_for_fetches(void **)
{
	begin(4 * MIB, false);
	read_each_file(0, 1000);
	run(500);
	end(FILES, 1);
	assert_int_equal(numbers()->reads, FILES);
}

/* Runs one reader per file, which reads `len` bytes every 10 ms and advances
 * its offset by `step`.  Returns when each has read `times` times. */
static void read_side_by_side(size_t len, size_t step, unsigned times,
			      unsigned within_ms)
{
	unsigned reads[FILES] = { 0 }, finished = 0, ms, i;

	fake_ufs_hold(f.ufs, true);
	read_each_file(0, len);
	run(100);
	fake_ufs_hold(f.ufs, false);
	for (ms = 0; finished < FILES; ms += 10) {
		assert_true(ms < within_ms);
		run(10);
		for (i = 0; i < FILES; i++) {
			if (!r[i].calls)
				continue;
			finished += ++reads[i] == times;
			if (reads[i] * step >= f.files[i + 1].size)
				continue;
			read_end(&r[i]);
			assert_int_equal(r[i].n, len);
			read_begin(&r[i], 0, i + 1, reads[i] * step, len);
		}
	}
	run(2000);
	end(FILES, 1);
}

static void a_range_being_read_is_not_discarded(void **)
{
	begin(4 * MIB, false);
	read_side_by_side(MIB / 4, MIB / 4, 16, 1000);
	assert_int_equal(numbers()->reads, FILES);
}

static void a_range_being_read_is_discarded_eventually(void **)
{
	begin(4 * MIB, false);
	read_side_by_side(100, 0, 1, 2500);
}

static void a_fully_read_range_is_discarded_at_once(void **)
{
	begin(4 * MIB, false);
	read_side_by_side(2 * MIB, 2 * MIB, 2, 100);
}

static void fetches_wait_for_a_slow_disk(void **)
{
	unsigned id;

	begin(4 * MIB, true);
	slow_disk_hold();
	read_each_file(0, 1000);
	run(500);
	slow_disk_release(500);
	end(FILES, 1);
	for (id = 1; id <= FILES; id++)
		assert_int_equal(in_store(id), 4 * MIB);
}

static void fetches_do_not_wait_for_a_hung_disk(void **)
{
	begin(4 * MIB, true);
	slow_disk_hold();
	read_each_file(0, 1000);
	run(2000);
	assert_int_equal(numbers()->reads, FILES);
	slow_disk_release(1);
	end(FILES, 1);
}

static void on_loaded(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
}

static void fetches_do_not_wait_for_a_load_on_a_hung_disk(void **)
{
	static struct rpc_pending loads[FILES];
	struct load_request req = { 0 };

	begin(4 * MIB, true);
	slow_disk_hold();
	for (req.id = 1; req.id < FILES; req.id++)
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(load),
			 &loads[req.id], &req, on_loaded);
	run(2000);
	assert_int_equal(read_some(FILES, 0, 1000), 1000);
	slow_disk_release(1);
	end(0, 1);
}

/* Each read has its first page in its own buffer, and waits for the rest. */
static void reads_that_hang_leave_buffers_to_others(void **)
{
	const uint64_t waits = metric_value(METRIC_read_waits);
	unsigned id;

	begin(8 * MIB, true);
	for (id = 1; id <= FILES; id++)
		assert_int_equal(read_some(id, 4 * MIB, 1000), 1000);
	fake_ufs_hold(f.ufs, true);
	read_each_file(4 * MIB, MIB);
	run(100);
	assert_true(metric_value(METRIC_read_waits) > waits);
	assert_int_equal(read_some(1, 4 * MIB, 1000), 1000);
	rpc_cancel(&r[FILES - 1].pending);
	run(100);
	read_end(&r[FILES - 1]);
	assert_int_equal(r[FILES - 1].code, -ECANCELED);
	fake_ufs_hold(f.ufs, false);
	run(500);
	end(FILES - 1, 1);
}

static void a_stalled_client_blocks_no_fetch(void **)
{
	begin(4 * MIB, true);
	fake_ufs_hold(f.ufs, true);
	read_each_file(0, MIB);
	run(100);
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, true);
	fake_ufs_hold(f.ufs, false);
	run(500);
	assert_int_equal(r[0].calls, 0);
	assert_int_equal(numbers()->reads, FILES);
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, false);
	run(500);
	end(FILES, 1);
}

/* All connections use one session, like the extra connections of a client. */
static void a_stalled_client_cannot_take_all_buffers(void **)
{
	struct rpc_client *own, *lanes[FILES];
	struct rpc_identity identity = f.identity;
	uint64_t waits;
	unsigned i;

	begin(4 * MIB, true);
	fake_ufs_hold(f.ufs, true);
	own = f.nodes[0].client;
	identity.session = UINT64_MAX;
	for (i = 0; i < FILES; i++) {
		lanes[i] =
			rpc_client_new(f.loop, f.nodes[0].address, &identity);
		f.nodes[0].client = lanes[i];
		read_begin(&r[i], 0, i + 1, 0, MIB);
	}
	f.nodes[0].client = own;
	run(100);
	waits = metric_value(METRIC_read_waits);
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, true);
	fake_ufs_hold(f.ufs, false);
	run(500);
	waits = metric_value(METRIC_read_waits) - waits;
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, false);
	run(500);
	for (i = 0; i < FILES; i++)
		rpc_client_close(lanes[i]);
	end(FILES, 1);
	/* Two replies were sent from their fetch buffers, and eight shared half
	 * of the 16 MiB of read buffers. */
	assert_int_equal(waits, FILES - 2 - 8);
}

/* Together they take all 16 MiB of read buffers. */
static void stalled_clients_block_no_long_disk_read(void **)
{
	struct rpc_client *own, *clients[FILES];
	struct rpc_identity identity = f.identity;
	uint64_t answered;
	unsigned i;

	begin(MIB, true);
	own = f.nodes[0].client;
	for (i = 0; i < FILES; i++) {
		identity.session = UINT32_MAX - i;
		f.nodes[0].client = clients[i] =
			rpc_client_new(f.loop, f.nodes[0].address, &identity);
		assert_int_equal(read_some(i + 1, 0, MIB), MIB);
	}
	run(30000);
	only_on_disk = true;
	answered = metric_value(METRIC_reads_local);
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, true);
	for (i = 0; i < FILES; i++) {
		f.nodes[0].client = clients[i];
		read_begin(&r[i], 0, i + 1, 0, MIB);
	}
	f.nodes[0].client = own;
	run(500);
	assert_int_equal(metric_value(METRIC_buffers_used), 16 * MIB);
	answered = metric_value(METRIC_reads_local) - answered;
	sim_net_part_way(f.net, f.nodes[0].loop, f.loop, false);
	run(500);
	for (i = 0; i < FILES; i++)
		rpc_client_close(clients[i]);
	end(FILES, 1);
	assert_int_equal(answered, FILES);
}

/* Each worker is the home worker of some files, and fetches the rest from the
 * other. */
static void two_workers_do_not_wait_for_each_other(void **)
{
	unsigned i;

	begin(8 * MIB, false);
	node_start(1);
	run(3000);
	read_each_file(0, 4 * MIB);
	for (i = 0; i < FILES; i++)
		read_begin(&r[FILES + i], 1, FILES - i, 0, 4 * MIB);
	run(4000); /* less than any timeout of a call to a peer */
	end(2 * FILES, 2);
}

TEST_MAIN(TEST_WITH(uncached_ranges_are_discarded_for_fetches),
	  TEST_WITH(a_range_being_read_is_not_discarded),
	  TEST_WITH(a_range_being_read_is_discarded_eventually),
	  TEST_WITH(a_fully_read_range_is_discarded_at_once),
	  TEST_WITH(fetches_wait_for_a_slow_disk),
	  TEST_WITH(fetches_do_not_wait_for_a_hung_disk),
	  TEST_WITH(fetches_do_not_wait_for_a_load_on_a_hung_disk),
	  TEST_WITH(reads_that_hang_leave_buffers_to_others),
	  TEST_WITH(a_stalled_client_blocks_no_fetch),
	  TEST_WITH(a_stalled_client_cannot_take_all_buffers),
	  TEST_WITH(stalled_clients_block_no_long_disk_read),
	  TEST_WITH(two_workers_do_not_wait_for_each_other))
