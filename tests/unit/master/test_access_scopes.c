/* Tests that a client with a scope sees and changes nothing outside it.  Every
 * name outside the scope /m/a contains "secret". */

#include "access_fixture.h"

#include <string.h>

#include "master/access/guard.h"
#include "master/jobs/kind.h"
#include "master/state/state.h"
#include "wire/call_access.h"
#include "wire/format.h"
#include "wire/path_list.h"

#define NO_ID UINT64_C(999999)

static struct actor *team;

static void add_teams(void)
{
	fake_ufs_put(f.bucket, "a/own", 10);
	fake_ufs_put(f.bucket, "a/sub/deep", 10);
	fake_ufs_put(f.bucket, "a-secret", 10);
	fake_ufs_put(f.bucket, "secret/file-secret", 10);
	team = scoped("/m/a", NULL);
}

static void assert_rule(unsigned number, unsigned roles)
{
	if (guard_has_rule(number) != ((roles & (BY_READER | BY_WRITER)) != 0))
		fail_msg("the row and the rule of %s disagree",
			 master_call_name(number));
}

static void every_open_call_has_a_rule(void **)
{
#define CHECK_ROW(number, name, req, rep) \
	assert_rule(number, CALL_ACCESS_##name);
	LEADER_CALLS(CHECK_ROW)
#undef CHECK_ROW
	add_teams();
	assert_int_equal(CALL(team, report, 0), -EACCES);
	assert_int_equal(CALL(team, mounts, .keys = true), -EACCES);
}

static void ancestors_hold_only_the_way(void **)
{
	struct actor *two = scoped("/m/a/sub", "/m/z");

	add_teams();
	make("/top-secret", S_IFDIR | 0755, 0);
	assert_string_equal(list_as(team, "/"), "m");
	assert_string_equal(list_as(team, "/m"), "a");
	assert_int_equal(n_lists() > 2, false); /* only to find /m/a */
	assert_string_equal(list_as(team, "/m/a"), "own sub");
	assert_string_equal(list_as(two, "/m/a"), "sub");

	fake_ufs_put(f.bucket, "z", 1);
	assert_string_equal(list_as(admin, "/m"), "a a-secret secret z");
	assert_ok(CALL(two, list, .id = id_of("/m"), .limit = 1));
	assert_true(last.reply.list.more && last.reply.list.entries.n == 1);
	assert_ok(CALL(two, list, .id = id_of("/m"), .after = id_of("/m/a")));
	assert_true(!last.reply.list.more && last.reply.list.entries.n == 1);
	assert_int_equal(last.reply.list.entries.at[0].attr.id, id_of("/m/z"));

	assert_ok(CALL(team, lookup, id_of("/m"), bytes("a"), .next = 10));
	assert_int_equal(last.reply.lookup.next.n, 0);
	assert_ok(CALL(team, lookup, id_of("/m/a"), bytes("own"), .next = 10));
	assert_int_equal(last.reply.lookup.next.n, 1);
}

static void an_ancestor_never_changes(void **)
{
	static struct answer before;

	add_teams();
	assert_ok(stat_as(team, "/m"));
	before = last;
	write_file(make("/m/new-secret", S_IFREG | 0644, 0));
	assert_ok(chmod_as(admin, "/m", 0700));
	assert_ok(CALL(admin, set_xattr, ORIGIN_NEXT, .at = at("/m"),
		       .xattr = { bytes("user.secret"), bytes("1") }));
	assert_ok(stat_as(team, "/m"));
	assert_int_equal(last.len, before.len);
	assert_memory_equal(last.bytes, before.bytes, last.len);
	assert_ok(CALL(team, xattrs, id_of("/m")));
	assert_int_equal(last.reply.xattrs.xattrs.n, 0);
	assert_int_equal(chmod_as(team, "/m", 0777), -EACCES);
	assert_int_equal(CALL(team, free, bytes("/m")), -EACCES);
	assert_int_equal(CALL(team, persist, at("/m")), -EACCES);
	assert_int_equal(CALL(team, unstored, id_of("/m")), -EACCES);
	assert_int_equal(CALL(team, check, bytes("/m")), -EACCES);
	assert_ok(CALL(team, space, id_of("/m")));
	assert_int_equal(last.reply.space.inodes, 0);
}

static void only_the_owner_adds_to_a_list(void **)
{
	const schema_bytes packed = { "\0\x09/m/secret", 11 };
	struct actor *other = scoped("/m/z", NULL);
	uint64_t job;

	add_teams();
	assert_ok(CALL(admin, submit_list, ORIGIN_NEXT, str("load"),
		       bytes("list"), .list = { 1, 1 }));
	assert_int_equal(
		CALL(team, add_job_paths, last.reply.submit_list.id, 0, packed),
		-ENOENT);
	assert_ok(CALL(team, submit_list, ORIGIN_NEXT, str("load"),
		       bytes("list"), .list = { 1, 1 }));
	job = last.reply.submit_list.id;
	assert_int_equal(CALL(other, add_job_paths, job, 0, packed), -ENOENT);
	assert_ok(CALL(team, add_job_paths, job, 0, packed));
	sim_run(f.loop, 1000);
	assert_ok(CALL(team, jobs, job));
	assert_int_equal(last.reply.jobs.jobs.at[0].files, 0);
	assert_int_equal(last.reply.jobs.jobs.at[0].failed, 1);
}

/* Watches how many paths the only job skips in one loop iteration. */
static struct {
	struct task task;
	struct jobs *jobs;
	uint64_t skipped, most;
	unsigned turns_left;
} watch;

static void on_watch(struct task *t)
{
	const struct running_job *running =
		list_entry(watch.jobs->running.next, struct running_job, link);

	if (running->left_out - watch.skipped > watch.most)
		watch.most = running->left_out - watch.skipped;
	watch.skipped = running->left_out;
	if (--watch.turns_left)
		loop_post(watch.jobs->o.loop, t, on_watch);
}

static void hidden_paths_keep_iterations_short(void **)
{
	enum { GROUPS = 20, GROUP = 500 };
	static uint8_t packed[PATH_LIST_PART_BYTES];
	struct path_list_cursor c = { 0 };
	struct running_job *running;

	for (unsigned i = 0; i < GROUPS * GROUP; i++)
		assert_true(path_list_put(
			&c, packed,
			bytes(i % GROUP ? "/m/secret" : "/m/a/own")));
	add_teams();
	assert_string_equal(list_as(team, "/m/a"), "own sub");
	assert_ok(CALL(team, submit_list, ORIGIN_NEXT, str("load"),
		       bytes("list"), .list = { 2, GROUPS * GROUP + 1 }));
	watch.jobs = &f.master.master->term->jobs;
	running =
		list_entry(watch.jobs->running.next, struct running_job, link);
	running->all_begun = true; /* holds it until the watch starts */
	job_work_begin(running);
	assert_ok(CALL(team, add_job_paths, running->id, 0, { packed, c.at }));
	running->all_begun = false;
	job_work_end(running);
	watch.turns_left = 100;
	loop_post(watch.jobs->o.loop, &watch.task, on_watch);
	sim_run(f.loop, 1);
	assert_int_equal(watch.skipped, GROUPS * (GROUP - 1));
	assert_in_range(watch.most, 1, 2048);
}

/* Makes call number `i` about `p`.  Returns false if there is no such call. */
static bool try_at(unsigned i, struct path_at p)
{
	const struct path_at own = at("/m/a/own"), fresh = at("/m/a/new");
	const struct range_lock lock = { p.dir, 0, 1, LOCK_SHARED };
	const struct ticket ticket = { p.dir, TICKET_READ };

	switch (i) {
#define TRY(number, ...)                 \
	case number:                     \
		CALL(team, __VA_ARGS__); \
		return true
		TRY(0, create, ORIGIN_NEXT, p, S_IFDIR, .parents = true);
		TRY(1, remove, ORIGIN_NEXT, p, REMOVE_ALL);
		TRY(2, rename, ORIGIN_NEXT, p, fresh);
		TRY(3, rename, ORIGIN_NEXT, own, p, .into = true);
		TRY(4, rename_if, ORIGIN_NEXT, own, p, .exchange = true);
		TRY(5, link, ORIGIN_NEXT, p, fresh);
		TRY(6, link, ORIGIN_NEXT, own, p);
		TRY(7, set_attr, ORIGIN_NEXT, p, GIVEN_MODE);
		TRY(8, set_xattr, ORIGIN_NEXT, 0, p,
		    { bytes("user.a"), bytes("b") });
		TRY(9, persist, p, true);
		TRY(10, list, p.path.len ? 0 : p.dir, p.path, .refresh = true);
	}
	if (p.path.len)
		switch (i) {
			TRY(11, stat, p.path, .refresh = true);
			TRY(12, free, p.path);
			TRY(13, check, p.path);
			TRY(14, submit_job, ORIGIN_NEXT, str("load"), p.path);
			TRY(15, set_rule, ORIGIN_NEXT, p.path,
			    GIVEN_WRITE_TYPE);
		default:
			return false;
		}
	switch (i) {
		TRY(11, lookup, p.dir, bytes("file-secret"));
		TRY(12, getattr, p.dir);
		TRY(13, xattrs, p.dir);
		TRY(14, file, p.dir, 5);
		TRY(15, paths, { &p.dir, 1 });
		TRY(16, plan_write, p.dir);
		TRY(17, commit, ORIGIN_NEXT, .ino = p.dir);
		TRY(18, unstored, p.dir);
		TRY(19, space, p.dir);
		TRY(20, test_lock, 0, lock);
		TRY(21, set_locks, 0, 1, p.dir, { &lock, 1 });
#undef TRY
	}
	assert_int_equal(ticket_as(team, ticket.right, ticket.id), -ESTALE);
	assert_int_equal(ticket_as(team, TICKET_WRITE, ticket.id), -ESTALE);
	return false;
}

static void assert_alike(struct path_at hidden, struct path_at missing)
{
	static struct answer first;

	for (unsigned i = 0; try_at(i, hidden); i++) {
		first = last;
		try_at(i, missing);
		if (first.code != last.code || first.len != last.len ||
		    memcmp(first.bytes, last.bytes, last.len) != 0)
			fail_msg("call %u: %d for a hidden entry, but %d", i,
				 first.code, last.code);
	}
}

static void hidden_entries_look_missing(void **)
{
	static const char *const hidden[] = { "/m/secret", "/m/a-secret",
					      "/m/secret/file-secret" };
	const struct path_at no_id = { NO_ID };
	struct namespace_totals before, after;
	uint64_t requests;

	add_teams();
	list_as(admin, "/m/a");
	for (size_t i = 0; i < ARRAY_SIZE(hidden); i++)
		assert_ok(stat_as(admin, hidden[i]));
	requests = n_stats() + n_lists();
	namespace_totals(master_namespace(f.master.master), &before);
	for (size_t i = 0; i < ARRAY_SIZE(hidden); i++) {
		assert_alike(at(hidden[i]), at("/m/none"));
		assert_alike((struct path_at){ id_of(hidden[i]) }, no_id);
	}
	assert_alike(at("/m/a-secret/x"), at("/m/none/x"));
	assert_int_equal(stat_as(team, "/m/secret"), -ENOENT);
	assert_int_equal(stat_as(team, "/m/a/../secret"), -EINVAL);
	assert_int_equal(CALL(team, lookup, id_of("/m"), bytes("secret")),
			 -ENOENT);
	namespace_totals(master_namespace(f.master.master), &after);
	assert_int_equal(after.applied, before.applied);
	assert_int_equal(n_stats() + n_lists(), requests);
}

static void a_file_is_no_way_to_a_scope(void **)
{
	struct actor *below = scoped("/m/a-secret/x", NULL);

	add_teams();
	assert_int_equal(stat_as(below, "/m/a-secret"), -ENOENT);
	assert_int_equal(stat_as(below, "/m/a-secret/x"), -ENOENT);
	assert_string_equal(list_as(below, "/m"), "");
	assert_int_equal(CALL(below, getattr, id_of("/m/a-secret")), -ESTALE);
}

static void changes_work_below_the_root_only(void **)
{
	struct actor *fresh = scoped("/m/new", NULL);

	add_teams();
	assert_ok(create_as(team, "/m/a/dir", S_IFDIR | 0755));
	assert_ok(rename_as(team, "/m/a/own", "/m/a/dir/own"));
	assert_ok(chmod_as(team, "/m/a", 0750));
	assert_ok(remove_as(team, "/m/a/dir", REMOVE_ALL));
	assert_int_equal(remove_as(team, "/m/a", REMOVE_ALL), -EACCES);
	assert_int_equal(rename_as(team, "/m/a", "/m/a/sub/a"), -EACCES);
	assert_int_equal(CALL(team, rename, ORIGIN_NEXT, at("/m/a/sub"),
			      at("/m"), .into = true),
			 -EACCES);
	assert_int_equal(CALL(team, rename, ORIGIN_NEXT, at("/m/a/sub"),
			      at("/m/a"), .exchange = true),
			 -EACCES);
	assert_int_equal(create_as(fresh, "/m/new", S_IFREG | 0644), -EACCES);
	assert_ok(CALL(fresh, create, ORIGIN_NEXT, at("/m/new/x"),
		       S_IFDIR | 0755, .parents = true));

	team->principal.read_only = true;
	assert_int_equal(create_as(team, "/m/a/x", S_IFREG), -EACCES);
	assert_int_equal(CALL(team, free, bytes("/m/a")), -EROFS);
	assert_int_equal(CALL(team, persist, at("/m/a"), true), -EROFS);
	assert_ok(CALL(team, plan_write, id_of("/m/a/sub/deep")));
	assert_int_equal(last.reply.plan_write.plan.ticket, 0);
	assert_false(last.reply.plan_write.attr.flags & ATTR_WRITABLE);
}

static void symbolic_links_are_not_followed(void **)
{
	add_teams();
	assert_ok(CALL(team, create, ORIGIN_NEXT, at("/m/a/l"), S_IFLNK,
		       .target = bytes("../secret")));
	assert_int_equal(stat_as(team, "/m/a/l/file-secret"), -ENOTDIR);
	assert_int_equal(create_as(team, "/m/a/l/x", S_IFREG), -ENOTDIR);
	assert_int_equal(CALL(team, list, .path = bytes("/m/a/l")), -ENOTDIR);
}

static void a_hard_link_shows_only_its_own_name(void **)
{
	uint64_t id;

	add_teams();
	id = make("/m/secret/shared-secret", S_IFREG | 0644, 0);
	assert_ok(CALL(admin, link, ORIGIN_NEXT, at("/m/secret/shared-secret"),
		       at("/m/a/shared")));
	assert_ok(CALL(team, getattr, id));
	assert_int_equal(last.reply.getattr.parent, id_of("/m/a"));
	assert_ok(CALL(team, paths, { &id, 1 }));
	assert_true(last_has("/m/a/shared") && !last_has("secret"));
	assert_ok(CALL(team, file, id, 5));
	assert_true(last_has("a/shared") && !last_has("secret"));
	assert_ok(ticket_as(team, TICKET_READ, id));
	assert_int_equal(CALL(team, remove, ORIGIN_NEXT, { id }), -ESTALE);
	assert_int_equal(CALL(team, rename, ORIGIN_NEXT, { id }, at("/m/a/x")),
			 -ESTALE);
}

/* The file's id passes to its other name when the first one is removed. */
static void a_queued_removal_does_not_follow_the_id(void **)
{
	static struct answer first;
	uint64_t id;

	add_teams();
	id = make("/m/a/shared", S_IFREG | 0644, 0);
	assert_ok(CALL(admin, link, ORIGIN_NEXT, at("/m/a/shared"),
		       at("/m/secret/link")));
	assert_ok(stat_as(team, "/m/a"));
	START(team, &first, remove, ORIGIN_NEXT, at("/m/a/shared"));
	assert_int_equal(CALL(team, remove, ORIGIN_NEXT, { id }), -ESTALE);
	assert_ok(call_wait(&first));
	assert_int_equal(id_of("/m/secret/link"), id);
}

static void origins_are_private(void **)
{
	struct actor *other = scoped("/m/secret", NULL);
	const struct origin origin = { 5, 1 };

	add_teams();
	assert_ok(
		CALL(other, create, origin, at("/m/secret/x"), S_IFREG | 0644));
	assert_ok(CALL(team, create, origin, at("/m/a/x"), S_IFREG | 0644));
	assert_int_equal(last.reply.create.attr.id, id_of("/m/a/x"));
	assert_ok(CALL(admin, create, origin, at("/m/y"), S_IFREG | 0644));
	assert_true(id_of("/m/y") != 0);

	/* A retry succeeds although its source is gone, also after a restart,
	 * but it describes nothing that has left the scope. */
	assert_ok(CALL(team, rename, { 5, 2 }, at("/m/a/x"), at("/m/a/y")));
	assert_ok(rename_as(admin, "/m/a/y", "/m/secret/y"));
	restart_master();
	assert_ok(CALL(team, rename, { 5, 2 }, at("/m/a/x"), at("/m/a/y")));
	assert_ok(CALL(team, create, origin, at("/m/a/x"), S_IFREG | 0644));
	assert_int_equal(last.reply.create.attr.mode, 0);
	assert_int_equal(last.reply.create.attr.ticket, 0);
	assert_int_equal(last.reply.create.plan.ticket, 0);
}

static void only_own_mounts_are_listed(void **)
{
	struct fake_ufs *other = fake_ufs_new("fake://secret", 2);
	struct actor *inner = scoped("/m/secret/in", NULL);

	add_teams();
	assert_ok(mount_with("/m/secret/in", "fake://secret", NULL, 0));
	assert_ok(CALL(team, mounts, 0));
	assert_int_equal(last.reply.mounts.mounts.n, 1);
	assert_true(last_has(WRITABLE_OPTION));
	assert_false(last_has("secret") || last_has("interval"));
	assert_ok(CALL(inner, mounts, 0));
	assert_true(last_has("fake://secret") && !last_has(URI));
	assert_ok(unmount("/m/secret/in"));
	sim_run(f.loop, 100);
	fake_ufs_free(other);
}

static void replies_carry_tickets_but_no_draft(void **)
{
	static const uint32_t worker = 5;
	uint64_t ino, id;

	add_teams();
	assert_ok(create_as(team, "/m/a/new", S_IFREG | 0644));
	ino = last.reply.create.attr.id;
	assert_int_equal(last.reply.create.plan.ticket,
			 ticket_for(team, TICKET_WRITE, ino));
	id = write_file(ino);
	assert_int_equal(last.reply.commit.attr.ticket, 0);
	assert_ok(CALL(team, plan_write, ino));
	assert_int_equal(last.reply.plan_write.plan.staged.draft,
			 DRAFT_OF_BASE);
	assert_int_equal(last.reply.plan_write.attr.ticket,
			 ticket_for(team, TICKET_READ, id));
	assert_ok(CALL(team, file, id));
	assert_int_equal(last.reply.file.file.staged.draft, 0);
	assert_string_equal(list_as(team, "/m/a"), "new own sub");
	assert_int_equal(last.reply.list.entries.at[0].attr.ticket,
			 ticket_for(team, TICKET_READ, id));
	assert_int_equal(last.reply.list.entries.at[2].attr.ticket, 0);

	assert_int_equal(CALL(team, commit, ORIGIN_NEXT, .ino = ino,
			      .staged = { DRAFT_OF_BASE, 1, { &worker, 1 } }),
			 -EINVAL);
	assert_int_equal(CALL(team, commit, ORIGIN_NEXT, .ino = ino,
			      .length = 10, .type = WRITE_THROUGH,
			      .spilled = { bytes("a-secret"), 0, bytes("1") }),
			 -EINVAL);
	/* Its writer must not take the file for removed, and drop the data. */
	assert_ok(rename_as(admin, "/m/a/new", "/m/secret/new"));
	assert_int_equal(CALL(team, commit, ORIGIN_NEXT, .ino = ino), -EACCES);
	assert_int_equal(CALL(team, persist, .at.dir = ino), -EACCES);
}

#define SPILL ".acached-0123456789abcdef.spill"

static int commit_spill(const char *path, uint64_t dir)
{
	const uint64_t ino = id_of("/m/a/own");

	return CALL(team, commit, ORIGIN_NEXT, .ino = ino, .length = 10,
		    .type = WRITE_THROUGH,
		    .spilled = { bytes(path), dir, bytes("1") });
}

static void a_spill_comes_from_the_scope(void **)
{
	add_teams();
	assert_int_equal(commit_spill("secret/" SPILL, 0), -EINVAL);
	assert_int_equal(commit_spill("a/../secret/" SPILL, 0), -EINVAL);
	assert_int_equal(commit_spill("a/" SPILL, id_of("/m/secret")), -EINVAL);
	assert_ok(commit_spill("a/" SPILL, 0));
	assert_ok(commit_spill(SPILL, id_of("/m")));
}

static void old_versions_keep_their_tickets(void **)
{
	struct actor *other = scoped("/secret", NULL),
		     *outside = scoped("/c", NULL);
	const uint64_t ino = make("/c/d/f", S_IFREG | 0644, 0);
	const uint64_t first = write_file(ino), second = write_file(ino);
	uint64_t stored;

	add_teams();
	assert_ok(ticket_as(outside, TICKET_READ, first));
	assert_ok(remove_as(admin, "/c/d/f", REMOVE_FILE));
	assert_ok(remove_as(admin, "/c/d", REMOVE_DIRECTORY));
	assert_ok(ticket_as(outside, TICKET_READ, first));
	assert_int_equal(ticket_as(other, TICKET_READ, second), -ESTALE);
	restart_master();
	assert_ok(ticket_as(outside, TICKET_READ, second));

	stored = id_of("/m/a/own");
	fake_ufs_put(f.bucket, "a/own", 20);
	assert_ok(CALL(team, stat, bytes("/m/a/own"), .refresh = true));
	assert_true(last.reply.stat.attr.id != stored);
	assert_ok(ticket_as(team, TICKET_READ, stored));
	assert_int_equal(ticket_as(other, TICKET_READ, stored), -ESTALE);
}

static void jobs_belong_to_their_owner(void **)
{
	struct actor *other = scoped("/m/secret", NULL);
	const schema_bytes paths[] = { bytes("/m/a/own"),
				       bytes("/m/a-secret") };
	const schema_bytes words[] = { bytes("/m/secret/x"), bytes("inherited"),
				       bytes("keep") };
	uint64_t job;

	add_teams();
	fake_ufs_hold(f.bucket, true);
	assert_ok(CALL(other, submit_job, ORIGIN_NEXT, str("loadMetadata"),
		       bytes("/m/secret")));
	job = last.reply.submit_job.id;
	assert_ok(CALL(team, jobs, 0));
	assert_int_equal(last.reply.jobs.jobs.n, 0);
	assert_int_equal(CALL(team, jobs, job), -ENOENT);
	assert_int_equal(CALL(team, job_found, job), -ENOENT);
	assert_int_equal(CALL(team, cancel_job, ORIGIN_NEXT, job), -ENOENT);
	assert_ok(CALL(other, cancel_job, ORIGIN_NEXT, job));
	fake_ufs_hold(f.bucket, false);

	assert_ok(CALL(team, submit_job, ORIGIN_NEXT, str("loadMetadata"),
		       bytes("list"), .paths = { paths, 2 }));
	sim_run(f.loop, 1000);
	restart_master();
	assert_ok(CALL(team, jobs, 0));
	assert_int_equal(last.reply.jobs.jobs.n, 1);
	assert_int_equal(last.reply.jobs.jobs.at[0].files, 1);
	assert_true(last_has(err_text(-ENOENT)));
	assert_int_equal(CALL(team, submit_job, ORIGIN_NEXT,
			      str("distributedCp"), bytes("/m/a/own"),
			      .paths = { words, 3 }),
			 -EACCES);
	assert_int_equal(CALL(other, submit_job, ORIGIN_NEXT,
			      str("distributedCp"), bytes("/m/a/own"),
			      .paths = { words, 3 }),
			 -ENOENT);
	assert_int_equal(
		CALL(team, set_rule, ORIGIN_NEXT, bytes("/m/a"), GIVEN_QUOTA),
		-EACCES);
	namespace_check(master_namespace(f.master.master));
}

static void a_read_only_path_gives_no_write_ticket(void **)
{
	struct actor *a = scoped("/m", "/m/out");
	const uint64_t file = make("/m/f", S_IFREG | 0666, 0);

	make("/m/out", S_IFDIR | 0777, 0);
	assert_ok(CALL(admin, create_token,
		       .subject = { .role = PRINCIPAL_CLIENT,
				    .paths = a->principal.paths,
				    .read_only = true,
				    .writable = 2 }));
	a->principal.token = last.reply.create_token.subject.id;
	restart_master();
	assert_ok(ticket_as(a, TICKET_READ, file));
	assert_int_equal(ticket_as(a, TICKET_WRITE, file), -EACCES);
	assert_ok(CALL(a, plan_write, file));
	assert_int_equal(last.reply.plan_write.plan.ticket, 0);
	assert_int_equal(CALL(a, commit, ORIGIN_NEXT, .ino = file), -EROFS);
	assert_ok(rename_as(admin, "/m/f", "/m/out/f"));
	assert_ok(ticket_as(a, TICKET_WRITE, file));
}

TEST_MAIN(TEST_ACCESS(every_open_call_has_a_rule),
	  TEST_ACCESS(a_read_only_path_gives_no_write_ticket),
	  TEST_ACCESS(ancestors_hold_only_the_way),
	  TEST_ACCESS(an_ancestor_never_changes),
	  TEST_ACCESS(only_the_owner_adds_to_a_list),
	  TEST_ACCESS(hidden_paths_keep_iterations_short),
	  TEST_ACCESS(hidden_entries_look_missing),
	  TEST_ACCESS(a_file_is_no_way_to_a_scope),
	  TEST_ACCESS(changes_work_below_the_root_only),
	  TEST_ACCESS(symbolic_links_are_not_followed),
	  TEST_ACCESS(a_hard_link_shows_only_its_own_name),
	  TEST_ACCESS(a_queued_removal_does_not_follow_the_id),
	  TEST_ACCESS(origins_are_private),
	  TEST_ACCESS(only_own_mounts_are_listed),
	  TEST_ACCESS(replies_carry_tickets_but_no_draft),
	  TEST_ACCESS(a_spill_comes_from_the_scope),
	  TEST_ACCESS(old_versions_keep_their_tickets),
	  TEST_ACCESS(jobs_belong_to_their_owner))
