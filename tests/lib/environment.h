/* A helper for unit tests of code that reads environment variables. */

#pragma once

#include <stdlib.h>

#include "lib/test.h"

/* Like clearenv(), but keeps the TAP output format that `make check` selected
 * for cmocka through the environment. */
static inline int environment_clear(void)
{
	if (getenv("CMOCKA_MESSAGE_OUTPUT"))
		cmocka_set_message_output(CM_OUTPUT_TAP);
	return clearenv();
}
