/* Tests the comparison of addresses by name. */

#include "lib/test.h"

#include "runtime/network/address_match.h"

static void addresses_match_by_host_and_port(void **)
{
	static const struct {
		const char *a, *b;
		enum address_match match;
	} cases[] = {
		{ "node1:7000", "NODE1:7000", ADDRESS_SAME_HOST },
		{ "node1:7000", "node1", ADDRESS_SAME_HOST },
		{ "[fd00::1]:7000", "fd00:0::1", ADDRESS_SAME_HOST },
		{ "node1.example.com:7000", "node1", ADDRESS_SHORT_NAME },
		{ "node1:7000", "node1:7001", ADDRESS_DIFFERENT },
		{ "node1:7000", "node10:7000", ADDRESS_DIFFERENT },
		{ "node1.a.com:7000", "node1.b.com:7000", ADDRESS_DIFFERENT },
		{ "10.0.0.1:7000", "10", ADDRESS_DIFFERENT },
		{ "", "", ADDRESS_DIFFERENT },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(address_match(cases[i].a, cases[i].b),
				 cases[i].match);
		assert_int_equal(address_match(cases[i].b, cases[i].a),
				 cases[i].match);
	}
}

TEST_MAIN(TEST(addresses_match_by_host_and_port))
