#include "runtime/page_cache.h"

#include <sys/syscall.h>
#include <unistd.h>

#if !defined(SYS_cachestat) && (defined(__x86_64__) || defined(__aarch64__))
#define SYS_cachestat 451
#elif !defined(SYS_cachestat)
#define SYS_cachestat (-1) /* It fails with ENOSYS. */
#endif

bool page_cache_has(int fd, uint64_t offset, uint64_t len)
{
	const uint64_t page = (uint64_t)getpagesize();
	const uint64_t range[] = { offset, len };
	struct {
		uint64_t cached, others[4];
	} pages = { 0 };

	return syscall(SYS_cachestat, fd, range, &pages, 0) == 0 &&
	       pages.cached == (offset + len - 1) / page - offset / page + 1;
}
