/*
 * Keeps part of each disk free for other programs.
 *
 * Each measurement of a file system decides how much of its directory's
 * capacity is *withheld*, and evicts what no longer fits.  The capacity itself
 * stays, so no block changes its home.  Drafts may use the withheld space, and
 * pinned and open files stay in it.
 */

#include <sys/statvfs.h>

#include "store/disk.h"
#include "store/drafts.h"

#define LOG_MODULE "store"
#include "runtime/log.h"

/* The cache may always use this part of the space that others leave, so that it
 * still works on a disk that is nearly full without it. */
#define LEAST_PART 16

/* A disk on which others leave less is reported as full. */
#define FULL_BYTES (UINT64_C(1) << 20)

static uint64_t free_space_limit(const struct store *s, uint64_t disk_size,
				 uint64_t room)
{
	const uint64_t keep = s->min_free_percent
				      ? disk_size / 100 * s->min_free_percent
				      : s->min_free;
	const uint64_t least = room / LEAST_PART;

	if (!keep)
		return UINT64_MAX;
	return room - least > keep ? room - keep : least;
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
	/* As in df(1), the blocks that are reserved for root do not count. */
	limit = free_space_limit(
		d->store,
		(uint64_t)(st.f_blocks - st.f_bfree + st.f_bavail) *
			st.f_frsize,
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

/* Some file systems free blocks in the background, so this does not measure
 * again between its steps. */
static ssize_t free_space_work(struct task *t)
{
	struct dir *d = container_of(t, struct chore, task)->dir;
	uint64_t excess;

	free_space_measure(d);
	mutex_lock(&d->store->mutex);
	excess = d->withheld ? space_excess_locked(d) : 0;
	mutex_unlock(&d->store->mutex);
	space_evict(d, excess);
	return 0;
}

void store_measure_disks(struct store *s)
{
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++)
		if (d->measurer)
			dir_start_chore(d->measurer, free_space_work);
}
