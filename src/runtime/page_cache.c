#include "runtime/page_cache.h"

#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#if !defined(SYS_cachestat) && (defined(__x86_64__) || defined(__aarch64__))
#define SYS_cachestat 451
#elif !defined(SYS_cachestat)
#define SYS_cachestat (-1) /* It fails with ENOSYS. */
#endif

/* 1 or 0; -1: the kernel does not tell. */
static int ask_cachestat(int fd, uint64_t offset, uint64_t len)
{
	const uint64_t page = (uint64_t)getpagesize();
	const uint64_t range[] = { offset, len };
	struct {
		uint64_t cached, others[4];
	} pages = { 0 };

	if (syscall(SYS_cachestat, fd, range, &pages, 0))
		return -1;
	return pages.cached == (offset + len - 1) / page - offset / page + 1;
}

bool page_cache_has(int fd, uint64_t offset, uint64_t len)
{
	return ask_cachestat(fd, offset, len) == 1;
}

static bool ask_mincore(int fd, uint64_t offset, uint64_t len)
{
	const uint64_t page = (uint64_t)getpagesize(), end = offset + len;
	unsigned char there[4096];
	bool all = true;
	uint64_t at, n;
	void *map;

	for (at = offset - offset % page; all && at < end; at += n) {
		n = end - at < sizeof(there) * page ? end - at
						    : sizeof(there) * page;
		map = mmap(NULL, n, PROT_READ, MAP_SHARED, fd, (off_t)at);
		if (map == MAP_FAILED)
			return false;
		all = mincore(map, n, there) == 0;
		for (size_t i = 0; all && i * page < n; i++)
			all = there[i] & 1;
		munmap(map, n);
	}
	return all;
}

bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len)
{
	const int has = ask_cachestat(fd, offset, len);

	return has < 0 ? ask_mincore(fd, offset, len) : has;
}
