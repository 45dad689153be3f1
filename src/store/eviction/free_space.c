/*
 * Keeps part of each disk free for other programs.
 *
 * Each measurement of a file system decides how much of its directory's
 * capacity is *withheld*, and evicts what no longer fits.  The capacity itself
 * stays, so no block changes its home.  Drafts may use the withheld space, and
 * pinned and open files stay in it.  The same share of the inodes stays free.
 *
 * A disk that has refused a write is probed with each measurement, and takes
 * fills again as soon as it has room.
 *
 * A capacity that is a share of the free space is small if other caches have
 * filled the disk.  Drafts may then *overdraw* it, up to that share of the
 * whole disk.  They take half of the space that is kept free, which makes the
 * other caches shrink.  If none does, the capacity is the limit again.
 */

#include "store/eviction/free_space.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/size.h"
#include "runtime/system/rlimits.h"
#include "store/dirs/file_io.h"
#include "store/disk.h"
#include "store/drafts/drafts.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* The cache may always use this part of the space that others leave, so that it
 * still works on a disk that is nearly full without it. */
#define LEAST_PART 16

/* A disk on which others leave less is reported as full. */
#define FULL_BYTES (UINT64_C(1) << 20)

/* A full disk has room if a file of this size fits, which is two fills. */
#define PROBE_BYTES (UINT64_C(8) << 20)
#define PROBE_NAME  "probe"

/* Other caches measure the disk with each heartbeat. */
#define SHRINK_WAIT_MS 10000

/* As in df(1), the blocks that are reserved for root do not count. */
static uint64_t disk_size_of(const struct statvfs *st)
{
	return (uint64_t)(st->f_blocks - st->f_bfree + st->f_bavail) *
	       st->f_frsize;
}

static uint64_t free_space_kept(const struct store *s, uint64_t disk_size)
{
	return s->min_free_percent ? disk_size / 100 * s->min_free_percent
				   : s->min_free;
}

/* In bytes or in inodes. */
static uint64_t free_space_limit(uint64_t keep, uint64_t room)
{
	const uint64_t least = room / LEAST_PART;

	if (!keep)
		return UINT64_MAX;
	return room - least > keep ? room - keep : least;
}

uint64_t free_space_entry_limit(const struct store *s, const struct statvfs *st,
				uint64_t room)
{
	const uint64_t size = disk_size_of(st), kept = free_space_kept(s, size);
	const double share = kept < size ? (double)kept / (double)size : 1;
	const double inodes = (double)MIN(st->f_files, INT64_MAX);
	const uint64_t limit =
		free_space_limit((uint64_t)(inodes * share), room);

	return MIN(limit, room);
}

void free_space_measure(struct dir *d)
{
	uint64_t limit;
	struct statvfs st;
	bool warn;

	if (fstatvfs(d->fd, &st) < 0 || !st.f_blocks)
		return;
	mutex_lock(&d->store->mutex);
	d->disk_bytes =
		dir_used_locked(d) + (uint64_t)st.f_bavail * st.f_frsize;
	d->disk_full = d->disk_bytes < FULL_BYTES;
	if ((uint64_t)st.f_bavail * st.f_frsize > d->overdraft.floor / 2 * 3)
		d->overdraft.lacked_ms = 0;
	limit = free_space_limit(free_space_kept(d->store, disk_size_of(&st)),
				 d->disk_bytes);
	d->withheld = limit < d->capacity ? d->capacity - limit : 0;
	warn = d->withheld > 2 * d->withheld_logged;
	if (warn)
		d->withheld_logged = d->withheld;
	mutex_unlock(&d->store->mutex);
	if (warn)
		log_warn("limiting the cache to keep worker.min-free of its "
			 "disk free",
			 "dir=%s limit=%" PRIu64 " capacity=%" PRIu64, d->path,
			 limit, d->capacity);
}

/* statvfs() does not show a user's quota, so only a write can tell. */
static bool free_space_probe(const struct dir *d)
{
	const uint64_t wanted = MIN(PROBE_BYTES, d->capacity / LEAST_PART + 1);
	const uint64_t bytes = MIN(wanted, rlimits_file_size());
	struct statvfs st;
	bool fits;
	int fd;

	if (fstatvfs(d->fd, &st) == 0 && st.f_blocks &&
	    (uint64_t)st.f_bavail * st.f_frsize < bytes)
		return false;
	fd = openat(d->fd, PROBE_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return false;
	fits = !unlinkat(d->fd, PROBE_NAME, 0) &&
	       !file_write_at(fd, "x", 1, 0) &&
	       !posix_fallocate(fd, 0, (off_t)bytes);
	return close(fd) == 0 && fits;
}

/* Some file systems free blocks in the background, so this does not measure
 * again between its steps. */
static ssize_t free_space_work(struct task *t)
{
	struct dir *d = container_of(t, struct chore, task)->dir;
	struct space excess;
	bool is_full;

	free_space_measure(d);
	(void)space_lacks_inodes(d);
	mutex_lock(&d->store->mutex);
	excess = space_excess_locked(d);
	if (!d->withheld)
		excess.bytes = 0;
	is_full = d->service == NO_FILLS;
	mutex_unlock(&d->store->mutex);
	space_evict(d, excess);
	if (is_full && free_space_probe(d))
		dir_resume_fills(d);
	return 0;
}

void store_measure_disks(struct store *s)
{
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++)
		if (d->measurer)
			dir_start_chore(d->measurer, free_space_work);
}

static int free_space_check_locked(const struct dir *d, struct err *err)
{
	const uint64_t limit = MIN(dir_limit_locked(d), d->disk_bytes);
	char possible[32], wanted[32], room[32];

	if (!d->disk_bytes || limit >= d->capacity)
		return 0;
	text_size(possible, sizeof(possible), limit);
	text_size(wanted, sizeof(wanted), d->capacity);
	text_size(room, sizeof(room), d->disk_bytes);
	return err_set(err, -ENOSPC,
		       "%s can cache only %s instead of %s, because its disk "
		       "has %s available%s",
		       d->path, possible, wanted, room,
		       d->withheld ? ", and worker.min-free keeps the rest "
				     "free for other programs"
				   : "");
}

int store_check_capacity(struct store *s, struct err *err)
{
	int rv = 0;

	for (struct dir *d = s->dirs; !rv && d < s->dirs + s->n_dirs; d++) {
		free_space_measure(d);
		mutex_lock(&s->mutex);
		rv = free_space_check_locked(d, err);
		mutex_unlock(&s->mutex);
	}
	return rv;
}

/* ---- overdrafts ---- */

void free_space_init_overdraft(struct dir *d)
{
	struct statvfs st;
	uint64_t size;

	if (!d->store->shares_disk || d->in_memory || fstatvfs(d->fd, &st) < 0)
		return;
	size = disk_size_of(&st);
	d->overdraft.floor =
		MIN(free_space_kept(d->store, size), d->disk_bytes) / 2;
	d->overdraft.limit = size / 100 * d->percent;
}

uint64_t free_space_overdraft_locked(const struct dir *d)
{
	const uint64_t since_ms = d->overdraft.lacked_ms;

	return since_ms && use_now_ms(d->store) >= since_ms + SHRINK_WAIT_MS
		       ? 0
		       : d->overdraft.limit;
}

bool free_space_may_overdraw(struct dir *d, uint64_t bytes)
{
	struct statvfs st;
	bool may;

	if (d->overdraft.limit <= d->capacity || fstatvfs(d->fd, &st) < 0)
		return false;
	may = (uint64_t)st.f_bavail * st.f_frsize >= d->overdraft.floor + bytes;
	mutex_lock(&d->store->mutex);
	if (may)
		d->overdraft.lacked_ms = 0;
	else if (!d->overdraft.lacked_ms)
		d->overdraft.lacked_ms = use_now_ms(d->store) + 1;
	may &= dir_used_locked(d) + bytes <= d->overdraft.limit;
	mutex_unlock(&d->store->mutex);
	return may;
}
