/* Queries the kernel's page cache with cachestat(2), or with mincore(2) on
 * older kernels. */

#include "runtime/page_cache.h"

#include <sys/mman.h>
#include <unistd.h>

#include "runtime/kernel.h"
#include "runtime/syscalls.h"

/* Returns 1 if the range is cached, 0 if not, and -1 if cachestat(2) fails. */
static int query_cachestat(int fd, uint64_t offset, uint64_t len)
{
	const uint64_t page = (uint64_t)getpagesize();
	const uint64_t range[] = { offset, len };
	struct {
		uint64_t cached, others[4];
	} pages = { 0 };

	if (kernel_is_disabled(KERNEL_CACHESTAT) ||
	    syscall(SYSCALL_CACHESTAT, fd, range, &pages, 0))
		return -1;
	return pages.cached == (offset + len - 1) / page - offset / page + 1;
}

bool page_cache_has(int fd, uint64_t offset, uint64_t len)
{
	return query_cachestat(fd, offset, len) == 1;
}

static bool query_mincore(int fd, uint64_t offset, uint64_t len)
{
	const uint64_t page = (uint64_t)getpagesize(), end = offset + len;
	unsigned char resident[4096];
	bool all = true;
	uint64_t at, n;
	void *map;

	for (at = offset - offset % page; all && at < end; at += n) {
		n = end - at < sizeof(resident) * page
			    ? end - at
			    : sizeof(resident) * page;
		map = mmap(NULL, n, PROT_READ, MAP_SHARED, fd, (off_t)at);
		if (map == MAP_FAILED)
			return false;
		all = mincore(map, n, resident) == 0;
		for (size_t i = 0; all && i * page < n; i++)
			all = resident[i] & 1;
		munmap(map, n);
	}
	return all;
}

bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len)
{
	const int has = query_cachestat(fd, offset, len);

	return has < 0 ? query_mincore(fd, offset, len) : has;
}
