/* Reserves the address range of a region, and maps parts of a file into it. */
#include "runtime/memory/region.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "runtime/system/rlimits.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

enum {
	ALIGN = 64 << 10, /* a multiple of every page size */
	STEP = 4 << 20,
	ZFS_MAGIC = 0x2fc12fc1,
	/* This fraction of the disk is left free, but no more than SPARE_MAX.
	 * The journal needs room for a checkpoint of the whole namespace, and
	 * a kubelet evicts pods if less than 10 or 15 % are free. */
	SPARE_DIVISOR = 6,
	ADDRESS_SPACE_SHARE = 8, /* for the file */
};
#define SPARE_MAX (UINT64_C(64) << 30)

static size_t align_up(size_t size)
{
	return (size + ALIGN - 1) / ALIGN * ALIGN;
}

static char *region_reserve(size_t size)
{
	void *p = mmap(NULL, size, PROT_NONE,
		       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	return p == MAP_FAILED ? NULL : p;
}

void region_init(struct region *r, const struct region_options *o)
{
	const uint64_t most = rlimits_address_space() / ADDRESS_SPACE_SHARE;

	*r = (struct region){ .o = *o, .fd = -1 };
	r->size = r->o.memory = align_up(o->memory);
	r->o.disk = o->dir ? align_up(o->disk < most ? o->disk : most) : 0;
	r->base = region_reserve(r->size + r->o.disk);
	if (!r->base) { /* The address space may be limited. */
		r->o.disk = 0;
		r->base = region_reserve(r->size);
	}
	if (!r->base || mprotect(r->base, r->size, PROT_READ | PROT_WRITE)) {
		log_error("cannot reserve memory for the metadata cache: lower "
			  "memory.limit, or raise ulimit -v",
			  "bytes=%zu", r->size);
		log_drain();
		_exit(EXIT_FAILURE);
	}
}

void region_close(struct region *r)
{
	munmap(r->base, r->o.memory + r->o.disk);
	if (r->fd >= 0)
		close(r->fd);
}

/* The kernel cannot free the pages of a file in memory.  ZFS accepts
 * fallocate(), but reserves nothing. */
static bool disk_has_room(const char *dir, size_t bytes)
{
	struct statfs st;
	uint64_t spare;

	if (statfs(dir, &st) || st.f_type == TMPFS_MAGIC ||
	    st.f_type == RAMFS_MAGIC || st.f_type == ZFS_MAGIC)
		return false;
	spare = (uint64_t)st.f_blocks * (uint64_t)st.f_bsize / SPARE_DIVISOR;
	return (uint64_t)st.f_bavail * (uint64_t)st.f_bsize >=
	       bytes + (spare < SPARE_MAX ? spare : SPARE_MAX);
}

/* With copy-on-write, btrfs would need new blocks for each change. */
static int open_unnamed(const char *dir)
{
	char *path = mem_printf("%s/region-XXXXXX", dir);
	const int fd = mkostemp(path, O_CLOEXEC);
	int flags;

	if (fd >= 0)
		unlink(path);
	free(path);
	if (fd >= 0 && !ioctl(fd, FS_IOC_GETFLAGS, &flags)) {
		flags |= FS_NOCOW_FL;
		ioctl(fd, FS_IOC_SETFLAGS, &flags);
	}
	return fd;
}

bool region_grow(struct region *r)
{
	const size_t offset = r->size - r->o.memory, left = r->o.disk - offset;
	const size_t step = left < STEP ? left : STEP;
	char *at = r->base + r->size;

	if (!step || !disk_has_room(r->o.dir, step))
		return false;
	if (r->fd < 0)
		r->fd = open_unnamed(r->o.dir);
	if (r->fd < 0 || fallocate(r->fd, 0, (off_t)offset, (off_t)step))
		return false;
	if (mmap(at, step, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED,
		 r->fd, (off_t)offset) == MAP_FAILED) {
		/* The failure may have unmapped this part of the reservation,
		 * so its addresses are no longer ours. */
		r->o.disk = offset;
		return false;
	}
	madvise(at, step, MADV_RANDOM);
	r->size += step;
	return true;
}

/* The range lies beyond the file, so the call waits for nothing.  It still
 * reports the write errors of the whole file. */
static bool has_failed_writes(const struct region *r)
{
	return sync_file_range(r->fd, (off_t)r->o.disk, ALIGN,
			       SYNC_FILE_RANGE_WAIT_BEFORE) &&
	       (errno == EIO || errno == ENOSPC || errno == EDQUOT ||
		errno == EROFS);
}

void region_check(struct region *r)
{
	uint64_t ns;

	if (r->fd < 0)
		return;
	ns = clock_read_ns(CLOCK_MONOTONIC_COARSE);
	if (ns != r->checked_ns && has_failed_writes(r))
		raise(SIGBUS);
	r->checked_ns = ns;
}
