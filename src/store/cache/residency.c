/*
 * Finds out whether a file's inode and data are in memory, and decides which
 * data enters the page cache.
 *
 * Most data is read again only long after the page cache has dropped it.  It is
 * read with O_DIRECT, which takes less CPU time and displaces nothing.  A range
 * that is read from the disk twice within a memory's worth of disk traffic goes
 * through the page cache the second time.
 *
 * The clock is that traffic.  A stamp is one byte of it, so 2 % of the old
 * stamps look recent.  That costs a buffered read.
 *
 * O_DIRECT has no read-ahead, so a few streams would leave the disk idle
 * between their requests.  While a disk with a large read-ahead window serves
 * nothing else, it is read through the page cache.  CPU time is not scarce
 * then.
 *
 * Other reads that use the page cache are reads of less than a page, long reads
 * while all buffers are taken, and all reads on file systems other than ext4,
 * XFS and Btrfs.  To answer a read or an open, a loop opens the cache file with
 * `RESOLVE_CACHED`, and leaves a miss to a disk thread.
 */

#include <errno.h>
#include <fcntl.h>

#include "base/amount.h"
#include "runtime/system/kernel.h"
#include "runtime/system/page_cache.h"
#include "runtime/system/syscalls.h"
#include "store/disk.h"

enum {
	TICKS_PER_MEMORY = 4,
	STAMPS = 255, /* 0 means never. */
	LARGE_WINDOW = 1 << 20,
	STREAM_REORDER = 8 << 20, /* A stream's reads are this near its end. */
	STREAMS_ALONE = 16 << 20, /* more than one of many sends in a burst */
};

static uint8_t residency_now(const struct store *s)
{
	const uint64_t tick = s->page_cache_bytes / TICKS_PER_MEMORY + 1;

	return (uint8_t)(atomic_load(&s->disk_traffic) / tick % STAMPS + 1);
}

static bool residency_is_recent(uint8_t stamp, uint8_t now)
{
	return stamp && (now + STAMPS - stamp) % STAMPS <= TICKS_PER_MEMORY;
}

/* ---- inodes ---- */

void residency_note_open(struct entry *e)
{
	atomic_store(&e->opened, residency_now(e->dir->store));
}

static int residency_open_cached(const struct entry *e)
{
	char path[40];

	/* A simulation must not depend on the kernel's state. */
	if (!e->dir->store->threads || kernel_is_disabled(KERNEL_OPENAT2))
		return -ENOSYS;
	entry_path(e, path);
	return sys_open_cached(e->dir->fd, path, O_RDONLY | O_NOATIME);
}

int residency_try_open(struct entry *e)
{
	const int fd = residency_open_cached(e);

	if (fd != -ENOSYS)
		return fd;
	/* The kernel cannot tell.  It probably still has a recent inode. */
	if (e->dir->in_memory ||
	    residency_is_recent(atomic_load(&e->opened),
				residency_now(e->dir->store)))
		return entry_open_file(e, O_RDONLY);
	return -EAGAIN;
}

/* ---- data ---- */

enum residency residency_of(const struct entry *e, int fd, uint64_t offset,
			    uint64_t len)
{
	if (!e->dir->reads_direct)
		return page_cache_has(fd, offset, len) ? RESIDENT
						       : RESIDENCY_UNKNOWN;
	return page_cache_seems_to_have(fd, offset, len) ? RESIDENT
							 : NOT_RESIDENT;
}

bool residency_admits(struct entry *e, uint64_t offset, uint64_t len)
{
	/* A page that two consecutive reads share counts for the first. */
	const uint64_t end = entry_pages(offset + len),
		       first = least(entry_pages(offset), end - 1);
	struct store *s = e->dir->store;
	const uint8_t now = residency_now(s);
	atomic_uchar *stamps = entry_stamps(e);
	bool reused = true;

	for (uint64_t page = first; page < end; page++)
		reused &= residency_is_recent(atomic_load(&stamps[page]), now);
	/* If the page cache drops the range, it has to qualify again. */
	for (uint64_t page = first; page < end; page++)
		atomic_store(&stamps[page], reused ? 0 : now);
	return reused;
}

/* ---- streams ---- */

void residency_note_read_locked(struct entry *e, uint64_t offset, uint64_t len)
{
	struct disk_streams *all = &e->dir->streams;
	const uint64_t end = offset + len;
	struct disk_stream *s;

	if (all->window < LARGE_WINDOW)
		return;
	for (s = all->at; s < all->at + ARRAY_SIZE(all->at); s++) {
		if (s->file != e->node.id || offset > s->end + STREAM_REORDER ||
		    end + STREAM_REORDER < s->end)
			continue;
		all->bytes = least(all->bytes + least(len, excess(end, s->end)),
				   4 * STREAMS_ALONE);
		s->end = most(s->end, end);
		return;
	}
	all->at[all->next++ % ARRAY_SIZE(all->at)] =
		(struct disk_stream){ e->node.id, end };
	all->bytes /= 2;
}

bool residency_wants_read_ahead(const struct dir *d)
{
	return d->streams.bytes >= STREAMS_ALONE;
}
