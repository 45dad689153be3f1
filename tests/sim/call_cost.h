/* Makes a simulated leader spend time on each call.  Link with
 * --wrap=term_answer. */
#pragma once

#include <stdint.h>

/* A listing takes `listing_ms` longer than other calls.  Both are 0 at first.
 */
void call_cost_set(uint64_t call_ms, uint64_t listing_ms);
