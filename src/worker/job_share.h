/*
 * Under `acached run`, fits the worker's buffers into what names and the other
 * roles leave of the job's budget (runtime/memory/memory_ledger.h).
 *
 * All limits of common/budget.h shrink together, so a storage that hangs still
 * ties up only its share.  Buffers in use are not taken away.  Runs on the
 * worker's loop.
 */
#pragma once

#include "runtime/memory/memory_ledger.h"
#include "worker/worker.h"

/* With `is_fixed`, the buffers are only counted. */
struct memory_taker job_share_of(struct worker *w, bool is_fixed);
