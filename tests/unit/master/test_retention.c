/* Tests when workers release the drafts of written files, with a real master
 * and real workers. */

#include "retention_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/retention/replaced.h"

#define SIZE        (300 * KIB)
#define A_LONG_TIME 60000 /* with several sweeps of the workers */

static int setup(void **)
{
	cluster_begin(1, 32 * MIB);
	return 0;
}

static uint64_t cached_on(unsigned worker, const struct written *w)
{
	return store_present(f.workers[worker].store, w->id, 0, w->length);
}

static void a_persisted_draft_becomes_a_cached_file(void **)
{
	const struct written w =
		write_file("/data/a", SIZE, ON(2), WRITE_MUST_CACHE);

	run(A_LONG_TIME);
	assert_int_equal(drafted_on(&w), ON(2));
	assert_int_equal(stat_of(w.path).cached, CACHED_ALL);
	assert_int_equal(stat_of(w.path).holders.n, 1);
	persist(w.path);
	assert_true(bucket_has("a", &w));
	assert_within(PROMPTLY, !drafted_on(&w) && cached_on(2, &w) == SIZE);
	run(2000);
	assert_int_equal(read_by(1, &w), 0);
	assert_int_equal(fake_ufs_numbers(f.bucket)->reads, 0);
}

static void a_through_write_is_not_cached(void **)
{
	struct written w = draft_file("/data/a", SIZE, ON(1));

	commit(&w, WRITE_THROUGH);
	persist(w.path);
	close_draft(&w);
	assert_within(PROMPTLY, !drafted_on(&w));
	run(1000);
	assert_int_equal(cached_on(1, &w), 0);
	assert_int_equal(read_by(1, &w), 0);
}

static void an_open_draft_stays_and_is_cached_later(void **)
{
	struct written w = draft_file("/data/a", SIZE, ON(1));

	run(A_LONG_TIME);
	commit(&w, WRITE_CACHE_THROUGH);
	persist(w.path);
	run(A_LONG_TIME);
	assert_int_equal(drafted_on(&w), ON(1));
	close_draft(&w);
	assert_within(PROMPTLY, !drafted_on(&w) && cached_on(1, &w) == SIZE);
}

static void an_abandoned_draft_is_deleted(void **)
{
	const struct written kept =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);
	const struct written w = draft_file("/data/a", SIZE, ON(1));

	close_draft(&w);
	assert_within(PROMPTLY, !drafted_on(&w));
	assert_int_equal(read_by(1, &kept), 0);
}

static void a_dead_writer_leaves_only_committed_data(void **)
{
	struct written committed = draft_file("/data/a", SIZE, ON(1));
	const struct written w = draft_file("/data/b", SIZE, ON(1));

	commit(&committed, WRITE_MUST_CACHE);
	run(DRAFT_SILENT_MS - 5000);
	assert_int_equal(drafted_on(&w), ON(1));
	assert_within(A_LONG_TIME, !drafted_on(&w));
	run(A_LONG_TIME);
	assert_int_equal(read_by(2, &committed), 0);
}

static void a_persist_operation_retains_its_draft(void **)
{
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_ASYNC_THROUGH);
	struct persist_op_view step;

	fake_ufs_hold(f.bucket, true);
	assert_within(
		A_LONG_TIME,
		persist_ops_next(master_namespace(f.master.master), 0, &step));
	write_file("/data/a", SIZE, ON(2), WRITE_MUST_CACHE);
	run(REPLACED_MS + 12000);
	assert_int_equal(drafted_on(&w), ON(1));
	restart_master();
	assert_true(
		persist_ops_next(master_namespace(f.master.master), 0, &step));
	assert_int_equal(drafted_on(&w), ON(1));
	fake_ufs_hold(f.bucket, false);
	assert_within(
		A_LONG_TIME,
		!persist_ops_next(master_namespace(f.master.master), 0, &step));
	assert_within(PROMPTLY, !drafted_on(&w));
}

static void drafts_of_replaced_files_are_deleted(void **)
{
	const struct written all[] = {
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE),
		write_file("/data/b", SIZE, ON(2), WRITE_MUST_CACHE),
		write_file("/data/c", SIZE, ON(3), WRITE_MUST_CACHE),
	};
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);

	rename_path("/data/a", "/data/b");
	remove_path("/data/c", REMOVE_FILE);
	run(REPLACED_MS + PROMPTLY);
	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		assert_int_equal(drafted_on(&all[i]), 0);
	assert_int_equal(read_by(3, &w), 0);
}

static void drafts_below_a_removed_tree_are_deleted(void **)
{
	const struct written w =
		write_file("/data/d/e/a", SIZE, ON(1), WRITE_MUST_CACHE);

	run(1000);
	remove_path("/data/d", REMOVE_ALL);
	assert_within(REPLACED_MS + PROMPTLY, !drafted_on(&w));
}

static void a_worker_that_was_away_catches_up(void **)
{
	const struct written kept =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);
	const struct written w =
		write_file("/data/b", SIZE, ON(1), WRITE_MUST_CACHE);

	run(1000);
	sim_worker_stop(&f.workers[1]);
	remove_path(w.path, REMOVE_FILE);
	restart_master();
	sim_worker_start(&f.workers[1]);
	assert_int_equal(drafted_on(&w), ON(1));
	/* Readers first get time to report to the restarted worker. */
	assert_within(REPLACED_MS + 1000 + PROMPTLY, !drafted_on(&w));
	run(A_LONG_TIME);
	assert_int_equal(read_by(1, &kept), 0);
}

static void a_foreign_master_deletes_no_draft(void **)
{
	const struct draft_info info = { .draft = 7, .ino = 7 };
	const struct keep_request req = {
		.cluster = { "another cluster!", 16 },
		.worker = 1,
		.drafts = { &info, 1 },
	};

	assert_int_equal(ask(0, RPC_MASTER_METHOD(keep), &req, NULL, 0),
			 -EPROTO);
}

static void set_rule(uint32_t given, struct rules rules, uint64_t ttl_ms)
{
	const struct set_rule_request req = {
		.origin = next_origin(),
		.path = { "/data", 5 },
		.given = given,
		.rules = rules,
		.ttl_ms = ttl_ms,
	};

	assert_int_equal(ask(0, RPC_MASTER_METHOD(set_rule), &req, NULL, 0), 0);
}

static void assert_still_staged(const struct written *w)
{
	run(20000);
	assert_int_equal(drafted_on(w), w->on);
	assert_int_equal(staged_on(w), w->on);
	assert_int_equal(stat_of(w->path).cached, CACHED_ALL);
	for (unsigned i = 1; i <= N_WORKERS; i++)
		assert_int_equal(read_by(i, w), 0);
	run(2000);
}

static void freeing_the_cache_keeps_drafts(void **)
{
	const struct written w =
		write_file("/data/a", 3 * MIB, ON(1) | ON(2), WRITE_MUST_CACHE);
	const struct free_request all = { { "/data", 5 }, true };
	struct free_reply freed;

	assert_int_equal(
		ask(0, RPC_MASTER_METHOD(free), &all, &freed, sizeof(freed)),
		0);
	assert_int_equal(freed.bytes, 0);
	assert_still_staged(&w);
	assert_int_equal(ask(0, RPC_MASTER_METHOD(free), &all, NULL, 0), 0);
	assert_still_staged(&w);
	for (int stale = 0; stale < 2; stale++)
		ask(1, RPC_WORKER_METHOD(drop),
		    &(struct drop_request){ .ids = { &w.id, 1 },
					    .stale = stale },
		    NULL, 0);
	run(20000);
	assert_still_staged(&w);
	set_rule(GIVEN_TTL, (struct rules){ .ttl_delete = true }, 1000);
	assert_still_staged(&w);
	set_rule(GIVEN_MAX, (struct rules){ .max = 1 }, 0);
	assert_still_staged(&w);
	set_rule(GIVEN_QUOTA, (struct rules){ .quota = MIB }, 0);
	assert_still_staged(&w);
	set_rule(GIVEN_MAX, (struct rules){ .never = true }, 0);
	assert_still_staged(&w);
	persist(w.path);
	assert_true(bucket_has("a", &w));
	assert_within(PROMPTLY, !drafted_on(&w));
}

static void a_full_worker_speeds_up_persisting(void **)
{
	struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_ASYNC_THROUGH);

	run(1500);
	assert_false(bucket_has("a", &w));
	write_file("/data/large", 20 * MIB, ON(1), WRITE_MUST_CACHE);
	run(5000);
	w = write_file("/data/b", SIZE, ON(1), WRITE_ASYNC_THROUGH);
	assert_within(1500, bucket_has("b", &w));
}

static void writes_can_exceed_a_workers_capacity(void **)
{
	struct written all[24];
	char name[32];

	for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
		snprintf(name, sizeof(name), "/data/%zu", i);
		all[i] = write_file(name, 4 * MIB, ON(1), WRITE_ASYNC_THROUGH);
		sim_worker_check(&f.workers[1]);
	}
	persist("/data");
	for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
		assert_true(
			bucket_has(all[i].path + strlen("/data/"), &all[i]));
		assert_within(PROMPTLY, !drafted_on(&all[i]));
	}
}

TEST_MAIN(TEST_WITH(a_persisted_draft_becomes_a_cached_file),
	  TEST_WITH(a_through_write_is_not_cached),
	  TEST_WITH(an_open_draft_stays_and_is_cached_later),
	  TEST_WITH(an_abandoned_draft_is_deleted),
	  TEST_WITH(a_dead_writer_leaves_only_committed_data),
	  TEST_WITH(a_persist_operation_retains_its_draft),
	  TEST_WITH(drafts_of_replaced_files_are_deleted),
	  TEST_WITH(drafts_below_a_removed_tree_are_deleted),
	  TEST_WITH(a_worker_that_was_away_catches_up),
	  TEST_WITH(a_foreign_master_deletes_no_draft),
	  TEST_WITH(freeing_the_cache_keeps_drafts),
	  TEST_WITH(a_full_worker_speeds_up_persisting),
	  TEST_WITH(writes_can_exceed_a_workers_capacity))
