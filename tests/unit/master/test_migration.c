/* Tests that a leader migrates the state of an older release before it serves.
 * The quorum begins as one of release 0.5.0, and is then restarted. */

#include "quorum_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "lib/tempdir.h"
#include "master/leftovers/leftovers.h"
#include "master/leftovers/old_format.h"

typeof(peers_records) __real_peers_records, __wrap_peers_records;
typeof(format_step_record) __real_format_step_record, __wrap_format_step_record;
typeof(migration_begin) __real_migration_begin, __wrap_migration_begin;
typeof(journal_member) __real_journal_member, __wrap_journal_member;

#define INTERRUPTED_MS UINT64_C(1700000000123)

static bool is_old[MASTERS];  /* It runs release 0.5.0. */
static bool creates_old;      /* The cluster is being created. */
static bool old_is_joining;   /* Old masters have no vote. */
static struct leftovers *job; /* of the next leader, or NULL */
static char *job_dir;
static uint32_t saved_at_step; /* the saved format when the step was made */

uint32_t __wrap_peers_records(const struct peers *p, raft_id id)
{
	const uint32_t records = __real_peers_records(p, id);

	return records && !creates_old && is_old[id - 1] ? JOURNAL_reset
							 : records;
}

bool __wrap_journal_member(const struct journal *j, unsigned i,
			   struct journal_member *out)
{
	if (!__real_journal_member(j, i, out))
		return false;
	out->votes &= !(old_is_joining && is_old[out->id - 1]);
	return true;
}

struct journal_record __wrap_format_step_record(const struct format_step *step,
						schema_str reason)
{
	if (job_dir)
		saved_at_step = old_format_load(job_dir, INTERRUPTED_MS);
	return __real_format_step_record(
		creates_old ? format_last_step(FORMAT_0_5) : step, reason);
}

void __wrap_migration_begin(struct master *m, migration_done *done)
{
	if (is_old[m->o.member - 1]) {
		done(m, 0, NULL);
		return;
	}
	m->o.leftovers = job;
	__real_migration_begin(m, done);
	m->o.leftovers = NULL;
}

static uint32_t format_of(unsigned i)
{
	return namespace_format(master_namespace(master(i)));
}

static int setup_old(void **state)
{
	for (unsigned i = 0; i < MASTERS; i++)
		is_old[i] = true;
	old_is_joining = false;
	job = NULL;
	job_dir = NULL;
	creates_old = true;
	setup(state);
	assert_int_equal(mount_at("/old"), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(format_of(0), FORMAT_0_5);
	for (unsigned i = 0; i < MASTERS; i++)
		sim_master_crash(&f.q.at[i]);
	creates_old = false;
	return 0;
}

static void start_new(unsigned i)
{
	is_old[i] = false;
	start(i);
}

/* Runs the clock until the master is migrating, and returns it. */
static unsigned wait_for_migration(void)
{
	for (unsigned ms = 0; ms < 10 * ELECT_MS; ms++) {
		for (unsigned i = 0; i < MASTERS; i++)
			if (f.q.at[i].loop && master(i)->migration.done)
				return i;
		sim_run(f.loop, 1);
	}
	fail();
	return MASTERS;
}

static void assert_migrated(void)
{
	struct namespace_totals totals;

	assert_int_equal(format_of(wait_for_leader()), FORMAT_0_9);
	assert_int_equal(mount_at("/new"), 0);
	namespace_totals(master_namespace(master(leader())), &totals);
	assert_int_equal(totals.mounts, 2);
	for (unsigned i = 0; i < MASTERS; i++)
		if (f.q.at[i].loop)
			wait_for_same(i);
}

static void the_first_leader_migrates_before_it_serves(void **)
{
	for (unsigned i = 0; i < MASTERS; i++)
		start_new(i);
	assert_migrated();
}

static void a_silent_master_does_not_block_it(void **)
{
	start_new(0);
	start_new(1);
	assert_migrated();
	start_new(2);
	wait_for_same(2);
}

static void another_leader_continues_after_a_crash(void **state)
{
	for (unsigned delay_ms = 0; delay_ms < 12; delay_ms++) {
		unsigned first;

		for (unsigned i = 0; i < MASTERS; i++)
			start_new(i);
		first = wait_for_migration();
		if (delay_ms)
			sim_run(f.loop, delay_ms);
		sim_master_crash(&f.q.at[first]);
		assert_migrated();
		start(first);
		wait_for_same(first);
		teardown(state);
		setup_old(state);
	}
}

static void on_transfer(struct journal_transfer *, int)
{
}

/* Makes master 0, which is upgraded, win an election. */
static void transfer_to_upgraded_master(void)
{
	static struct journal_transfer transfer = { 1, on_transfer };

	sim_run(f.loop, 2 * ELECT_MS);
	assert_true(is_old[wait_for_leader()]);
	assert_int_equal(journal_transfer_leadership(master(leader())->journal,
						     &transfer),
			 0);
}

static void elect_upgraded_master(void)
{
	struct err why;

	transfer_to_upgraded_master();
	assert_int_equal(wait_for_migration(), 0);
	assert_null(master(0)->term);
	assert_int_equal(master_health(master(0), &why), ERR_NOT_LEADER);
	assert_non_null(strstr(why.msg, "upgrade all masters to 0.9.0 first"));
}

static void an_upgraded_master_hands_over_to_an_old_majority(void **)
{
	start_new(0);
	start(1);
	start(2);
	elect_upgraded_master();
	assert_int_not_equal(wait_for_leader(), 0);
	assert_int_equal(mount_at("/new"), 0);
	wait_for_same(0);
	assert_int_equal(format_of(0), FORMAT_0_5);
	assert_int_equal(master_health(master(0), &(struct err){ 0 }), 0);
}

static void an_old_master_blocks_it_only_while_it_runs(void **)
{
	start(2);
	start_new(0);
	sim_run(f.loop, 2 * ELECT_MS);
	start_new(1);
	elect_upgraded_master();
	sim_master_crash(&f.q.at[2]);
	sim_run(f.loop, ELECT_MS);
	assert_migrated();
}

static void an_old_master_without_a_vote_does_not_block_it(void **)
{
	start(2);
	start_new(0);
	sim_run(f.loop, 2 * ELECT_MS);
	start_new(1);
	transfer_to_upgraded_master();
	old_is_joining = true;
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(format_of(0), FORMAT_0_9);
}

static void the_old_format_is_saved_first(void **)
{
	static struct leftovers *kept; /* It lives as long as the process. */

	job_dir = tempdir_make();
	job = kept = leftovers_new(job_dir, INTERRUPTED_MS);
	start_new(0);
	start_new(1);
	assert_migrated();
	assert_int_equal(saved_at_step, FORMAT_0_5);

	/* A later leader leaves it, and it does not apply to a later job. */
	sim_master_crash(&f.q.at[0]);
	sim_master_crash(&f.q.at[1]);
	start(0);
	start(1);
	wait_for_leader();
	assert_int_equal(old_format_load(job_dir, INTERRUPTED_MS), FORMAT_0_5);
	assert_int_equal(old_format_load(job_dir, INTERRUPTED_MS + 1),
			 FORMAT_NEWEST);
	assert_non_null(kept);
	tempdir_remove(job_dir);
}

static void nothing_is_migrated_if_it_cannot_be_saved(void **)
{
	static struct leftovers *kept;
	char *dir = tempdir_make(), *missing = mem_printf("%s/missing", dir);
	const struct sim_master *failed;

	job = kept = leftovers_new(missing, INTERRUPTED_MS);
	start_new(0);
	start_new(1);
	sim_run(f.loop, ELECT_MS);
	failed = &f.q.at[f.q.at[0].code ? 0 : 1];
	assert_int_equal(failed->code, -ENOENT);
	assert_non_null(strstr(failed->err.msg, "missing/old-format"));
	assert_int_equal(leader(), MASTERS);
	assert_int_equal(format_of(0), FORMAT_0_5);
	assert_non_null(kept);
	free(missing);
	tempdir_remove(dir);
}

#define MIGRATION(fn) cmocka_unit_test_setup_teardown(fn, setup_old, teardown)

TEST_MAIN(MIGRATION(the_first_leader_migrates_before_it_serves),
	  MIGRATION(a_silent_master_does_not_block_it),
	  MIGRATION(another_leader_continues_after_a_crash),
	  MIGRATION(an_upgraded_master_hands_over_to_an_old_majority),
	  MIGRATION(an_old_master_blocks_it_only_while_it_runs),
	  MIGRATION(an_old_master_without_a_vote_does_not_block_it),
	  MIGRATION(the_old_format_is_saved_first),
	  MIGRATION(nothing_is_migrated_if_it_cannot_be_saved))
