/*
 * Helpers for the deterministic simulations: seeded random numbers, a checksum
 * of the events of a run, and the function that fails a run.
 */
#pragma once

#include <stdint.h>

#include "base/defs.h"

void random_seed(uint64_t seed);
uint64_t random_below(uint64_t n);
/* True with a probability of 1 in `n`. */
bool random_once_in(uint64_t n);

/* Adds an event to the checksum of the run.  The same seed must give the same
 * sum. */
void trace(uint64_t what);
uint64_t trace_sum(void);

/* Prints the message and exits.  Each seed runs in its own process. */
[[noreturn]] void fail(const char *fmt, ...) ATTR_PRINTF(1, 2);
