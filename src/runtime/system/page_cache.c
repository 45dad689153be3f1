/* Queries the kernel's page cache with cachestat(2), or with mincore(2) on
 * older kernels. */

#include "runtime/system/page_cache.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "runtime/system/kernel.h"
#include "runtime/system/syscalls.h"

enum { ADVICE_MAX = 128 << 10 }; /* Linux may ignore the rest of a range. */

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

/* A stacked file system has no device.  Its pages belong to the file below,
 * which a mapping reaches and cachestat(2) does not. */
static bool may_be_stacked(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 && major(st.st_dev) == 0;
}

bool page_cache_seems_to_have(int fd, uint64_t offset, uint64_t len)
{
	const int has = query_cachestat(fd, offset, len);

	if (has < 0 || (!has && may_be_stacked(fd)))
		return query_mincore(fd, offset, len);
	return has;
}

bool page_cache_is_ready(int fd, uint64_t offset, uint64_t len)
{
	struct stat st;

	return fstat(fd, &st) == 0 && st.st_uid == geteuid() &&
	       query_mincore(fd, offset, len);
}

/* From Linux 5.18 on, this fault reads the unit, into one folio if possible.
 * With larger pages it would read 32 MiB or more. */
static bool load_by_fault(int fd, uint64_t offset)
{
	const size_t page = (size_t)getpagesize();
	char path[32];
	bool done;
	void *map;

	if (page != 4096 || kernel_is_disabled(KERNEL_POPULATE) ||
	    kernel_is_before(5, 18))
		return false;
	/* Linux stops reading ahead for an open file after 100 such faults. */
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	map = mmap(NULL, page, PROT_READ, MAP_SHARED, fd, (off_t)offset);
	close(fd);
	if (map == MAP_FAILED)
		return false;
	done = !madvise(map, page, MADV_HUGEPAGE) &&
	       !madvise(map, page, MADV_RANDOM) &&
	       !madvise(map, page, SYS_MADV_POPULATE_READ);
	munmap(map, page);
	return done;
}

/* POSIX_FADV_WILLNEED reads into single pages, for three times the CPU time. */
void page_cache_load(int fd, uint64_t offset, uint64_t len)
{
	if (page_cache_is_ready(fd, offset + len - 1, 1))
		return;
	if (load_by_fault(fd, offset) &&
	    page_cache_seems_to_have(fd, offset, len))
		return;
	for (uint64_t at = 0; at < len; at += ADVICE_MAX)
		(void)posix_fadvise(fd, (off_t)(offset + at), ADVICE_MAX,
				    POSIX_FADV_WILLNEED);
}
