/* What the leader needs to know of the times of directories (dir_time.c). */
#pragma once

#include "core/namespace/namespace.h"

/* The files that count for a time.  This is part of FORMAT_0_7. */
#define DIR_TIME_FILES 10

/* The subdirectory from which one with ATTR_TIME_NESTED takes its time. */
uint64_t dir_time_source(const struct namespace *ns, uint64_t id);

/* Whether the directory shows a time that neither its storage nor its entries
 * would give it.  That is never so for the root of a mount. */
bool dir_time_is_own(const struct namespace *ns, uint64_t id);
