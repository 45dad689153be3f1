/* Tests the load job's options (replicas, hosts) and its handling of a full
 * cache. */

#include "jobs_fixture.h"

#include <errno.h>
#include <string.h>

static uint64_t job;

/* Submits a load job, and returns the result code.  On success `job` is its id;
 * otherwise f.pending.err has the reason. */
static int load(const char *path, const struct load_options *how)
{
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str("load"),
		.path = bytes(path),
		.recursive = true,
		.load = *how,
	};
	int code;

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_job), &f.pending, &req,
		 on_submit);
	code = await();
	job = f.id;
	return code;
}

static void workers_begin(void)
{
	worker_register(0);
	worker_register(1);
}

static void each_worker_has_its_replica(void **)
{
	const struct load_options how = { .copies = 2 };

	workers_begin();
	assert_int_equal(load("/data", &how), 0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.workers[0].has.used, FILES);
	assert_int_equal(f.workers[1].has.used, FILES);
}

static void only_workers_on_these_hosts_load(void **)
{
	const struct load_options one = { .hosts = str("worker1") };
	const struct load_options other = { .excluded = str("x, worker1") };

	workers_begin();
	assert_int_equal(load("/data", &one), 0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].loads, 0);
	assert_int_equal(f.workers[1].has.used, FILES);
	assert_int_equal(load("/data", &other), -EINVAL);
	assert_non_null(strstr(f.pending.err.msg, "no worker on host \"x\""));
}

/* The restarted master must still know which hosts the job excludes. */
static void a_load_keeps_to_its_hosts_after_a_crash(void **)
{
	const struct load_options how = { .excluded = str("worker0") };
	struct fake_worker *w = &f.workers[1];

	workers_begin();
	w->hold = true;
	assert_int_equal(load("/data", &how), 0);
	sim_run(f.loop, SECOND_MS);
	sim_master_crash(&f.master);
	while (w->n_held)
		rpc_fail(w->held[--w->n_held], -EIO, "nobody hears it");
	w->hold = false;
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	workers_begin();
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].loads, 0);
	assert_int_equal(w->has.used, FILES);
}

static void an_impossible_load_is_rejected(void **)
{
	const struct load_options cases[] = {
		{ .copies = 3 },
		{ .copies = 17 },
		{ .copies = 2, .hosts = str("worker0") },
		{ .hosts = str("worker0,nosuch") },
		{ .excluded = str("worker0,worker1") },
		{ .excluded = str("elsewhere") },
	};
	const struct load_options none = { 0 };
	size_t i;

	workers_begin();
	for (i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(load("/data", &cases[i]), -EINVAL);
	assert_int_equal(load("/data", &none), 0);
	assert_int_equal(job, 1);
}

static void the_share_of_a_lost_worker_goes_to_the_others(void **)
{
	const struct load_options how = { 0 };
	struct fake_worker *lost = &f.workers[0];
	int i;

	workers_begin();
	lost->hold = true;
	assert_int_equal(load("/data", &how), 0);
	sim_run(f.loop, SECOND_MS);
	assert_true(lost->n_held > 0);
	lost->hold = false;
	lost->failing = 1000000;
	lost->failure = -ECONNREFUSED; /* its host refuses connections */
	while (lost->n_held)
		rpc_fail(lost->held[--lost->n_held], -ESHUTDOWN, "gone");
	for (i = 0; i < 40; i++) {
		heartbeat(1, NULL, 0);
		sim_run(f.loop, SECOND_MS / 2);
	}
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[1].has.used, FILES);
}

/* Creates three files of 600 MB, of which only one fits into a 1 GB cache. */
static void put_large_files(void)
{
	fake_ufs_put(f.bucket, "large/a", UINT64_C(600) << 20);
	fake_ufs_put(f.bucket, "large/b", UINT64_C(600) << 20);
	fake_ufs_put(f.bucket, "large/c", UINT64_C(600) << 20);
}

static void files_that_do_not_fit_are_skipped(void **)
{
	const struct load_options how = { 0 }, late = { .partial_listing = 1 };

	put_large_files();
	worker_register(0);
	assert_int_equal(load("/data/large", &how), 0);
	wait_for(job);
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.files, 3);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.failed, 2);
	assert_int_equal(f.workers[0].has.used, 1);
	assert_non_null(strstr(f.error, "space for 988.00MB"));
	assert_non_null(strstr(f.error, "need 1.76GB"));
	assert_int_equal(load("/data/large", &late), 0);
	wait_for(job);
	assert_int_equal(f.done, 1);
	assert_int_equal(f.failed, 2);
	worker_register(1);
	assert_int_equal(load("/data/large", &how), 0);
	wait_for(job);
	assert_string_equal(f.state, "done");
}

/* Asserts that the job runs until the first worker has reported all its files.
 */
static void assert_waits_for_report(const char *end)
{
	static const char *const paths[] = { "/data/large/a", "/data/large/b",
					     "/data/large/c" };
	struct fake_worker *w = &f.workers[0];
	uint64_t ids[ARRAY_SIZE(paths)];
	struct heartbeat_request req = {
		.worker = w->id,
		.capacity = 1 << 30,
		.complete = { ids, 0 },
	};
	size_t i;

	sim_run(f.loop, 3 * SECOND_MS);
	heartbeat(0, NULL, 0); /* This heartbeat was already in flight. */
	sim_run(f.loop, SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "running");
	for (i = 0; i < ARRAY_SIZE(paths); i++)
		if (map_get(&w->has, stat_path(paths[i], false)))
			ids[req.complete.n++] = f.id;
	begin(&w->pending);
	rpc_call(w->master, RPC_MASTER_METHOD(heartbeat), &w->pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
	sim_run(f.loop, 100);
	look_at(job);
	assert_string_equal(f.state, end);
}

static void a_load_waits_for_a_late_report(void **)
{
	const struct load_options how = { 0 };

	put_large_files();
	worker_register(0);
	assert_int_equal(load("/data/large/a", &how), 0);
	assert_waits_for_report("done");
}

static void a_load_that_left_files_out_waits_too(void **)
{
	const struct load_options how = { 0 };

	put_large_files();
	worker_register(0);
	assert_int_equal(load("/data/large", &how), 0);
	assert_waits_for_report("failed");
}

static void no_report_of_a_lost_worker_is_awaited(void **)
{
	const struct load_options how = { 0 };

	worker_register(0);
	assert_int_equal(load("/data", &how), 0);
	sim_run(f.loop, WORKERS_DEAD_MS + SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "done");
}

static void loading_overlaps_with_listing(void **)
{
	const struct load_options how = { .partial_listing = true };
	const struct fake_ufs_faults slow = { .min_ms = 500, .max_ms = 500 };

	workers_begin();
	fake_ufs_set(f.bucket, &slow);
	assert_int_equal(load("/data", &how), 0);
	sim_run(f.loop, 3 * SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "running");
	assert_in_range(f.done, 1, FILES - 1);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, FILES);
	assert_int_equal(f.done, FILES);
}

static void metadata_only_loads_no_data(void **)
{
	const struct load_options how = { .metadata_only = true };
	struct namespace_totals t;

	workers_begin();
	assert_int_equal(load("/data", &how), 0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.bytes, 0);
	assert_int_equal(f.workers[0].loads + f.workers[1].loads, 0);
	namespace_totals(master_namespace(f.master.master), &t);
	assert_int_equal(t.files, FILES);
}

TEST_MAIN(TEST_WITH(each_worker_has_its_replica),
	  TEST_WITH(only_workers_on_these_hosts_load),
	  TEST_WITH(a_load_keeps_to_its_hosts_after_a_crash),
	  TEST_WITH(an_impossible_load_is_rejected),
	  TEST_WITH(the_share_of_a_lost_worker_goes_to_the_others),
	  TEST_WITH(files_that_do_not_fit_are_skipped),
	  TEST_WITH(a_load_waits_for_a_late_report),
	  TEST_WITH(a_load_that_left_files_out_waits_too),
	  TEST_WITH(no_report_of_a_lost_worker_is_awaited),
	  TEST_WITH(loading_overlaps_with_listing),
	  TEST_WITH(metadata_only_loads_no_data))
