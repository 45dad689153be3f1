/* Tests that lease sessions and locks of restricted callers stay within their
 * scopes. */

#include "access_fixture.h"

#include <string.h>

enum { SESSION = 7 };

static struct actor *team;
static struct answer renewal, change;
static uint64_t heard;
/* Its client gets leases by listing, instead of claiming all in a filter. */
static bool exact;

/* Polls once, and acknowledges everything that came before. */
static const struct renew_reply *renew(void)
{
	static struct lease_set everything;

	memset(&everything, 0xff, sizeof(everything));
	START(team, &renewal, renew, SESSION, heard, heard,
	      { &everything, exact ? 0 : sizeof(everything) });
	assert_ok(call_wait(&renewal));
	heard = renewal.reply.renew.position;
	return &renewal.reply.renew;
}

static void list_everything(void)
{
	static const char *const dirs[] = { "/", "/m", "/m/a", "/m/a/dir" };

	for (size_t i = 0; i < ARRAY_SIZE(dirs); i++)
		assert_ok(CALL(team, list, id_of(dirs[i]), .session = SESSION));
}

static void begin_session(void)
{
	make("/m/a/dir/f", S_IFREG | 0644, 0);
	make("/m/b/f", S_IFREG | 0644, 0);
	team = scoped("/m/a", NULL);
	heard = 0;
	renew();
	renew();
	if (exact)
		list_everything();
}

/* Lets `change` complete, which has to wait for the session.  Returns the first
 * reply that has news for it. */
static struct renew_reply hear_change(void)
{
	struct renew_reply first = *renew();

	assert_false(change.done);
	renew();
	assert_ok(call_wait(&change));
	return first;
}

static void other_scopes_are_neither_shown_nor_delayed(void **)
{
	uint64_t began_ms;

	begin_session();
	began_ms = loop_now_ms(f.loop);
	assert_ok(chmod_as(admin, "/m/b/f", 0600));
	assert_ok(remove_as(admin, "/m/b/f", REMOVE_FILE));
	assert_ok(rename_as(admin, "/m/b", "/m/c"));
	assert_ok(remove_as(admin, "/m/c", REMOVE_DIRECTORY));
	assert_true(loop_now_ms(f.loop) - began_ms < LEASE_MS / 2);

	START(admin, &change, set_attr, ORIGIN_NEXT, at("/m/a/dir/f"),
	      GIVEN_MODE);
	assert_false(renew()->all);
	assert_int_equal(renewal.reply.renew.changes.n, 1);
	assert_int_equal(renewal.reply.renew.changes.at[0].id,
			 id_of("/m/a/dir/f"));
	assert_false(change.done);
	renew();
	assert_ok(call_wait(&change));
}

static void changes_in_a_removed_directory_arrive(void **)
{
	static struct answer unlink;
	uint64_t file;
	bool found = false;

	begin_session();
	file = id_of("/m/a/dir/f");
	START(admin, &unlink, remove, ORIGIN_NEXT, at("/m/a/dir/f"));
	START(admin, &change, remove, ORIGIN_NEXT, at("/m/a/dir"),
	      REMOVE_DIRECTORY);
	sim_run(f.loop, 500);
	assert_false(renew()->all);
	for (size_t i = 0; i < renewal.reply.renew.changes.n; i++)
		found |= renewal.reply.renew.changes.at[i].id == file;
	assert_true(found);
	renew();
	assert_ok(call_wait(&unlink));
	assert_ok(call_wait(&change));
}

static void the_cache_is_reset_if_the_scope_loses_a_directory(void **)
{
	begin_session();
	START(admin, &change, set_attr, ORIGIN_NEXT, at("/m/a"), GIVEN_MODE,
	      0700);
	assert_int_equal(hear_change().changes.n, 1);
	START(admin, &change, rename, ORIGIN_NEXT, at("/m/a/dir"),
	      at("/m/b/dir"));
	assert_true(hear_change().all);
	START(admin, &change, rename, ORIGIN_NEXT, at("/m/a"), at("/m/old"));
	assert_true(hear_change().all);
	START(admin, &change, rename, ORIGIN_NEXT, at("/m/b"), at("/m/a"));
	assert_true(hear_change().all);
}

static void nobody_can_acknowledge_for_another(void **)
{
	struct actor *other = scoped("/m/a", NULL);

	begin_session();
	START(admin, &change, set_attr, ORIGIN_NEXT, at("/m/a/dir/f"),
	      GIVEN_MODE);
	sim_run(f.loop, 100);
	assert_ok(CALL(other, renew, SESSION, heard + 1, UINT64_MAX));
	assert_true(last.reply.renew.all);
	assert_int_equal(hear_change().changes.n, 1);
}

static void a_client_that_never_acknowledges_loses_its_session(void **)
{
	begin_session();
	START(admin, &change, set_attr, ORIGIN_NEXT, at("/m/a/dir/f"),
	      GIVEN_MODE);
	for (int i = 0; i < 3 * LEASE_MS / 500 && !change.done; i++) {
		CALL(team, renew, SESSION, heard, heard);
		CALL(team, renew, SESSION, .leave_ms = LEASE_MS - 1);
		sim_run(f.loop, 500);
	}
	assert_true(change.done);
}

static uint64_t lock_session(struct actor *a)
{
	assert_ok(CALL(a, renew_locks, 0));
	return last.reply.renew_locks.session;
}

static void locks_stay_in_their_scope(void **)
{
	const struct range_lock own = { make("/m/a/f", S_IFREG, 0), 0, 9,
					LOCK_EXCLUSIVE };
	const struct range_lock other = { make("/m/b/f", S_IFREG, 0), 0, 9,
					  LOCK_EXCLUSIVE };
	const struct range_lock both[] = { own, other };
	const uint64_t admins = lock_session(admin);
	uint64_t session;

	team = scoped("/m/a", NULL);
	session = lock_session(team);
	assert_true(session - admins > UINT32_MAX);
	assert_ok(CALL(team, set_locks, session, 1, own.ino, { &own, 1 }));
	assert_int_equal(
		CALL(team, set_locks, session, 2, other.ino, { &other, 1 }),
		-EACCES);
	assert_ok(CALL(team, renew_locks, session, 3, true, { both, 2 }));
	assert_ok(CALL(admin, test_lock, 0, other));
	assert_int_equal(last.reply.test_lock.in_the_way.type, LOCK_NONE);
	assert_ok(CALL(admin, test_lock, 0, own));
	assert_int_equal(last.reply.test_lock.in_the_way.type, LOCK_EXCLUSIVE);

	assert_int_equal(CALL(team, renew_locks, admins, .leave = true),
			 -ENOLCK);
	assert_int_equal(CALL(team, set_locks, admins, 9, other.ino), -ENOLCK);
	assert_ok(CALL(admin, set_locks, admins, 1, other.ino, { &other, 1 }));

	assert_ok(remove_as(team, "/m/a/f", REMOVE_FILE));
	assert_ok(CALL(team, set_locks, session, 4, own.ino, { &own, 1 }));
}

static int exact_setup(void **state)
{
	exact = true;
	return access_setup(state);
}

/* These come last, because `exact` stays set. */
#define TEST_EXACT(fn) \
	{ #fn "_with_exact_leases", fn, exact_setup, access_teardown, NULL }

TEST_MAIN(TEST_ACCESS(other_scopes_are_neither_shown_nor_delayed),
	  TEST_ACCESS(changes_in_a_removed_directory_arrive),
	  TEST_ACCESS(the_cache_is_reset_if_the_scope_loses_a_directory),
	  TEST_ACCESS(nobody_can_acknowledge_for_another),
	  TEST_ACCESS(a_client_that_never_acknowledges_loses_its_session),
	  TEST_ACCESS(locks_stay_in_their_scope),
	  TEST_EXACT(other_scopes_are_neither_shown_nor_delayed),
	  TEST_EXACT(changes_in_a_removed_directory_arrive),
	  TEST_EXACT(the_cache_is_reset_if_the_scope_loses_a_directory))
