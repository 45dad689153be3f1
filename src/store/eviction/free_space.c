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
 *
 * A job counts the idle files of its account as free space, since its collector
 * removes them first.  Evicting a file that other jobs link frees nothing until
 * they evict it too.  They all see the same shortage, and a draft waits for
 * them.
 */

#include "store/eviction/free_space.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/size.h"
#include "runtime/system/rlimits.h"
#include "store/dirs/file_io.h"
#include "store/disk.h"
#include "store/drafts/drafts.h"
#include "store/pool/ledger.h"
#include "store/pool/pool.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* A job measures the disk whenever it has filled this part of its capacity. */
#define MEASURE_PART 64

#define DEFAULT_PERCENT 50 /* of worker.capacity */

/* How much faster a job evicts while that frees nothing for a waiting save. */
#define URGENT_FACTOR 4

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

static uint64_t free_space_kept(const struct dir *d, uint64_t disk_size)
{
	const struct store *s = d->store;
	const uint64_t wanted = s->min_free_percent
					? disk_size / 100 * s->min_free_percent
					: s->min_free;

	return d->ledger.fd < 0 ? wanted
				: MAX(wanted, ledger_least_free(disk_size));
}

uint64_t free_space_entry_limit_locked(const struct dir *d,
				       const struct statvfs *st, uint64_t room)
{
	const uint64_t size = disk_size_of(st), kept = free_space_kept(d, size);
	const double share = kept < size ? (double)kept / (double)size : 1;
	const double inodes = (double)MIN(st->f_files, INT64_MAX);
	const uint64_t keep = (uint64_t)(inodes * share);
	const uint64_t limit =
		ledger_limit(keep - MIN(keep / 2, d->ledger.spare_files), room);

	return MIN(limit, room);
}

/* The ledger is in the slot, two levels above the default directory.  Its
 * advice is outdated unless a collector has locked it. */
void free_space_open_ledger(struct dir *d)
{
	struct flock lock = { .l_type = F_WRLCK };
	struct ledger_report last;
	int fd;

	if (!d->store->shares_disk)
		return;
	fd = openat(d->fd, "../../" LEDGER_NAME,
		    O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return;
	if (!fcntl(fd, F_OFD_GETLK, &lock) && lock.l_type != F_UNLCK)
		d->ledger.fd = fd;
	else
		close(fd);
	d->ledger.has_journal =
		d->ledger.fd >= 0 &&
		!fstatat(d->fd, "../../master", &(struct stat){ 0 }, 0);
	last = ledger_read(d->ledger.fd).report;
	d->ledger.filled = last.filled;
	d->ledger.saved = last.saved;
}

/* Boyer and Moore's vote finds the mount that has the majority of the bytes. */
void free_space_count_fill_locked(struct dir *d, const struct store_req *req)
{
	if (req->purpose == STORE_FOR_WRITE)
		return;
	d->ledger.filled += req->len;
	if (req->mount == d->ledger.top_mount) {
		d->ledger.top_lead += req->len;
	} else if (req->len <= d->ledger.top_lead) {
		d->ledger.top_lead -= req->len;
	} else {
		d->ledger.top_mount = req->mount;
		d->ledger.top_lead = req->len - d->ledger.top_lead;
	}
}

/* A job that shares its files has only one directory. */
bool free_space_spares_idle(const struct store_req *req)
{
	struct store *s = req->store;
	struct successor *successor = &s->dirs->ledger.successor;
	bool counts, is_pooled, spares = false;
	struct stat st;

	if (s->pool < 0 || !pool_key_is_set(req->key) ||
	    req->purpose == STORE_FOR_WRITE || req->rules.pinned ||
	    req->rules.partial || req->rules.never)
		return false;
	mutex_lock(&s->mutex);
	counts = successor->predecessor_ms && !map_get(&s->files, req->file);
	mutex_unlock(&s->mutex);
	if (!counts)
		return false;
	is_pooled = pool_stat(s->pool, req->key, &st);
	mutex_lock(&s->mutex);
	if (is_pooled)
		successor_note_find(successor, (uint64_t)st.st_blocks * 512,
				    (uint64_t)st.st_mtim.tv_sec * 1000 +
					    (uint64_t)st.st_mtim.tv_nsec /
						    1000000,
				    s->dirs->capacity);
	else if (req->purpose != STORE_FOR_READ || req->load)
		successor_note_prefetch(successor);
	else
		spares = successor_note_miss(successor, req->len,
					     req->file_size - req->offset);
	mutex_unlock(&s->mutex);
	return spares;
}

/* A successor also refuses files while its own cache has room. */
static uint64_t free_space_overflow_locked(const struct dir *d)
{
	return excess(distinct_bytes(&d->ledger.refused),
		      excess(dir_limit_locked(d), dir_used_locked(d)));
}

void free_space_mark_save(const struct dir *d, int fd)
{
	const struct ledger l = ledger_read(d->ledger.fd);
	const mode_t mark =
		ledger_is_smaller(&l) ? LEDGER_GOES_FIRST : LEDGER_WAS_SAVED;

	if (d->ledger.fd >= 0)
		(void)fchmod(fd, 0600 | mark);
}

static void free_space_report(struct dir *d)
{
	struct ledger_report report;

	if (d->ledger.fd < 0)
		return;
	mutex_lock(&d->store->mutex);
	report = (struct ledger_report){
		.capacity = d->capacity,
		.bytes = d->entry_bytes,
		.files = d->n_entries,
		.quota_errors = d->ledger.quota_errors,
		.is_limited = d->n_entries >= d->entry_limit ||
			      (d->withheld &&
			       dir_used_locked(d) > dir_limit_locked(d) / 2),
		.draft_bytes = d->draft_bytes,
		.filled = d->ledger.filled,
		.saved = d->ledger.saved,
		.top_mount = d->ledger.top_mount,
		.top_lead = d->ledger.top_lead,
		.overflow = free_space_overflow_locked(d),
		.given = d->percent == DEFAULT_PERCENT ? 0 : d->capacity,
	};
	mutex_unlock(&d->store->mutex);
	ledger_report(d->ledger.fd, &report);
}

void free_space_close_ledger(struct dir *d)
{
	if (d->ledger.fd < 0)
		return;
	free_space_report(d);
	close(d->ledger.fd);
	d->ledger.fd = -1;
}

void free_space_note_error(struct dir *d, int code)
{
	mutex_lock(&d->store->mutex);
	d->ledger.quota_errors += code == -EDQUOT;
	mutex_unlock(&d->store->mutex);
}

/* A job's journal goes when the job ends.  So like a draft it may use the space
 * that is kept free, while the cache takes at most half of its `room`. */
static uint64_t free_space_limit(const struct dir *d, uint64_t keep,
				 uint64_t room)
{
	const uint64_t journal = d->ledger.has_journal * LEDGER_JOURNAL_BYTES;
	const uint64_t lent = room + journal > keep ? room + journal - keep : 0;

	return MAX(ledger_limit(keep, room), journal ? MIN(lent, room / 2) : 0);
}

uint64_t free_space_measure(struct dir *d)
{
	const struct ledger ledger = ledger_read(d->ledger.fd);
	const struct ledger_advice advice = ledger.advice;
	uint64_t limit, later, keep, used, available;
	struct statvfs st;
	bool warn;

	if (fstatvfs(d->fd, &st) < 0 || !st.f_blocks)
		return UINT64_MAX;
	available = (uint64_t)st.f_bavail * st.f_frsize;
	keep = free_space_kept(d, disk_size_of(&st));
	mutex_lock(&d->store->mutex);
	used = dir_used_locked(d);
	d->ledger.spare_files = advice.spare_files;
	successor_advise(&d->ledger.successor, ledger.request.predecessor_ms,
			 ledger.request.predecessor_overflow);
	d->ledger.is_urgent = available < keep / 4 * 3;
	d->disk_bytes = used + available + advice.spare_bytes;
	d->disk_full = d->disk_bytes < FULL_BYTES;
	if (available > d->overdraft.floor / 2 * 3)
		d->overdraft.lacked_ms = 0;
	limit = later = free_space_limit(d, keep, d->disk_bytes);
	if (d->ledger.fd >= 0 || d->disk_bytes >= keep ||
	    limit >= d->capacity / 2)
		d->crowding = DISK_HAS_ROOM;
	else if (d->crowding == DISK_HAS_ROOM)
		d->crowding = DISK_CROWDED;
	/* The cache stops growing while the collector is far behind. */
	if (available < keep / 2)
		limit = MIN(later, MAX(ledger_limit(keep, used + available),
				       used + 2 * DIR_SLACK));
	d->ledger.is_short = limit < d->capacity;
	if (advice.ceiling)
		limit = MIN(limit, advice.ceiling + used - d->entry_bytes);
	d->withheld = limit < d->capacity ? d->capacity - limit : 0;
	warn = limit == later && d->withheld > 2 * d->withheld_logged;
	if (warn)
		d->withheld_logged = d->withheld;
	mutex_unlock(&d->store->mutex);
	if (warn)
		log_warn("limiting the cache to keep worker.min-free of its "
			 "disk free",
			 "dir=%s limit=%" PRIu64 " capacity=%" PRIu64, d->path,
			 limit, d->capacity);
	free_space_report(d);
	return later;
}

void free_space_follow_fills(struct dir *d)
{
	uint64_t traffic;
	bool is_due;

	if (d->ledger.fd < 0)
		return;
	mutex_lock(&d->store->mutex);
	traffic = d->store->disk_traffic + d->ledger.saved;
	is_due = traffic > d->ledger.traffic + d->capacity / MEASURE_PART;
	if (is_due)
		d->ledger.traffic = traffic;
	mutex_unlock(&d->store->mutex);
	if (is_due)
		free_space_measure(d);
}

/* Until the next report, collectors would count the draft and its file. */
void free_space_follow_drop(struct dir *d, uint64_t bytes)
{
	if (bytes > d->capacity / MEASURE_PART)
		free_space_report(d);
}

/* The rest is for the journals, whose masters stop on a full disk. */
bool free_space_takes_draft(struct dir *d, uint64_t bytes)
{
	uint64_t available, floor;
	struct statvfs st;
	bool takes;

	if (d->ledger.fd < 0 || fstatvfs(d->fd, &st) < 0 || !st.f_blocks)
		return true;
	available = (uint64_t)st.f_bavail * st.f_frsize;
	floor = ledger_least_free(disk_size_of(&st)) / 2;
	mutex_lock(&d->store->mutex);
	floor = MIN(floor, (available + d->draft_bytes) / LEDGER_LEAST_PART);
	takes = available >= floor + bytes;
	if (takes)
		d->ledger.saved += bytes;
	mutex_unlock(&d->store->mutex);
	free_space_follow_fills(d);
	return takes;
}

/* statvfs() does not show a user's quota, so only a write can tell. */
static bool free_space_probe(const struct dir *d)
{
	const uint64_t wanted =
		MIN(PROBE_BYTES, d->capacity / LEDGER_LEAST_PART + 1);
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

	check_disk(d);
	free_space_measure(d);
	(void)space_lacks_inodes(d);
	mutex_lock(&d->store->mutex);
	excess = space_excess_locked(d);
	if (!d->withheld)
		excess.bytes = 0;
	if (excess.bytes && d->ledger.is_urgent)
		excess.bytes += URGENT_FACTOR * d->ledger.unfreed;
	d->ledger.unfreed = 0;
	is_full = d->service == NO_FILLS;
	mutex_unlock(&d->store->mutex);
	space_evict(d, excess);
	if (excess.bytes)
		free_space_report(d);
	if (is_full && free_space_probe(d))
		dir_resume_fills(d);
	return 0;
}

void store_measure_disks(struct store *s)
{
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (!d->measurer || d->measurer->busy)
			continue;
		draft_removals_prepare(d);
		dir_start_chore(d->measurer, free_space_work);
	}
}

static const char *free_space_blame(const struct dir *d)
{
	return d->store->min_free || d->store->min_free_percent
		       ? ", and worker.min-free keeps the rest free for other "
			 "programs"
		       : "";
}

static int free_space_check_locked(const struct dir *d, uint64_t most,
				   struct err *err)
{
	const uint64_t limit = MIN(most, d->disk_bytes);
	char possible[32], wanted[32], room[32];

	if (!d->disk_bytes || limit >= d->capacity)
		return 0;
	text_size(possible, sizeof(possible), limit);
	text_size(wanted, sizeof(wanted), d->capacity);
	text_size(room, sizeof(room), d->disk_bytes);
	return err_set(err, -ENOSPC,
		       "%s can cache only %s instead of %s, because its disk "
		       "has %s available%s",
		       d->path, possible, wanted, room, free_space_blame(d));
}

/* A share such as the default shrinks with the free space.  It is too little if
 * the rest is less than what is to stay free.  Other jobs of the account are no
 * reason, since they may have the same files. */
static int free_space_check_share_locked(const struct dir *d, uint64_t cached,
					 const struct statvfs *st,
					 struct err *err)
{
	const uint64_t size = disk_size_of(st), keep = free_space_kept(d, size);
	const uint64_t room = (uint64_t)st->f_bavail * st->f_frsize +
			      MAX(dir_used_locked(d), cached);
	char possible[32], left[32], all[32];

	if (ledger_limit(keep, room) >= room / 100 * d->percent)
		return 0;
	text_size(possible, sizeof(possible),
		  MIN(free_space_limit(d, keep, room), d->capacity));
	text_size(left, sizeof(left), room);
	text_size(all, sizeof(all), size);
	return err_set(err, -ENOSPC,
		       "%s can cache only %s, because other users and programs "
		       "leave %s "
		       "of its disk's %s%s",
		       d->path, possible, left, all, free_space_blame(d));
}

int store_check_capacity(struct store *s, struct err *err)
{
	int rv = 0;

	for (struct dir *d = s->dirs; !rv && d < s->dirs + s->n_dirs; d++) {
		const uint64_t most = free_space_measure(d);
		const uint64_t cached = ledger_read(d->ledger.fd).advice.cached;
		struct statvfs st;
		const bool is_share = d->percent &&
				      d->percent <= DEFAULT_PERCENT &&
				      !fstatvfs(d->fd, &st);

		mutex_lock(&s->mutex);
		rv = is_share ? free_space_check_share_locked(d, cached, &st,
							      err)
			      : free_space_check_locked(d, most, err);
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
	d->overdraft.floor = MIN(free_space_kept(d, size), d->disk_bytes) / 2;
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
