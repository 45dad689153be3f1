/* Tests changes in a writable mount: which storage requests they cause, and
 * when they are answered.  There is no worker, so nothing is persisted. */

#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "master/state/state.h"

static struct attr attr;
static struct write_plan plan;
static struct applied applied;

static struct path_at at(const char *path)
{
	return (struct path_at){ 1, bytes(path) };
}

static int mount_writable(const char *write_type)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str(WRITE_TYPE_OPTION),
		  .value = str(write_type ? write_type : "") },
	};

	return mount_with("/m", URI, options, write_type ? 2 : 1);
}

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (code)
		return;
	if (p->method == RPC_MASTER_METHOD(create)) {
		attr = ((const struct create_reply *)reply)->attr;
		plan = ((const struct create_reply *)reply)->plan;
		applied = ((const struct create_reply *)reply)->applied;
	} else if (p->method == RPC_MASTER_METHOD(commit)) {
		attr = ((const struct commit_reply *)reply)->attr;
		applied = ((const struct commit_reply *)reply)->applied;
	} else if (p->method == RPC_MASTER_METHOD(getattr)) {
		attr = ((const struct getattr_reply *)reply)->attr;
	}
}

static void ask(const struct rpc_method *method, const void *request)
{
	begin();
	rpc_call(f.client, method, &f.pending, request, on_answer);
}

static void begin_create(const char *path, uint32_t type, uint64_t session)
{
	ask(RPC_MASTER_METHOD(create),
	    &(struct create_request){ .origin = { 9, ++f.sequence },
				      .at = at(path),
				      .mode = type | 0755,
				      .session = session });
}

static int create(const char *path, uint32_t type)
{
	begin_create(path, type, 0);
	return await();
}

static int move(const char *from, const char *to)
{
	ask(RPC_MASTER_METHOD(rename),
	    &(struct rename_request){ .origin = { 9, ++f.sequence },
				      .from = at(from),
				      .to = at(to) });
	return await();
}

static int take(const char *path, enum remove_what what)
{
	ask(RPC_MASTER_METHOD(remove),
	    &(struct remove_request){ .origin = { 9, ++f.sequence },
				      .at = at(path),
				      .what = what });
	return await();
}

static int commit(uint64_t sequence, uint64_t ino, uint64_t length)
{
	static const uint32_t worker = 5;

	ask(RPC_MASTER_METHOD(commit),
	    &(struct commit_request){ .origin = { 8, sequence },
				      .ino = ino,
				      .staged = { sequence, 1, { &worker, 1 } },
				      .length = length,
				      .type = WRITE_ASYNC_THROUGH });
	return await();
}

static int take_version(const char *path, uint64_t id)
{
	ask(RPC_MASTER_METHOD(remove),
	    &(struct remove_request){ .origin = { 9, ++f.sequence },
				      .at = at(path),
				      .only = id });
	return await();
}

static void the_removal_of_one_version_spares_a_later_one(void **)
{
	uint64_t first, second;

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/f", S_IFREG), 0);
	assert_int_equal(commit(1, attr.id, 10), 0);
	first = attr.id;
	assert_int_equal(commit(2, attr.ino, 20), 0);
	second = attr.id;
	assert_int_equal(take_version("/m/f", first), ERR_CHANGED);
	assert_int_equal(stat_path("/m/f", false), 0);
	assert_int_equal(take_version("/m/f", second), 0);
	assert_int_equal(stat_path("/m/f", false), -ENOENT);
}

static void a_name_in_the_storage_is_not_created_again(void **)
{
	assert_int_equal(mount_writable(NULL), 0);
	fake_ufs_put(f.bucket, "a/b/x", 1);
	fake_ufs_put(f.bucket, "full/y", 1);
	fake_ufs_put(f.bucket, "fuller/y", 1);
	assert_int_equal(create("/m/a/b/x", S_IFREG), -EEXIST);
	assert_int_equal(create("/m/a/none/x", S_IFREG), -ENOENT);
	assert_int_equal(take("/m/full", REMOVE_DIRECTORY), -ENOTEMPTY);
	assert_int_equal(create("/m/d", S_IFDIR), 0);
	assert_int_equal(move("/m/d", "/m/fuller"), -ENOTEMPTY);
}

static void a_new_directory_needs_no_storage_request(void **)
{
	uint64_t asked;

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/d", S_IFDIR), 0);
	asked = n_stats() + n_lists();
	sim_run(f.loop, 60000);
	assert_int_equal(stat_path("/m/d/f", true), -ENOENT);
	assert_int_equal(create("/m/d/f", S_IFREG), 0);
	assert_int_equal(stat_path("/m/d/f", true), 0);
	assert_int_equal(list_after("/m/d", 0, 0, true), 0);
	assert_int_equal(f.n, 1);
	assert_int_equal(n_stats() + n_lists(), asked);
}

static void a_directory_that_only_the_journal_has_is_listed_and_removed(void **)
{
	fake_ufs_put(f.bucket, "d/x", 1);
	fake_ufs_put(f.bucket, "e/x", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(take("/m/d/x", REMOVE_FILE), 0);
	assert_int_equal(take("/m/e/x", REMOVE_FILE), 0);
	fake_ufs_remove(f.bucket, "d/x"); /* as a worker does */
	fake_ufs_remove(f.bucket, "e/x");
	assert_int_equal(list("/m/d"), 0);
	assert_int_equal(f.n, 0);
	assert_int_equal(take("/m/e", REMOVE_DIRECTORY), 0);
}

static void a_cache_only_removal_leaves_no_negative_entry(void **)
{
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(stat_path("/m/x", true), -ENOENT);
	fake_ufs_put(f.bucket, "x", 1);
	assert_int_equal(stat_path("/m/x", true), 0);
	ask(RPC_MASTER_METHOD(remove),
	    &(struct remove_request){ .origin = { 9, ++f.sequence },
				      .at = at("/m/x"),
				      .cache_only = true });
	assert_int_equal(await(), 0);
	assert_int_equal(create("/m/x", S_IFREG), -EEXIST);
}

static void a_removed_file_is_not_found_again(void **)
{
	fake_ufs_put(f.bucket, "x", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(take("/m/x", REMOVE_FILE), 0);
	sim_run(f.loop, 60000);
	assert_int_equal(stat_path("/m/x", true), -ENOENT);
	assert_int_equal(list_after("/m", 0, 0, true), 0);
	assert_int_equal(f.n, 0);
}

static int plan_write(uint64_t ino)
{
	ask(RPC_MASTER_METHOD(plan_write), &(struct plan_write_request){ ino });
	return await();
}

static void a_file_replaced_in_the_storage_is_not_removed(void **)
{
	uint64_t ino;

	fake_ufs_put(f.bucket, "x", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(stat_path("/m/x", false), 0);
	ino = f.id;
	fake_ufs_put(f.bucket, "x", 2);
	assert_int_equal(stat_path("/m/x", true), 0);
	assert_int_equal(commit(1, ino, 10), ERR_CHANGED);
	assert_int_equal(plan_write(ino), ERR_CHANGED);
	assert_int_equal(take("/m/x", REMOVE_FILE), 0);
	assert_int_equal(commit(2, ino, 10), -ESTALE);
	assert_int_equal(plan_write(ino), -ESTALE);
}

static void a_moved_directory_is_not_shown_in_part(void **)
{
	fake_ufs_put(f.bucket, "a/known", 1);
	fake_ufs_put(f.bucket, "a/unknown", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(stat_path("/m/a/known", false), 0);
	assert_int_equal(move("/m/a", "/m/b"), 0);
	assert_int_equal(stat_path("/m/b/known", false), 0);
	assert_int_equal(stat_path("/m/a/unknown", false), -ENOENT);
	assert_int_equal(list("/m/b"), 0);
	assert_int_equal(f.n, 2);
}

static void a_written_directory_looks_up_only_misses(void **)
{
	char path[16];
	uint64_t asked;

	fake_ufs_put(f.bucket, "x", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(list("/m"), 0);
	asked = n_stats();
	for (int i = 0; i < 20; i++) {
		snprintf(path, sizeof(path), "/m/f%d", i);
		assert_int_equal(create(path, S_IFREG), 0);
		sim_run(f.loop, 1000);
		if (i == 10) {
			fake_ufs_put(f.bucket, "foreign", 1);
			assert_int_equal(stat_path("/m/foreign", false),
					 -ENOENT);
		}
	}
	assert_int_equal(n_stats(), asked);
	assert_int_equal(stat_path("/m/foreign", false), 0);
}

static void an_old_listing_does_not_let_a_foreign_file_be_overwritten(void **)
{
	char path[16];
	uint64_t asked;

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(list("/m"), 0);
	fake_ufs_put(f.bucket, "foreign", 1);
	sim_run(f.loop, 3600000);
	asked = n_stats();
	assert_int_equal(create("/m/a", S_IFREG), 0);
	assert_int_equal(create("/m/foreign", S_IFREG), -EEXIST);
	for (int i = 0; i < 200; i++) {
		snprintf(path, sizeof(path), "/m/f%d", i);
		assert_int_equal(create(path, S_IFREG), 0);
		sim_run(f.loop, 1000);
	}
	assert_true(n_stats() - asked < 20);
}

static void writing_continues_during_a_storage_outage(void **)
{
	uint64_t asked;

	fake_ufs_put(f.bucket, "listed/x", 1);
	fake_ufs_put(f.bucket, "unlisted/x", 1);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(list("/m/listed"), 0);
	assert_int_equal(stat_path("/m/unlisted", false), 0);
	sim_run(f.loop, 60000);
	fake_ufs_fail(f.bucket, 0, 1000, -EIO);
	assert_int_equal(create("/m/listed/f", S_IFREG), 0);
	asked = n_stats();
	assert_int_equal(create("/m/listed/g", S_IFREG), 0);
	assert_int_equal(n_stats(), asked);
	assert_int_equal(stat_path("/m/unlisted/x", false), -EIO);
	assert_int_equal(create("/m/unlisted/y", S_IFREG), 0);
}

static void the_most_specific_write_type_wins(void **)
{
	assert_int_equal(mount_writable("sometimes"), -EINVAL);
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/a", S_IFREG), 0);
	assert_int_equal(plan.type, WRITE_ASYNC_THROUGH);
	assert_int_equal(plan.durable, 1);
	assert_int_equal(mount_writable("CACHE_THROUGH"), 0);
	assert_int_equal(create("/m/d", S_IFDIR), 0);
	assert_int_equal(create("/m/d/b", S_IFREG), 0);
	assert_int_equal(plan.type, WRITE_CACHE_THROUGH);
	ask(RPC_MASTER_METHOD(set_rule),
	    &(struct set_rule_request){ .origin = { 9, ++f.sequence },
					.path = bytes("/m/d"),
					.given = GIVEN_WRITE_TYPE,
					.rules.write_type = WRITE_MUST_CACHE });
	assert_int_equal(await(), 0);
	assert_int_equal(create("/m/d/c", S_IFREG), 0);
	assert_int_equal(plan.type, WRITE_MUST_CACHE);
	assert_int_equal(attr.persistence, NOT_PERSISTED);
}

static void a_late_retry_is_not_applied_again(void **)
{
	struct commit_request late = { .origin = { 8, 1 } };

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/f", S_IFREG), 0);
	late.ino = attr.id;
	assert_int_equal(commit(1, late.ino, 10), 0);
	for (uint64_t i = 3; i < 1200; i++)
		assert_int_equal(commit(i, late.ino, 20), 0);
	assert_int_equal(commit(1, late.ino, 10), -ETIME);
	assert_int_equal(commit(2, late.ino, 30), 0); /* not a retry */
	late.base = attr.id; /* still current, so this commit is new */
	ask(RPC_MASTER_METHOD(commit), &late);
	assert_int_equal(await(), 0);
}

static void a_storage_that_cannot_write_is_not_mounted_writable(void **)
{
	fake_ufs_set_read_only(f.bucket);
	assert_int_equal(mount_writable(NULL), -EROFS);
	assert_non_null(strstr(f.text, "omit --writable"));
}

static void a_retried_commit_returns_no_later_version(void **)
{
	uint64_t ino, first;

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/f", S_IFREG), 0);
	ino = attr.id;
	assert_int_equal(commit(1, ino, 10), 0);
	assert_int_equal(attr.ino, ino);
	assert_false(applied.all);
	first = attr.id;
	assert_int_equal(commit(2, ino, 20), 0);
	assert_int_not_equal(attr.id, first);
	assert_int_equal(attr.persistence, LOST); /* there is no such worker */
	assert_int_equal(commit(1, ino, 10), 0);
	assert_int_equal(attr.id, first);
	assert_int_equal(attr.length, 10);
	assert_true(applied.all);
}

static void on_ignored(struct rpc_pending *, int, const void *)
{
}

static void an_immediate_retry_is_recognized(void **)
{
	const struct create_request req = { .origin = { 7, 1 },
					    .at = at("/m/f"),
					    .mode = S_IFREG };
	struct rpc_pending first = { .fd = -1 };

	assert_int_equal(mount_writable(NULL), 0);
	rpc_call(f.client, RPC_MASTER_METHOD(create), &first, &req, on_ignored);
	ask(RPC_MASTER_METHOD(create), &req);
	assert_int_equal(await(), 0);
	assert_true(applied.all);
}

/* Starts a session that takes a lease on the listing of a directory, and
 * acknowledges no invalidation. */
static void begin_silent_session(uint64_t session, const char *dir)
{
	ask(RPC_MASTER_METHOD(renew),
	    &(struct renew_request){ .session = session });
	assert_int_equal(await(), 0);
	ask(RPC_MASTER_METHOD(list),
	    &(struct list_request){ .path = bytes(dir), .session = session });
	assert_int_equal(await(), 0);
}

/* Until then, it gets no leases. */
static void a_session_counts_once_it_is_journalled(void **)
{
	const struct sessions *all = &f.master.master->term->sessions;

	sim_disk_delay(f.master.disk, 200);
	ask(RPC_MASTER_METHOD(renew), &(struct renew_request){ .session = 7 });
	sim_run(f.loop, 100);
	assert_int_equal(all->by_id.used, 1);
	assert_int_equal(sessions_count(all), 0);
	assert_int_equal(await(), 0);
	assert_int_equal(sessions_count(all), 1);
}

static bool is_answered_at_once(const char *path, uint64_t session)
{
	begin_create(path, S_IFREG, session);
	sim_run(f.loop, 100);
	if (f.calls)
		return f.code == 0;
	sim_run(f.loop, LEASE_MS);
	assert_int_equal(f.calls, 1);
	return false;
}

static void a_change_waits_only_for_affected_clients(void **)
{
	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/a", S_IFDIR), 0);
	assert_int_equal(create("/m/b", S_IFDIR), 0);
	begin_silent_session(1, "/m/a");
	begin_silent_session(2, "/m/b");
	assert_true(is_answered_at_once("/m/a/x", 1));
	assert_true(applied.position && applied.changes.n);
	assert_int_equal(applied.attrs.n, 0); /* it has no lease on /m */
	assert_true(is_answered_at_once("/m/b/x", 2));
	begin_silent_session(3, "/m");
	assert_true(is_answered_at_once("/m/c", 3));
	assert_false(is_answered_at_once("/m/a/y", 3));
	assert_int_equal(applied.attrs.n, 1);
}

static int commit_over(uint64_t client, uint64_t base)
{
	static const uint32_t worker = 5;
	const uint64_t sequence = ++f.sequence;

	ask(RPC_MASTER_METHOD(commit),
	    &(struct commit_request){ .origin = { client, sequence },
				      .ino = attr.ino,
				      .base = base,
				      .staged = { sequence, 1, { &worker, 1 } },
				      .length = 10 });
	return await();
}

/* Returns the duration of a commit by a client that has the latest version. */
static uint64_t winning_ms(uint64_t client)
{
	const uint64_t began_ms = loop_now_ms(f.loop);

	assert_int_equal(commit_over(client, attr.id), 0);
	return loop_now_ms(f.loop) - began_ms;
}

static void a_client_that_keeps_losing_gets_a_turn(void **)
{
	enum { WINNER = 20, LOSER, AT_ONCE_MS = 500 };
	uint64_t old;

	assert_int_equal(mount_writable(NULL), 0);
	assert_int_equal(create("/m/f", S_IFREG), 0);
	old = attr.id;
	assert_int_equal(commit(1, attr.id, 10), 0);
	for (int i = 0; i < 3; i++) {
		assert_true(winning_ms(WINNER) < AT_ONCE_MS);
		assert_int_equal(commit_over(LOSER, old), ERR_CHANGED);
	}
	/* The loser's turn to commit expires if it is not used. */
	assert_in_range(winning_ms(WINNER), AT_ONCE_MS, 3000);
	assert_true(winning_ms(WINNER) < AT_ONCE_MS);
	/* A slow client gets a longer turn. */
	sim_run(f.loop, 2000);
	assert_int_equal(commit_over(LOSER, old), ERR_CHANGED);
	assert_in_range(winning_ms(WINNER), 5000, 11000);
	/* A turn that is used ends with the commit. */
	assert_int_equal(commit_over(LOSER, old), ERR_CHANGED);
	assert_true(winning_ms(LOSER) < AT_ONCE_MS);
	assert_true(winning_ms(WINNER) < AT_ONCE_MS);
}

TEST_MAIN(
	TEST_WITH(a_session_counts_once_it_is_journalled),
	TEST_WITH(a_client_that_keeps_losing_gets_a_turn),
	TEST_WITH(the_removal_of_one_version_spares_a_later_one),
	TEST_WITH(a_name_in_the_storage_is_not_created_again),
	TEST_WITH(a_new_directory_needs_no_storage_request),
	TEST_WITH(a_directory_that_only_the_journal_has_is_listed_and_removed),
	TEST_WITH(a_cache_only_removal_leaves_no_negative_entry),
	TEST_WITH(a_removed_file_is_not_found_again),
	TEST_WITH(a_file_replaced_in_the_storage_is_not_removed),
	TEST_WITH(a_moved_directory_is_not_shown_in_part),
	TEST_WITH(a_written_directory_looks_up_only_misses),
	TEST_WITH(an_old_listing_does_not_let_a_foreign_file_be_overwritten),
	TEST_WITH(writing_continues_during_a_storage_outage),
	TEST_WITH(the_most_specific_write_type_wins),
	TEST_WITH(a_late_retry_is_not_applied_again),
	TEST_WITH(a_storage_that_cannot_write_is_not_mounted_writable),
	TEST_WITH(a_retried_commit_returns_no_later_version),
	TEST_WITH(an_immediate_retry_is_recognized),
	TEST_WITH(a_change_waits_only_for_affected_clients))
