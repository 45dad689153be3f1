/*
 * Checksums that come with the bytes of a read.
 *
 * A worker would have to copy bytes out of its page cache only to check them.
 * The client has just received them, and does it for a third of that.
 */
#pragma once

#include "cluster/call.h"

/* Whether the bytes that `call` has brought agree with `sums`, or there are no
 * sums.  If not, its worker is made to check them, and drops what is damaged.
 */
bool sums_agree(const struct cluster_call *call, const schema_u32_array *sums);
