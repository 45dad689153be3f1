/* Checks whether a range of a file is in the kernel's page cache, so that
 * reading it will not block on the disk.  Thread-safe. */
#pragma once

#include <stdint.h>

/* Whether the whole range, which must not be empty, is known to be cached.
 * Always false before Linux 6.5, which added cachestat(2), and on overlayfs. */
bool page_cache_has(int fd, uint64_t offset, uint64_t len);
/* Like page_cache_has(), but falls back to mincore(2) in those cases.  The
 * fallback takes three system calls, and always returns true for a file that
 * the process neither owns nor may write. */
bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len);
/* Whether the whole range is known to have arrived from the disk.  The other
 * two also count pages that are still being read.  It takes five system calls,
 * and works on any kernel and on overlayfs. */
bool page_cache_is_ready(int fd, uint64_t offset, uint64_t len);

/* The size of the largest folios.  Linux drops only whole ones. */
enum { PAGE_CACHE_UNIT = 2 << 20 };

/* Has the disk read one aligned unit, or the shorter last one of the file.  May
 * wait for it.  Errors are left to later reads. */
void page_cache_load(int fd, uint64_t offset, uint64_t len);
