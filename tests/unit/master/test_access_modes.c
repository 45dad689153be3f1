/* Tests that the master applies modes, ACLs and rights to callers with a uid.
 */

#include "access_fixture.h"

#include <string.h>

#include "core/acl.h"

enum { ALICE = 1001, BOB = 1002 };

static int chown_as(struct actor *a, const char *path, uint32_t given,
		    uint32_t id)
{
	return CALL(a, set_attr, ORIGIN_NEXT, at(path), given, .uid = id,
		    .gid = id);
}

static int xattr_as(struct actor *a, const char *path, const char *name,
		    schema_bytes value)
{
	return CALL(a, set_xattr, ORIGIN_NEXT, .at = at(path),
		    .xattr = { bytes(name), value });
}

static void search_and_read_are_needed(void **)
{
	struct actor *alice = local(ALICE), *bob = local(BOB);
	const uint64_t file = make("/m/d/e/f", S_IFREG | 0644, ALICE);

	make("/m/d/e/g", S_IFREG | 0600, ALICE);
	assert_ok(chmod_as(alice, "/m/d", 0700));
	assert_int_equal(stat_as(bob, "/m/d/e/f"), -EACCES);
	assert_int_equal(stat_as(bob, "/m/d/e/none"), -EACCES);
	assert_int_equal(CALL(bob, getattr, file), -EACCES);
	assert_int_equal(ticket_as(bob, TICKET_READ, file), -EACCES);
	assert_ok(stat_as(local(0), "/m/d/e/f"));

	assert_ok(chmod_as(alice, "/m/d", 0755));
	assert_string_equal(list_as(bob, "/m/d/e"), "f g");
	assert_true(last.reply.list.entries.at[0].attr.ticket != 0);
	assert_int_equal(last.reply.list.entries.at[1].attr.ticket, 0);
	assert_int_equal(ticket_as(bob, TICKET_WRITE, file), -EACCES);
	assert_int_equal(CALL(bob, commit, ORIGIN_NEXT, .ino = file), -EACCES);

	assert_ok(chmod_as(alice, "/m/d/e", 0711));
	assert_int_equal(CALL(bob, list, id_of("/m/d/e")), -EACCES);
	assert_ok(CALL(bob, lookup, id_of("/m/d/e"), bytes("f"), .next = 5));
	assert_int_equal(last.reply.lookup.next.n, 0);
	assert_ok(CALL(bob, unstored, id_of("/m/d")));
	assert_int_equal(last.reply.unstored.paths.n, 0);
}

static void a_directory_that_is_not_loaded_yet_is_checked(void **)
{
	struct actor *bob = local(BOB);

	fake_ufs_put(f.bucket, "d/f", 1);
	fake_ufs_put(f.bucket, "e/f", 1);
	fake_ufs_put(f.bucket, "g/f", 1);
	assert_ok(CALL(admin, update_mount, ORIGIN_NEXT, str("/m"), .given = 4,
		       .umask = 077));
	assert_ok(chmod_as(admin, "/m", 0777));
	assert_int_equal(stat_as(bob, "/m/d/f"), -EACCES);
	assert_int_equal(stat_as(bob, "/m/e/none"), -EACCES);
	assert_int_equal(CALL(bob, create, ORIGIN_NEXT, at("/m/g/x"), S_IFDIR,
			      .parents = true),
			 -EACCES);
}

static void modes_above_the_scope_do_not_count(void **)
{
	struct actor *bob = scoped("/m/d/e", NULL);

	bob->principal.has_uid = true;
	bob->principal.uid = bob->principal.gid = BOB;
	make("/m/d/e/f", S_IFREG | 0644, ALICE);
	assert_ok(chmod_as(admin, "/m/d", 0700));
	assert_ok(stat_as(bob, "/m/d/e/f"));
	assert_ok(chmod_as(admin, "/m/d/e", 0700));
	assert_ok(stat_as(bob, "/m/d/e"));
	assert_int_equal(stat_as(bob, "/m/d/e/f"), -EACCES);
}

static void acls_count(void **)
{
	/* user::rw- user:1002:r-- group::--- mask::r-- other::--- */
	static const char acl[] = "\2\0\0\0"
				  "\1\0\6\0\377\377\377\377"
				  "\2\0\4\0\352\3\0\0"
				  "\4\0\0\0\377\377\377\377"
				  "\20\0\4\0\377\377\377\377"
				  "\40\0\0\0\377\377\377\377";
	const schema_bytes value = { acl, sizeof(acl) - 1 };
	struct actor *alice = local(ALICE), *bob = local(BOB),
		     *third = local(3);
	const uint64_t file = make("/m/f", S_IFREG | 0600, ALICE);

	third->group = ALICE;
	assert_int_equal(xattr_as(bob, "/m/f", ACL_ACCESS_NAME, value), -EPERM);
	assert_ok(xattr_as(alice, "/m/f", ACL_ACCESS_NAME, value));
	assert_ok(ticket_as(bob, TICKET_READ, file));
	assert_int_equal(ticket_as(third, TICKET_READ, file), -EACCES);

	assert_int_equal(xattr_as(bob, "/m/f", "user.a", bytes("1")), -EACCES);
	assert_int_equal(xattr_as(alice, "/m/f", "trusted.a", bytes("1")),
			 -EPERM);
	assert_ok(xattr_as(alice, "/m/f", "user.a", bytes("1")));
	assert_ok(xattr_as(admin, "/m/f", "trusted.a", bytes("1")));
	assert_ok(CALL(bob, xattrs, file));
	assert_true(last_has("user.a") && !last_has("trusted.a"));
	assert_ok(CALL(third, xattrs, file));
	assert_true(!last_has("user.a") && last_has(ACL_ACCESS_NAME));
}

static void new_entries_belong_to_the_caller(void **)
{
	struct actor *bob = local(BOB);
	uint64_t ino;

	make("/m/d", S_IFDIR | 0777, 0);
	assert_int_equal(create_as(bob, "/m/f", S_IFREG | 0644), -EACCES);
	assert_ok(CALL(bob, create, ORIGIN_NEXT, at("/m/d/e/f"), S_IFREG | 0400,
		       ALICE, ALICE, .parents = true));
	ino = last.reply.create.attr.id;
	assert_true(last.reply.create.plan.ticket != 0);
	assert_int_equal(attr_at("/m/d/e").uid, BOB);
	assert_int_equal(attr_at("/m/d/e/f").uid, BOB);
	assert_int_equal(attr_at("/m/d/e/f").gid, BOB);
	assert_ok(CALL(bob, commit, ORIGIN_NEXT, .ino = ino));

	assert_ok(chmod_as(admin, "/m/d", 02777));
	assert_ok(create_as(bob, "/m/d/run", S_IFREG | 02755));
	assert_int_equal(attr_at("/m/d/run").mode, S_IFREG | 0755);
}

static void only_owners_change_attributes(void **)
{
	struct actor *alice = local(ALICE), *bob = local(BOB);
	const uint64_t file = make("/m/f", S_IFREG | 04666, ALICE);

	assert_int_equal(chmod_as(bob, "/m/f", 0777), -EPERM);
	assert_int_equal(chown_as(bob, "/m/f", GIVEN_UID, BOB), -EPERM);
	assert_int_equal(chown_as(alice, "/m/f", GIVEN_UID, BOB), -EPERM);
	assert_int_equal(chown_as(alice, "/m/f", GIVEN_GID, BOB), -EPERM);
	alice->group = BOB;
	assert_ok(chown_as(alice, "/m/f", GIVEN_GID, BOB));

	assert_int_equal(CALL(bob, commit, ORIGIN_NEXT, .ino = file), -EPERM);
	assert_ok(chmod_as(bob, "/m/f", 0666));
	assert_ok(CALL(bob, commit, ORIGIN_NEXT, .ino = file));
	assert_ok(chown_as(local(0), "/m/f", GIVEN_UID, BOB));
}

static void names_need_write_and_obey_the_sticky_bit(void **)
{
	struct actor *bob = local(BOB);

	make("/m/tmp", S_IFDIR | 01777, 0);
	make("/m/open", S_IFDIR | 0777, 0);
	make("/m/tmp/hers", S_IFREG | 0644, ALICE);
	make("/m/open/dir/f", S_IFREG | 0644, ALICE);
	assert_ok(create_as(bob, "/m/tmp/his", S_IFREG | 0644));
	assert_int_equal(remove_as(bob, "/m/tmp/hers", REMOVE_FILE), -EPERM);
	assert_int_equal(rename_as(bob, "/m/tmp/hers", "/m/open/x"), -EPERM);
	assert_int_equal(rename_as(bob, "/m/tmp/his", "/m/tmp/hers"), -EPERM);
	assert_int_equal(rename_as(bob, "/m/tmp/his", "/m/x"), -EACCES);
	assert_int_equal(CALL(bob, rename, ORIGIN_NEXT, at("/m/tmp/his"),
			      at("/m/open/dir"), .into = true),
			 -EACCES);
	assert_int_equal(rename_as(bob, "/m/open/dir", "/m/tmp/dir"), -EACCES);
	assert_int_equal(CALL(bob, link, ORIGIN_NEXT, at("/m/tmp/hers"),
			      at("/m/open/x")),
			 -EPERM);
	assert_ok(CALL(bob, link, ORIGIN_NEXT, at("/m/tmp/his"),
		       at("/m/open/x")));
	assert_ok(rename_as(bob, "/m/open/dir", "/m/open/moved"));

	assert_int_equal(remove_as(bob, "/m/open/moved", REMOVE_ALL),
			 -ENOTEMPTY);
	assert_int_equal(remove_as(bob, "/m/open/moved", 99), -ENOTEMPTY);
	assert_int_equal(CALL(bob, remove, ORIGIN_NEXT, at("/m/open/moved"),
			      REMOVE_ALL, .cache_only = true),
			 -EPERM);
	assert_int_equal(CALL(bob, free, bytes("/m/open")), -EACCES);
	assert_ok(CALL(bob, free, bytes("/m/open/x")));
	assert_ok(remove_as(bob, "/m/tmp/his", REMOVE_ALL));
}

/* Both requests are checked before either is applied. */
static void a_queued_rename_cannot_redirect_a_change(void **)
{
	static struct answer swap;
	struct actor *bob = local(BOB);

	make("/d", S_IFDIR | 0777, 0);
	make("/d/hers/f", S_IFREG | 0600, ALICE);
	make("/d/his/f", S_IFREG | 0600, BOB);
	assert_ok(stat_as(bob, "/d"));
	START(bob, &swap, rename, ORIGIN_NEXT, at("/d/his"), at("/d/hers"),
	      .exchange = true);
	assert_int_equal(chmod_as(bob, "/d/his/f", 0666), -EACCES);
	assert_ok(call_wait(&swap));
	assert_int_equal(attr_at("/d/his/f").mode, S_IFREG | 0600);

	START(bob, &swap, rename, ORIGIN_NEXT, at("/d/his"), at("/d/hers"),
	      .exchange = true);
	assert_int_equal(create_as(bob, "/d/hers/new", S_IFREG), -EACCES);
	assert_ok(call_wait(&swap));
	restart_master();
	assert_int_equal(id_of("/d/hers/new"), 0);
}

static void a_walk_has_its_owners_permissions(void **)
{
	struct actor *bob = local(BOB);
	const schema_bytes words[] = { bytes("/m/x"), bytes("inherited"),
				       bytes("keep") };
	const struct job_info *job;

	fake_ufs_put(f.bucket, "d/open", 1);
	fake_ufs_put(f.bucket, "d/private/secret", 1);
	assert_ok(chmod_as(admin, "/m/d/private", 0700));
	assert_ok(CALL(bob, submit_job, ORIGIN_NEXT, str("loadMetadata"),
		       bytes("/m/d"), true));
	sim_run(f.loop, 1000);
	assert_ok(CALL(bob, jobs, 0));
	job = last.reply.jobs.jobs.at;
	assert_true(job->ended_ms && job->files == 1 && job->failed == 1);
	assert_true(last_has("/m/d/private: ") && !last_has("secret"));
	assert_ok(CALL(local(ALICE), jobs, 0));
	assert_int_equal(last.reply.jobs.jobs.n, 0);
	assert_int_equal(CALL(bob, submit_job, ORIGIN_NEXT,
			      str("distributedCp"), bytes("/m/d"),
			      .paths = { words, 3 }),
			 -EACCES);
}

/* user::rwx group::r-x other::r-x */
static const char executable_acl[] = "\2\0\0\0"
				     "\1\0\7\0\377\377\377\377"
				     "\4\0\5\0\377\377\377\377"
				     "\40\0\5\0\377\377\377\377";

static int make_executable_by_acl(struct actor *a, const char *path)
{
	return xattr_as(
		a, path, ACL_ACCESS_NAME,
		(schema_bytes){ executable_acl, sizeof(executable_acl) - 1 });
}

static void no_program_runs_with_a_foreign_group(void **)
{
	struct actor *bob = local(BOB);
	uint64_t ino;

	make("/m/d", S_IFDIR | 02777, ALICE);
	assert_ok(create_as(bob, "/m/d/f", S_IFREG | 02644));
	assert_int_equal(make_executable_by_acl(bob, "/m/d/f"), -EPERM);
	ino = make("/m/d/run", S_IFREG | 02755, BOB);
	assert_int_equal(CALL(bob, commit, ORIGIN_NEXT, .ino = ino), -EPERM);
	bob->group = ALICE;
	assert_ok(CALL(bob, commit, ORIGIN_NEXT, .ino = ino));
	assert_ok(make_executable_by_acl(bob, "/m/d/f"));
}

/* A file:// storage would get the program with its owner and mode. */
static void a_token_makes_no_set_id_program(void **)
{
	struct actor *host = scoped("/m/a", NULL);
	const uint64_t ino = make("/m/a/run", S_IFREG | 04755, ALICE);

	assert_ok(create_as(host, "/m/a/f", S_IFREG | 06755));
	assert_int_equal(attr_at("/m/a/f").mode, S_IFREG | 0755);
	assert_ok(chmod_as(host, "/m/a/f", 06750));
	assert_int_equal(attr_at("/m/a/f").mode, S_IFREG | 0750);
	assert_ok(chmod_as(host, "/m/a", 02775));
	assert_int_equal(attr_at("/m/a").mode, S_IFDIR | 02775);

	assert_int_equal(CALL(host, commit, ORIGIN_NEXT, .ino = ino), -EPERM);
	assert_ok(chown_as(host, "/m/a/run", GIVEN_UID, 0));
	assert_int_equal(attr_at("/m/a/run").mode, S_IFREG | 0755);
	assert_ok(CALL(host, commit, ORIGIN_NEXT, .ino = ino));

	assert_ok(CALL(host, commit, ORIGIN_NEXT,
		       .ino = make("/m/a/data", S_IFREG | 02664, 0)));
	assert_int_equal(make_executable_by_acl(host, "/m/a/data"), -EPERM);
}

static void a_removed_file_keeps_its_mode(void **)
{
	const uint64_t id = write_file(make("/m/f", S_IFREG | 0600, ALICE));

	assert_ok(remove_as(admin, "/m/f", REMOVE_FILE));
	assert_ok(ticket_as(local(ALICE), TICKET_READ, id));
	assert_int_equal(ticket_as(local(BOB), TICKET_READ, id), -EACCES);
}

static int change_account(uint32_t deed, uint32_t given, struct user_info u)
{
	u.name = str("carol");
	return CALL(admin, set_user, ORIGIN_NEXT, deed, given, u);
}

static void a_user_has_its_present_account(void **)
{
	struct actor *carol = user("carol", 5, USER_READ | USER_WRITE);
	const uint64_t file = make("/m/d/f", S_IFREG | 0660, ALICE);
	const uint32_t group = ALICE;

	carol->principal.has_uid = true; /* with uid 0, which must not count */
	assert_int_equal(ticket_as(carol, TICKET_READ, file), -EACCES);
	assert_ok(
		change_account(USER_CHANGE, USER_GIVEN_GROUPS,
			       (struct user_info){ .groups = { &group, 1 } }));
	assert_ok(ticket_as(carol, TICKET_READ, file));
	assert_ok(create_as(carol, "/m/d/new", S_IFREG | 0644));
	assert_int_equal(attr_at("/m/d/new").uid, 5);
	assert_int_equal(CALL(carol, free, bytes("/m/d/new")), -EACCES);
	assert_int_equal(CALL(carol, submit_job, ORIGIN_NEXT, str("load"),
			      bytes("/m/d")),
			 -EACCES);

	assert_ok(change_account(
		USER_CHANGE, USER_GIVEN_RIGHTS,
		(struct user_info){ .rights = USER_READ | USER_ADMIN }));
	assert_int_equal(remove_as(carol, "/m/d/new", REMOVE_FILE), -EACCES);
	assert_true(last_has("lacks the right to write"));
	assert_ok(CALL(carol, free, bytes("/m/d/new")));
	assert_ok(CALL(carol, set_rule, ORIGIN_NEXT, bytes("/m/d"), GIVEN_PIN,
		       { .pinned = true }));

	assert_ok(change_account(USER_REMOVE, 0, (struct user_info){ 0 }));
	assert_int_equal(stat_as(carol, "/m"), -EACCES);
}

static void recovery_needs_to_write_each_directory(void **)
{
	struct actor *alice = local(ALICE), *bob = local(BOB);
	struct actor *team = scoped("/m/team", NULL);

	write_file(make("/m/d/f", S_IFREG | 0644, ALICE));
	make("/m/team", S_IFDIR | 0755, ALICE);
	sim_run(f.loop, 130000); /* its worker never registers */
	assert_int_equal(CALL(bob, recover, bytes("/m"), true, 1), -EACCES);
	assert_int_equal(CALL(team, recover, bytes("/m"), true, 1), -EACCES);
	assert_int_equal(CALL(team, recover, bytes("/m/d"), true, 1), -ENOENT);
	assert_ok(CALL(team, recover, bytes("/m/team"), true, 1));
	assert_true(id_of("/m/d/f"));
	assert_ok(CALL(alice, recover, bytes("/m"), true, 1));
	assert_false(id_of("/m/d/f"));
}

TEST_MAIN(TEST_ACCESS(recovery_needs_to_write_each_directory),
	  TEST_ACCESS(search_and_read_are_needed),
	  TEST_ACCESS(a_directory_that_is_not_loaded_yet_is_checked),
	  TEST_ACCESS(modes_above_the_scope_do_not_count),
	  TEST_ACCESS(acls_count),
	  TEST_ACCESS(new_entries_belong_to_the_caller),
	  TEST_ACCESS(only_owners_change_attributes),
	  TEST_ACCESS(names_need_write_and_obey_the_sticky_bit),
	  TEST_ACCESS(a_queued_rename_cannot_redirect_a_change),
	  TEST_ACCESS(a_walk_has_its_owners_permissions),
	  TEST_ACCESS(no_program_runs_with_a_foreign_group),
	  TEST_ACCESS(a_token_makes_no_set_id_program),
	  TEST_ACCESS(a_removed_file_keeps_its_mode),
	  TEST_ACCESS(a_user_has_its_present_account))
