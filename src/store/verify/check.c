/*
 * Comparing what is on disk with its checksums, and what is done about bytes
 * that are not what they were.
 *
 * A corrupt file is dropped and fetched again, and so is one whose read fails
 * with `EIO`.  After 16 such errors, or after a failed write, the directory is
 * taken out of service.  A full or read-only disk is still read.
 *
 * Local readers use their grants without the worker, which may then never touch
 * the disk.  So check_disk() reads from it about once a second, past the page
 * cache, and writes nothing.  Only errors count, and never the time taken: a
 * slow disk merely delays its next check.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* Reads that may fail before a disk is given up: a few bad sectors cost their
 * files, not all that lies beside them. */
#define MAX_BAD_READS 16

/* Between two checks of a disk, at least.  Heartbeats start them. */
#define CHECK_DISK_MS 500

/* Unpersisted data is lost with its directory until the next start.  So a disk
 * that has some may fail its checks for this long, as while it reconnects. */
#define HICCUP_MS 5000

void check_bad(struct entry *e, uint64_t offset)
{
	struct dir *d = e->dir;
	bool granted, first;
	struct list gone;
	char path[40];

	list_init(&gone);
	mutex_lock(&d->store->mutex);
	first = !e->doomed;
	e->is_damaged = true;
	granted = e->grants > 0 && first;
	d->store->totals.corrupt += first;
	if (first)
		store_changed_locked(d->store, e->node.id, STORE_DAMAGED);
	dir_doom_locked(e, &gone);
	mutex_unlock(&d->store->mutex);
	entry_path(e, path);
	if (first)
		log_error("cached file is corrupt, dropped",
			  "path=%s/%s offset=%" PRIu64 " file=%" PRIu64,
			  d->path, path, offset, e->node.id);
	/* The caller is a user of it. */
	if (granted)
		store_recall_grants(d->store, &e->node.id, 1);
}

void check_failed(struct entry *e, int code, uint64_t offset)
{
	struct dir *d = e->dir;
	unsigned n = 0;

	if (dir_is_shortage(code))
		return;
	if (code == -EIO) {
		mutex_lock(&d->store->mutex);
		n = ++d->bad_reads;
		mutex_unlock(&d->store->mutex);
	}
	if (code == -ENOENT)
		removals_forget_entry(e);
	else if (code == -ESTALE || (code == -EIO && n <= MAX_BAD_READS))
		check_bad(e, offset);
	else
		dir_failed(d, code, "read");
}

void check_passed_locked(struct entry *e)
{
	if (e->doomed || e->verified)
		return;
	e->verified = true;
	e->check = CHECK_UNWANTED;
	e->dir->n_unverified--;
}

static int open_file(struct entry *e, bool *direct)
{
	int fd = *direct ? entry_open_file(e, O_RDONLY | O_DIRECT) : -EINVAL;

	if (fd != -EINVAL)
		return fd;
	*direct = false; /* not on this file system */
	return entry_open_file(e, O_RDONLY);
}

/* From the disk itself as long as that works.  `buf` and what is read into it
 * are whole units. */
static ssize_t read_piece(int fd, void *buf, size_t len, uint64_t offset,
			  bool *direct)
{
	size_t units = (len + DISK_UNIT - 1) / DISK_UNIT * DISK_UNIT;
	ssize_t n;

	if (*direct) {
		n = pread(fd, buf, units, (off_t)offset);
		if (n >= (ssize_t)len)
			return (ssize_t)len;
		*direct = false;
		if (fcntl(fd, F_SETFL, 0) < 0) /* no O_DIRECT */
			return -errno;
	}
	return io_read_at(fd, buf, len, (off_t)offset);
}

/* The bytes, up to a piece, that are present from *page on, which it moves to
 * the first of them; 0: none.  -ECANCELED: there is no use in going on. */
static int64_t next_piece(struct entry *e, uint64_t *page, bool skips_seen)
{
	struct store *s = e->dir->store;
	int64_t len;

	mutex_lock(&s->mutex);
	if (skips_seen)
		*page = on_demand_next_page_locked(e, *page);
	*page = entry_next_page(e, *page, true);
	len = (int64_t)entry_present(e, *page * STORE_PAGE, PIECE);
	if (s->closing || e->doomed)
		len = -ECANCELED;
	mutex_unlock(&s->mutex);
	return len;
}

static int64_t check_piece(struct entry *e, int fd, char *buf, uint64_t *page,
			   bool skips_seen, bool *direct)
{
	int64_t len = next_piece(e, page, skips_seen);
	uint64_t offset = *page * STORE_PAGE, bad;
	ssize_t n;

	if (len <= 0)
		return len;
	n = read_piece(fd, buf, (size_t)len, offset, direct);
	if (n < 0) {
		check_failed(e, (int)n, offset);
		return n;
	}
	bad = offset + (uint64_t)n;
	if (n != len || !entry_check(e, buf, offset, (size_t)len, &bad)) {
		check_bad(e, bad);
		return -EBADMSG;
	}
	*page += entry_pages((uint64_t)len);
	return n;
}

int64_t check_pages(struct entry *e, uint64_t *page, uint64_t budget,
		    bool direct)
{
	const bool skips_seen = !direct; /* A scrub trusts no earlier read. */
	int fd = open_file(e, &direct);
	char *room, *buf;
	uint64_t total = 0;
	int64_t n = 0;

	if (fd < 0) {
		check_failed(e, fd, 0);
		return fd;
	}
	room = mem_alloc(PIECE + DISK_UNIT);
	buf = room + (DISK_UNIT - (uintptr_t)room % DISK_UNIT);
	while (*page < entry_pages(e->size) && total < budget) {
		n = check_piece(e, fd, buf, page, skips_seen, &direct);
		if (n < 0)
			break;
		total += (uint64_t)n;
	}
	free(room);
	close(fd);
	return n < 0 ? n : (int64_t)total;
}

/* ---- the disk as a whole ---- */

/* Shortages, timeouts and missing files say nothing about the disk. */
static bool check_is_disk_error(ssize_t code)
{
	return code == -EIO || code == -ENXIO || code == -ENODEV ||
	       code == -ENODATA || code == -ENOLINK || code == -EREMOTEIO ||
	       code == -EUCLEAN || code == -EBADMSG || code == -ESTALE ||
	       code == -ENOTCONN || code == -ESHUTDOWN;
}

/* Reads the start of a file, from the disk itself where that is possible. */
static ssize_t check_read_start(const struct dir *d, const char *name)
{
	alignas(DISK_UNIT) char buf[DISK_UNIT];
	const int fd = openat(d->fd, name, O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0)
		return -errno;
	(void)fcntl(fd, F_SETFL, O_DIRECT);
	n = pread(fd, buf, sizeof(buf), 0);
	n = n < 0 ? -errno : n;
	close(fd);
	return n;
}

/* After an error, ext4 may refuse writes although statvfs() shows no flag. */
static bool check_is_read_only(const struct dir *d)
{
	const int fd = openat(d->fd, "lock", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return errno == EROFS;
	close(fd);
	return false;
}

static bool check_may_be_hiccup(const struct dir *d)
{
	bool has_drafts;

	mutex_lock(&d->store->mutex);
	has_drafts = d->draft_bytes > 0;
	mutex_unlock(&d->store->mutex);
	return has_drafts && d->checked_ms < d->unreadable_ms + HICCUP_MS;
}

void check_disk(struct dir *d)
{
	const uint64_t now_ms = use_now_ms(d->store);
	ssize_t n;

	if (!d->store->checks_disks || dir_is_out_of_service(d) ||
	    now_ms < d->checked_ms + CHECK_DISK_MS)
		return;
	d->checked_ms = now_ms;
	n = check_read_start(d, "lock");
	/* One bad sector must not cost the whole disk. */
	if (check_is_disk_error(n) &&
	    check_is_disk_error(check_read_start(d, "index"))) {
		if (!d->unreadable_ms)
			d->unreadable_ms = now_ms;
		if (!check_may_be_hiccup(d))
			dir_failed(d, (int)n, "read");
		return;
	}
	d->unreadable_ms = 0;
	removals_check(d);
	if (check_is_read_only(d))
		dir_failed(d, -EROFS, "write");
}
