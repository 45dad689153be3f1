/* Counts the calls that a worker makes to the master for cold files. */

#include "worker_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/policy/placement.h"

enum { FIRST = 1 << 21, LENGTH = 1000, STRIDE = 7919 /* a prime */ };

/* The master knows the files from FIRST on, which all are copies of file 1. */
static struct data_set {
	uint64_t files;
	uint64_t gone; /* except for this one */
	bool omits_others;
	uint64_t calls, described;
	uint64_t own[5000]; /* those whose home is the worker */
	size_t n_own;
	unsigned opened, stale;
} d;

static bool describe(uint64_t id, struct file_info *out)
{
	if (id < FIRST || id >= FIRST + d.files || id == d.gone)
		return false;
	say_file(out, 1);
	out->id = id;
	d.described++;
	return true;
}

static void serve_data_set(void *, struct rpc_call *call, const void *request)
{
	static struct file_info others[FILE_OTHERS_MAX];
	const struct file_request *req = request;
	struct file_reply r = { .live = true,
				.epoch = f.epoch,
				.others.at = others };

	d.calls++;
	assert_true(req->others.n <= FILE_OTHERS_MAX);
	if (!describe(req->id, &r.file)) {
		rpc_fail(call, -ESTALE, "no file");
		return;
	}
	for (size_t i = 0; !d.omits_others && i < req->others.n; i++)
		r.others.n += describe(req->others.at[i], &others[r.others.n]);
	rpc_reply(call, &r);
}

static void set_workers(unsigned n)
{
	f.absent_workers = n - 1;
	f.epoch++;
	run(2000);
}

static void start(unsigned workers, uint64_t files)
{
	struct placement_worker *all = mem_array(workers, sizeof(*all));
	const struct worker_set set = { .workers = all, .n = workers };

	d = (struct data_set){ .files = files };
	f.file = serve_data_set;
	put_file(1, LENGTH);
	set_workers(workers);
	for (unsigned i = 0; i < workers; i++)
		all[i] = (struct placement_worker){ i ? N_WORKERS + i : 1, 0,
						    f.capacity };
	for (uint64_t id = FIRST; id < FIRST + files; id++)
		if (placement_is_home(&set, (struct block_id){ .file = id },
				      all))
			d.own[d.n_own++] = id;
	free(all);
}

static void on_open(struct rpc_pending *, int code, const void *reply)
{
	if (code)
		assert_int_equal(code, -ESTALE);
	else
		assert_int_equal(((const struct open_reply *)reply)->length,
				 LENGTH);
	d.stale += code != 0;
	d.opened++;
}

static void open_at_once(const uint64_t *ids, size_t n)
{
	struct rpc_pending *calls = mem_array(n, sizeof(*calls));

	d.opened = 0;
	for (size_t i = 0; i < n; i++)
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &calls[i],
			 &(struct open_request){ .id = ids[i] }, on_open);
	for (unsigned ms = 0; d.opened < n; ms += 10) {
		assert_true(ms < 60000);
		run(10);
	}
	free(calls);
}

static void open_shuffled(size_t n)
{
	for (size_t i = 0; i < n; i++)
		open_at_once(&d.own[i * STRIDE % d.n_own], 1);
}

/* The fixture's helpers know only small ids. */
static void read_own(size_t from, size_t to)
{
	struct reading r;

	for (size_t i = from; i < to; i++) {
		read_begin(&r, 0, d.own[i], 0, LENGTH);
		run(100);
		assert_int_equal(r.code, 0);
		r.id = 1;
		read_end(&r);
	}
}

static void one_worker_asks_per_range(void **)
{
	start(1, 4096);
	open_shuffled(2);
	assert_int_equal(d.described, 2);
	open_shuffled(d.n_own);
	assert_in_range(d.calls, 1, d.n_own / 400);
}

static void one_of_1000_workers_asks_for_its_own_files(void **)
{
	start(1000, 1 << 20);
	open_shuffled(d.n_own);
	assert_in_range(d.n_own, 900, 1200);
	assert_in_range(d.calls, 1, d.n_own / 90);
	assert_in_range(d.described, d.n_own, d.n_own + d.calls);
}

static void a_new_set_of_workers_causes_no_calls(void **)
{
	start(3, 300);
	open_shuffled(d.n_own);
	set_workers(2);
	d.calls = 0;
	read_own(0, 30);
	assert_int_equal(d.calls, 0);
}

static void a_new_policy_is_fetched_per_range(void **)
{
	struct heed_reply reply;

	start(1, 300);
	open_shuffled(100);
	f.files[1].rules.never = true;
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(heed),
				     &(struct heed_request){ .others = true },
				     &reply, sizeof(reply)),
			 0);
	d.calls = 0;
	read_own(0, 30);
	assert_in_range(d.calls, 1, 4);
	for (size_t i = 0; i < 30; i++)
		assert_int_equal(
			store_present(f.nodes[0].store, d.own[i], 0, LENGTH),
			0);
}

static void an_outdated_location_is_corrected(void **)
{
	start(1, 300);
	open_shuffled(4);
	fake_ufs_put(f.ufs, "dir/file-1", LENGTH); /* another file */
	f.files[1].content = fake_ufs_put(f.ufs, "moved", LENGTH);
	f.files[1].path = "moved";
	read_own(10, 12);
}

static void serve_no_leader(void *, struct rpc_call *call, const void *)
{
	rpc_fail(call, -ESHUTDOWN, "the master is stopping");
}

/* Its reader retries on ESHUTDOWN, but ESTALE would reach the program. */
static void a_moved_file_waits_for_a_master(void **)
{
	struct reading r;

	start(1, 300);
	open_shuffled(4);
	fake_ufs_put(f.ufs, "dir/file-1", LENGTH); /* another file */
	f.files[1].content = fake_ufs_put(f.ufs, "moved", LENGTH);
	f.files[1].path = "moved";
	f.file = serve_no_leader;
	read_begin(&r, 0, d.own[10], 0, LENGTH);
	run(10000);
	assert_int_equal(r.code, -ESHUTDOWN);
	r.id = 1;
	read_end(&r);
	f.file = serve_data_set;
	read_own(10, 11);
}

/* Each is in a range of its own. */
static void open_scattered(void)
{
	uint64_t ids[100];

	d.files = UINT32_MAX / 2;
	for (uint64_t i = 0; i < ARRAY_SIZE(ids); i++)
		ids[i] = FIRST + (i << 16);
	d.gone = ids[50];
	open_at_once(ids, ARRAY_SIZE(ids));
	assert_int_equal(d.stale, 1);
}

static void concurrent_lookups_share_a_call(void **)
{
	start(1, 0);
	open_scattered();
	assert_in_range(d.calls, 1, 5);
}

static void an_omitted_file_gets_its_own_call(void **)
{
	start(1, 0);
	d.omits_others = true;
	open_scattered();
	assert_int_equal(d.calls, 100);
}

static void a_worker_stops_during_a_scan(void **)
{
	start(1000, 10000);
	open_shuffled(3);
	node_stop(0);
}

TEST_MAIN(TEST_WITH(one_worker_asks_per_range),
	  TEST_WITH(one_of_1000_workers_asks_for_its_own_files),
	  TEST_WITH(a_new_set_of_workers_causes_no_calls),
	  TEST_WITH(a_new_policy_is_fetched_per_range),
	  TEST_WITH(an_outdated_location_is_corrected),
	  TEST_WITH(a_moved_file_waits_for_a_master),
	  TEST_WITH(concurrent_lookups_share_a_call),
	  TEST_WITH(an_omitted_file_gets_its_own_call),
	  TEST_WITH(a_worker_stops_during_a_scan))
