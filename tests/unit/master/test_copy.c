/* Tests the copy and move jobs.  The destination is outside any mount, so
 * nothing waits for a storage. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "master/state/state.h"
#include "wire/copy_job.h"

static int try_copy(const char *kind, const char *from, const char *to,
		    const char *if_there)
{
	const schema_bytes words[] = { bytes(to), bytes("inherited"),
				       bytes(if_there) };
	const struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str(kind),
		.path = bytes(from),
		.paths = { words, ARRAY_SIZE(words) },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_job), &f.pending, &req,
		 on_submit);
	return await();
}

static uint64_t copy(const char *kind, const char *from, const char *to)
{
	assert_int_equal(try_copy(kind, from, to, "keep"), 0);
	return f.id;
}

static void on_stat(struct rpc_pending *p, int code, const void *reply)
{
	f.files = code ? 0
		       : ((const struct stat_reply *)reply)->unpersisted_files;
	on_any(p, code, reply);
}

/* Returns the number of files with data at and below a path, or an error code.
 */
static int written(const char *path)
{
	const struct stat_request req = { .path = bytes(path),
					  .refresh = false };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_stat);
	return await() ? f.code : (int)f.files;
}

static void on_list(struct rpc_pending *p, int code, const void *reply)
{
	f.files = code ? 0 : ((const struct list_reply *)reply)->entries.n;
	on_any(p, code, reply);
}

static size_t entries(const char *path)
{
	const struct list_request req = { .path = bytes(path) };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(list), &f.pending, &req, on_list);
	assert_int_equal(await(), 0);
	return f.files;
}

static void release(struct fake_worker *w)
{
	w->hold = false;
	while (w->n_held)
		rpc_fail(w->held[--w->n_held], -ECANCELED, "too late");
}

static void workers_copy_each_file_by_one_call(void **)
{
	worker_register(0);
	worker_register(1);
	wait_for(copy(COPY_JOB, "/data", "/copy"));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.bytes, 10 * FILES);
	assert_int_equal(written("/copy"), FILES);
	assert_int_equal(written("/copy/1/1/f"), 1);
	assert_int_equal(f.workers[0].drafts + f.workers[1].drafts, FILES);
	assert_in_range(f.workers[0].drafts, FILES / 4, 3 * FILES / 4);
	assert_int_equal(f.workers[0].closed + f.workers[1].closed, FILES);
	assert_int_equal(fake_ufs_numbers(f.bucket)->reads, 0);
}

static void limit_storage(const char *requests)
{
	const struct mount_option option = {
		.key = str("acached.background-requests"),
		.value = str(requests),
	};
	const struct update_mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/data"),
		.options = { &option, 1 },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(update_mount), &f.pending, &req,
		 on_any);
	assert_int_equal(await(), 0);
}

/* Returns how many files a copy starts while no worker answers. */
static unsigned files_in_flight(const char *to)
{
	uint64_t job;
	unsigned n;

	f.workers[0].hold = f.workers[1].hold = true;
	job = copy(COPY_JOB, "/data", to);
	sim_run(f.loop, 3 * SECOND_MS);
	n = f.workers[0].n_held + f.workers[1].n_held;
	release(&f.workers[0]);
	release(&f.workers[1]);
	wait_for(job);
	assert_string_equal(f.state, "done");
	return n;
}

static void copies_have_limits_per_worker_and_storage(void **)
{
	worker_register(0);
	assert_int_equal(files_in_flight("/one"), JOBS_PER_WORKER);
	worker_register(1);
	assert_int_equal(files_in_flight("/two"), FILES);
	limit_storage("40");
	assert_int_equal(files_in_flight("/few"), 40 / LOAD_REQUESTS_PER_FILE);
	limit_storage("1");
	assert_int_equal(files_in_flight("/single"), 1);
}

static void a_copy_into_itself_is_rejected(void **)
{
	assert_int_equal(try_copy(COPY_JOB, "/data", "/data/x", "keep"),
			 -EINVAL);
	assert_int_equal(try_copy(MOVE_JOB, "/data", "/data", "keep"), -EINVAL);
	assert_int_equal(try_copy(COPY_JOB, "/", "/x", "keep"), -EINVAL);
	assert_int_equal(try_copy(COPY_JOB, "/data/", "/data/x", "keep"),
			 -EINVAL);
	assert_int_equal(try_copy(COPY_JOB, "/data", "x", "keep"), -EINVAL);
}

static void an_existing_file_is_replaced_only_on_request(void **)
{
	uint64_t first;

	worker_register(0);
	wait_for(copy(COPY_JOB, "/data/1/1/f", "/f"));
	first = stat_path("/f", false);
	wait_for(copy(COPY_JOB, "/data/1/4/f", "/f"));
	assert_string_equal(
		f.error,
		"/f already exists; remove it, or choose another destination");
	assert_int_equal(stat_path("/f", false), first);
	assert_int_equal(
		try_copy(COPY_JOB, "/data/1/4/f", "/f", COPY_JOB_REPLACE), 0);
	wait_for(f.id);
	assert_string_equal(f.state, "done");
	assert_int_not_equal(stat_path("/f", false), first);
	assert_int_equal(entries("/"), 2);
}

static void another_worker_is_asked_after_one_has_failed(void **)
{
	worker_register(0);
	worker_register(1);
	f.workers[0].failing = FILES;
	wait_for(copy(COPY_JOB, "/data/1", "/copy"));
	assert_string_equal(f.state, "done");
	assert_int_equal(written("/copy"), FILES / 3);
}

/* `stop --persist` has reported to the worker that nothing is left on it. */
static void no_copy_is_committed_to_a_fenced_worker(void **)
{
	struct workers *workers;

	worker_register(0);
	workers = &f.master.master->term->workers;
	workers_get(workers, f.workers[0].id)->fenced = true;
	wait_for(copy(COPY_JOB, "/data/1/1/f", "/f"));
	assert_string_equal(f.state, "failed");
	assert_non_null(strstr(f.error, "--persist"));
	assert_int_equal(entries("/"), 1);

	worker_register(1);
	wait_for(copy(COPY_JOB, "/data/1", "/copy"));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[1].drafts, FILES / 3);
	assert_int_equal(workers_get(workers, f.workers[1].id)->commits, 0);
}

static void a_source_is_kept_if_its_copy_fails(void **)
{
	worker_register(0);
	wait_for(copy(COPY_JOB, "/data/1", "/from"));
	f.workers[0].failing = 1;
	f.workers[0].failure = -ENOSPC;
	wait_for(copy(MOVE_JOB, "/from", "/to"));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, 1);
	assert_int_equal(written("/from"), 1);
	assert_int_equal(entries("/from"), 1);
	assert_int_equal(written("/to"), FILES / 3 - 1);
}

static int rename_to(const char *from, const char *to)
{
	const struct rename_request req = { .origin = { 9, ++f.sequence },
					    .from = { 1, bytes(from) },
					    .to = { 1, bytes(to) } };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	return await();
}

/* Each round renames the file one journal write later than the previous one. */
static void a_file_that_is_taken_out_of_a_move_is_not_removed(void **)
{
	const unsigned write_ms = 10;
	char from[16], to[16], file[24], kept[16];
	unsigned round;
	uint64_t job;
	int rv = 0;

	fake_ufs_put(f.bucket, "t/f", 10);
	worker_register(0);
	sim_disk_delay(f.master.disk, write_ms);
	for (round = 0; !rv; round++) {
		snprintf(from, sizeof(from), "/from%u", round);
		snprintf(to, sizeof(to), "/to%u", round);
		snprintf(file, sizeof(file), "%s/f", from);
		snprintf(kept, sizeof(kept), "/kept%u", round);
		heartbeat(0, NULL, 0);
		wait_for(copy(COPY_JOB, "/data/t", from));
		job = copy(MOVE_JOB, from, to);
		sim_run(f.loop, round * write_ms);
		rv = rename_to(file, kept);
		wait_for(job);
		assert_int_equal(written(rv ? to : kept), 1);
	}
	assert_true(round > 3);
}

static void a_draft_that_takes_long_is_kept_open(void **)
{
	int i;

	worker_register(0);
	f.workers[0].hold = true;
	copy(COPY_JOB, "/data/1/1/f", "/f");
	for (i = 0; i < 2 * DRAFT_OPEN_MS + SECOND_MS; i += SECOND_MS) {
		heartbeat(0, NULL, 0);
		sim_run(f.loop, SECOND_MS);
	}
	assert_int_equal(f.workers[0].kept_open, 2);
	assert_int_equal(written("/f"), -ENOENT);
	release(&f.workers[0]);
}

/* Each round stops the master one journal write later, until the job finishes
 * first.  Everything must be moved, and nothing left behind. */
static void move_with_ends(void (*end)(struct sim_master *s))
{
	const char *const places[] = { "/one", "/other" };
	const char *const files[] = { "t/a/1", "t/a/2", "t/b/c/3", "t/b/4",
				      "t/5" };
	const unsigned write_ms = 10;
	unsigned round, again;
	bool over = false;
	uint64_t job;

	for (round = 0; round < ARRAY_SIZE(files); round++)
		fake_ufs_put(f.bucket, files[round], 10);
	worker_register(0);
	wait_for(copy(COPY_JOB, "/data/t", places[0]));
	sim_disk_delay(f.master.disk, write_ms);
	for (round = 0; !over; round++) {
		job = copy(MOVE_JOB, places[round % 2], places[!(round % 2)]);
		sim_run(f.loop, round * write_ms);
		look_at(job);
		over = strcmp(f.state, "running") != 0;
		again = ARRAY_SIZE(files) - (unsigned)f.done;
		end(&f.master);
		f.workers[0].drafts = 0;
		sim_master_start(&f.master);
		sim_run(f.loop, 2000);
		worker_register(0);
		wait_for(job);
		assert_string_equal(f.error, "");
		assert_in_range(f.workers[0].drafts, 0, again);
		assert_int_equal(written(places[round % 2]), -ENOENT);
		assert_int_equal(written(places[!(round % 2)]),
				 ARRAY_SIZE(files));
		assert_int_equal(entries("/"), 2);
	}
	assert_true(round > 6);
}

static void a_move_resumes_after_any_crash(void **)
{
	move_with_ends(sim_master_crash);
}

static void a_move_resumes_after_any_stop(void **)
{
	move_with_ends(sim_master_stop);
}

TEST_MAIN(TEST_WITH(workers_copy_each_file_by_one_call),
	  TEST_WITH(copies_have_limits_per_worker_and_storage),
	  TEST_WITH(a_copy_into_itself_is_rejected),
	  TEST_WITH(an_existing_file_is_replaced_only_on_request),
	  TEST_WITH(another_worker_is_asked_after_one_has_failed),
	  TEST_WITH(no_copy_is_committed_to_a_fenced_worker),
	  TEST_WITH(a_source_is_kept_if_its_copy_fails),
	  TEST_WITH(a_file_that_is_taken_out_of_a_move_is_not_removed),
	  TEST_WITH(a_draft_that_takes_long_is_kept_open),
	  TEST_WITH(a_move_resumes_after_any_crash),
	  TEST_WITH(a_move_resumes_after_any_stop))
