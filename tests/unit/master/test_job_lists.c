/* Tests jobs with long lists of paths, and the limits on what one client's jobs
 * may hold. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/format.h"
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

static int submit_list(struct list_size size)
{
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str("load"),
		.path = bytes("a list"),
		.list = size,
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
	assert_int_equal(submit_list((struct list_size){ PARTS, FILES, true }),
			 0);
	assert_int_equal(add_part(0, PART_PATHS), 0);
}

static void paths_survive_their_encoding(void **state ATTR_UNUSED)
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

static void a_list_is_one_job_across_a_crash(void **state ATTR_UNUSED)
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

static void the_next_list_reuses_the_memory(void **state ATTR_UNUSED)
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

static void wrong_parts_are_refused(void **state ATTR_UNUSED)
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

static void an_abandoned_list_ends_its_job(void **state ATTR_UNUSED)
{
	start_list();
	sim_run(f.loop, JOB_PATHS_WAIT_MS + 2 * SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "cancelled");
	assert_non_null(strstr(f.error, "whole list"));
	assert_int_equal(add_part(1, PART_PATHS), -ENOENT);
}

static void only_a_request_to_finalize_ends_rollbacks(void **state ATTR_UNUSED)
{
	worker_register(0);
	assert_int_equal(submit_list((struct list_size){ 1, 1, false }),
			 -EOPNOTSUPP);
	job = 1;
	assert_int_equal(add_part(0, 1), -ENOENT);
	assert_false(namespace_is_upgraded(tree()));
	assert_int_equal(submit_list((struct list_size){ 1, 1, true }), 0);
	assert_true(namespace_is_upgraded(tree()));
	assert_int_equal(submit_list((struct list_size){ 1, 1, false }), 0);
}

static void lists_are_refused_before_they_are_sent(void **state ATTR_UNUSED)
{
	const uint32_t most = PATH_LIST_COST_MAX / PATH_LIST_PART_ROOM;
	const struct list_size large = { most - 1, most, true };

	worker_register(0);
	assert_int_equal(submit_list((struct list_size){ most, most, true }),
			 -E2BIG);
	assert_int_equal(submit_list((struct list_size){ 2, 1, true }),
			 -EINVAL);
	assert_int_equal(submit_list(large), 0);
	assert_int_equal(submit_list(large), -EBUSY);
	assert_non_null(strstr(f.pending.err.msg, "split the list"));
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
}

static void one_client_gets_half_of_the_slots(void **state ATTR_UNUSED)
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

static void the_leader_counts_a_clients_jobs(void **state ATTR_UNUSED)
{
	const struct list_size one = { 1, 1, true };

	worker_register(0);
	for (unsigned i = 0; i < NAMESPACE_JOBS_MAX / 2; i++)
		assert_int_equal(submit_list(one), 0);
	assert_int_equal(submit_list(one), -EBUSY);
	assert_int_equal(add_part(0, 1), 0);
	wait_for(job);
	assert_int_equal(submit_list(one), 0);
}

TEST_MAIN(cmocka_unit_test(paths_survive_their_encoding),
	  TEST_WITH(a_list_is_one_job_across_a_crash),
	  TEST_WITH(the_next_list_reuses_the_memory),
	  TEST_WITH(wrong_parts_are_refused),
	  TEST_WITH(an_abandoned_list_ends_its_job),
	  TEST_WITH(only_a_request_to_finalize_ends_rollbacks),
	  TEST_WITH(lists_are_refused_before_they_are_sent),
	  cmocka_unit_test(one_client_gets_half_of_the_slots),
	  TEST_WITH(the_leader_counts_a_clients_jobs))
