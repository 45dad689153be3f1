/*
 * Tests which persist operations result from changes in a writable mount, and
 * how their outcomes update the namespace.
 */

#include "writing_fixture.h"

#include "core/namespace/policy/rules.h"

static void a_temporary_file_over_another_costs_one_put(void **)
{
	const uint64_t old = get("/m/f").id;
	struct persist_op_view s;
	uint64_t id;

	APPLY(0, create, .at = at("/m/tmp"), .mode = S_IFREG | 0600,
	      .writing = true, .type = WRITE_ASYNC_THROUGH);
	assert_int_equal(backlog_of("/m/tmp"), BACKLOG_HELD);
	assert_int_equal(get("/m/tmp").persistence, TO_BE_PERSISTED);
	commit_as("/m/tmp", 5, WRITE_ASYNC_THROUGH, 0);
	id = t.res.id;
	move("/m/tmp", "/m/f", 0);
	assert_int_equal(t.res.ended->id, old);
	assert_memory_equal(t.res.ended->path.ptr, "f", 2);
	assert_true(tree_stale(&t, old));
	assert_string_equal(pending_ops(), "");
	claim_all();
	assert_string_equal(pending_ops(), "put f; ");
	assert_true(persist_ops_next(t.ns, 0, &s));
	assert_int_equal(s.staged.draft, 9);
	assert_int_equal(s.length, 5);
	end_first(PERSIST_OP_DONE, "2", "");
	assert_true(was_invalidated(get("/m").id, id, false));
	assert_int_equal(get("/m/f").id, id);
	assert_int_equal(get("/m/f").staged.draft, 0);
	assert_int_equal(get("/m/f").persistence, PERSISTED);
}

static void a_rename_brings_no_older_version_to_the_new_name(void **)
{
	write_file("/m/tmp", 1);
	claim_all();
	commit_as("/m/tmp", 5, WRITE_ASYNC_THROUGH, 0);
	move("/m/tmp", "/m/f", 0);
	assert_string_equal(pending_ops(),
			    "put tmp; put f tmp; delete tmp f; ");
	end_first(PERSIST_OP_DONE, "2", "");
	assert_int_equal(backlog_of("/m/f"), BACKLOG_CLAIMED);
	end_first(PERSIST_OP_DONE, "3", "");
	assert_int_equal(get("/m/f").persistence, PERSISTED);
	persist_all();
	commit_as("/m/f", 6, WRITE_MUST_CACHE, 0);
	move("/m/f", "/m/g", 0);
	assert_string_equal(pending_ops(), "move f g; ");
}

static void the_first_put_of_a_file_is_not_made_twice_for_a_rename(void **)
{
	write_file("/m/tmp", 1);
	claim_all();
	move("/m/tmp", "/m/f", 0);
	assert_string_equal(pending_ops(), "put tmp; move tmp f; ");
}

static void a_replaced_file_does_not_follow_one_that_is_being_written(void **)
{
	APPLY(0, create, .at = at("/m/tmp"), .mode = S_IFREG | 0600,
	      .writing = true, .type = WRITE_ASYNC_THROUGH);
	move("/m/tmp", "/m/f", 0);
	move("/m/f", "/m/g", 0);
	remove_entry("/m/g", REMOVE_FILE, 0);
	assert_string_equal(pending_ops(), "delete f g; ");
}

static void a_commit_is_a_new_id_of_the_same_ino(void **)
{
	const uint64_t first = get("/m/f").id;
	struct inode_view v;

	commit_as("/m/f", 5, WRITE_THROUGH, 0);
	assert_true(was_invalidated(get("/m").id, first, true));
	assert_int_equal(namespace_get(t.ns, first, &v), -ESTALE);
	assert_int_equal(namespace_get_ino(t.ns, first, &v), 0);
	assert_int_equal(v.id, t.res.id);
	assert_int_equal(v.ino, first);
	assert_int_equal(v.staged.workers.n, 2);
	APPLY(ERR_CHANGED, commit, .ino = first, .base = first);
	APPLY(-EINVAL, commit, .ino = first, .length = 1);
	commit_as("/m/f", FILE_BYTES_MAX + 1, WRITE_THROUGH, -EFBIG);
	commit_as("/m/d", 1, WRITE_THROUGH, -EISDIR);
	APPLY(0, commit, .ino = v.id, .base = v.id);
	assert_int_equal(t.res.ended->staged.workers.at[1], 4);
	remove_entry("/m/f", REMOVE_FILE, 0);
	APPLY(-ESTALE, commit, .ino = first);
}

static void a_file_outlives_the_generations_of_its_slot(void **)
{
	const uint64_t ino = get("/m/f").ino;
	uint64_t ids[6];
	struct inode_view v;

	for (unsigned i = 0; i < 70000; i++)
		commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	claim_all();
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		if (i % 3 == 0)
			inode_at(t.ns, (uint32_t)get("/m/f").id)->generation =
				UINT32_MAX - 1;
		ids[i] = get("/m/f").id;
		commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
		assert_true(tree_stale(&t, ids[i]));
		namespace_check(t.ns);
	}
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		assert_int_equal(namespace_get(t.ns, ids[i], &v), -ESTALE);
		assert_int_equal(namespace_get_ino(t.ns, ids[i], &v), 0);
		assert_int_equal(v.ino, ino);
	}
	persist_all();
	persist_all();
	assert_int_equal(get("/m/f").persistence, PERSISTED);
	remove_entry("/m/f", REMOVE_FILE, 0);
	assert_int_equal(namespace_get_ino(t.ns, ino, &v), -ESTALE);
}

static void an_entry_changed_while_claimed_is_queued_again(void **)
{
	struct backlog_view first, b;

	commit_as("/m/f", 5, WRITE_ASYNC_THROUGH, 0);
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &first));
	claim_all();
	commit_as("/m/f", 6, WRITE_ASYNC_THROUGH, 0);
	end_first(PERSIST_OP_ABANDONED, "", "");
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &b));
	assert_int_equal(b.since, first.since);
	claim_all();
	commit_as("/m/f", 7, WRITE_ASYNC_THROUGH, 0);
	end_first(PERSIST_OP_DONE, "2", "");
	assert_true(backlog_next(t.ns, BACKLOG_QUEUED, 0, &b));
	assert_int_equal(b.since, first.since + 5);
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).bytes, 7);
}

static void other_workers_take_over_a_draft(void **)
{
	const uint64_t old = get("/m/f").id;
	const uint32_t worker = 5;
	struct persist_op_view s;

	APPLY(-ESTALE, restage, old, { &worker, 1 });
	commit_as("/m/f", 5, WRITE_ASYNC_THROUGH, 0);
	claim_all();
	APPLY(-ESTALE, restage, old, { &worker, 1 });
	APPLY(0, restage, get("/m/f").id, { &worker, 1 });
	assert_true(persist_ops_next(t.ns, 0, &s));
	assert_int_equal(s.staged.workers.n, 1);
	assert_int_equal(s.staged.workers.at[0], 5);
	APPLY(0, restage, get("/m/f").id);
	assert_int_equal(get("/m/f").staged.workers.n, 0);
	assert_int_equal(get("/m/f").staged.draft, 9);
}

static void must_cache_is_held_until_it_is_requested(void **)
{
	uint64_t ino;

	APPLY(0, create, .at = at("/m/a/b/g"), .mode = S_IFREG | 0644,
	      .parents = true, .type = WRITE_MUST_CACHE);
	ino = t.res.id;
	commit_as("/m/a/b/g", 5, WRITE_MUST_CACHE, 0);
	assert_int_equal(get("/m/a").persistence, NOT_PERSISTED);
	assert_true(persist_ops_hide_dir(t.ns, get("/m/a").id));
	assert_false(persist_ops_dir_waits(t.ns, get("/m/a").id));
	APPLY(0, persist, .claimed = { &ino, 1 });
	assert_string_equal(pending_ops(), "");
	APPLY(0, persist, .wanted = { &ino, 1 }, .claimed = { &ino, 1 });
	assert_string_equal(pending_ops(), "put a; put a/b; put a/b/g; ");
	persist_all();
	assert_int_equal(get("/m/a").persistence, PERSISTED);
	assert_false(persist_ops_hide_dir(t.ns, get("/m/a").id));
}

static void a_file_that_the_storage_refuses_keeps_its_bytes(void **)
{
	write_file("/m/\xff", 5);
	claim_all();
	end_first(PERSIST_OP_NOT_STORABLE, "", "");
	assert_int_equal(get("/m/\xff").persistence, NOT_PERSISTED);
	assert_int_equal(get("/m/\xff").staged.draft, 9);
	move("/m/\xff", "/m/g", 0);
	claim_all();
	assert_string_equal(pending_ops(), "put g; ");
}

static void a_renamed_directory_waits_for_its_move(void **)
{
	const schema_bytes b[] = { bytes("x"), bytes("1"), bytes("2") };
	uint64_t id;

	tree_learn(&t, "/m/d", false, false, 0, "x=1");
	id = get("/m/d/x").id;
	move("/m/d", "/m/e", 0);
	move("/m/e/x", "/m/y", 0);
	assert_true(persist_ops_dir_waits(t.ns, get("/m/e").id));
	assert_true(persist_ops_hide_name(t.ns, get("/m").id, bytes("d")));
	assert_false(persist_ops_hide_name(t.ns, get("/m").id, bytes("f")));
	tree_learn(&t, "/m/e", true, true, -EAGAIN, NULL);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	assert_string_equal(tree_names(&t, "/m"), "e/ f y ");
	assert_located_at("/m/y", "d/x", "e/x");
	APPLY(0, moved, 1, { b, 1 }, { b + 1, 1 }, { b + 2, 1 });
	end_first(PERSIST_OP_DONE, "", "");
	assert_located_at("/m/y", "e/x", "y");
	end_first(PERSIST_OP_DONE, "3", "2");
	assert_located_at("/m/y", "y", "");
	assert_true(persist_ops_dir_waits(t.ns, get("/m/e").id));
	settle();
	assert_false(persist_ops_hide_dir(t.ns, get("/m/e").id));
	tree_learn(&t, "/m", false, false, 0, "y=3");
	assert_int_equal(get("/m/y").id, id);
}

static void a_copied_file_keeps_its_id_and_time(void **)
{
	const schema_bytes b[] = { bytes("x"), bytes("1"), bytes("2") };
	struct found f = { b[0], S_IFREG | 0644, .mtime_ns = 5,
			   .version = b[1] };
	const uint64_t dir = get("/m/d").id;
	uint64_t id;

	APPLY(0, learn, dir, { &f, 1 });
	id = get("/m/d/x").id;
	move("/m/d", "/m/e", 0);
	APPLY(0, moved, 1, { b, 1 }, { b + 1, 1 }, { b + 2, 1 });
	persist_all();
	f.version = b[2];
	f.mtime_ns = 6;
	assert_false(namespace_is_news(t.ns, dir, &f));
	APPLY(0, learn, dir, { &f, 1 });
	assert_int_equal(get("/m/e/x").id, id);
	assert_int_equal(get("/m/e/x").mtime_ns, 5);
}

static void an_owner_that_the_storage_shows_is_learned(void **)
{
	const struct persist_op_end end = { 1, PERSIST_OP_DONE,
					    .has_attrs = true };
	const struct found f = { bytes("d"), S_IFDIR | 0711, .uid = 4 };

	APPLY(0, set_attr, at("/m/d"), GIVEN_MODE, 0700);
	APPLY(0, learn, get("/m").id, { &f, 1 });
	assert_int_equal(get("/m/d").mode, S_IFDIR | 0700);
	claim_all();
	assert_string_equal(pending_ops(), "attrs d; ");
	APPLY(0, persist, .ends = { &end, 1 });
	settle();
	APPLY(0, learn, get("/m").id, { &f, 1 });
	assert_int_equal(get("/m/d").mode, S_IFDIR | 0711);
	assert_int_equal(get("/m/d").uid, 4);
}

static void an_uncertain_version_gets_a_new_id(void **)
{
	const uint64_t id = get("/m/f").id;

	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ALWAYS, 0);
	move("/m/f", "/m/g", 0);
	end_first(PERSIST_OP_DONE, "3", "foreign");
	settle();
	assert_true(version_is(get("/m/g").version, bytes("1")));
	tree_learn(&t, "/m", false, false, 0, "g=3");
	assert_true(tree_stale(&t, id));
	assert_int_equal(get("/m/g").ino, id);
	assert_non_null(xattr_of("/m/g", "user.a").ptr);
}

static void journal_only_entries_survive_listings(void **)
{
	struct inode_view v;

	write_file("/m/g", 1);
	create("/m/link", S_IFLNK, 0);
	create("/m/pipe", S_IFIFO | 0600, 0);
	create("/m/empty", S_IFDIR | 0700, 0);
	tree_learn(&t, "/m/d", true, true, 0, "x", "y");
	create("/m/d/link", S_IFLNK, 0);
	persist_all();
	v = get("/m/g");
	tree_learn(&t, "/m", true, true, 0, "g=p");
	assert_string_equal(tree_names(&t, "/m"), "d/ empty/ g link pipe ");
	assert_string_equal(tree_names(&t, "/m/d"), "link ");
	assert_int_equal(get("/m/g").id, v.id);
	assert_int_equal(get("/m/g").mode, S_IFREG | 0600);
	assert_int_equal(get("/m/g").mtime_ns, v.mtime_ns);
	tree_learn(&t, "/m", false, false, 0, "g=foreign");
	assert_int_equal(get("/m/g").mode, S_IFREG | 0644);
	assert_int_equal(namespace_get_ino(t.ns, v.ino, &v), -ESTALE);
	tree_forget(&t, "/m", "g", 0);
	assert_int_equal(tree_id(&t, "/m/g"), 0);
}

static void a_directory_stays_when_its_last_key_goes(void **)
{
	remove_entry("/m/d", REMOVE_DIRECTORY, -EAGAIN);
	tree_learn(&t, "/m/d", true, true, 0, "x");
	remove_entry("/m/d", REMOVE_DIRECTORY, -ENOTEMPTY);
	remove_entry("/m/d/x", REMOVE_FILE, 0);
	persist_all();
	tree_forget(&t, "/m", "d", 0);
	remove_entry("/m/d", REMOVE_DIRECTORY, 0);
	assert_string_equal(pending_ops(), "delete d; ");
}

static void a_cache_only_removal_is_rediscovered(void **)
{
	move("/m/f", "/m/g", 0);
	APPLY(0, remove, at("/m/g"), REMOVE_FILE, true);
	assert_string_equal(pending_ops(), "move f g; ");
	assert_int_equal(get("/m").complete_ms, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "d/");
	tree_learn(&t, "/m", true, false, 0, "f=1", "d/");
	persist_all();
	tree_learn(&t, "/m", false, true, 0, NULL);
	assert_int_equal(get("/m").complete_ms, 0);
	tree_learn(&t, "/m", true, true, 0, "g=p", "d/");
	assert_string_equal(tree_names(&t, "/m"), "d/ g ");
	assert_true(get("/m").complete_ms);
}

static void an_abandoned_delete_shows_the_file_again(void **)
{
	remove_entry("/m/f", REMOVE_FILE, 0);
	end_first(PERSIST_OP_ABANDONED, "", "");
	settle();
	assert_int_equal(get("/m").complete_ms, 0);
}

static void unpersisted_changes_block_an_unmount(void **)
{
	char path[32];

	mount_at("/m/inner", true, 0);
	for (unsigned i = 0; i < 3 * RECLAIM_AT_ONCE; i++) {
		snprintf(path, sizeof(path), "/m/inner/%u", i);
		write_file(path, 1);
		if (i == RECLAIM_AT_ONCE)
			claim_all();
	}
	mount_at("/m/inner", false, -EINPROGRESS);
	tree_unmount(&t, "/m/inner", -EINPROGRESS);
	mount_at("/m", false, 0);
	create("/m/g", S_IFREG, -EROFS);
	commit_as("/m/f", 1, WRITE_THROUGH, -EROFS);
	assert_int_equal(get("/m/f").flags, 0);
	create("/m/inner/g", S_IFREG, 0);
	APPLY(0, unmount, { "/m/inner", 8 }, true);
	assert_string_equal(pending_ops(), "");
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	namespace_check(t.ns);
	APPLY(0, reclaim, UINT32_MAX);
	claim_all();
	assert_string_equal(pending_ops(), "");
	mount_at("/m", true, 0);
	remove_entry("/m/d", REMOVE_ALL, 0);
	assert_string_equal(pending_ops(), "delete-tree d; ");
	tree_unmount(&t, "/m", -EINPROGRESS);
	persist_all();
	tree_unmount(&t, "/m", 0);
}

static void an_exchange_swaps_policies_too(void **)
{
	struct rules rules;

	APPLY(0, rule, bytes("/m/d"), GIVEN_WRITE_TYPE,
	      { .write_type = WRITE_MUST_CACHE });
	APPLY(0, rule, bytes("/m/f"), GIVEN_PIN, { .pinned = true });
	APPLY(-EINVAL, rule, bytes("/m"), GIVEN_WRITE_TYPE,
	      { .write_type = 9 });
	APPLY(0, rename, at("/m/d"), at("/m/f"), .exchange = true);
	assert_located_at("/m/d", "f", "d");
	write_file("/m/f/x", 1);
	assert_int_equal(namespace_rules(t.ns, t.res.id, &rules), 0);
	assert_int_equal(rules.write_type, WRITE_MUST_CACHE);
	assert_false(rules.pinned);
	assert_int_equal(namespace_rules(t.ns, get("/m/d").id, &rules), 0);
	assert_int_equal(rules.write_type, WRITE_INHERITED);
	assert_true(rules.pinned);
}

static void data_outside_mounts_is_held_and_survives_a_ttl(void **)
{
	uint64_t ino;

	create("/x", S_IFDIR | 0755, 0);
	create("/x/empty", S_IFREG, 0);
	write_file("/x/full", 3);
	ino = get("/x/full").ino;
	APPLY(0, persist, .wanted = { &ino, 1 });
	assert_int_equal(backlog_of("/x/full"), BACKLOG_HELD);
	assert_int_equal(get("/x/full").persistence, NOT_PERSISTED);
	APPLY(0, rule, bytes("/x"), GIVEN_TTL,
	      { .ttl_end_ms = 5, .ttl_delete = true });
	APPLY(0, expire, bytes("/x"), 5);
	assert_string_equal(tree_names(&t, "/x"), "full ");
}

static void times_and_groups_are_those_of_a_file_system(void **)
{
	uint64_t was;

	t.now_ms = 5000;
	APPLY(0, set_attr, at("/m/d"), GIVEN_MODE | GIVEN_GID | GIVEN_TIME,
	      02775, 0, 50, UINT64_C(9000000000));
	assert_int_equal(get("/m/d").ctime_ns, UINT64_C(5000000000));
	create("/m/d/e", S_IFDIR | 0777, 0);
	assert_int_equal(get("/m/d/e").mode, S_IFDIR | 02755);
	was = get("/m/d").mtime_ns;
	assert_int_equal(was, UINT64_C(5000000000));
	create("/m/d/g", S_IFREG | 0666, 0);
	assert_int_equal(get("/m/d/g").mode, S_IFREG | 0644);
	assert_int_equal(get("/m/d/g").gid, 50);
	assert_int_equal(get("/m/d").mtime_ns, was + 1);
	t.now_ms = 6000;
	move("/m/d/g", "/m/g", 0);
	assert_int_equal(get("/m/g").mtime_ns, was);
	assert_int_equal(get("/m/g").ctime_ns, UINT64_C(6000000000));
}

static void on_found(void *, const char *, uint64_t)
{
}

static void fsck_finds_wrong_counts(void **)
{
	uint32_t *counts[4];

	write_file("/m/d/g", 1);
	move("/m/f", "/m/h", 0);
	counts[0] = &own_dir_of(t.ns, (uint32_t)get("/m/d").id)->files;
	counts[1] = &dirty_of(t.ns, (uint32_t)get("/m/d/g").id)->slot;
	counts[2] = &node_of(t.ns, persist_op_find(t.ns, 1)->node)->covers;
	counts[3] = &writing_of(t.ns)->n_moves;
	for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
		--*counts[i];
		assert_true(namespace_fsck(t.ns, on_found, NULL) > 0);
		++*counts[i];
	}
}

TEST_MAIN(TEST_WITH(a_temporary_file_over_another_costs_one_put),
	  TEST_WITH(a_rename_brings_no_older_version_to_the_new_name),
	  TEST_WITH(the_first_put_of_a_file_is_not_made_twice_for_a_rename),
	  TEST_WITH(a_replaced_file_does_not_follow_one_that_is_being_written),
	  TEST_WITH(a_commit_is_a_new_id_of_the_same_ino),
	  TEST_WITH(a_file_outlives_the_generations_of_its_slot),
	  TEST_WITH(an_entry_changed_while_claimed_is_queued_again),
	  TEST_WITH(other_workers_take_over_a_draft),
	  TEST_WITH(must_cache_is_held_until_it_is_requested),
	  TEST_WITH(a_file_that_the_storage_refuses_keeps_its_bytes),
	  TEST_WITH(a_renamed_directory_waits_for_its_move),
	  TEST_WITH(a_copied_file_keeps_its_id_and_time),
	  TEST_WITH(an_owner_that_the_storage_shows_is_learned),
	  TEST_WITH(an_uncertain_version_gets_a_new_id),
	  TEST_WITH(journal_only_entries_survive_listings),
	  TEST_WITH(a_directory_stays_when_its_last_key_goes),
	  TEST_WITH(a_cache_only_removal_is_rediscovered),
	  TEST_WITH(an_abandoned_delete_shows_the_file_again),
	  TEST_WITH(unpersisted_changes_block_an_unmount),
	  TEST_WITH(an_exchange_swaps_policies_too),
	  TEST_WITH(data_outside_mounts_is_held_and_survives_a_ttl),
	  TEST_WITH(times_and_groups_are_those_of_a_file_system),
	  TEST_WITH(fsck_finds_wrong_counts))
