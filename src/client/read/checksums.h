/*
 * Verifies the checksums that a worker sends with the data of a read.
 *
 * The client does this because it is cheaper.  A worker would have to copy the
 * data out of its page cache just to verify it.  The client has just received
 * the data, and verifies it at a third of that cost.
 */
#pragma once

#include "cluster/call.h"

/* Returns true if the data that `call` received matches `sums`, or if `sums` is
 * empty.  On a mismatch, also makes the worker verify that range and drop any
 * corrupt data. */
bool checksums_match(const struct cluster_call *call,
		     const schema_u32_array *sums);
