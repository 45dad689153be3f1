/* Tests jobs with long lists of paths, and the limits on what one client's jobs
 * may hold. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/jobs/job_paths.h"
#include "master/state/state.h"

#define PARTS      3
#define PART_PATHS (FILES / PARTS)

static uint64_t job;

static struct namespace *tree(void)
{
	return master_namespace(f.master.master);
}

static void on_list(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		job = ((const struct submit_list_reply *)reply)->id;
	on_any(p, code, reply);
}

static int submit_list(uint32_t parts, uint32_t paths)
{
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str("load"),
		.path = bytes("a list"),
		.list = { .parts = parts, .paths = paths },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_list), &f.pending, &req,
		 on_list);
	return await();
}

static int add_bytes(uint32_t part, schema_bytes packed)
{
	const struct add_job_paths_request req = { job, part, packed };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(add_job_paths), &f.pending, &req,
		 on_any);
	return await();
}

static int add_part(uint32_t part, unsigned n_paths)
{
	static uint8_t packed[PATH_LIST_PART_BYTES];
	struct path_list_cursor c = { 0 };
	char path[32];

	for (unsigned i = part * PART_PATHS; n_paths--; i++) {
		snprintf(path, sizeof(path), "/data/%u/%u/f", i % 3, i);
		assert_true(path_list_put(&c, packed, bytes(path)));
	}
	return add_bytes(part, (schema_bytes){ packed, c.at });
}

static void start_list(void)
{
	worker_register(0);
	assert_int_equal(submit_list(PARTS, FILES), 0);
	assert_int_equal(add_part(0, PART_PATHS), 0);
}

static void paths_survive_their_encoding(void **)
{
	static uint8_t packed[PATH_LIST_PART_BYTES];
	static char text[PATH_LIST_PATH_BYTES];
	struct path_list_cursor c = { 0 };
	schema_bytes part = { packed, 0 }, path = { text, 0 };
	int n = 0;

	memset(text, 'a', sizeof(text));
	do {
		path.len = 1 + (size_t)n * 127 % sizeof(text);
		text[n % 300] ^= 1;
	} while (path_list_put(&c, packed, path) && ++n);
	part.len = c.at;
	assert_int_equal(path_list_count(part), n);
	memset(text, 'a', sizeof(text));
	c.at = c.len = 0;
	for (int i = 0; i < n; i++) {
		text[i % 300] ^= 1;
		assert_int_equal(path_list_next(&c, part), 1);
		assert_int_equal(c.len, 1 + (size_t)i * 127 % sizeof(text));
		assert_memory_equal(c.path, text, c.len);
	}
	part.len--;
	assert_int_equal(path_list_count(part), -EINVAL);
}

static void a_list_is_one_job_across_a_crash(void **)
{
	start_list();
	sim_run(f.loop, SECOND_MS);
	look_at(job);
	assert_int_equal(f.files, PART_PATHS);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	for (uint32_t part = 0; part < PARTS; part++) /* the first is a retry */
		assert_int_equal(add_part(part, PART_PATHS), 0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, FILES);
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.workers[0].has.used, FILES);
	assert_int_equal(add_part(PARTS - 1, PART_PATHS), 0);
}

static void the_next_list_reuses_the_memory(void **)
{
	const void *image;
	size_t len[2];

	for (unsigned i = 0; i < 2; i++) {
		start_list();
		assert_int_equal(add_part(1, PART_PATHS), 0);
		namespace_check(tree());
		assert_int_equal(add_part(2, PART_PATHS), 0);
		wait_for(job);
		namespace_check(tree());
		len[i] = namespace_image(tree(), &image);
	}
	assert_true(len[1] < len[0] + PATH_LIST_PART_ROOM);
}

static void wrong_parts_are_refused(void **)
{
	start_list();
	assert_int_equal(add_part(2, PART_PATHS), -EINVAL);
	assert_int_equal(add_part(1, 2 * PART_PATHS), -EINVAL);
	assert_int_equal(add_bytes(1, bytes("\x05\x01/")), -EINVAL);
	assert_int_equal(add_bytes(1, bytes("")), -EINVAL);
	assert_int_equal(add_part(1, PART_PATHS), 0);
	assert_int_equal(add_part(2, PART_PATHS - 1), -EINVAL);
	assert_int_equal(add_part(2, PART_PATHS + 1), -EINVAL);
}

static void an_abandoned_list_ends_its_job(void **)
{
	start_list();
	sim_run(f.loop, JOB_PATHS_WAIT_MS + 2 * SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "cancelled");
	assert_non_null(strstr(f.error, "whole list"));
	assert_int_equal(add_part(1, PART_PATHS), -ENOENT);
}

/* The job asks for its second part, and then has no room for a long time. */
static void a_busy_job_does_not_give_up_its_list(void **)
{
	struct running_job *running;

	start_list();
	sim_run(f.loop, SECOND_MS);
	running = list_entry(f.master.master->term->jobs.running.next,
			     struct running_job, link);
	running->all_begun = true;
	job_work_begin(running);
	assert_int_equal(add_part(1, PART_PATHS), 0);
	assert_int_equal(add_part(2, PART_PATHS), 0);
	sim_run(f.loop, JOB_PATHS_WAIT_MS + 2 * SECOND_MS);
	running->all_begun = false;
	job_work_end(running);
	worker_register(0);
	wait_for(job);
	assert_string_equal(f.state, "done");
}

/* Changes the first file of the list after the job has looked it up. */
static void load_list_after_change(bool removed)
{
	const struct stat_request req = { .path = bytes("/data/0/0/f"),
					  .refresh = true };

	start_list();
	sim_run(f.loop, SECOND_MS);
	if (removed)
		fake_ufs_remove(f.bucket, "0/0/f");
	else
		fake_ufs_put(f.bucket, "0/0/f", 20);
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_any);
	assert_int_equal(await(), removed ? -ENOENT : 0);
	assert_int_equal(add_part(1, PART_PATHS), 0);
	assert_int_equal(add_part(2, PART_PATHS), 0);
	wait_for(job);
}

static void a_changed_file_of_a_list_is_loaded(void **)
{
	load_list_after_change(false);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
	assert_non_null(
		map_get(&f.workers[0].has, stat_path("/data/0/0/f", false)));
}

static void a_removed_file_of_a_list_fails(void **)
{
	load_list_after_change(true);
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, 1);
	assert_int_equal(f.done, FILES - 1);
}

static struct memory_limit *memory(void)
{
	return &f.master.master->term->loader.memory;
}

/* The limit may exceed the size of the test's arena. */
static void set_memory_limit(uint64_t bytes)
{
	memory()->bytes = memory()->target = bytes;
}

static void lists_are_refused_before_they_are_sent(void **)
{
	const uint32_t most = PATH_LIST_COST_MAX / PATH_LIST_PART_ROOM;

	worker_register(0);
	set_memory_limit(4 * PATH_LIST_COST_MAX);
	assert_int_equal(submit_list(most, most), -E2BIG);
	assert_int_equal(submit_list(2, 1), -EINVAL);
	assert_int_equal(submit_list(most - 1, most), 0);
	assert_int_equal(submit_list(most - 1, most), -EBUSY);
	assert_non_null(strstr(f.pending.err.msg, "split the list"));
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
}

static void a_retry_at_the_limit_finds_its_job(void **)
{
	const uint32_t parts = PATH_LIST_COST_MAX / PATH_LIST_PART_ROOM - 1;
	uint64_t first;

	worker_register(0);
	set_memory_limit(4 * PATH_LIST_COST_MAX);
	assert_int_equal(submit_list(parts, parts), 0);
	first = job;
	f.sequence--;
	assert_int_equal(submit_list(parts, parts), 0);
	assert_int_equal(job, first);
}

static void lists_stay_within_the_memory_limit(void **)
{
	worker_register(0);
	set_memory_limit(memory_limit_used(memory()) +
			 64 * PATH_LIST_PART_ROOM);
	assert_int_equal(submit_list(64, 64), -ENOSPC);
	assert_non_null(strstr(f.pending.err.msg, "master.memory-limit"));
	assert_int_equal(submit_list(PARTS, FILES), 0);
	assert_int_equal(add_part(0, PART_PATHS), 0);
	set_memory_limit(memory_limit_used(memory()));
	assert_int_equal(add_part(1, PART_PATHS), -ENOSPC);
}

static void one_client_gets_half_of_the_slots(void **)
{
	static struct job_claim claims[NAMESPACE_JOBS_MAX + 1];
	struct jobs jobs;
	struct err err;
	size_t n = 0;

	jobs_init(&jobs, &(struct jobs_options){ 0 });
	for (uint64_t client = 1; n < NAMESPACE_JOBS_MAX; client++) {
		const size_t before = n;

		do
			claims[n].client = client;
		while (!job_claim_admit(&jobs, &claims[n], &err) && ++n);
		assert_int_equal(n - before,
				 (NAMESPACE_JOBS_MAX - before + 1) / 2);
		assert_non_null(
			strstr(err.msg, n < NAMESPACE_JOBS_MAX
						? "for other clients"
						: "is the limit; wait"));
	}
}

/* Release 0.2.0 took a list of 5 million lines as that many jobs. */
static void the_cluster_key_gets_all_slots(void **)
{
	for (unsigned i = 0; i <= NAMESPACE_JOBS_MAX / 2; i++)
		submit("load", "/data/1/1/f", false);
	assert_int_equal(f.master.master->term->jobs.n_running,
			 NAMESPACE_JOBS_MAX / 2 + 1);
}

static void the_leader_counts_a_clients_jobs(void **)
{
	worker_register(0);
	for (unsigned i = 0; i < NAMESPACE_JOBS_MAX / 2; i++)
		assert_int_equal(submit_list(1, 1), 0);
	assert_int_equal(submit_list(1, 1), -EBUSY);
	assert_int_equal(add_part(0, 1), 0);
	wait_for(job);
	assert_int_equal(submit_list(1, 1), 0);
}

TEST_MAIN(cmocka_unit_test(paths_survive_their_encoding),
	  TEST_WITH(a_list_is_one_job_across_a_crash),
	  TEST_WITH(the_next_list_reuses_the_memory),
	  TEST_WITH(wrong_parts_are_refused),
	  TEST_WITH(an_abandoned_list_ends_its_job),
	  TEST_WITH(a_busy_job_does_not_give_up_its_list),
	  TEST_WITH(a_changed_file_of_a_list_is_loaded),
	  TEST_WITH(a_removed_file_of_a_list_fails),
	  TEST_WITH(a_retry_at_the_limit_finds_its_job),
	  TEST_WITH(lists_stay_within_the_memory_limit),
	  TEST_WITH(lists_are_refused_before_they_are_sent),
	  cmocka_unit_test(one_client_gets_half_of_the_slots),
	  TEST_WITH(the_cluster_key_gets_all_slots),
	  TEST_WITH(the_leader_counts_a_clients_jobs))
