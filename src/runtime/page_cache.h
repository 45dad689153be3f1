/* Checks whether a range of a file is in the kernel's page cache, so that
 * reading it will not block on the disk.  Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Whether the whole range, which must not be empty, is known to be cached.
 * Always false before Linux 6.5, which added cachestat(2). */
bool page_cache_has(int fd, uint64_t offset, uint64_t len);
/* Like page_cache_has(), but falls back to mincore(2) on older kernels.  The
 * fallback takes three system calls, and always returns true for a file that
 * the process neither owns nor may write. */
bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len);
