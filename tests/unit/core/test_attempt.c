/* Tests the decision on an attempt alone, mostly with generated facts.  The
 * simulations in tests/sim test its effect on the storage. */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>

#include "core/policy/attempt.h"

constexpr unsigned SAMPLES = 200000;

static unsigned draw(unsigned *seed, unsigned n)
{
	return (unsigned)rand_r(seed) % n;
}

static struct attempt_facts random_facts(unsigned seed)
{
	static const uint32_t errors[] = { EAGAIN, EIO, ENODATA, EACCES };
	struct attempt_facts f = { 0 };
	bool *const flags[] = {
		&f.is_upload,        &f.is_journal_only,
		&f.completes_rename, &f.blocks_others,
		&f.draft_is_lost,    &f.data_is_lost,
		&f.source_is_gone,   &f.in_step,
		&f.step_has_others,  &f.is_parent,
		&f.overtakes,        &f.overtakes_unseen,
		&f.has_receipt,      &f.was_always_blocked,
		&f.link_gives_way,   &f.has_explicit,
		&f.is_guarded,       &f.has_admitted,
		&f.has_implied,
	};

	for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
		*flags[i] = !draw(&seed, 3);
	f.entry = draw(&seed, ENTRY_REMOVED + 1);
	f.command = draw(&seed, COMMAND_ABANDON_RELEASED + 1);
	f.effect = draw(&seed, EFFECT_UNKNOWN + 1);
	f.failures = draw(&seed, ATTEMPT_YIELD_FAILURES + 2);
	f.error = f.failures ? errors[draw(&seed, ARRAY_SIZE(errors))] : 0;
	f.error_is_transient = f.error != EACCES;
	return f;
}

/* Rules out each reason to wait, and so lists them in `f->ruled_out`. */
static struct attempt decide_fully(struct attempt_facts *f)
{
	struct attempt a;

	while ((a = attempt_decide(f)).verdict == ATTEMPT_WAIT) {
		assert_true(1u << a.reason > f->ruled_out);
		f->ruled_out |= 1u << a.reason;
	}
	return a;
}

static bool was_checked(const struct attempt_facts *f, enum attempt_wait reason)
{
	return f->ruled_out >> reason & 1;
}

static void only_visible_changes_wait_for_readers(void **)
{
	for (unsigned seed = 0; seed < SAMPLES; seed++) {
		struct attempt_facts f = random_facts(seed);
		const struct attempt a = decide_fully(&f);
		const bool is_visible = a.verdict == ATTEMPT_SEND &&
					(a.purpose == PURPOSE_EXECUTE ||
					 a.purpose == PURPOSE_PUBLISH);

		assert_true(was_checked(&f, WAIT_RECOVERY));
		assert_true(was_checked(&f, WAIT_RECHECK));
		assert_true(was_checked(&f, WAIT_GUARD));
		assert_int_equal(was_checked(&f, WAIT_READERS), is_visible);
		assert_int_equal(was_checked(&f, WAIT_ADMISSION), is_visible);
		assert_false(is_visible && f.command == COMMAND_STAGE);
	}
}

static void what_has_touched_the_storage_is_cleaned_up(void **)
{
	for (unsigned seed = 0; seed < SAMPLES; seed++) {
		struct attempt_facts f = random_facts(seed);
		const struct attempt a = decide_fully(&f);

		if (f.effect != EFFECT_NONE && !f.is_journal_only)
			assert_int_equal(a.verdict, ATTEMPT_SEND);
		if (f.effect >= EFFECT_TRIED && !f.was_always_blocked)
			assert_false(a.never_ran);
	}
}

static void moves_and_removals_are_never_abandoned(void **)
{
	for (unsigned seed = 0; seed < SAMPLES; seed++) {
		struct attempt_facts f = random_facts(seed);

		f.entry = ENTRY_IRRELEVANT;
		f.source_is_gone = false;
		assert_int_not_equal(decide_fully(&f).purpose, PURPOSE_ABANDON);
	}
}

static enum attempt_condition condition_of(struct attempt_facts f)
{
	return decide_fully(&f).condition;
}

static void the_first_condition_that_exists_is_used(void **)
{
	struct attempt_facts f = { 0 };

	assert_int_equal(condition_of(f), CONDITION_NONE);
	f.has_implied = true;
	assert_int_equal(condition_of(f), CONDITION_IMPLIED);
	f.has_admitted = true;
	assert_int_equal(condition_of(f), CONDITION_ADMITTED);
	f.is_guarded = true;
	assert_int_equal(condition_of(f), CONDITION_NO_LOSS);
	f.has_explicit = true;
	assert_int_equal(condition_of(f), CONDITION_EXPLICIT);
	f.link_gives_way = true;
	assert_int_equal(condition_of(f), CONDITION_OWN_LINK);
}

static void an_upload_that_overtakes_expects_the_removed_object(void **)
{
	struct attempt_facts f = { .has_explicit = true,
				   .has_implied = true,
				   .overtakes = true };

	assert_int_equal(condition_of(f), CONDITION_IMPLIED);
	f.overtakes_unseen = true;
	assert_int_equal(condition_of(f), CONDITION_NONE);
}

static void a_failed_exclusive_upload_is_completed(void **)
{
	struct attempt_facts f = { .is_upload = true,
				   .entry = ENTRY_REWRITTEN,
				   .effect = EFFECT_UNKNOWN,
				   .failures = 1,
				   .error = EAGAIN,
				   .error_is_transient = true };

	assert_int_equal(decide_fully(&f).purpose, PURPOSE_ABANDON);
	f.has_explicit = true;
	f.ruled_out = 0;
	assert_int_equal(decide_fully(&f).purpose, PURPOSE_EXECUTE);
}

TEST_MAIN(TEST(only_visible_changes_wait_for_readers),
	  TEST(what_has_touched_the_storage_is_cleaned_up),
	  TEST(moves_and_removals_are_never_abandoned),
	  TEST(the_first_condition_that_exists_is_used),
	  TEST(an_upload_that_overtakes_expects_the_removed_object),
	  TEST(a_failed_exclusive_upload_is_completed))
