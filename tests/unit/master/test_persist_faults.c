/*
 * Tests write-back while storages are unreachable, and while workers and
 * leaders crash or hang.
 */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/state/state.h"

static void set_bucket(unsigned ms, int code)
{
	const struct fake_ufs_faults faults = {
		.min_ms = ms,
		.max_ms = ms,
		.fail_per_million = code ? 1000000 : 0,
		.code = code,
	};

	fake_ufs_set(f.bucket, &faults);
}

/* Starts an upload of "a" on the first worker, which takes effect after `ms`.
 */
static void begin_slow_put(unsigned workers, unsigned ms)
{
	write_file("a", 1, 100, workers);
	set_bucket(ms, 0);
	while (!bucket()->writing)
		run(10);
	run(50);
	set_bucket(0, 0);
}

static void an_unreachable_storage_is_reported_and_retried_forever(void **)
{
	struct persist_reply r;

	write_file("a", 1, 100, FIRST);
	set_bucket(0, -ECONNREFUSED);
	run(600000);
	/* The worker probes the storage with listings. */
	assert_in_range(bucket()->failed - bucket()->lists, 50, 80);
	r = persist_once("a", false, 0);
	assert_false(r.done);
	assert_int_equal(r.trouble, ECONNREFUSED);
	assert_non_null(strstr(f.text, ": a: "));
	assert_non_null(strstr(warnings(), "below /m"));
	set_bucket(0, 0);
	assert_in_range(persist("a"), 0, 1500);
	assert_stored("a", 1, 100);
	assert_string_equal(warnings(), "");
}

static void many_failing_ops_do_not_flood_a_storage(void **)
{
	char path[32];
	unsigned i;

	for (i = 0; i < 200; i++) {
		snprintf(path, sizeof(path), "%u", i);
		write_file(path, i, 10, FIRST);
	}
	set_bucket(0, -EIO);
	run(60000);
	assert_in_range(bucket()->failed, 200, 2500);
	set_bucket(0, 0);
	persist("");
	assert_stored("199", 199, 10);
}

static void another_holder_takes_over_and_tidies_up(void **)
{
	begin_slow_put(BOTH, 3000);
	worker_crash(0);
	assert_false(bucket_has("a"));
	assert_in_range(persist("a"), FENCED_MS - 1000, FENCED_MS + 100);
	assert_stored("a", 1, 100);
	assert_int_equal(bucket()->discards, 1);
}

static void another_worker_uploads_if_the_holder_cannot_reach_the_storage(
	void **)
{
	worker_blind(0);
	write_file("a", 1, 100, FIRST);
	assert_int_equal(persist_once("a", false, 0).trouble, ENODEV);
	persist("a");
	assert_stored("a", 1, 100);
}

static void a_lost_file_waits_and_blocks_nothing(void **)
{
	create("d", S_IFDIR | 0755, false);
	write_file("d/old", 3, 100, SECOND);
	persist("d");
	write_file("d/a", 1, 100, FIRST);
	set_bucket(3000, 0);
	assert_false(persist_once("d/a", false, 0).done);
	set_bucket(0, 0);
	worker_crash(0);
	move("d", "e");
	run(WORKERS_DEAD_MS + 1000);
	write_file("e/b", 2, 100, SECOND);
	persist("e/b");
	assert_string_equal(bucket_paths(), "e/b e/old ");
	run(WORKERS_DEAD_MS + FENCED_MS);
	assert_int_equal(persist_once("e", false, 0).trouble, ENODATA);
	assert_non_null(strstr(warnings(), "until a worker"));

	worker_up(0);
	run(SOON_MS);
	assert_stored("e/a", 1, 100);
	assert_string_equal(warnings(), "");
}

/* The storage has "log" and "old", but not the latest version of "log". */
static void write_log_again(void)
{
	write_file("log", 1, 100, SECOND);
	write_file("old", 2, 100, SECOND);
	persist("");
	write_file("log", 3, 200, FIRST);
}

static void a_rotated_log_keeps_its_stored_copy_while_it_is_lost(void **)
{
	write_log_again();
	worker_crash(0);
	move("log", "old");
	write_file("log", 4, 50, SECOND);
	run(WORKERS_DEAD_MS + 60000);
	assert_stored("log", 1, 100);
	assert_stored("old", 2, 100);
	assert_int_equal(persist_once("log", false, 0).trouble, ENODATA);
	worker_up(0);
	persist("");
	assert_stored("log", 4, 50);
	assert_stored("old", 3, 200);
	assert_string_equal(warnings(), "");
}

static void a_lost_file_that_was_renamed_can_be_removed(void **)
{
	write_log_again();
	worker_crash(0);
	move("log", "old");
	run(WORKERS_DEAD_MS + 60000);
	take_away("old", REMOVE_FILE);
	run(60000);
	assert_true(bucket_has("log"));
	write_file("log", 3, 100, SECOND);
	persist("");
	assert_stored("log", 3, 100);
}

static void the_put_of_a_rename_survives_an_outage(void **)
{
	write_log_again();
	set_bucket(0, -ECONNREFUSED);
	move("log", "old");
	move("old", "older");
	run(60000);
	set_bucket(100, 0);
	for (unsigned i = 0; i < 6000 && bucket_has("log"); i++)
		run(10);
	assert_string_equal(bucket_paths(), "older ");
	assert_stored("older", 3, 200);
}

static void a_lost_file_can_be_removed(void **)
{
	write_file("a", 7, 100, SECOND);
	persist("a");
	begin_slow_put(FIRST, 3000);
	worker_crash(0);
	take_away("a", REMOVE_FILE);
	persist("");
	assert_string_equal(bucket_paths(), "");
}

static void the_put_of_a_file_that_is_removed_is_cancelled(void **)
{
	begin_slow_put(FIRST, 600000);
	take_away("a", REMOVE_FILE);
	assert_in_range(persist(""), 0, 2000);
	assert_int_equal(bucket()->writing, 0);
	assert_string_equal(bucket_paths(), "");
}

static void a_put_may_take_longer_than_one_fencing_lease(void **)
{
	begin_slow_put(FIRST, 10 * FENCING_LEASE_MS);
	persist("a");
	assert_stored("a", 1, 100);
	assert_int_equal(bucket()->discards, 0);
}

static void a_put_ends_when_its_fencing_lease_expires(void **)
{
	begin_slow_put(FIRST, FENCING_LEASE_MS + 500);
	sim_net_part(f.net, worker_loop(0), f.master.loop, true);
	run(FENCING_LEASE_MS);
	assert_int_equal(bucket()->writing, 0);
	run(1000);
	assert_false(bucket_has("a"));
	sim_net_part(f.net, worker_loop(0), f.master.loop, false);
	persist("a");
	assert_stored("a", 1, 100);
}

static uint64_t first_worker_token(void)
{
	struct permit_reply reply;

	free(persister_renew_lease(&f.master.master->term->persister,
				   &(struct permit_request){ .worker = 1 },
				   &reply));
	return reply.permit;
}

static void the_lease_of_an_unanswered_call_is_never_renewed(void **)
{
	uint64_t permit;

	begin_slow_put(FIRST, 3000);
	permit = first_worker_token();
	sim_net_cut(f.net, worker_loop(0), f.master.loop);
	run(100);
	assert_true(first_worker_token() > permit);
	persist("a");
	assert_stored("a", 1, 100);
}

static void a_worker_that_is_cut_off_puts_no_old_bytes_over_new(void **)
{
	begin_slow_put(FIRST, 30000);
	sim_net_part(f.net, worker_loop(0), f.master.loop, true);
	write_file("a", 2, 200, SECOND);
	assert_in_range(persist("a"), 0, 25000);
	run(30000);
	assert_stored("a", 2, 200);
	sim_net_part(f.net, worker_loop(0), f.master.loop, false);
	run(30000);
	assert_stored("a", 2, 200);
}

static void a_suspended_worker_resurrects_no_deleted_file(void **)
{
	begin_slow_put(FIRST, 200);
	sim_stop(worker_loop(0));
	take_away("a", REMOVE_FILE);
	persist("");
	sim_continue(worker_loop(0));
	run(30000);
	assert_string_equal(bucket_paths(), "");
}

/* The worker's connection breaks, but the worker does not notice. */
static void later_ops_wait_while_the_lease_of_a_put_may_be_valid(void **)
{
	begin_slow_put(FIRST, FENCING_LEASE_MS - 1000);
	sim_net_part(f.net, worker_loop(0), f.master.loop, true);
	take_away("a", REMOVE_FILE);
	sim_master_stop(&f.master);
	sim_master_start(&f.master);
	run(100);
	assert_in_range(persist(""), FENCING_LEASE_MS, FENCED_MS + 2000);
	run(30000);
	assert_string_equal(bucket_paths(), "");
}

static void a_new_leader_finishes_what_the_last_began(void **)
{
	create("d", S_IFDIR | 0755, false);
	persist("d");
	begin_slow_put(FIRST, 3000);
	write_file("d/b", 2, 100, FIRST);
	master_again();
	assert_in_range(persist("d/b"), 0, 3000);
	assert_false(bucket_has("a"));
	persist("a");
	assert_stored("a", 1, 100);
	assert_int_equal(bucket()->discards, 1);
}

static void a_request_without_an_answer_is_given_time_to_land(void **)
{
	write_file("a", 1, 100, FIRST);
	fake_ufs_lose(f.bucket, 1);
	assert_int_equal(persist_once("a", false, 0).trouble, ETIMEDOUT);
	take_away("a", REMOVE_FILE);
	assert_in_range(persist(""), LANDING_MS - 1100, LANDING_MS);
	assert_string_equal(bucket_paths(), "");
}

static void on_refused(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static int execute_as(enum rpc_role role, const char *path, uint64_t permit)
{
	const struct rpc_identity me = { .role = role, .key = key };
	const struct carry_out_request req = { .permit = permit,
					       .kind = PERSIST_OP_DELETE_TREE,
					       .mount = 1,
					       .path = bytes(path),
					       .mode = S_IFDIR };
	struct rpc_client *c = rpc_client_new(f.loop, "worker0:1", &me);

	begin();
	rpc_call(c, RPC_WORKER_METHOD(carry_out), &f.pending, &req, on_refused);
	await();
	rpc_client_close(c);
	return f.code;
}

static void only_an_op_with_the_leaders_fencing_token_is_executed(void **)
{
	fake_ufs_put(f.bucket, "d/a", 10);
	assert_int_equal(execute_as(RPC_CLIENT, "d", 1), -EACCES);
	assert_int_equal(execute_as(RPC_MASTER, "", 1), -EINVAL);
	assert_int_equal(execute_as(RPC_MASTER, "d/..", 1), -EINVAL);
	assert_int_equal(execute_as(RPC_MASTER, "d", 1), 0);
	assert_string_equal(bucket_paths(), "d/a ");
}

static void unmounting_discards_pending_ops(void **)
{
	const struct unmount_request req = { { 8, 1 }, str("/m"), true };

	begin_slow_put(FIRST, 5000);
	move("a", "b");
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(unmount), &f.pending, &req,
		 on_refused);
	assert_int_equal(await(), 0);
	run(10000);
	assert_string_equal(bucket_paths(), "");
	assert_string_equal(warnings(), "");
}

/* Writes a file and renames it to "a", which must be absent or the version
 * `only`. */
static void write_conditionally(uint64_t content, uint64_t only)
{
	write_file("upload", content, 100, FIRST);
	assert_int_equal(try_move_if("upload", "a", only), 0);
}

static void expect_stored_without_conflict(uint64_t content)
{
	persist("");
	assert_int_equal(
		conflicts_count(journal_namespace(f.master.master->journal)),
		0);
	assert_stored("a", content, 100);
}

static void a_chmod_whose_answer_was_lost_causes_no_conflict(void **)
{
	uint64_t id;

	write_file("a", 1, 100, FIRST);
	write_file("upload", 2, 100, FIRST);
	persist("");
	id = id_of("a");
	fake_ufs_lose(f.bucket, 1);
	set_mode("a", 0600);
	run(SOON_MS + FENCED_MS);
	assert_int_equal(bucket()->set_attrs, 2);
	assert_int_equal(try_move_if("upload", "a", id), 0);
	expect_stored_without_conflict(2);
}

static void a_replaced_put_whose_answer_was_lost_causes_no_conflict(void **)
{
	fake_ufs_lose(f.bucket, 1);
	write_conditionally(1, 0);
	while (!bucket_has("a"))
		run(10);
	write_conditionally(2, id_of("a"));
	expect_stored_without_conflict(2);
}

/* The copy succeeds, and the response to the delete is lost. */
static void a_move_whose_last_answer_was_lost_causes_no_conflict(void **)
{
	write_file("b", 1, 100, FIRST);
	persist("");
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 100, .max_ms = 100 });
	move("b", "a");
	while (!bucket_has("a"))
		run(10);
	assert_true(bucket_has("b"));
	fake_ufs_lose(f.bucket, 1);
	run(SOON_MS + FENCED_MS);
	persist("");
	write_conditionally(2, id_of("a"));
	expect_stored_without_conflict(2);
}

/* Moves "b" to "a" in the storage, without any leader learning the result. */
static void move_and_lose_the_leader(bool exclusive, bool other_writer)
{
	write_file("b", 1, 100, FIRST);
	persist("");
	set_bucket(100, 0);
	if (exclusive)
		assert_int_equal(try_move_if("b", "a", 0), 0);
	else
		move("b", "a");
	if (other_writer)
		fake_ufs_put(f.bucket, "b", 100);
	while (!bucket_has("a"))
		run(10);
	fake_ufs_lose(f.bucket, 1);
	while (bucket_has("b"))
		run(10);
	master_again();
	run(SOON_MS);
}

static void a_new_leader_recognizes_a_moved_file(void **)
{
	move_and_lose_the_leader(false, false);
	persist("");
	write_conditionally(2, id_of("a"));
	expect_stored_without_conflict(2);
}

static void a_file_may_change_before_its_move_is_retried(void **)
{
	move_and_lose_the_leader(false, false);
	write_conditionally(2, id_of("a"));
	expect_stored_without_conflict(2);
}

static void expect_conflict_after_foreign_move(bool exclusive)
{
	move_and_lose_the_leader(exclusive, true);
	write_conditionally(2, id_of("a"));
	persist("");
	assert_int_equal(
		conflicts_count(journal_namespace(f.master.master->journal)),
		1);
}

static void a_moved_file_of_another_writer_is_a_conflict(void **)
{
	expect_conflict_after_foreign_move(false);
}

static void the_tag_of_a_conditional_move_hides_no_conflict(void **)
{
	expect_conflict_after_foreign_move(true);
}

TEST_MAIN(FLAT(an_unreachable_storage_is_reported_and_retried_forever),
	  FLAT(many_failing_ops_do_not_flood_a_storage),
	  FLAT(another_holder_takes_over_and_tidies_up),
	  FLAT(another_worker_uploads_if_the_holder_cannot_reach_the_storage),
	  FLAT(a_lost_file_waits_and_blocks_nothing),
	  FLAT(a_rotated_log_keeps_its_stored_copy_while_it_is_lost),
	  FLAT(a_lost_file_that_was_renamed_can_be_removed),
	  FLAT(the_put_of_a_rename_survives_an_outage),
	  FLAT(a_lost_file_can_be_removed),
	  FLAT(the_put_of_a_file_that_is_removed_is_cancelled),
	  FLAT(a_put_may_take_longer_than_one_fencing_lease),
	  FLAT(a_put_ends_when_its_fencing_lease_expires),
	  FLAT(the_lease_of_an_unanswered_call_is_never_renewed),
	  FLAT(a_worker_that_is_cut_off_puts_no_old_bytes_over_new),
	  FLAT(a_suspended_worker_resurrects_no_deleted_file),
	  FLAT(later_ops_wait_while_the_lease_of_a_put_may_be_valid),
	  DIRS(a_chmod_whose_answer_was_lost_causes_no_conflict),
	  FLAT(a_new_leader_recognizes_a_moved_file),
	  FLAT(a_file_may_change_before_its_move_is_retried),
	  FLAT(a_moved_file_of_another_writer_is_a_conflict),
	  FLAT(the_tag_of_a_conditional_move_hides_no_conflict),
	  FLAT(a_move_whose_last_answer_was_lost_causes_no_conflict),
	  FLAT(a_replaced_put_whose_answer_was_lost_causes_no_conflict),
	  FLAT(a_new_leader_finishes_what_the_last_began),
	  FLAT(a_request_without_an_answer_is_given_time_to_land),
	  FLAT(only_an_op_with_the_leaders_fencing_token_is_executed),
	  FLAT(unmounting_discards_pending_ops))
