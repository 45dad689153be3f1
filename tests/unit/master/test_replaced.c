/* Tests that open files stay readable after they are overwritten or removed,
 * with a real master and real workers. */

#include "retention_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/retention/replaced.h"
#include "master/state/state.h"
#include "master/state/term.h"

#define SIZE    (5 * MIB) /* three blocks */
#define NAME_MS 3000      /* as CLIENT_IN_USE_MS */

static int setup(void **)
{
	cluster_begin(1, 32 * MIB);
	return 0;
}

/* Acts as a client that has both files open for `ms`.  It reports them to the
 * workers periodically, each time as late as a real client might. */
static void keep_both_open(const struct written *a, const struct written *b,
			   uint64_t ms)
{
	const uint64_t ids[] = { a->id, b->id };
	const struct release_request req = { .in_use = { ids, 2 } };

	for (uint64_t t = 0; t < ms; t += NAME_MS) {
		run(NAME_MS);
		for (unsigned i = 1; i <= N_WORKERS; i++)
			if (f.workers[i].loop)
				ask(i, RPC_WORKER_METHOD(release), &req, NULL,
				    0);
	}
}

static void keep_open(const struct written *w, uint64_t ms)
{
	keep_both_open(w, w, ms);
}

static void open_file(const struct written *w)
{
	const struct open_request req = { .id = w->id };

	assert_int_equal(ask(1, RPC_WORKER_METHOD(open), &req, NULL, 0), 0);
}

static void assert_readable(const struct written *w)
{
	for (unsigned i = 1; i <= N_WORKERS; i++)
		assert_int_equal(read_by(i, w), 0);
}

static bool is_in_bucket(const char *name)
{
	struct ufs_stat st;

	return fake_ufs_stat(f.bucket, name, &st) == 0;
}

/* Makes the pending operations awaited, as `fs persist` does. */
static struct persist_reply start_persisting(void)
{
	const struct persist_request req = { .at = at_path("/data") };
	struct persist_reply reply;

	assert_int_equal(
		ask(0, RPC_MASTER_METHOD(persist), &req, &reply, sizeof(reply)),
		0);
	return reply;
}

static void set_latency(unsigned ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = ms, .max_ms = ms });
}

static unsigned home_of(const struct written *w)
{
	const struct worker_set set =
		workers_set(&f.master.master->term->workers);

	return placement_home(&set, (struct block_id){ .file = w->id });
}

static void a_draft_stays_for_its_reader(void **)
{
	const struct written old =
		write_file("/data/a", SIZE, ON(2), WRITE_MUST_CACHE);

	write_file("/data/a", SIZE, ON(3), WRITE_MUST_CACHE);
	keep_open(&old, 120000);
	assert_int_equal(drafted_on(&old), ON(2));
	assert_readable(&old);
	assert_within(READERS_MS + REPLACED_MS + 2000, !drafted_on(&old));
	run(60000);
	assert_int_equal(read_by(1, &old), -ESTALE);
}

static void an_earlier_version_in_a_draft_is_readable(void **)
{
	struct written w = draft_file("/data/a", SIZE, ON(2)), old;

	commit(&w, WRITE_MUST_CACHE);
	old = w;
	draft_again(&w);
	commit(&w, WRITE_ASYNC_THROUGH);
	close_draft(&w);
	persist(w.path);
	keep_open(&old, 30000);
	assert_readable(&old);
	assert_readable(&w);
}

static void an_open_file_is_loaded_before_its_removal(void **)
{
	const struct written old = put_object("d/a", SIZE);

	remove_path(old.path, REMOVE_FILE);
	keep_open(&old, 15000);
	assert_false(is_in_bucket("d/a"));
	keep_open(&old, 120000);
	assert_readable(&old);
	assert_int_equal(fake_ufs_numbers(f.bucket)->bytes, SIZE);
}

static void an_open_file_is_loaded_before_an_overwrite(void **)
{
	const struct written old = put_object("a", SIZE);
	struct written w;

	open_file(&old);
	w = write_file(old.path, MIB, ON(1), WRITE_CACHE_THROUGH);
	persist(w.path);
	assert_true(bucket_has("a", &w));
	keep_open(&old, 60000);
	assert_readable(&old);
}

static bool not_received(void *, uint64_t)
{
	return false;
}

/* Only the invalidation makes a mountpoint report a file that it has just
 * opened for writing. */
static void report_a_second_after(uint64_t pause_ms)
{
	struct invalidation_progress *progress =
		&f.master.master->term->retention.replaced.invalidations;
	const struct invalidation_progress real = *progress;
	const struct written old = put_object("a", SIZE);
	const struct release_request req = { .in_use = { &old.id, 1 } };
	struct written w;

	progress->has_received = not_received;
	w = write_file(old.path, MIB, ON(1), WRITE_CACHE_THROUGH);
	sim_spend(f.master.loop, pause_ms);
	run(pause_ms + 1000);
	ask(1, RPC_WORKER_METHOD(release), &req, NULL, 0);
	*progress = real;
	persist(w.path);
	assert_true(bucket_has("a", &w));
	assert_readable(&old);
}

static void a_mountpoint_that_stalls_for_a_second_keeps_its_version(void **)
{
	report_a_second_after(0);
}

static void a_version_outlasts_a_pause_of_the_master(void **)
{
	report_a_second_after(8000);
}

static void an_open_file_is_loaded_before_a_rename_over_it(void **)
{
	const struct written old = put_object("d/a", SIZE);
	const struct written other = put_object("d/b", MIB);

	rename_path("/data/d/b", "/data/d/a");
	keep_open(&old, 30000);
	assert_true(bucket_has("d/a", &other));
	assert_readable(&old);
}

static void an_open_file_is_loaded_before_a_directory_move(void **)
{
	const struct written old = put_object("d/a", SIZE);
	const struct written w =
		write_file(old.path, MIB, ON(1), WRITE_MUST_CACHE);

	rename_path("/data/d", "/data/e");
	keep_open(&old, 30000);
	assert_false(is_in_bucket("d/a"));
	assert_readable(&old);
	assert_readable(&w);
}

static void a_closed_file_is_not_loaded(void **)
{
	const struct written old = put_object("a", SIZE);

	remove_path(old.path, REMOVE_FILE);
	assert_within(REPLACED_MS + 2000, !is_in_bucket("a"));
	assert_int_equal(fake_ufs_numbers(f.bucket)->reads, 0);
	assert_int_equal(read_by(1, &old), -ESTALE);
}

static void a_closed_file_delays_no_persisting(void **)
{
	const struct written old = put_object("a", SIZE);
	const struct written w =
		write_file(old.path, MIB, ON(1), WRITE_CACHE_THROUGH);
	const uint64_t began_ms = loop_now_ms(f.loop);

	persist(w.path);
	assert_in_range(loop_now_ms(f.loop) - began_ms, 0, 100);
	assert_int_equal(read_by(1, &old), -ESTALE);
}

static void a_load_without_space_delays_for_a_while(void **)
{
	const struct written old = put_object("a", 128 * MIB);

	remove_path(old.path, REMOVE_FILE);
	keep_open(&old, REPLACED_PATIENT_MS - 10000);
	assert_true(is_in_bucket("a"));
	keep_open(&old, 20000);
	assert_false(is_in_bucket("a"));
	assert_int_equal(read_by(1, &old), -ESTALE);
}

static void a_load_without_space_delays_no_client(void **)
{
	const struct written old = put_object("a", 128 * MIB);

	open_file(&old);
	remove_path(old.path, REMOVE_FILE);
	start_persisting();
	keep_open(&old, NAME_MS);
	assert_false(is_in_bucket("a"));
}

/* Returns an open version whose load does not end until the bucket is released.
 * Its successor has a draft on worker 1. */
static struct written overwrite_during_stall(uint64_t length)
{
	const struct written old = put_object("a", SIZE);
	struct written w = draft_file(old.path, length, ON(1));

	keep_open(&old, NAME_MS);
	fake_ufs_hold(f.bucket, true);
	commit(&w, WRITE_ASYNC_THROUGH);
	close_draft(&w);
	start_persisting();
	return old;
}

static void persisting_waits_for_a_load_of_any_length(void **)
{
	const struct written old = overwrite_during_stall(MIB);

	keep_open(&old, 2 * REPLACED_PATIENT_MS);
	restart_master();
	keep_open(&old, 30000);
	assert_int_equal(fake_ufs_numbers(f.bucket)->most_writing, 0);
	fake_ufs_hold(f.bucket, false);
	persist(old.path);
	assert_readable(&old);
}

static void a_running_load_is_progress(void **)
{
	const struct written old = overwrite_during_stall(MIB);
	struct persist_reply reply;

	keep_open(&old, 45000);
	reply = start_persisting();
	assert_false(reply.done);
	assert_int_equal(reply.stalled.len, 0);
	assert_true(reply.uploading);
	assert_int_equal(
		persister_numbers(&f.master.master->term->persister).stalls, 0);
	fake_ufs_hold(f.bucket, false);
}

/* Each attempt runs for a while before it fails. */
static void a_failing_load_is_reported_and_ends(void **)
{
	const struct written old = put_object("a", MIB);
	const struct persister *p = &f.master.master->term->persister;
	const unsigned readers = 1u << STALL_READERS;

	open_file(&old);
	remove_path(old.path, REMOVE_FILE);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 2000,
						.max_ms = 2000,
						.fail_per_million = 1000000 });
	start_persisting();
	keep_open(&old, 45000);
	assert_int_equal(persister_numbers(p).stalls, readers);
	assert_false(start_persisting().uploading);
	for (unsigned i = 0; i < 100 && persister_numbers(p).stalls == readers;
	     i++)
		keep_open(&old, NAME_MS);
	set_latency(0);
	keep_open(&old, 6000);
	assert_false(is_in_bucket("a"));
	assert_int_equal(read_by(1, &old), -ESTALE);
}

static void a_load_without_a_home_is_given_up(void **)
{
	const struct written old = put_object("a", SIZE);

	for (unsigned i = 1; i < N_WORKERS; i++) {
		const struct decommission_request req = { .origin =
								  next_origin(),
							  .worker = i };

		assert_int_equal(
			ask(0, RPC_MASTER_METHOD(decommission), &req, NULL, 0),
			0);
	}
	keep_open(&old, NAME_MS);
	fake_ufs_hold(f.bucket, true);
	remove_path(old.path, REMOVE_FILE);
	start_persisting();
	keep_open(&old, NAME_MS);
	sim_worker_crash(&f.workers[N_WORKERS]);
	fake_ufs_hold(f.bucket, false);
	keep_open(&old, 15000);
	assert_true(is_in_bucket("a"));
	keep_open(&old, 30000);
	assert_false(is_in_bucket("a"));
}

static void a_long_load_yields_to_writers(void **)
{
	const struct written old = overwrite_during_stall(26 * MIB);

	keep_open(&old, REPLACED_PATIENT_MS - 3000);
	assert_int_equal(fake_ufs_numbers(f.bucket)->most_writing, 0);
	keep_open(&old, 6000);
	assert_int_not_equal(fake_ufs_numbers(f.bucket)->most_writing, 0);
	fake_ufs_hold(f.bucket, false);
}

static void a_load_ends_with_its_last_reader(void **)
{
	overwrite_during_stall(MIB);
	assert_within(READERS_MS + 2000,
		      fake_ufs_numbers(f.bucket)->most_writing);
	fake_ufs_hold(f.bucket, false);
}

static void a_stopping_worker_waits_for_no_load(void **)
{
	struct rpc_identity worker = f.me;
	struct rpc_client *client = f.to[0];
	const struct flush_worker_request req = { .worker = 1 };

	overwrite_during_stall(MIB);
	worker.role = RPC_WORKER;
	f.to[0] = rpc_client_new(f.loop, SIM_MASTER_TCP, &worker);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(
			ask(0, RPC_MASTER_METHOD(flush_worker), &req, NULL, 0),
			0);
	rpc_client_close(f.to[0]);
	f.to[0] = client;
	assert_int_equal(fake_ufs_numbers(f.bucket)->most_writing, 1);
	fake_ufs_hold(f.bucket, false);
}

static void a_load_outlasts_errors_of_the_storage(void **)
{
	const struct written old = put_object("a", SIZE);

	open_file(&old);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .fail_per_million = 1000000 });
	remove_path(old.path, REMOVE_FILE);
	start_persisting();
	keep_open(&old, 6000);
	set_latency(0);
	keep_open(&old, 15000);
	assert_false(is_in_bucket("a"));
	assert_readable(&old);
}

static void a_frozen_reader_keeps_its_version(void **)
{
	const struct written old = put_object("a", SIZE);

	open_file(&old);
	run(NAME_MS + 9900);
	remove_path(old.path, REMOVE_FILE);
	persist("/data");
	assert_readable(&old);
}

static void a_version_is_not_evicted_before_its_report(void **)
{
	const struct written old = put_object("a", MIB);
	const struct open_request req = { .id = old.id };
	const unsigned home = home_of(&old);
	const struct written filler = put_object("b", 128 * MIB);

	assert_int_equal(read_by(home, &filler), 0);
	assert_int_equal(ask(home, RPC_WORKER_METHOD(open), &req, NULL, 0), 0);
	remove_path(old.path, REMOVE_FILE);
	persist("/data");
	run(2500);
	write_file("/data/c", 8 * MIB, ON(home), WRITE_MUST_CACHE);
	assert_int_equal(read_by(home, &old), 0);
}

/* Only the home worker knows of the reader. */
static void remove_in_outage_of_home(uint64_t before_ms, uint64_t after_ms)
{
	const struct written old = put_object("a", SIZE);
	const struct release_request req = { .in_use = { &old.id, 1 } };
	const unsigned home = home_of(&old);

	ask(home, RPC_WORKER_METHOD(release), &req, NULL, 0);
	sim_worker_crash(&f.workers[home]);
	if (!after_ms)
		sim_worker_start(&f.workers[home]);
	run(before_ms);
	remove_path(old.path, REMOVE_FILE);
	start_persisting();
	keep_open(&old, after_ms);
	if (after_ms)
		sim_worker_start(&f.workers[home]);
	run(after_ms ? 1000 : 0);
	keep_open(&old, 15000);
	assert_false(is_in_bucket("a"));
	assert_readable(&old);
}

static void a_change_waits_for_an_absent_home(void **)
{
	remove_in_outage_of_home(0, 6000);
}

static void a_change_waits_for_reports_to_a_new_home(void **)
{
	remove_in_outage_of_home(500, 0);
}

/* Clients retry after -ESHUTDOWN. */
static void a_substitute_waits_for_the_only_copy(void **)
{
	const struct written old = put_object("a", MIB);
	const unsigned home = home_of(&old), other = home % N_WORKERS + 1;
	const struct read_request req = { .id = old.id,
					  .len = 1,
					  .instead_of = home };

	open_file(&old);
	remove_path(old.path, REMOVE_FILE);
	keep_open(&old, 6000);
	assert_false(is_in_bucket("a"));
	sim_worker_crash(&f.workers[home]);
	assert_int_equal(ask(other, RPC_WORKER_METHOD(read), &req, NULL, 0),
			 -ESHUTDOWN);
	keep_open(&old, 9000);
	run(900);
	assert_int_equal(read_by(other, &old), -ESHUTDOWN);
	keep_open(&old, 9000);
	assert_int_equal(read_by(other, &old), -ESTALE);
}

/* The removal comes at each stage of the move, which changes the version. */
static void remove_during_move(bool directory)
{
	char name[32], from[32], to[32], path[64];
	struct written old;

	for (unsigned i = 0; i < 12; i++) {
		set_latency(0);
		snprintf(name, sizeof(name), "d%u/a", i);
		snprintf(from, sizeof(from), "/data/d%u%s", i,
			 directory ? "" : "/a");
		snprintf(to, sizeof(to), "/data/e%u", i);
		snprintf(path, sizeof(path), "%s%s", to, directory ? "/a" : "");
		old = put_object(name, MIB);
		set_latency(400);
		rename_path(from, to);
		run(200 * i);
		remove_path(path, REMOVE_FILE);
		keep_open(&old, 12000);
		assert_false(is_in_bucket(name));
		assert_false(is_in_bucket(path + strlen("/data/")));
		assert_readable(&old);
	}
}

static void a_version_follows_the_move_of_its_file(void **)
{
	remove_during_move(false);
}

static void a_version_follows_the_move_of_its_directory(void **)
{
	remove_during_move(true);
}

/* The change of attributes is running when the file is moved and removed. */
static void a_version_follows_a_chmod_and_a_move(void **)
{
	struct set_attr_request req = { .at = at_path("/data/a"),
					.given = GIVEN_MODE,
					.mode = 0600 };
	struct written old, target;

	fake_ufs_set_directories(f.bucket);
	old = write_file("/data/a", SIZE, ON(1), WRITE_ASYNC_THROUGH);
	target = put_object("b", 1);
	persist(old.path);
	for (unsigned i = 1; i <= N_WORKERS; i++)
		wipe_worker(i);
	keep_open(&old, 15000);
	req.origin = next_origin();
	assert_int_equal(ask(0, RPC_MASTER_METHOD(set_attr), &req, NULL, 0), 0);
	fake_ufs_hold(f.bucket, true);
	start_persisting();
	rename_path(old.path, target.path);
	remove_path(target.path, REMOVE_FILE);
	fake_ufs_hold(f.bucket, false);
	keep_open(&old, 30000);
	assert_int_equal(fake_ufs_numbers(f.bucket)->set_attrs, 1);
	assert_false(is_in_bucket("a"));
	assert_false(is_in_bucket("b"));
	assert_readable(&old);
}

static void an_open_version_outlasts_the_leader(void **)
{
	const struct written old =
		write_file("/data/a", MIB, ON(2), WRITE_MUST_CACHE);

	remove_path(old.path, REMOVE_FILE);
	keep_open(&old, ENDED_RECENT_MS + 6000);
	restart_master();
	keep_open(&old, 60000);
	assert_int_equal(drafted_on(&old), 0);
	assert_int_equal(read_by(home_of(&old), &old), 0);
}

static void the_next_leader_serves_open_versions(void **)
{
	const struct written stored = put_object("d/a", SIZE);
	const struct written staged =
		write_file("/data/b", SIZE, ON(2), WRITE_MUST_CACHE);

	remove_path("/data/d", REMOVE_ALL);
	remove_path(staged.path, REMOVE_FILE);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	keep_both_open(&stored, &staged, 30000);
	assert_false(is_in_bucket("d/a"));
	assert_readable(&stored);
	assert_readable(&staged);
}

static void files_of_a_removed_tree_are_read_too(void **)
{
	const struct written stored = put_object("d/e/a", SIZE);
	const struct written staged =
		write_file("/data/d/b", SIZE, ON(2), WRITE_MUST_CACHE);

	remove_path("/data/d", REMOVE_ALL);
	keep_both_open(&stored, &staged, 30000);
	assert_false(is_in_bucket("d/e/a"));
	assert_readable(&stored);
	assert_readable(&staged);
}

/* A worker that restarts forgets the reports, and may miss the next one. */
static void readers_get_time_to_report_after_a_worker_restarts(void **)
{
	const struct written old =
		write_file("/data/a", SIZE, ON(2), WRITE_MUST_CACHE);

	write_file("/data/a", SIZE, ON(3), WRITE_MUST_CACHE);
	run(REPLACED_MS - 1000);
	wipe_worker(1);
	keep_open(&old, 30000);
	assert_readable(&old);
}

static void restarting_workers_do_not_keep_a_closed_draft_forever(void **)
{
	const struct written old =
		write_file("/data/a", SIZE, ON(2), WRITE_MUST_CACHE);

	write_file("/data/a", SIZE, ON(3), WRITE_MUST_CACHE);
	for (unsigned i = 0; i < 20; i++) {
		wipe_worker(1);
		run(REPLACED_MS - 1000);
	}
	assert_int_equal(drafted_on(&old), 0);
}

TEST_MAIN(TEST_WITH(a_draft_stays_for_its_reader),
	  TEST_WITH(an_earlier_version_in_a_draft_is_readable),
	  TEST_WITH(an_open_file_is_loaded_before_its_removal),
	  TEST_WITH(an_open_file_is_loaded_before_an_overwrite),
	  TEST_WITH(a_version_outlasts_a_pause_of_the_master),
	  TEST_WITH(a_mountpoint_that_stalls_for_a_second_keeps_its_version),
	  TEST_WITH(an_open_file_is_loaded_before_a_rename_over_it),
	  TEST_WITH(an_open_file_is_loaded_before_a_directory_move),
	  TEST_WITH(a_closed_file_is_not_loaded),
	  TEST_WITH(a_closed_file_delays_no_persisting),
	  TEST_WITH(a_load_without_space_delays_for_a_while),
	  TEST_WITH(a_load_without_space_delays_no_client),
	  TEST_WITH(persisting_waits_for_a_load_of_any_length),
	  TEST_WITH(a_running_load_is_progress),
	  TEST_WITH(a_failing_load_is_reported_and_ends),
	  TEST_WITH(a_load_without_a_home_is_given_up),
	  TEST_WITH(a_long_load_yields_to_writers),
	  TEST_WITH(a_load_ends_with_its_last_reader),
	  TEST_WITH(a_stopping_worker_waits_for_no_load),
	  TEST_WITH(a_load_outlasts_errors_of_the_storage),
	  TEST_WITH(a_frozen_reader_keeps_its_version),
	  TEST_WITH(a_version_is_not_evicted_before_its_report),
	  TEST_WITH(a_change_waits_for_an_absent_home),
	  TEST_WITH(a_change_waits_for_reports_to_a_new_home),
	  TEST_WITH(a_substitute_waits_for_the_only_copy),
	  TEST_WITH(a_version_follows_the_move_of_its_file),
	  TEST_WITH(a_version_follows_the_move_of_its_directory),
	  TEST_WITH(a_version_follows_a_chmod_and_a_move),
	  TEST_WITH(an_open_version_outlasts_the_leader),
	  TEST_WITH(the_next_leader_serves_open_versions),
	  TEST_WITH(readers_get_time_to_report_after_a_worker_restarts),
	  TEST_WITH(restarting_workers_do_not_keep_a_closed_draft_forever),
	  TEST_WITH(files_of_a_removed_tree_are_read_too))
