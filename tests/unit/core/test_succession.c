/* Tests when a leader hands over, and to whom. */

#include "lib/test.h"

#include "core/succession.h"

enum { LEADER = 1, SECOND, THIRD, DATA = 7, MODELS = 8, NOW_MS = 1000000 };

/* ---- pauses ---- */

static struct pause_meter meter;
static uint64_t now_ms;
static struct thread_use use;
/* Of each delay, the thread waits this long for so many turns on a CPU. */
static unsigned queued_ms, turns;

/* The thread is `late_ms` late, having worked for `work_ms`, and then runs on
 * time for `well_ms`. */
static bool keeps_pausing(unsigned times, unsigned late_ms, unsigned work_ms,
			  unsigned well_ms, unsigned scale)
{
	meter = (struct pause_meter){ 0 };
	pause_meter_sample(&meter, now_ms = NOW_MS, &use, scale);
	while (times--) {
		now_ms += PAUSE_SAMPLE_MS + late_ms;
		use.cpu_ms += work_ms;
		use.queued_ms += queued_ms;
		use.preemptions += turns;
		pause_meter_sample(&meter, now_ms, &use, scale);
		for (unsigned ms = 0; ms < well_ms; ms += PAUSE_SAMPLE_MS)
			pause_meter_sample(&meter, now_ms += PAUSE_SAMPLE_MS,
					   &use, scale);
	}
	return pause_meter_read(&meter, now_ms, scale).keep_coming;
}

static void repeated_pauses_are_noticed(void **)
{
	assert_true(keeps_pausing(100, 400, 10, 0, 1));
	assert_true(keeps_pausing(10, 1500, 100, 3000, 1));
	assert_true(keeps_pausing(4, 2000, 30, 0, 1));
	assert_false(pause_meter_read(&meter, now_ms + 10000, 1).keep_coming);
	assert_int_equal(pause_meter_read(&meter, now_ms + 30000, 1).ms, 0);
}

static void few_or_short_pauses_do_not_count(void **)
{
	assert_false(keeps_pausing(1, 60000, 0, 0, 1));
	assert_false(keeps_pausing(3, 2900, 0, 0, 1));
	assert_false(keeps_pausing(1000, 200, 0, 0, 1));
	assert_false(keeps_pausing(100, 500, 0, 5000, 1));
}

static void busy_is_not_pausing(void **)
{
	assert_false(keeps_pausing(100, 2000, 2100, 0, 1));
	assert_false(keeps_pausing(100, 2000, 500, 0, 1)); /* on a shared CPU */
}

static void taking_turns_on_a_cpu_is_not_pausing(void **)
{
	queued_ms = 1950;
	turns = 20;
	assert_false(keeps_pausing(100, 2000, 50, 0, 1));
	turns = 1; /* It is starved. */
	assert_true(keeps_pausing(100, 2000, 50, 0, 1));
	queued_ms = 300; /* It is stopped on a busy host. */
	turns = 20;
	assert_true(keeps_pausing(100, 2000, 50, 0, 1));
}

static void the_timeout_scale_applies_to_pauses(void **)
{
	assert_false(keeps_pausing(100, 1000, 0, 0, 4));
	assert_false(keeps_pausing(10, 2000, 0, 0, 4));
	assert_true(keeps_pausing(4, 8000, 0, 0, 4));
}

/* ---- the decision ---- */

static const struct pauses pausing = { 20000, true };
static const uint32_t mounts[] = { DATA, MODELS };
static uint32_t uses[THIRD + 1][2]; /* by id, and by index of the mount */
static struct succession_master followers[2];
static struct succession_facts facts;

static int setup(void **)
{
	queued_ms = turns = 0;
	for (unsigned id = LEADER; id <= THIRD; id++)
		uses[id][0] = uses[id][1] = STORAGE_USE_HAS_NAMES;
	for (unsigned id = SECOND; id <= THIRD; id++)
		followers[id - SECOND] = (struct succession_master){
			.id = id, .can_lead = true, .uses = uses[id]
		};
	facts = (struct succession_facts){
		.now_ms = NOW_MS,
		.mounts = mounts,
		.n_mounts = 2,
		.leader = { .id = LEADER, .uses = uses[LEADER] },
		.followers = followers,
		.n_followers = 2,
	};
	return 0;
}

static int teardown(void **)
{
	return 0;
}

static void leader_loses_data(void)
{
	facts.n_failing = 1;
	uses[LEADER][0] = STORAGE_USE_FAILS;
}

#define assert_decides(what, id)                                       \
	do {                                                           \
		const struct succession d = succession_decide(&facts); \
		assert_int_equal(d.verdict, SUCCESSION_##what);        \
		assert_int_equal(d.successor, id);                     \
	} while (0)

static void a_leader_that_works_stays(void **)
{
	assert_decides(STAY, 0);
	facts.n_failing = 1; /* Its requests have failed, but not its test. */
	assert_decides(STAY, 0);
	uses[LEADER][1] = STORAGE_USE_FAILS; /* Only its test has failed. */
	assert_decides(STAY, 0);
}

static void the_follower_that_pauses_least_takes_over(void **)
{
	facts.leader.pauses = pausing;
	followers[0].pauses.ms = 500;
	assert_decides(HAND_OVER, THIRD);
	assert_int_equal(succession_decide(&facts).mount, 0);
}

static void nobody_takes_over_if_all_pause(void **)
{
	facts.leader.pauses = followers[0].pauses = pausing;
	followers[1].pauses.ms = 5900;
	assert_decides(NO_CANDIDATE, 0);
}

static void a_pausing_leader_keeps_its_storages(void **)
{
	facts.leader.pauses = pausing;
	uses[SECOND][1] = STORAGE_USE_FAILS;
	assert_decides(HAND_OVER, THIRD);
	uses[LEADER][1] = STORAGE_USE_UNKNOWN; /* because of its pauses */
	assert_decides(HAND_OVER, THIRD);
	uses[THIRD][1] = STORAGE_USE_UNKNOWN;
	assert_decides(NO_CANDIDATE, 0);
	facts.n_failing =
		2; /* Its own requests show that the storage is down. */
	assert_decides(HAND_OVER, SECOND);
}

static void the_successor_can_use_the_storage(void **)
{
	leader_loses_data();
	uses[SECOND][0] = STORAGE_USE_EMPTY; /* an unmounted file system */
	assert_decides(HAND_OVER, THIRD);
	uses[SECOND][0] = STORAGE_USE_UNKNOWN;
	assert_decides(HAND_OVER, THIRD);
	assert_int_equal(succession_decide(&facts).mount, DATA);
	followers[1].pauses = pausing;
	assert_decides(NO_CANDIDATE, 0);
}

static void an_outage_is_no_fault_of_the_leader(void **)
{
	leader_loses_data();
	uses[SECOND][0] = uses[THIRD][0] = STORAGE_USE_FAILS;
	assert_decides(STAY, 0);
	facts.leader.pauses = pausing;
	assert_decides(HAND_OVER, SECOND);
}

static void the_successor_loses_no_other_storage(void **)
{
	leader_loses_data();
	uses[SECOND][1] = STORAGE_USE_FAILS;
	assert_decides(HAND_OVER, THIRD);
	uses[THIRD][1] = STORAGE_USE_EMPTY; /* an unmounted file system */
	assert_decides(NO_CANDIDATE, 0);
	uses[LEADER][1] = STORAGE_USE_FAILS;
	assert_decides(HAND_OVER, SECOND);
}

/* Such as one of release 0.9.0. */
static void a_follower_that_cannot_be_asked_is_not_chosen(void **)
{
	leader_loses_data();
	followers[0] = (struct succession_master){ .id = SECOND };
	assert_decides(HAND_OVER, THIRD);
	followers[1] = (struct succession_master){ .id = THIRD };
	assert_decides(STAY, 0);
	facts.leader.pauses = pausing;
	assert_decides(NO_CANDIDATE, 0);
}

static void a_hold_covers_both_causes(void **)
{
	facts.hold = (struct succession_hold){ 1, NOW_MS + 1, LEADER, 0 };
	leader_loses_data();
	assert_decides(HELD, SECOND);
	facts.now_ms++;
	assert_decides(HAND_OVER, SECOND);
}

static void a_successor_that_is_no_better_stays(void **)
{
	facts.hold = (struct succession_hold){ 1, NOW_MS + 1, LEADER, DATA };
	assert_decides(STAY, 0);
	leader_loses_data();
	assert_decides(NO_BETTER, 0);
	facts.hold.successor = THIRD; /* The predecessor leads again. */
	assert_decides(HELD, SECOND);
}

static void an_exchange_does_not_extend_a_hold(void **)
{
	struct succession_hold own = { .id = 1, .until_ms = 500 };

	succession_hold_merge(&own, &(struct succession_hold){ 1, 600, 0, 0 });
	succession_hold_merge(&own, &(struct succession_hold){ 2, 400, 0, 0 });
	assert_int_equal(own.until_ms, 500);
	succession_hold_merge(&own, &(struct succession_hold){ 2, 600, 0, 0 });
	assert_int_equal(own.until_ms, 600);
}

TEST_MAIN(TEST_WITH(repeated_pauses_are_noticed),
	  TEST_WITH(few_or_short_pauses_do_not_count),
	  TEST_WITH(busy_is_not_pausing),
	  TEST_WITH(taking_turns_on_a_cpu_is_not_pausing),
	  TEST_WITH(the_timeout_scale_applies_to_pauses),
	  TEST_WITH(a_leader_that_works_stays),
	  TEST_WITH(the_follower_that_pauses_least_takes_over),
	  TEST_WITH(nobody_takes_over_if_all_pause),
	  TEST_WITH(a_pausing_leader_keeps_its_storages),
	  TEST_WITH(the_successor_can_use_the_storage),
	  TEST_WITH(an_outage_is_no_fault_of_the_leader),
	  TEST_WITH(the_successor_loses_no_other_storage),
	  TEST_WITH(a_follower_that_cannot_be_asked_is_not_chosen),
	  TEST_WITH(a_hold_covers_both_causes),
	  TEST_WITH(a_successor_that_is_no_better_stays),
	  TEST_WITH(an_exchange_does_not_extend_a_hold))
