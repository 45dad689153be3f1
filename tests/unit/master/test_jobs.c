#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/metadata/listing.h"
#include "master/state/state.h"

/* A load of these paths, NULL-terminated. */
static uint64_t submit_paths(const char *const *paths, bool verify)
{
	schema_bytes list[1000];
	struct submit_job_request req = {
		.origin = { 9, ++f.sequence },
		.kind = str("load"),
		.path = bytes("a list"),
		.paths = { list, 0 },
		.verify = verify,
	};

	for (; *paths; paths++)
		list[req.paths.n++] = bytes(*paths);
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(submit_job), &f.pending, &req,
		 on_submit);
	assert_int_equal(await(), 0);
	return f.id;
}

static void load_caches_all_and_checks_it(void **)
{
	uint64_t job;

	worker_register(0);
	worker_register(1);
	job = submit("load", "/data", false);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, FILES);
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.bytes, 10 * FILES);
	assert_int_equal(f.failed, 0);
	assert_int_equal(f.workers[0].has.used + f.workers[1].has.used, FILES);
	/* Both have their share. */
	assert_in_range(f.workers[0].has.used, FILES / 4, 3 * FILES / 4);
}

static void load_of_one_file_loads_that(void **)
{
	worker_register(0);
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, 1);
	assert_int_equal(f.workers[0].loads, 1);
}

/* Of a worker that sees other files than the master does, as in a container. */
static void a_worker_whose_socket_is_not_reached_is_by_its_port(void **)
{
	struct fake_worker *w = &f.workers[0];
	const schema_str addresses[] = { str("unix:/not/here"),
					 str(w->address) };
	uint8_t uuid[16] = { 1 };
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { addresses, 2 },
		.host = str("host"), /* the master's */
		.capacity = 1 << 30,
	};

	begin(&f.pending);
	rpc_call(w->master, RPC_MASTER_METHOD(register_worker), &f.pending,
		 &req, on_any);
	assert_int_equal(await(), 0);
	w->id = 1;
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
	assert_int_equal(w->loads, 1);
}

static void a_list_of_paths_is_one_job(void **)
{
	const char *const paths[] = { "/data/1/1/f", "/data/0", "/data/2/5",
				      "/data/1/4", NULL };

	worker_register(0);
	worker_register(1);
	wait_for(submit_paths(paths, false));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, 103);
	assert_int_equal(f.done, 103);
	assert_int_equal(f.workers[0].has.used + f.workers[1].has.used, 103);
}

static void what_is_there_of_a_list_is_loaded(void **)
{
	const char *const paths[] = { "/data/none", "/data/1/1/f",
				      "/data/1/none", "/data/1/4", NULL };
	const char *const nothing[] = { "/x", "/y", NULL };

	worker_register(0);
	wait_for(submit_paths(paths, false));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.done, 2);
	assert_int_equal(f.failed, 2);
	assert_non_null(strstr(f.error, "none: No such file"));
	wait_for(submit_paths(nothing, false));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, 2);
	assert_int_equal(f.files, 0);
}

static void a_long_list_goes_on_after_a_crash(void **)
{
	static char text[FILES][32];
	const char *paths[FILES + 1] = { NULL };
	uint64_t job;
	int i;

	for (i = 0; i < FILES; i++) {
		snprintf(text[i], sizeof(text[i]), "/data/%d/%d/f", i % 3, i);
		paths[i] = text[i];
	}
	worker_register(0);
	job = submit_paths(paths, false);
	sim_run(f.loop, 1);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.workers[0].has.used, FILES);
}

static void what_proves_damaged_is_loaded_again(void **)
{
	const char *const paths[] = { "/data", NULL };

	worker_register(0);
	wait_for(submit_paths(paths, false));
	assert_int_equal(f.workers[0].verified, 0);
	f.workers[0].damaged = 3;
	wait_for(submit_paths(paths, true));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].verified, FILES + 3);
	assert_int_equal(f.workers[0].loads, 2 * FILES + 3);
	assert_int_equal(f.workers[0].has.used, FILES);
}

static void a_load_that_fails_for_a_while_is_tried_again(void **)
{
	worker_register(0);
	f.workers[0].failing = 20;
	wait_for(submit("load", "/data", false));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].loads, FILES + 20);
}

static void a_job_waits_for_a_worker_that_is_away(void **)
{
	uint64_t job = submit("load", "/data/0", false);

	sim_run(f.loop, 10 * SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "running");
	worker_register(0);
	wait_for(job);
	assert_string_equal(f.state, "done");
}

static void without_any_worker_a_job_fails_in_the_end(void **)
{
	uint64_t job = submit("load", "/data/0", false);

	sim_run(f.loop, 100 * SECOND_MS);
	look_at(job);
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, FILES / 3);
}

static void a_file_cached_in_part_is_tried_again(void **)
{
	worker_register(0);
	f.workers[0].parts = 2;
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.workers[0].loads, 3);
	f.workers[0].parts = 1000;
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "failed");
	assert_non_null(strstr(f.error, "did not cache the whole"));
}

static void a_load_waits_for_a_file_that_has_just_changed(void **)
{
	worker_register(0);
	f.workers[0].failure = -EAGAIN;
	f.workers[0].failing = 6;
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "done");
	f.workers[0].failing = 1000;
	wait_for(submit("load", "/data/1/1/f", false));
	assert_string_equal(f.state, "failed");
}

static void a_load_that_cannot_be_done_fails_and_says_why(void **)
{
	worker_register(0);
	f.workers[0].failing = 1000000;
	wait_for(submit("load", "/data/0", false));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, FILES / 3);
	assert_non_null(strstr(f.error, "as told; check the workers"));
}

static void what_is_not_complete_in_the_end_is_seen(void **)
{
	worker_register(0);
	f.workers[0].incomplete = true;
	wait_for(submit("load", "/data", false));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, FILES);
	assert_non_null(strstr(f.error, "no longer cached"));
}

static void a_job_submitted_again_after_a_crash_is_the_same(void **)
{
	uint64_t job;

	worker_register(0);
	job = submit("load", "/data/0", false);
	wait_for(job);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	f.sequence--; /* the client did not hear the answer */
	assert_int_equal(submit("load", "/data/0", false), job);
	look_at(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(submit("load", "/data/0", false), job + 1);
}

static void a_path_that_is_not_there_fails_the_job(void **)
{
	wait_for(submit("load", "/data/nosuch", false));
	assert_string_equal(f.state, "failed");
}

static void a_directory_that_cannot_be_listed_is_left_out(void **)
{
	char name[LOADER_PATH + 300];
	size_t len;

	/* Its path is longer than a storage can be asked for. */
	for (len = 0; len < LOADER_PATH; len += 251)
		snprintf(name + len, sizeof(name) - len, "%0250d/", 7);
	snprintf(name + len, sizeof(name) - len, "f");
	fake_ufs_put(f.bucket, name, 10);
	worker_register(0);
	wait_for(submit("load", "/data", false));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.done, FILES);
	assert_int_equal(f.failed, 1);
	assert_non_null(strstr(f.error, "/data/0"));
	assert_non_null(strstr(f.error, "File name too long"));
}

/* The bucket then has more files than a worker gets at a time. */
#define MANY (FILES + LOAD_WINDOW)

static void put_many(void)
{
	char name[32];

	for (unsigned i = FILES; i < MANY; i++) {
		snprintf(name, sizeof(name), "many/%u", i);
		fake_ufs_put(f.bucket, name, 10);
	}
}

static void a_bounded_number_is_loaded_at_a_time(void **)
{
	struct fake_worker *w = &f.workers[0];
	uint64_t job;

	put_many();
	worker_register(0);
	w->hold = true;
	job = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(held_files(w), LOAD_WINDOW);
	assert_int_equal(w->with_info, LOAD_WINDOW);
	look_at(job);
	assert_string_equal(f.state, "running");
	assert_int_equal(f.files, MANY);
	assert_int_equal(f.done, 0);
	w->hold = false;
	while (w->n_held)
		answer_held(w);
	wait_for(job);
	assert_int_equal(f.done, MANY);
}

static void jobs_share_what_is_loaded_at_a_time(void **)
{
	struct fake_worker *w = &f.workers[0];
	uint64_t jobs[2], small;

	put_many();
	worker_register(0);
	w->hold = true;
	jobs[0] = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	jobs[1] = submit("load", "/data", false);
	small = submit("load", "/data/1/1/f", false);
	sim_run(f.loop, SECOND_MS);
	assert_in_range(held_files(w), LOAD_WINDOW + 2,
			LOAD_WINDOW * 3 / 2 + 1);
	w->hold = false;
	answer_held(w); /* that of the small one */
	wait_for(small);
	assert_int_equal(f.done, 1);
	while (w->n_held)
		answer_held(w);
	wait_for(jobs[0]);
	assert_int_equal(f.done, MANY);
	wait_for(jobs[1]);
	assert_int_equal(f.done, MANY);
}

static void of_empty_files_nothing_is_asked(void **)
{
	char name[32];
	unsigned i;

	for (i = 0; i < 50; i++) {
		snprintf(name, sizeof(name), "empty/%u", i);
		fake_ufs_put(f.bucket, name, 0);
	}
	worker_register(0);
	wait_for(submit("load", "/data/empty", false));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, 50);
	assert_int_equal(f.workers[0].loads, 0);
}

static int cancel(uint64_t job)
{
	const struct cancel_job_request req = {
		.origin = { 9, ++f.sequence },
		.id = job,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(cancel_job), &f.pending, &req,
		 on_any);
	return await();
}

static void a_cancelled_job_ends_when_nothing_is_under_way(void **)
{
	struct fake_worker *w = &f.workers[0];
	uint64_t job;

	put_many();
	worker_register(0);
	w->hold = true;
	job = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(cancel(job), 0);
	while (w->n_held)
		answer_held(w);
	wait_for(job);
	assert_string_equal(f.state, "cancelled");
	assert_int_equal(w->loads, LOAD_WINDOW);
}

static void a_cancelled_job_does_not_begin_again(void **)
{
	struct fake_worker *w = &f.workers[0];
	uint64_t job;

	put_many();
	worker_register(0);
	w->hold = true;
	job = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(cancel(job), 0);
	sim_master_crash(&f.master);
	while (w->n_held)
		rpc_fail(w->held[--w->n_held], -EIO, "nobody hears it");
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	look_at(job);
	assert_string_equal(f.state, "cancelled");
	f.sequence--; /* the same call again, as if nobody had answered it */
	assert_int_equal(cancel(job), 0);
	assert_int_equal(cancel(job), -ENOENT);
	sim_run(f.loop, SECOND_MS);
	assert_int_equal(w->loads, LOAD_WINDOW);
}

static void a_job_goes_on_after_the_master_has_crashed(void **)
{
	uint64_t job;

	worker_register(0);
	f.workers[0].hold = true;
	job = submit("load", "/data", false);
	sim_run(f.loop, SECOND_MS);
	sim_master_crash(&f.master);
	while (f.workers[0].n_held)
		rpc_fail(f.workers[0].held[--f.workers[0].n_held], -EIO,
			 "nobody hears it");
	f.workers[0].hold = false;
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	wait_for(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(f.done, FILES);
}

static void load_metadata_lists_a_tree_again(void **)
{
	struct namespace_totals t;

	wait_for(submit("loadMetadata", "/data", true));
	assert_string_equal(f.state, "done");
	assert_int_equal(f.files, FILES);
	assert_int_equal(f.done, FILES);
	namespace_totals(master_namespace(f.master.master), &t);
	assert_int_equal(t.files, FILES);
	fake_ufs_put(f.bucket, "0/0/new", 1);
	wait_for(submit("loadMetadata", "/data", false));
	namespace_totals(master_namespace(f.master.master), &t);
	assert_int_equal(t.files, FILES);
	wait_for(submit("loadMetadata", "/data", true));
	namespace_totals(master_namespace(f.master.master), &t);
	assert_int_equal(t.files, FILES + 1);
}

static void many_directories_are_listed_at_once_and_once_each(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 50, .max_ms = 50 };
	uint64_t job, lists;

	fake_ufs_set(f.bucket, &slow);
	lists = fake_ufs_numbers(f.bucket)->lists;
	job = submit("loadMetadata", "/data", true);
	/* The root, 3 below it, and FILES below those: at most 16 at once. */
	sim_run(f.loop, 50 * (2 + FILES / 10));
	look_at(job);
	assert_string_equal(f.state, "done");
	assert_int_equal(fake_ufs_numbers(f.bucket)->lists - lists,
			 1 + 3 + FILES);
	/* Known or not, each is asked for again. */
	lists = fake_ufs_numbers(f.bucket)->lists;
	wait_for(submit("loadMetadata", "/data", true));
	assert_int_equal(fake_ufs_numbers(f.bucket)->lists - lists,
			 1 + 3 + FILES);
}

static void a_directory_that_cannot_be_listed_fails_the_job(void **)
{
	fake_ufs_fail(f.bucket, 20, 1, -EIO);
	wait_for(submit("loadMetadata", "/data", true));
	assert_string_equal(f.state, "failed");
	assert_int_equal(f.failed, 1);
}

static void on_journalled(struct journal_req *,
			  const struct namespace_result *res)
{
	f.id = res->id;
	f.code = res->code;
	f.calls++;
}

static void assert_job_waits(const char *kind)
{
	struct journal_record r = {
		.type = JOURNAL_job,
		.job = { .kind = str(kind), .path = bytes("/data") },
	};
	struct journal_req req;
	uint64_t job;

	begin(&f.pending);
	journal_submit(f.master.master->journal, &r, &req, on_journalled);
	assert_int_equal(await(), 0);
	job = f.id;
	sim_master_stop(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	wait_for(submit("load", "/data/0", false));
	assert_string_equal(f.state, "done");
	look_at(job);
	assert_string_equal(f.state, "running");
	assert_int_equal(cancel(job), 0);
	look_at(job);
	assert_string_equal(f.state, "cancelled");
}

/* As a newer master may have begun, before this one leads. */
static void a_job_of_an_unknown_kind_waits(void **)
{
	assert_job_waits("newer");
}

/* A killed `acached run` of release 0.4.0 or 0.5.0 may have left one. */
static void state_with_a_revalidate_job_opens(void **)
{
	assert_job_waits("revalidate");
}

static void on_free(struct rpc_pending *p, int code, const void *reply)
{
	if (!code) {
		f.files = ((const struct free_reply *)reply)->files;
		f.bytes = ((const struct free_reply *)reply)->bytes;
	}
	on_any(p, code, reply);
}

static void free_drops_what_is_cached_below_a_path(void **)
{
	const struct free_request req = { .path = bytes("/data/0") };
	uint64_t ids[2], other;
	int i;

	ids[0] = stat_path("/data/0/0/f", false);
	ids[1] = stat_path("/data/0/3/f", false);
	other = stat_path("/data/1/1/f", false);
	for (i = 0; i < 2; i++) {
		worker_register(i);
		heartbeat(i, &ids[i], 1);
		heartbeat(i, &other, 1);
		map_put(&f.workers[i].has, ids[i], &f);
		map_put(&f.workers[i].has, other, &f);
	}
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(free), &f.pending, &req, on_free);
	assert_int_equal(await(), 0);
	assert_int_equal(f.files, 2);
	assert_int_equal(f.bytes, 20);
	assert_int_equal(f.workers[0].has.used, 1);
	assert_int_equal(f.workers[1].has.used, 1);
}

static void on_freed_again(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
	f.files++;
}

/* Otherwise the master would not know that the worker has the file. */
static void free_drops_a_file_that_is_reported_during_the_drop(void **)
{
	const struct free_request req = { .path = bytes("/data/0") };
	const uint64_t id = stat_path("/data/0/0/f", false);
	struct fake_worker *w = &f.workers[0];
	struct rpc_pending freeing = { .fd = -1 };

	worker_register(0);
	heartbeat(0, &id, 1);
	w->hold_drop = true;
	f.files = 0;
	rpc_call(f.client, RPC_MASTER_METHOD(free), &freeing, &req,
		 on_freed_again);
	for (int i = 0; i < 500 && !w->held_drop; i++)
		sim_run(f.loop, 10);
	assert_non_null(w->held_drop);
	map_put(&w->has, id, &f);
	heartbeat(0, &id, 1);
	rpc_reply(w->held_drop, &(struct drop_reply){ 0 });
	sim_run(f.loop, 500);
	assert_int_equal(f.files, 1);
	assert_int_equal(w->has.used, 0);
}

TEST_MAIN(TEST_WITH(load_caches_all_and_checks_it),
	  TEST_WITH(load_of_one_file_loads_that),
	  TEST_WITH(a_worker_whose_socket_is_not_reached_is_by_its_port),
	  TEST_WITH(a_list_of_paths_is_one_job),
	  TEST_WITH(what_is_there_of_a_list_is_loaded),
	  TEST_WITH(a_long_list_goes_on_after_a_crash),
	  TEST_WITH(what_proves_damaged_is_loaded_again),
	  TEST_WITH(a_load_that_fails_for_a_while_is_tried_again),
	  TEST_WITH(a_job_waits_for_a_worker_that_is_away),
	  TEST_WITH(without_any_worker_a_job_fails_in_the_end),
	  TEST_WITH(a_file_cached_in_part_is_tried_again),
	  TEST_WITH(a_load_waits_for_a_file_that_has_just_changed),
	  TEST_WITH(a_load_that_cannot_be_done_fails_and_says_why),
	  TEST_WITH(what_is_not_complete_in_the_end_is_seen),
	  TEST_WITH(a_job_submitted_again_after_a_crash_is_the_same),
	  TEST_WITH(a_path_that_is_not_there_fails_the_job),
	  TEST_WITH(a_directory_that_cannot_be_listed_is_left_out),
	  TEST_WITH(a_bounded_number_is_loaded_at_a_time),
	  TEST_WITH(jobs_share_what_is_loaded_at_a_time),
	  TEST_WITH(of_empty_files_nothing_is_asked),
	  TEST_WITH(a_cancelled_job_ends_when_nothing_is_under_way),
	  TEST_WITH(a_cancelled_job_does_not_begin_again),
	  TEST_WITH(a_job_goes_on_after_the_master_has_crashed),
	  TEST_WITH(load_metadata_lists_a_tree_again),
	  TEST_WITH(many_directories_are_listed_at_once_and_once_each),
	  TEST_WITH(a_directory_that_cannot_be_listed_fails_the_job),
	  TEST_WITH(a_job_of_an_unknown_kind_waits),
	  TEST_WITH(state_with_a_revalidate_job_opens),
	  TEST_WITH(free_drops_a_file_that_is_reported_during_the_drop),
	  TEST_WITH(free_drops_what_is_cached_below_a_path))
