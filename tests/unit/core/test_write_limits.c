/*
 * Tests the limits of a writable namespace: sizes, quotas, pending renames,
 * retry deduplication, a full arena, and speed with a large backlog.
 */

#include "writing_fixture.h"

#include <time.h>

static void limits_have_their_errors(void **)
{
	char path[5000] = "/m/", *end = path + 2;

	mount_at("/n", true, 0);
	move("/m/f", "/n/f", -EXDEV);
	move("/m/f", "/f", -EXDEV);
	move("/n", "/o", -EBUSY);
	memset(path + 3, 'x', 256);
	create(path, S_IFREG, -ENAMETOOLONG);
	move("/m/f", path, -ENAMETOOLONG);
	end += sprintf(end, "/a");
	create(path, S_IFDIR, 0);
	while (end + 256 <= path + 4096) {
		end += sprintf(end, "/%0255d", 0);
		create(path, S_IFDIR, 0);
	}
	APPLY(-ENAMETOOLONG, create, .at = { t.res.id, { end - 255, 255 } },
	      .mode = S_IFDIR, .type = WRITE_THROUGH);
	sprintf(path, "/m/%0255d", 1);
	move("/m/a", path, -ENAMETOOLONG);
	move("/m/a", "/m/abc", 0);
	persist_all();
	for (unsigned i = 0; i < MOVES_MAX; i++)
		move(i % 2 ? "/m/g" : "/m/f", i % 2 ? "/m/f" : "/m/g", 0);
	assert_located_at("/m/f", "f", "g");
	t.client = t.sequence = 1;
	move("/m/f", "/m/g", -EAGAIN);
	t.client = 0;
	end_first(PERSIST_OP_DONE, "1", "1");
	t.client = 1;
	move("/m/f", "/m/g", 0);
}

/* A rename may make the path of a persisted file too long for a move. */
static void a_linked_file_beyond_the_longest_path_is_not_removed(void **)
{
	char path[5000] = "/m/d", *end = path + 4, name[300];

	sprintf(name, "%0250d/", 0);
	for (unsigned i = 0; i < 16; i++) {
		tree_learn(&t, path, true, true, 0, name);
		end += sprintf(end, "/%0250d", 0);
	}
	tree_learn(&t, path, true, true, 0, "f=1");
	sprintf(end, "/f");
	APPLY(0, link, .from = at(path), .to = at("/m/link"));
	sprintf(name, "/m/%0250d", 1);
	move("/m/d", name, 0);
	remove_entry(name, REMOVE_ALL, -ENAMETOOLONG);
	move(name, "/m/d", 0);
	remove_entry("/m/d", REMOVE_ALL, 0);
	persist_all();
}

static void the_renames_of_one_mount_leave_some_for_another(void **)
{
	mount_at("/n", true, 0);
	write_file("/n/f", 1);
	persist_all();
	for (unsigned i = 0; i < MOVES_MAX; i++)
		move(i % 2 ? "/m/g" : "/m/f", i % 2 ? "/m/f" : "/m/g", 0);
	move("/n/f", "/n/g", -EAGAIN); /* as release 0.2.0 applies it */
	tree_finalize(&t, FORMAT_NEWEST);
	move("/n/f", "/n/g", 0);
	move("/m/f", "/m/g", -EAGAIN);
}

static void a_quota_limits_unpersisted_bytes(void **)
{
	APPLY(0, rule, bytes("/m/d"), GIVEN_QUOTA, { .quota = 10 });
	write_file("/m/d/a", 6);
	write_file("/m/d/b", 4);
	commit_as("/m/d/b", 5, WRITE_THROUGH, -EDQUOT);
	commit_as("/m/d/a", 6, WRITE_THROUGH, 0);
	move("/m/d/a", "/m/d/c", 0);
	write_file("/m/g", 1);
	move("/m/g", "/m/d/g", -EDQUOT);
	persist_all();
	commit_as("/m/d/b", 10, WRITE_THROUGH, 0);
}

static void a_whole_window_of_retries_changes_nothing(void **)
{
	uint64_t id = 0;

	t.client = 5;
	for (t.sequence = 1; t.sequence <= 3000; t.sequence++)
		commit_as("/m/f", 1, WRITE_THROUGH, 0);
	tree_reopen(&t, TREE_ARENA);
	for (t.sequence = 3000; t.sequence > 3000 - DEDUP_WINDOW;
	     t.sequence--) {
		commit_as("/m/f", 1, WRITE_THROUGH, 0);
		assert_true(!id || t.res.id < id);
		id = t.res.id;
	}
	assert_int_equal(get("/m/f").id >> 32, 3000);
}

static void the_retries_of_thousands_of_clients_change_nothing(void **)
{
	t.sequence = 1;
	for (unsigned round = 0; round < 2; round++) {
		for (t.client = 1; t.client <= 4000; t.client++)
			commit_as("/m/f", 1, WRITE_THROUGH, 0);
		tree_reopen(&t, TREE_ARENA);
	}
	assert_int_equal(get("/m/f").id >> 32, 4000);
}

static void a_full_arena_refuses_changes_and_still_persists(void **)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { .mode = S_IFREG, .type = WRITE_ASYNC_THROUGH },
	};
	struct backlog_view b;
	char path[32];

	tree_reopen(&t, 16 << 20);
	for (unsigned i = 0; !t.res.code; i++) {
		snprintf(path, sizeof(path), "/m/%u", i);
		r.create.at = at(path);
		namespace_apply(t.ns, &r, &t.res);
	}
	assert_int_equal(t.res.code, -ENOSPC);
	commit_as("/m/f", 1, WRITE_THROUGH, -ENOSPC);
	move("/m/f", "/m/g", -ENOSPC);
	set_xattr("/m/f", "user.a", bytes("1"), XATTR_ALWAYS, -ENOSPC);
	assert_true(backlog_below(t.ns, NAMESPACE_ROOT).entries > 10000);
	while (backlog_next(t.ns, BACKLOG_QUEUED, 0, &b)) {
		APPLY(0, persist, .claimed = { &b.ino, 1 });
		end_first(PERSIST_OP_DONE, "d41d8cd98f00b204e9800998ecf8427e",
			  "");
		settle();
	}
}

static double cpu_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

/* Returns the CPU time per file to write, claim, rename and locate `n`
 * files. */
static double busy_us(unsigned from, unsigned n)
{
	const double began = cpu_us();
	char path[32], to[32];
	uint64_t id;

	for (unsigned i = from; i < from + n; i++) {
		snprintf(path, sizeof(path), "/m/d/%u", i);
		snprintf(to, sizeof(to), "/m/d/%u.old", i);
		write_file(path, 1);
		if (i % 10)
			continue;
		id = t.res.id;
		APPLY(0, persist, .claimed = { &id, 1 });
		move(path, to, 0);
		assert_true(persist_ops_hide_name(t.ns, get("/m/d").id,
						  bytes(path + 5)));
		assert_located_at("/m/f", "f", "");
	}
	return (cpu_us() - began) / n;
}

static void a_large_backlog_slows_nothing_down(void **)
{
	const uint64_t before = t.ns->image->arena.live;
	const double first = busy_us(0, 5000);
	double last, again;

	busy_us(5000, 90000);
	/* A pause of a virtual machine inflates only one measurement. */
	last = busy_us(95000, 1000);
	for (unsigned from = 96000; from < 100000; from += 1000) {
		again = busy_us(from, 1000);
		last = again < last ? again : last;
	}
	assert_true(last < 8 * first);
	assert_int_equal(backlog_below(t.ns, get("/m/d").id).files, 100000);
	persist_all();
	print_message("# %.1f us a file at first, %.1f at last; %u bytes\n",
		      first, last,
		      (unsigned)((t.ns->image->arena.live - before) / 100000));
	assert_true(t.ns->image->arena.live - before < 100000 * 112);
}

TEST_MAIN(TEST_WITH(limits_have_their_errors),
	  TEST_WITH(a_linked_file_beyond_the_longest_path_is_not_removed),
	  TEST_OLD(the_renames_of_one_mount_leave_some_for_another),
	  TEST_WITH(a_quota_limits_unpersisted_bytes),
	  TEST_WITH(a_whole_window_of_retries_changes_nothing),
	  TEST_WITH(the_retries_of_thousands_of_clients_change_nothing),
	  TEST_WITH(a_full_arena_refuses_changes_and_still_persists),
	  TEST_WITH(a_large_backlog_slows_nothing_down))
