/* Tests the replication of unpersisted data, with a real master and real
 * workers. */

#include "retention_fixture.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/namespace/cluster/worker_ids.h"
#include "master/state/state.h"
#include "wire/format.h"

#define SIZE    (600 * KIB)
#define LOST_MS (WORKERS_DEAD_MS + 5000) /* its files are then replicated */
#define ALL     (ON(1) | ON(2) | ON(3))

static enum persistence state_of(const struct written *w)
{
	return stat_of(w->path).attr.persistence;
}

static void a_lost_worker_is_replaced(void **)
{
	cluster_begin(2, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ON(1) | ON(2), WRITE_MUST_CACHE);

	sim_worker_crash(&f.workers[1]);
	assert_within(LOST_MS, staged_on(&w) & ON(3));
	sim_worker_crash(&f.workers[2]);
	run(LOST_MS);
	assert_int_equal(state_of(&w), NOT_PERSISTED);
	assert_int_equal(read_by(3, &w), 0);
	persist(w.path);
	assert_true(bucket_has("a", &w));
	assert_within(PROMPTLY, !drafted_on(&w));
	sim_worker_start(&f.workers[1]);
	assert_within(PROMPTLY, !drafted_on(&w));
}

static void a_worker_restart_copies_nothing(void **)
{
	cluster_begin(2, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ON(1) | ON(2), WRITE_MUST_CACHE);

	sim_worker_stop(&f.workers[1]);
	run(1000);
	sim_worker_start(&f.workers[1]);
	run(LOST_MS);
	restart_master();
	run(LOST_MS);
	assert_int_equal(drafted_on(&w), w.on);
	assert_int_equal(staged_on(&w), w.on);
}

static void the_next_leader_restores_the_replicas(void **)
{
	struct written all[2500]; /* more than a slice */
	char name[32];

	cluster_begin(2, 256 * MIB);
	for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
		snprintf(name, sizeof(name), "/data/d/%zu", i);
		all[i] = write_file(name, 10, ON(1) | ON(2), WRITE_MUST_CACHE);
	}
	sim_worker_stop(&f.workers[1]);
	restart_master();
	run(LOST_MS);
	for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
		assert_int_equal(drafted_on(&all[i]), ON(2) | ON(3));
		assert_int_equal(staged_on(&all[i]), ALL);
	}
	remove_path("/data/d", REMOVE_ALL);
	run(6000);
	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		assert_int_equal(drafted_on(&all[i]), 0);
}

static void a_lost_file_recovers_with_its_draft(void **)
{
	cluster_begin(1, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);
	struct sim_worker *worker = &f.workers[1];
	char *disk = worker->dir;

	sim_worker_stop(worker);
	assert_int_equal(state_of(&w), LOST);
	assert_int_equal(stat_of(w.path).cached, CACHED_NOTHING);

	sim_worker_init(worker); /* with an empty disk */
	sim_worker_start(worker);
	assert_within(PROMPTLY, !staged_on(&w));
	assert_int_equal(state_of(&w), LOST);
	assert_int_not_equal(read_by(2, &w), 0);

	sim_worker_stop(worker);
	sim_worker_close(worker);
	worker->dir = disk;
	sim_worker_start(worker);
	assert_within(PROMPTLY, staged_on(&w) == ON(1));
	assert_int_equal(state_of(&w), NOT_PERSISTED);
	assert_within(PROMPTLY, read_by(2, &w) == 0);
	persist(w.path);
	assert_true(bucket_has("a", &w));
}

static void a_wiped_worker_is_no_replica(void **)
{
	cluster_begin(3, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ALL, WRITE_MUST_CACHE);

	wipe_worker(1);
	assert_within(2000, drafted_on(&w) == ALL);
	run(1000);
	wipe_worker(2);
	wipe_worker(3);
	assert_within(10000, drafted_on(&w) == ALL);
	run(1000);
	assert_int_equal(staged_on(&w), ALL);
	assert_int_equal(read_by(2, &w), 0);
}

static void a_wiped_worker_is_no_replica_of_a_late_commit(void **)
{
	cluster_begin(1, 32 * MIB);
	struct written w = draft_file("/data/a", SIZE, ON(1));

	wipe_worker(1);
	run(5000);
	commit(&w, WRITE_MUST_CACHE);
	assert_within(60000, !staged_on(&w));
	assert_int_equal(state_of(&w), LOST);
}

static int flip(const char *path, const struct stat *st, int type, struct FTW *)
{
	int fd;

	if (type != FTW_F || st->st_size < (off_t)SIZE)
		return 0;
	fd = open(path, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, "damage", 6, SIZE / 2), 6);
	close(fd);
	return 0;
}

static void a_damaged_replica_is_repaired(void **)
{
	cluster_begin(3, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ALL, WRITE_MUST_CACHE);

	nftw(f.workers[1].dir, flip, 8, FTW_PHYS);
	assert_int_equal(read_by(1, &w), 0);
	ask(1, RPC_WORKER_METHOD(draft_read),
	    &(struct draft_read_request){ w.draft, w.mark, 0, SIZE }, NULL, 0);
	run(5000);
	sim_worker_stop(&f.workers[2]);
	sim_worker_stop(&f.workers[3]);
	persist(w.path);
	assert_true(bucket_has("a", &w));
}

static void decommission(uint32_t worker)
{
	const struct decommission_request req = { .origin = next_origin(),
						  .worker = worker,
						  .back = false };

	assert_int_equal(ask(0, RPC_MASTER_METHOD(decommission), &req, NULL, 0),
			 0);
}

static struct replication_reply drain(void)
{
	struct replication_reply reply;

	assert_int_equal(ask(0, RPC_MASTER_METHOD(replication),
			     &(struct replication_request){ 0 }, &reply,
			     sizeof(reply)),
			 0);
	return reply;
}

static bool is_drained(void)
{
	const struct replication_reply r = drain();

	return r.settled && !r.unpersisted_files && !r.open_drafts;
}

static void a_drain_moves_the_drafts(void **)
{
	cluster_begin(1, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);

	decommission(1);
	assert_within(5000, is_drained());
	sim_worker_stop(&f.workers[1]);
	assert_int_equal(state_of(&w), NOT_PERSISTED);
	assert_int_equal(read_by(2, &w), 0);
}

static void a_drain_waits_for_open_drafts(void **)
{
	cluster_begin(1, 32 * MIB);
	struct written w = draft_file("/data/a", SIZE, ON(1));

	commit(&w, WRITE_MUST_CACHE);
	decommission(1);
	assert_within(5000, drain().settled);
	assert_int_equal(drain().open_drafts, 1);
	run(1000);
	draft_again(&w);
	commit(&w, WRITE_MUST_CACHE);
	close_draft(&w);
	assert_within(5000, is_drained());
	sim_worker_stop(&f.workers[1]);
	assert_int_equal(read_by(2, &w), 0);
}

static void a_drain_reports_drafts_that_it_cannot_move(void **)
{
	cluster_begin(1, 32 * MIB);
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);

	sim_worker_stop(&f.workers[3]);
	sim_net_part(f.net, f.workers[1].loop, f.workers[2].loop, true);
	decommission(1);
	assert_within(120000, drain().unpersisted_failed == 1);
	assert_int_equal(drain().unpersisted_files, 1);
	assert_int_equal(drain().unpersisted_bytes, SIZE);
	assert_int_equal(staged_on(&w), ON(1));
	sim_worker_start(&f.workers[3]);
	assert_within(120000, is_drained());
	assert_int_equal(staged_on(&w), ON(1) | ON(3));
}

static void a_drain_resumes_after_a_brief_recommission(void **)
{
	cluster_begin(1, 32 * MIB);
	decommission(1);
	assert_within(5000, is_drained());
	const struct decommission_request back = { .origin = next_origin(),
						   .worker = 1,
						   .back = true };
	struct written w = draft_file("/data/a", SIZE, ON(1));

	close_draft(&w);
	assert_int_equal(
		ask(0, RPC_MASTER_METHOD(decommission), &back, NULL, 0), 0);
	commit(&w, WRITE_MUST_CACHE);
	decommission(1);
	assert_within(5000, is_drained());
	assert_int_not_equal(drafted_on(&w) & ~ON(1), 0);
}

static void a_file_written_during_a_restart_gets_its_replica(void **)
{
	cluster_begin(2, 32 * MIB);
	sim_worker_stop(&f.workers[3]);
	run(70000); /* past the second audits */
	sim_worker_stop(&f.workers[2]);
	const struct written w =
		write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);

	sim_worker_start(&f.workers[2]);
	assert_within(5000, staged_on(&w) == (ON(1) | ON(2)));
}

static const struct durable *durable(void)
{
	return &f.master.master->term->retention.durable;
}

static void a_loss_visits_only_that_workers_files(void **)
{
	char name[32];

	cluster_begin(1, 32 * MIB);
	for (int i = 0; i < 110; i++) {
		snprintf(name, sizeof(name), "/data/%d", i);
		write_file(name, 10, i < 100 ? ON(1) : ON(2), WRITE_MUST_CACHE);
	}
	run(70000); /* past the second audits */
	const uint64_t before = durable()->visited;

	sim_worker_stop(&f.workers[3]);
	run(5000);
	sim_worker_start(&f.workers[3]);
	run(5000);
	assert_int_equal(durable()->visited, before);
	sim_worker_crash(&f.workers[2]);
	run(LOST_MS);
	assert_int_equal(durable()->visited, before + 10);
}

/* The most copies in flight while worker 1 is drained. */
static unsigned most_repairs(unsigned targets)
{
	unsigned most = 0;
	char name[32];

	cluster_begin(1, 32 * MIB);
	if (targets == 1)
		sim_worker_stop(&f.workers[3]);
	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "/data/%d", i);
		write_file(name, 10, ON(1), WRITE_MUST_CACHE);
	}
	for (unsigned i = 2; i <= 1 + targets; i++)
		sim_net_part(f.net, f.workers[1].loop, f.workers[i].loop, true);
	decommission(1);
	run(500);
	most = durable()->repairs.running;
	for (unsigned i = 2; i <= 1 + targets; i++)
		sim_net_part(f.net, f.workers[1].loop, f.workers[i].loop,
			     false);
	assert_within(120000, is_drained());
	return most;
}

static void repairs_are_limited_per_worker(void **state)
{
	assert_int_equal(most_repairs(1), REPAIRS_PER_TARGET);
	teardown(state);
	assert_int_equal(most_repairs(2), 2 * REPAIRS_PER_TARGET);
}

#define TEST_ENDING(fn) cmocka_unit_test_teardown(fn, teardown)

#define FORGET_MS UINT64_C(20000)

static void begin_forgetting(void)
{
	cluster_begin(1, 32 * MIB);
	f.master.forget_workers_ms = FORGET_MS;
	restart_master();
}

static bool is_forgotten(uint32_t worker)
{
	return departures_has_forgotten(&f.master.master->term->departures,
					worker) ||
	       worker_id_is_forgotten(
		       journal_namespace(f.master.master->journal), worker);
}

static void a_worker_is_forgotten_once_no_file_needs_it(void **)
{
	begin_forgetting();
	write_file("/data/a", SIZE, ON(1), WRITE_MUST_CACHE);
	write_file("/data/b", SIZE, ON(2) | ON(3), WRITE_MUST_CACHE);
	sim_worker_crash(&f.workers[1]);
	sim_worker_crash(&f.workers[2]);
	run(FORGET_MS);
	assert_false(is_forgotten(2));
	assert_within(LOST_MS, is_forgotten(2));
	run(1000);
	restart_master();
	assert_true(is_forgotten(2));
	run(2 * FORGET_MS);
	assert_false(is_forgotten(1));
	remove_path("/data/a", REMOVE_FILE);
	assert_within(1000, is_forgotten(1));
	sim_worker_start(&f.workers[2]);
	assert_within(1000, !is_forgotten(2));
}

static void a_leader_that_hears_no_worker_forgets_none(void **)
{
	begin_forgetting();
	for (unsigned i = 1; i <= N_WORKERS; i++)
		sim_worker_crash(&f.workers[i]);
	run(3 * FORGET_MS);
	sim_worker_start(&f.workers[1]);
	run(FORGET_MS / 2);
	assert_false(is_forgotten(2));
	assert_within(FORGET_MS, is_forgotten(2));
}

static void one_replica_suffices_on_the_last_host(void **)
{
	cluster_begin(DURABLE_AUTO, 32 * MIB);
	f.master.forget_workers_ms = FORGET_MS;
	restart_master();
	write_file("/data/a", SIZE, ON(1) | ON(2), WRITE_MUST_CACHE);
	sim_worker_crash(&f.workers[2]);
	sim_worker_crash(&f.workers[3]);
	run(LOST_MS);
	assert_int_equal(durable_under_replicated(durable()), 1);
	assert_within(2 * FORGET_MS, !durable_under_replicated(durable()));
}

static void on_hung_write(struct rpc_pending *, int, const void *)
{
}

/* Worker 2 queues the copy behind a write whose base never arrives. */
static void a_repair_leaves_a_hung_target(void **)
{
	static struct rpc_pending pending = { .fd = -1 };

	cluster_begin(DURABLE_AUTO, 32 * MIB);
	sim_worker_stop(&f.workers[3]);
	const struct written base = put_object("base", SIZE);
	struct written w = draft_file("/data/a", SIZE, ON(1));
	const struct draft_write_request hung = {
		.draft = w.draft,
		.ino = w.ino,
		.first = 1,
		.base = base.id,
		.base_length = SIZE,
	};

	run(LOST_MS);
	fake_ufs_hold(f.bucket, true);
	rpc_call(f.to[2], RPC_WORKER_METHOD(draft_write), &pending, &hung,
		 on_hung_write);
	run(100);
	commit(&w, WRITE_MUST_CACHE);
	run(1000);
	sim_worker_start(&f.workers[3]);
	run(50000);
	assert_int_equal(staged_on(&w), ON(1));
	assert_within(20000, staged_on(&w) == (ON(1) | ON(3)));
}

static void a_removed_file_that_a_marker_needs_is_repaired(void **)
{
	cluster_begin(DURABLE_AUTO, 32 * MIB);
	struct written w = draft_file("/data/shard", 2 * MIB, ON(1) | ON(2));
	struct written marker = draft_file("/data/done", 1, ALL);

	fake_ufs_hold(f.bucket, true);
	commit(&w, WRITE_ASYNC_THROUGH);
	commit(&marker, WRITE_ASYNC_THROUGH);
	close_draft(&w);
	run(5000);
	remove_path(w.path, REMOVE_FILE);
	sim_worker_crash(&f.workers[1]);
	assert_within(LOST_MS, drafted_on(&w) & ON(3));
	assert_within(1000, !durable_under_replicated(durable()));
	fake_ufs_hold(f.bucket, false);
	assert_within(60000, bucket_has("done", &marker) && !drafted_on(&w));
}

TEST_MAIN(TEST_ENDING(a_removed_file_that_a_marker_needs_is_repaired),
	  TEST_ENDING(a_repair_leaves_a_hung_target),
	  TEST_ENDING(one_replica_suffices_on_the_last_host),
	  TEST_ENDING(a_worker_is_forgotten_once_no_file_needs_it),
	  TEST_ENDING(a_leader_that_hears_no_worker_forgets_none),
	  TEST_ENDING(a_loss_visits_only_that_workers_files),
	  TEST_ENDING(repairs_are_limited_per_worker),
	  TEST_ENDING(a_drain_resumes_after_a_brief_recommission),
	  TEST_ENDING(a_file_written_during_a_restart_gets_its_replica),
	  TEST_ENDING(a_lost_worker_is_replaced),
	  TEST_ENDING(a_worker_restart_copies_nothing),
	  TEST_ENDING(the_next_leader_restores_the_replicas),
	  TEST_ENDING(a_lost_file_recovers_with_its_draft),
	  TEST_ENDING(a_wiped_worker_is_no_replica),
	  TEST_ENDING(a_wiped_worker_is_no_replica_of_a_late_commit),
	  TEST_ENDING(a_damaged_replica_is_repaired),
	  TEST_ENDING(a_drain_moves_the_drafts),
	  TEST_ENDING(a_drain_waits_for_open_drafts),
	  TEST_ENDING(a_drain_reports_drafts_that_it_cannot_move))
