/* What snapshots need to know of the times of directories (dir_time.c). */
#pragma once

#include "core/namespace/namespace.h"

/* Whether the directory shows a time that neither its storage nor its entries
 * would give it.  That is never so for the root of a mount. */
bool dir_time_is_own(const struct namespace *ns, uint64_t id);
