/* Tests loads of directories in which entries are renamed meanwhile. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>

/* The walk waits among this many files while calls are held. */
#define SET (3 * LOAD_WINDOW)

static int setup_writable(void **state)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct update_mount_request req = { .path = str("/data"),
					    .options = { &writable, 1 } };

	setup(state);
	req.origin = (struct origin){ 9, ++f.sequence };
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(update_mount), &f.pending, &req,
		 on_any);
	return await();
}

static void rename_to(const char *from, const char *to)
{
	const struct rename_request req = { .origin = { 9, ++f.sequence },
					    .from = { 1, bytes(from) },
					    .to = { 1, bytes(to) } };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static void assert_all_loaded(uint64_t job, unsigned files)
{
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].has.used, files);
	assert_true(f.done >= files);
}

static void a_retry_follows_the_file(void **)
{
	uint64_t job;

	worker_register(0);
	f.workers[0].failing = 1;
	job = submit("load", "/data/1/1", false);
	sim_run(f.loop, SECOND_MS / 2);
	assert_int_equal(f.workers[0].loads, 1);
	rename_to("/data/1/1/f", "/data/1/g");
	assert_all_loaded(job, 1);
}

static void put_set(const char *dir)
{
	char name[32];

	for (unsigned i = 0; i < SET; i++) {
		snprintf(name, sizeof(name), "set/%s/%04u", dir, i);
		fake_ufs_put(f.bucket, name, 10);
	}
}

/* Returns while the walk that loads is in the first directory. */
static uint64_t start_load(void)
{
	uint64_t job;

	worker_register(0);
	f.workers[0].hold = true;
	job = submit("load", "/data/set", false);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(held_files(f.workers), LOAD_WINDOW);
	return job;
}

/* Fails the held calls but `keep`, so that the job repeats them. */
static void release(unsigned keep)
{
	struct fake_worker *w = &f.workers[0];

	w->hold = w->hold_checks = false;
	while (w->n_held > keep)
		rpc_fail(w->held[--w->n_held], -EIO, "as told");
}

static void the_walk_keeps_its_place(void **)
{
	uint64_t job;

	put_set("m");
	put_set("n");
	job = start_load();
	rename_to("/data/set/m", "/data/set/z");
	release(0);
	assert_all_loaded(job, 2 * SET);
}

static void entries_moved_behind_the_walk_are_loaded(void **)
{
	uint64_t job;

	put_set("m");
	put_set("z");
	fake_ufs_put(f.bucket, "set/zf", 10);
	job = start_load();
	rename_to("/data/set/z", "/data/set/a");
	rename_to("/data/set/zf", "/data/set/af");
	release(1);
	sim_run(f.loop, 2 * SECOND_MS);
	rename_to("/data/set/a", "/data/set/z");
	rename_to("/data/set/af", "/data/set/zf");

	/* They avoid the walk that checks in the same way. */
	release(0);
	f.workers[0].hold_checks = true;
	sim_run(f.loop, 2 * SECOND_MS);
	assert_int_equal(held_files(f.workers), LOAD_WINDOW);
	rename_to("/data/set/z", "/data/set/a");
	rename_to("/data/set/zf", "/data/set/af");
	release(0);
	assert_all_loaded(job, 2 * SET + 1);
	assert_int_equal(f.done, f.files);
}

#define TEST_WRITABLE(test) \
	cmocka_unit_test_setup_teardown(test, setup_writable, teardown)

TEST_MAIN(TEST_WRITABLE(a_retry_follows_the_file),
	  TEST_WRITABLE(the_walk_keeps_its_place),
	  TEST_WRITABLE(entries_moved_behind_the_walk_are_loaded))
