/* What the kernel has in memory of a file.  Any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Whether all of a range that is not empty is known to be there.  It never is
 * before Linux 6.5, which brought cachestat(2). */
bool page_cache_has(int fd, uint64_t offset, uint64_t len);
/* The same on any kernel, by mincore(2) where need be: that takes three calls,
 * and says yes of a file that the process neither owns nor may write. */
bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len);
