/* Tests the handover by a leader that keeps pausing, or cannot use a storage.
 */

#include "quorum_fixture.h"

#include <errno.h>
#include <string.h>

#include "core/succession.h"
#include "master/health/fitness.h"

enum { MOUNT = 1, SURVEY_MS = 20000 };

static bool is_denied[MASTERS];
static unsigned opens[MASTERS];
static struct thread_use use;

static struct thread_use read_use(void)
{
	return use;
}

static int open_storage(struct ufs **out, const struct ufs_env *env,
			const char *uri, struct err *err)
{
	unsigned i = 0;

	while (f.q.at[i].loop != env->loop)
		i++;
	opens[i]++;
	return is_denied[i] ? err_set(err, -EACCES, "the key is retired")
			    : fake_ufs_open(out, env, uri, err);
}

static void instrument(unsigned i)
{
	master(i)->o.thread_use = read_use;
	master(i)->o.storage.open = open_storage;
	if (master(i)->term)
		master(i)->term->mounts.env.open = open_storage;
}

static void begin(void)
{
	for (unsigned i = 0; i < MASTERS; i++) {
		is_denied[i] = false;
		opens[i] = 0;
		instrument(i);
	}
	assert_int_equal(leader(), 0);
	assert_int_equal(mount_at("/data"), 0);
}

/* A lookup of the leader fails because its key was retired. */
static void deny_leader(void)
{
	struct term *t = master(leader())->term;
	const struct storage_req failed = { .code = -EACCES };

	is_denied[leader()] = true;
	mounts_forget(&t->mounts, master_namespace(master(leader())), MOUNT);
	outage_note(&t->loader, MOUNT, &failed);
}

/* The masters in `mask` run for 30 ms in every 2 s. */
static void stall(unsigned mask, unsigned seconds, bool is_busy)
{
	for (unsigned s = 0; s < seconds; s += 2) {
		for (unsigned i = 0; i < MASTERS; i++)
			if (mask & 1U << i)
				sim_stop(f.q.at[i].loop);
		sim_run(f.loop, 1970);
		use.cpu_ms += is_busy ? 1970 : 0;
		for (unsigned i = 0; i < MASTERS; i++)
			if (mask & 1U << i)
				sim_continue(f.q.at[i].loop);
		sim_run(f.loop, 30);
	}
}

static void assert_complains(const char *words)
{
	const char *text = fitness_complaint(master(leader())->fitness);

	assert_non_null(text);
	assert_non_null(strstr(text, words));
}

static void a_pausing_leader_hands_over(void **)
{
	begin();
	is_denied[1] = true;
	stall(1, 24, false);
	assert_int_equal(wait_for_leader(), 2);
	assert_null(fitness_complaint(master(2)->fitness));
}

static void a_busy_leader_stays_and_asks_nobody(void **)
{
	begin();
	stall(1, 60, true);
	assert_int_equal(leader(), 0);
	assert_null(fitness_complaint(master(0)->fitness));
	assert_int_equal(opens[1] + opens[2], 0);
}

static void the_leader_stays_if_all_masters_pause(void **)
{
	begin();
	stall(7, 60, false);
	assert_int_equal(leader(), 0);
	assert_complains("keeps pausing, and no other master");
	assert_int_equal(opens[1] + opens[2], 0);
	sim_run(f.loop, 12000);
	assert_null(fitness_complaint(master(0)->fitness));
}

static void the_leader_stays_until_a_follower_can_use_the_storage(void **)
{
	begin();
	is_denied[1] = is_denied[2] = true;
	deny_leader();
	sim_run(f.loop, SURVEY_MS);
	assert_int_equal(leader(), 0);
	assert_null(fitness_complaint(master(0)->fitness));
	is_denied[2] = false;
	sim_run(f.loop, SURVEY_MS);
	assert_int_equal(leader(), 2);
}

static void the_hold_outlasts_leaders_and_restarts(void **)
{
	unsigned third;

	begin();
	deny_leader();
	sim_run(f.loop, SURVEY_MS);
	assert_int_equal(leader(), 1);
	is_denied[0] = false;
	sim_master_crash(&f.q.at[1]);
	third = wait_for_leader();
	start(1);
	instrument(1);
	deny_leader();
	sim_run(f.loop, SUCCESSION_HOLD_MS - 2 * SURVEY_MS);
	assert_int_equal(leader(), third);
	assert_complains("storage of /data, and it waits");
	sim_run(f.loop, 3 * SURVEY_MS);
	assert_int_not_equal(wait_for_leader(), third);
}

static void a_successor_that_is_no_better_stops(void **)
{
	begin();
	deny_leader();
	sim_run(f.loop, SURVEY_MS);
	assert_int_equal(leader(), 1);
	deny_leader();
	sim_run(f.loop, SUCCESSION_HOLD_MS + 3 * SURVEY_MS);
	assert_int_equal(leader(), 1);
	assert_complains("handovers have stopped");
}

static void an_idle_storage_that_fails_slowly_only_delays_the_handover(void **)
{
	begin();
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 12000,
						.max_ms = 12000,
						.fail_per_million = 1000000 });
	stall(1, 30, false);
	assert_int_equal(leader(), 0);
	assert_complains("keeps pausing, and no other master");
	stall(1, 90, false);
	assert_int_not_equal(wait_for_leader(), 0);
	sim_run(f.loop, 12000);
}

static void a_failed_handover_is_repeated(void **)
{
	begin();
	deny_leader();
	for (unsigned ms = 0; ms < SURVEY_MS; ms++) {
		if (journal_has_started_transfer(master(0)->journal))
			break;
		sim_run(f.loop, 1);
	}
	sim_master_crash(&f.q.at[1]);
	sim_run(f.loop, 5000);
	assert_int_equal(leader(), 0);
	sim_run(f.loop, SURVEY_MS);
	assert_int_equal(leader(), 2);
}

static void masters_stop_during_a_survey(void **)
{
	begin();
	fake_ufs_set(f.bucket, &(struct fake_ufs_faults){ .min_ms = 2000,
							  .max_ms = 2000 });
	deny_leader();
	for (unsigned ms = 0; ms < SURVEY_MS && !opens[1]; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(opens[1], 1);
}

TEST_MAIN(TEST_WITH(a_pausing_leader_hands_over),
	  TEST_WITH(a_busy_leader_stays_and_asks_nobody),
	  TEST_WITH(the_leader_stays_if_all_masters_pause),
	  TEST_WITH(the_leader_stays_until_a_follower_can_use_the_storage),
	  TEST_WITH(the_hold_outlasts_leaders_and_restarts),
	  TEST_WITH(a_successor_that_is_no_better_stops),
	  TEST_WITH(an_idle_storage_that_fails_slowly_only_delays_the_handover),
	  TEST_WITH(a_failed_handover_is_repeated),
	  TEST_WITH(masters_stop_during_a_survey))
