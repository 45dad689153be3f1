/* Runs a test's own fixture in the old format; see old_format.h. */

#include "lib/old_format.h"

bool old_format;

int old_format_setup(void **state)
{
	const struct old_format_fixture *fixture = *state;

	old_format = true;
	return fixture->setup ? fixture->setup(state) : 0;
}

int old_format_teardown(void **state)
{
	const struct old_format_fixture *fixture = *state;

	old_format = false;
	return fixture->teardown ? fixture->teardown(state) : 0;
}
