/* Tests the jobs and worker ids that the namespace records. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/namespace/tree/tree.h"
#include "lib/tree.h"

#include "core/namespace/cluster/worker_ids.h"

static struct tree t;

static int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static uint64_t job(const char *path, int want)
{
	struct journal_record r = { .type = JOURNAL_job };

	r.job.kind = (schema_str){ "load", 4 };
	r.job.path = (schema_bytes){ path, strlen(path) };
	tree_apply(&t, &r, want);
	return t.res.id;
}

static void end(uint64_t id, const char *error, int want)
{
	struct journal_record r = { .type = JOURNAL_job_end };

	r.job_end.job = id;
	r.job_end.state = (schema_str){ "failed", 6 };
	r.job_end.files = 3;
	r.job_end.error = (schema_str){ error, strlen(error) };
	tree_apply(&t, &r, want);
}

static void jobs_run_and_end(void **)
{
	struct job_info j;

	assert_int_equal(job("/m", 0), 1);
	t.now_ms = 5000;
	assert_int_equal(job("/n", 0), 2);
	job("", -EINVAL);
	end(1, "no way", 0);
	end(1, "again", -EALREADY);
	end(3, "?", -ENOENT);
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(namespace_next_job(t.ns, 0, &j), 0);
	assert_int_equal(j.id, 1);
	assert_memory_equal(j.state.ptr, "failed", j.state.len);
	assert_memory_equal(j.error.ptr, "no way", j.error.len);
	assert_memory_equal(j.path.ptr, "/m", j.path.len);
	assert_int_equal(j.started_ms, 1000);
	assert_int_equal(j.ended_ms, 5000);
	assert_int_equal(j.files, 3);
	assert_int_equal(namespace_next_job(t.ns, 1, &j), 0);
	assert_int_equal(j.id, 2);
	assert_memory_equal(j.state.ptr, "running", j.state.len);
	assert_int_equal(namespace_next_job(t.ns, 2, &j), -ENOENT);
}

static uint64_t change(void)
{
	struct namespace_totals totals;

	namespace_totals(t.ns, &totals);
	return totals.change;
}

/* Otherwise every job would make mountpoints revalidate all names. */
static void a_job_does_not_change_the_tree(void **)
{
	const uint64_t before = change();

	end(job("/a", 0), "", 0);
	assert_true(change() == before);
	tree_mount(&t, "/m", "s3://x", 0);
	assert_true(change() > before);
}

static void a_job_keeps_its_paths_until_it_ends(void **)
{
	const schema_bytes paths[] = { { "/a", 2 }, { "/bb/c", 5 } };
	struct journal_record r = { .type = JOURNAL_job };
	schema_bytes path;
	uint32_t at = 0;
	struct job_info j;

	r.job.kind = (schema_str){ "load", 4 };
	r.job.path = (schema_bytes){ "list", 4 };
	r.job.paths.at = paths;
	r.job.paths.n = 2;
	r.job.verify = true;
	tree_apply(&t, &r, 0);
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(namespace_next_job(t.ns, 0, &j), 0);
	assert_true(j.verify);
	assert_int_equal(namespace_job_paths(t.ns, 1), 2);
	assert_int_equal(namespace_job_path(t.ns, 1, &at, &path), 0);
	assert_memory_equal(path.ptr, "/a", path.len);
	assert_int_equal(namespace_job_path(t.ns, 1, &at, &path), 0);
	assert_int_equal(path.len, 5);
	assert_memory_equal(path.ptr, "/bb/c", 5);
	assert_int_equal(namespace_job_path(t.ns, 1, &at, &path), -ENOENT);
	namespace_check(t.ns);
	end(1, "", 0);
	assert_int_equal(namespace_job_paths(t.ns, 1), 0);
	namespace_check(t.ns);
}

/* The options outlast the end of the job, until it leaves the history. */
static void a_load_keeps_its_options(void **)
{
	struct journal_record r = { .type = JOURNAL_job };
	struct job_info j;
	uint64_t id;

	r.job.kind = (schema_str){ "load", 4 };
	r.job.path = (schema_bytes){ "/m", 2 };
	r.job.load = (struct load_options){
		.copies = 2,
		.hosts = { "a,b", 3 },
		.excluded = { "c", 1 },
		.bandwidth = 7,
		.partial_listing = true,
	};
	tree_apply(&t, &r, 0);
	end(1, "", 0);
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(namespace_next_job(t.ns, 0, &j), 0);
	assert_int_equal(j.load.copies, 2);
	assert_int_equal(j.load.bandwidth, 7);
	assert_int_equal(j.load.hosts.len, 3);
	assert_memory_equal(j.load.hosts.ptr, "a,b", 3);
	assert_int_equal(j.load.excluded.len, 1);
	assert_memory_equal(j.load.excluded.ptr, "c", 1);
	assert_true(j.load.partial_listing && !j.load.metadata_only);
	namespace_check(t.ns);
	for (id = 2; id <= 257; id++) {
		job("/x", 0);
		end(id, "", 0);
	}
	assert_int_equal(namespace_next_job(t.ns, 0, &j), 0);
	assert_int_equal(j.id, 2);
	namespace_check(t.ns);
}

static void a_job_of_too_many_paths_is_refused(void **)
{
	struct journal_record r = { .type = JOURNAL_job };
	static schema_bytes paths[600];
	static char text[1000];
	size_t i;

	memset(text, 'x', sizeof(text));
	for (i = 0; i < ARRAY_SIZE(paths); i++)
		paths[i] = (schema_bytes){ text, sizeof(text) };
	r.job.kind = (schema_str){ "load", 4 };
	r.job.path = (schema_bytes){ "list", 4 };
	r.job.paths.at = paths;
	r.job.paths.n = ARRAY_SIZE(paths);
	tree_apply(&t, &r, -EINVAL);
	r.job.paths.n = 500;
	tree_apply(&t, &r, 0);
	paths[0].len = 0;
	tree_apply(&t, &r, -EINVAL);
}

static void the_last_ended_jobs_are_kept(void **)
{
	struct job_info j;
	uint64_t id;

	job("/first", 0);
	job("/second", 0);
	end(2, "", 0);
	for (id = 3; id <= 258; id++) {
		job("/x", 0);
		end(id, "", 0);
	}
	assert_int_equal(namespace_next_job(t.ns, 0, &j), 0);
	assert_int_equal(j.id, 1); /* runs */
	assert_int_equal(namespace_next_job(t.ns, 1, &j), 0);
	assert_int_equal(j.id, 3);
}

static void a_worker_keeps_its_id(void **)
{
	struct journal_record r = { .type = JOURNAL_worker };

	r.worker.uuid = (schema_bytes){ "aaaaaaaaaaaaaaaa", 16 };
	tree_apply(&t, &r, 0);
	assert_int_equal(t.res.id, 1);
	r.worker.uuid.ptr = "bbbbbbbbbbbbbbbb";
	assert_int_equal(namespace_worker(t.ns, r.worker.uuid), 0);
	tree_apply(&t, &r, 0);
	assert_int_equal(t.res.id, 2);
	tree_reopen(&t, TREE_ARENA);
	r.worker.uuid.ptr = "aaaaaaaaaaaaaaaa";
	tree_apply(&t, &r, 0);
	assert_int_equal(t.res.id, 1);
	assert_int_equal(namespace_worker(t.ns, r.worker.uuid), 1);
	r.worker.uuid.len = 3;
	tree_apply(&t, &r, -EINVAL);
}

static void a_decommissioned_worker_stays_so(void **)
{
	struct journal_record worker = { .type = JOURNAL_worker };
	struct journal_record r = { .type = JOURNAL_decommission };

	worker.worker.uuid = (schema_bytes){ "aaaaaaaaaaaaaaaa", 16 };
	tree_apply(&t, &worker, 0);
	r.decommission.worker = 2;
	tree_apply(&t, &r, -ENOENT);
	r.decommission.worker = 1;
	assert_false(namespace_worker_retired(t.ns, 1));
	tree_apply(&t, &r, 0);
	tree_reopen(&t, TREE_ARENA);
	assert_true(namespace_worker_retired(t.ns, 1));
	assert_int_equal(namespace_worker(t.ns, worker.worker.uuid), 1);
	r.decommission.back = true;
	tree_apply(&t, &r, 0);
	assert_false(namespace_worker_retired(t.ns, 1));
}

static uint32_t join(uint64_t node)
{
	const uint64_t uuid[2] = { node };
	struct journal_record r = { .type = JOURNAL_worker };

	r.worker.uuid = (schema_bytes){ uuid, sizeof(uuid) };
	tree_apply(&t, &r, 0);
	return (uint32_t)t.res.id;
}

static void the_ids_forgotten_longest_are_reused(void **)
{
	const uint32_t cycle = WORKER_IDS_RESERVED + 1;
	struct journal_record r = { .type = JOURNAL_worker };

	assert_int_equal(join(UINT64_MAX), 1);
	for (uint32_t node = 0; node < 4 * cycle; node++) {
		r.worker.forget = join(node);
		assert_int_equal(r.worker.forget, 2 + node % cycle);
		tree_apply(&t, &r, 0);
	}
	assert_int_equal(journal_record_needs(&r), JOURNAL_finalize);
	tree_reopen(&t, TREE_ARENA);
	assert_true(worker_id_is_forgotten(t.ns, 7));
	assert_int_equal(join(3 * cycle + 5), 7);
	assert_false(worker_id_is_forgotten(t.ns, 7));
}

TEST_MAIN(TEST_WITH(the_ids_forgotten_longest_are_reused),
	  TEST_WITH(jobs_run_and_end),
	  TEST_WITH(a_job_does_not_change_the_tree),
	  TEST_WITH(a_job_keeps_its_paths_until_it_ends),
	  TEST_WITH(a_load_keeps_its_options),
	  TEST_WITH(a_job_of_too_many_paths_is_refused),
	  TEST_WITH(the_last_ended_jobs_are_kept),
	  TEST_WITH(a_worker_keeps_its_id),
	  TEST_WITH(a_decommissioned_worker_stays_so))
