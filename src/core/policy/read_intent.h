/* What a client says about a read besides its range.  All zero means that a
 * program has asked for every byte, and that the worker predicts the next. */
#pragma once

#include <stdint.h>

/* The fields are those of the call `read` (wire/worker_calls.h). */
struct read_intent {
	uint64_t speculative;
	struct read_prediction {
		uint64_t span, until;
		bool ends;
	} run;
};
