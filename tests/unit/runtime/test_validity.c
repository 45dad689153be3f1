/* Tests the register of credentials that expire. */

#include "runtime/secrets/validity.h"

#include <time.h>

#include "lib/test.h"
#include "runtime/report/metrics.h"

static const int64_t day = 86400;

static void each_kind_has_its_notice(void **)
{
	const int64_t now = time(NULL);
	static char ca, ticket;
	struct validity due;

	validity_set(&ticket, now + day, NOTICE_SESSION, "ticket");
	assert_false(validity_first_due(&due));
	validity_set(&ca, now + 20 * day, NOTICE_CA, "CA");
	assert_true(validity_first_due(&due));
	assert_string_equal(due.name, "CA");
	assert_int_equal(metric_value(METRIC_credential_expiry), now + day);
	validity_clear(&ca);
	validity_clear(&ticket);
	assert_int_equal(metric_value(METRIC_credential_expiry), 0);
}

static void routine_renewals_do_not_warn(void **)
{
	const int64_t now = time(NULL);
	struct validity due;
	static char owner;

	validity_set(&owner, now + day, NOTICE_CERTIFICATE, "short");
	assert_true(validity_first_due(&due));
	validity_set(&owner, now + 3 * day, NOTICE_CERTIFICATE, "short");
	assert_false(validity_first_due(&due));
	validity_clear(&owner);
}

TEST_MAIN(cmocka_unit_test(each_kind_has_its_notice),
	  cmocka_unit_test(routine_renewals_do_not_warn))
