/* Turns the end of an attempt into the next state of its operation. */
#pragma once

#include "master/persist/ops/op.h"

struct attempt_outcome {
	const struct attempt *attempt;
	const struct carry_out_reply *reply; /* NULL if there is none */
	struct err err;                      /* why it has failed, if so */
	/* No request of the attempt can take effect after this time.  0: none
	 * is outstanding. */
	uint64_t clear_ms;
	bool is_kept; /* Its delete has left another writer's file. */
};

/* Takes a running operation that is in no list. */
void outcome_apply(struct scheduled_op *s, const struct attempt_outcome *o);
