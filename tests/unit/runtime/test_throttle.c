/* Tests the throttle for wrong secrets. */

#include "lib/test.h"

#include <stdio.h>

#include "runtime/secrets/throttle.h"

static struct throttle *throttle;
static uint64_t now_ms;
static unsigned reports;

static void begin(void)
{
	throttle_free(throttle);
	throttle = throttle_new(42);
	now_ms = 5;
	reports = 0;
}

/* Returns whether the secret was checked. */
static bool attempt(const char *address, const char *account, bool right)
{
	const struct throttle_attempt a = { address, account, now_ms };

	if (throttle_wait_ms(throttle, &a))
		return false;
	if (right)
		throttle_note_success(throttle, &a);
	else
		reports += throttle_note_failure(throttle, &a);
	return true;
}

static unsigned guess(const char *address, const char *account, unsigned n)
{
	unsigned checked = 0;

	while (n--)
		checked += attempt(address, account, false);
	return checked;
}

static unsigned guess_accounts(const char *address, unsigned n)
{
	unsigned checked = 0;
	char account[16];

	while (n--) {
		snprintf(account, sizeof(account), "user%u", n);
		checked += attempt(address, account, false);
	}
	return checked;
}

static void guesses_get_a_burst_and_then_a_rate(void **)
{
	begin();
	assert_int_equal(guess("10.0.0.1", "ann", 1000),
			 THROTTLE_ACCOUNT_BURST);
	assert_false(attempt("10.0.0.1", "ann", true));
	now_ms += 3 * (uint64_t)THROTTLE_ACCOUNT_INTERVAL_MS;
	assert_int_equal(guess("10.0.0.1", "ann", 1000), 3);
	now_ms += THROTTLE_ACCOUNT_INTERVAL_MS;
	assert_true(attempt("10.0.0.1", "ann", true));
	assert_int_equal(reports, 1);
}

static void a_success_does_not_allow_more_guesses(void **)
{
	unsigned checked = 0;

	begin();
	for (int i = 0; i < 100; i++) {
		attempt("10.0.0.1", "ann", true);
		checked += guess("10.0.0.1", "ann", 1);
	}
	assert_int_equal(checked, THROTTLE_ACCOUNT_BURST);
}

static void one_failing_job_affects_nobody_else(void **)
{
	char account[16];

	begin();
	for (int i = 0; i < 3000; i++, now_ms += 100) {
		guess("10.0.0.1", "ann", 50);
		snprintf(account, sizeof(account), "new%d", i);
		assert_true(attempt("10.0.0.1", account, true));
		assert_true(attempt("10.0.0.2", "ann", true));
	}
}

static void many_accounts_lock_out_nobody(void **)
{
	char account[16];

	begin();
	for (int i = 0; i < 300; i++, now_ms += 100) {
		guess_accounts("10.0.0.1", 100);
		snprintf(account, sizeof(account), "new%d", i);
		assert_true(attempt("10.0.0.1", account, true));
	}
}

static void an_exhausted_source_gets_few_guesses(void **)
{
	enum { NAMES = 200, SECONDS = 5 * THROTTLE_PENALTY };
	const unsigned of_source = THROTTLE_SOURCE_BURST +
				   SECONDS * 1000 / THROTTLE_SOURCE_INTERVAL_MS;
	unsigned checked = 0;

	begin();
	assert_true(attempt("10.0.0.1", "known", true));
	for (int i = 0; i < 10 * SECONDS; i++, now_ms += 100)
		checked += guess_accounts("10.0.0.1", NAMES);
	assert_in_range(checked, NAMES,
			NAMES * (SECONDS / THROTTLE_PENALTY + 1) + of_source);

	guess_accounts("10.0.0.1", 2 * NAMES);
	assert_int_equal(guess("10.0.0.1", "new", 100), 1);
	assert_false(attempt("10.0.0.1", "new", true));
	assert_true(attempt("10.0.0.2", "new", true));
	assert_int_equal(guess("10.0.0.1", "known", 2), 2);
	assert_true(attempt("10.0.0.1", "known", true));
	now_ms += THROTTLE_SOURCE_INTERVAL_MS;
	assert_true(attempt("10.0.0.1", "new", true));
}

static void a_source_has_many_spellings(void **)
{
	begin();
	guess("10.0.0.1", "", 100);
	assert_false(attempt("10.0.0.1:4711", "", true));
	assert_false(attempt("::ffff:10.0.0.1", "", true));
	assert_false(attempt("[::ffff:10.0.0.1]:80", "", true));
	assert_true(attempt("::ffff:10.0.0.2", "", true));

	guess("2001:db8:0:1::1", "", 100);
	assert_false(attempt("[2001:db8:0:1:ffff::9]:80", "", true));
	assert_false(attempt("2001:db8:0:1::2%eth0", "", true));
	assert_true(attempt("2001:db8:0:2::1", "", true));

	guess("uid 7", "", 100);
	assert_false(attempt("uid 7", "", true));
	assert_true(attempt("uid 8", "", true));
	assert_true(attempt("", "", true));
	assert_true(attempt("[", "", true));
}

static void a_million_sources_displace_no_offender(void **)
{
	char address[32];

	begin();
	guess("192.0.2.1", "ann", 100);
	for (unsigned i = 0; i < 1 << 20; i++) {
		snprintf(address, sizeof(address), "10.%u.%u.%u", i >> 16,
			 i >> 8 & 255, i & 255);
		assert_int_equal(guess(address, "ann", 1), 1);
	}
	assert_false(attempt("192.0.2.1", "ann", false));
}

TEST_MAIN(TEST(guesses_get_a_burst_and_then_a_rate),
	  TEST(a_success_does_not_allow_more_guesses),
	  TEST(one_failing_job_affects_nobody_else),
	  TEST(many_accounts_lock_out_nobody),
	  TEST(an_exhausted_source_gets_few_guesses),
	  TEST(a_source_has_many_spellings),
	  TEST(a_million_sources_displace_no_offender))
