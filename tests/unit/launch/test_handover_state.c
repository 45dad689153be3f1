/* Tests whose state a new binary accepts, in a dry run and in a takeover. */

#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "launch/handover/state.h"
#include "launch/handover/version.h"

static int check_state_of(const char *release, struct err *err)
{
	struct message m = { 0 };
	int rv;

	message_add(&m, "type", "state");
	message_add_number(&m, "version", handover_version());
	message_add(&m, "release", release);
	rv = state_check(&m, err);
	message_close(&m);
	return rv;
}

static void the_previous_release_is_taken_over(void **)
{
	struct err err;

	assert_int_equal(check_state_of("0.10.0", &err), 0);
	assert_int_equal(check_state_of("1.0.0", &err), 0);
}

static void an_earlier_one_is_told_the_step(void **)
{
	struct err err;

	assert_int_equal(check_state_of("0.3.0", &err), -EPROTO);
	assert_int_equal(check_state_of("0.9.0", &err), -EPROTO);
	assert_non_null(strstr(
		err.msg, "0.9.0 or older, and found 0.9.0: upgrade to 0.10.0"));
}

TEST_MAIN(TEST(the_previous_release_is_taken_over),
	  TEST(an_earlier_one_is_told_the_step))
