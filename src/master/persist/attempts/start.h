/* Starts the next attempt at a persist operation, if it may run. */
#pragma once

#include "master/persist/ops/op.h"

/* Takes a queued operation that is in no list.  A worker must be live. */
void attempt_start(struct scheduled_op *s);
