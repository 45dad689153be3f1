/* Values of ufs_req.attempts that have a meaning of their own. */
#pragma once

#include <limits.h>

/* The mount's number of attempts, without waiting for its PREFIX.retry-time.
 * It is for a request whose caller has its own way through an outage. */
#define UFS_ATTEMPTS_USUAL UINT_MAX
