/* Tests that a leader migrates the state of an older release before it serves.
 * The quorum begins in an old format, and is then restarted. */

#include "quorum_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "lib/tempdir.h"
#include "master/leftovers/leftovers.h"
#include "master/leftovers/old_format.h"

typeof(format_step_record) __real_format_step_record, __wrap_format_step_record;
typeof(migration_begin) __real_migration_begin, __wrap_migration_begin;

#define INTERRUPTED_MS UINT64_C(1700000000123)

static uint32_t creates; /* the format of a cluster that is being created */
static struct leftovers *job; /* of the next leader, or NULL */
static char *job_dir;
static uint32_t saved_at_step; /* the saved format when the step was made */

struct journal_record __wrap_format_step_record(const struct format_step *step,
						schema_str reason)
{
	if (job_dir)
		saved_at_step = old_format_load(job_dir, INTERRUPTED_MS);
	return __real_format_step_record(
		creates ? format_last_step(creates) : step, reason);
}

void __wrap_migration_begin(struct master *m, migration_done *done)
{
	if (creates) {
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

static int setup_format(void **state, uint32_t format)
{
	job = NULL;
	job_dir = NULL;
	creates = format;
	setup(state);
	assert_int_equal(mount_at("/old"), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(format_of(0), format);
	for (unsigned i = 0; i < MASTERS; i++)
		sim_master_crash(&f.q.at[i]);
	creates = 0;
	return 0;
}

static int setup_old(void **state)
{
	return setup_format(state, FORMAT_0_5);
}

/* As the last release has it until it is finalized. */
static int setup_unfinalized(void **state)
{
	return setup_format(state, FORMAT_0_9);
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

	assert_int_equal(format_of(wait_for_leader()), FORMAT_SERVED);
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
		start(i);
	assert_migrated();
}

static void a_silent_master_does_not_block_it(void **)
{
	start(0);
	start(1);
	assert_migrated();
	start(2);
	wait_for_same(2);
}

static void another_leader_continues_after_a_crash(void **state)
{
	for (unsigned delay_ms = 0; delay_ms < 12; delay_ms++) {
		unsigned first;

		for (unsigned i = 0; i < MASTERS; i++)
			start(i);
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

static void the_old_format_is_saved_first(void **)
{
	static struct leftovers *kept; /* It lives as long as the process. */

	job_dir = tempdir_make();
	job = kept = leftovers_new(job_dir, INTERRUPTED_MS);
	start(0);
	start(1);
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

/* The last release has migrated the leftovers as far as FORMAT_0_9. */
static void the_format_from_an_earlier_migration_stays(void **)
{
	static struct leftovers *kept;

	job_dir = tempdir_make();
	assert_int_equal(
		old_format_save(job_dir, INTERRUPTED_MS, FORMAT_0_5, NULL), 0);
	job = kept = leftovers_new(job_dir, INTERRUPTED_MS);
	start(0);
	start(1);
	assert_migrated();
	assert_int_equal(old_format_load(job_dir, INTERRUPTED_MS), FORMAT_0_5);
	assert_non_null(kept);
	tempdir_remove(job_dir);
}

static void nothing_is_migrated_if_it_cannot_be_saved(void **)
{
	static struct leftovers *kept;
	char *dir = tempdir_make(), *missing = mem_printf("%s/missing", dir);
	const struct sim_master *failed;

	job = kept = leftovers_new(missing, INTERRUPTED_MS);
	start(0);
	start(1);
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
#define UNFINALIZED(fn) \
	cmocka_unit_test_setup_teardown(fn, setup_unfinalized, teardown)

TEST_MAIN(MIGRATION(the_first_leader_migrates_before_it_serves),
	  MIGRATION(a_silent_master_does_not_block_it),
	  MIGRATION(another_leader_continues_after_a_crash),
	  UNFINALIZED(a_silent_master_does_not_block_it),
	  UNFINALIZED(the_format_from_an_earlier_migration_stays),
	  MIGRATION(the_old_format_is_saved_first),
	  MIGRATION(nothing_is_migrated_if_it_cannot_be_saved))
