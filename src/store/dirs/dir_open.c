/*
 * A directory's start and end.
 *
 * - A clean stop syncs the file system, and then writes a final record.  The
 *   next start first appends and syncs another record, so that a later crash is
 *   not taken for a clean stop.  If a record or a file could not be written or
 *   removed, the stop counts as unclean.
 * - After an unclean stop, the worker removes files without a record, drops
 *   records without a file, and measures files that may have grown unrecorded.
 *   It then verifies all files in the background, at full speed.  A job's
 *   worker does not: jobs are often killed, and the next one needs the disk.
 * - Otherwise a file of up to 1 MiB is verified on a disk thread before its
 *   first grant, and a larger one as it is read (verify/on_demand.h).  Until
 *   then it is read through the worker, which verifies each page.
 */

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/memory/memory.h"
#include "runtime/system/permission.h"
#include "runtime/threads/workpool_growing.h"
#include "store/dirs/index.h"
#include "store/disk.h"
#include "store/pool/ledger.h"
#include "store/tiers/medium.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* Refuses a directory that another worker uses, by its pid. */
static int take_lock(struct dir *d, int dir, struct err *err)
{
	char pid[24] = "";
	ssize_t n;

	d->lock_fd = openat(dir, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (d->lock_fd < 0)
		return err_set(err, -errno, "%s/lock: open: %m", d->path);
	if (flock(d->lock_fd, LOCK_EX | LOCK_NB) < 0) {
		n = pread(d->lock_fd, pid, sizeof(pid) - 1, 0);
		pid[n > 0 ? n : 0] = '\0';
		close(d->lock_fd); /* or holds_lock() would be true */
		d->lock_fd = -1;
		return err_set(err, -EBUSY, "%s is in use by process %s",
			       d->path, pid);
	}
	n = snprintf(pid, sizeof(pid), "%jd", (intmax_t)getpid());
	if (ftruncate(d->lock_fd, 0) < 0 ||
	    pwrite(d->lock_fd, pid, (size_t)n, 0) < 0)
		return err_set(err, -errno, "%s/lock: write: %m", d->path);
	return 0;
}

/* File systems refuse the flags that they do not know, which does no harm. */
static void add_flag(int fd, int flag)
{
	int flags;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0 || flags & flag)
		return;
	flags |= flag;
	(void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

/*
 * ext4 puts files near their directory, and skips inodes deleted in the last
 * minutes one by one: a create costs a millisecond where many were.  The mark
 * of a top directory has it spread what is below over the disk.
 *
 * New files inherit the other flag.  Without it, the first read of each file,
 * and one read per day, would write its inode.
 */
static void set_flags(struct dir *d)
{
	add_flag(d->fd, FS_TOPDIR_FL);
	add_flag(d->fd, FS_NOATIME_FL);
}

static int open_path(struct dir *d, struct err *err)
{
	if (mkdir(d->path, 0700) < 0 && errno != EEXIST)
		return err_set(err, -errno, "%s: create: %m", d->path);
	d->fd = open(d->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (d->fd < 0)
		return err_set(err, -errno, "%s: open: %m", d->path);
	set_flags(d);
	free_space_open_ledger(d);
	d->in_memory = medium_is_memory(d->fd);
	d->reads_direct = medium_suits_direct_reads(d->fd);
	d->streams.window = medium_read_ahead(d->fd);
	if (d->tier == TIER_AUTO)
		d->tier = medium_tier(d->fd);
	return take_lock(d, d->fd, err);
}

/* The caller holds d->restoring. */
static bool holds_lock(const struct dir *d)
{
	struct stat named, held;

	if (fstatat(d->fd, "lock", &named, 0) < 0)
		return errno != ENOENT;
	return d->lock_fd >= 0 &&
	       (fstat(d->lock_fd, &held) < 0 || named.st_ino == held.st_ino);
}

bool dir_has_own_files(struct dir *d)
{
	mutex_lock(&d->restoring);
	const bool is_locked = holds_lock(d);
	mutex_unlock(&d->restoring);
	return is_locked && !removals_is_gone(d, "index");
}

/* Opens the successor of a removed directory.  One on another disk could fill
 * that disk, and one of another user would expose the cache to that user. */
static int open_successor(const struct dir *d, const struct stat *old)
{
	struct stat st;

	if (mkdir(d->path, 0700) < 0 && errno != EEXIST)
		return errno == ENOENT ? -ENOTDIR : -errno;
	const int fd = open(d->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? -ENOTDIR : -errno;
	if (fstat(fd, &st) == 0 && st.st_dev == old->st_dev &&
	    (st.st_uid == old->st_uid || st.st_uid == geteuid()))
		return fd;
	close(fd);
	return -EPERM;
}

/* Other threads use d->fd meanwhile, so it keeps its number. */
static int restore_lock(struct dir *d)
{
	struct err err;
	struct stat st;

	if (fstat(d->fd, &st) < 0)
		return -errno;
	const int fd = st.st_nlink ? d->fd : open_successor(d, &st);
	if (fd < 0)
		return fd;
	if (d->lock_fd >= 0)
		close(d->lock_fd);
	int rv = take_lock(d, fd, &err);
	if (fd == d->fd)
		return rv;
	if (!rv && dup3(fd, d->fd, O_CLOEXEC) < 0)
		rv = -errno;
	close(fd);
	set_flags(d);
	return rv;
}

void dir_restore(struct dir *d)
{
	if (dir_is_out_of_service(d))
		return;
	mutex_lock(&d->restoring);
	const int rv = holds_lock(d) ? 0 : restore_lock(d);
	mutex_unlock(&d->restoring);
	if (rv) {
		dir_failed(d, rv, "restore");
		return;
	}
	mutex_lock(&d->store->mutex);
	d->rewrite_wanted = true;
	removals_note_locked(d, 0, 0);
	mutex_unlock(&d->store->mutex);
	index_flush(d);
}

int dir_make_folder(struct dir *d, const char *name)
{
	if (mkdirat(d->fd, name, 0700) == 0)
		return 0;
	if (errno != ENOENT)
		return -errno;
	dir_restore(d);
	return mkdirat(d->fd, name, 0700) < 0 ? -errno : 0;
}

/* The entry whose backing file has this name; NULL: nobody's. */
static struct entry *owner_of(struct dir *d, const char *name)
{
	struct entry *e;
	uint64_t file;
	uint32_t seq;
	int end = 0;

	if (sscanf(name, "%16" SCNx64 ".%8" SCNx32 "%n", &file, &seq, &end) !=
		    2 ||
	    name[end] != '\0')
		return NULL;
	e = map_get(&d->store->files, file);
	return e && e->dir == d && e->seq == seq ? e : NULL;
}

/* The process may have died between a page and its record. */
static void measure(struct entry *e, int dir, const char *name)
{
	struct stat st;
	uint64_t used;

	if (entry_complete(e) || fstatat(dir, name, &st, 0) < 0)
		return;
	used = sharing_charge_locked(e, entry_disk_bytes(e->size, &st));
	if (used == e->used)
		return;
	entry_resize_locked(e, used);
	index_resized_locked(e);
}

/* Removes what is not in the index, and marks what is. */
static void sweep_subdir(struct dir *d, DIR *dir)
{
	struct dirent *de;
	struct entry *e;

	while ((de = readdir(dir))) {
		if (de->d_name[0] == '.')
			continue;
		e = owner_of(d, de->d_name);
		if (e) {
			e->found = true;
			measure(e, dirfd(dir), de->d_name);
		} else if (unlinkat(dirfd(dir), de->d_name, 0) < 0) {
			d->index_torn = true;
		}
	}
}

static void find_subdirs(struct dir *d, bool sweep)
{
	char name[4];
	unsigned i;
	DIR *dir;
	int fd;

	for (i = 0; i < N_SUBDIRS; i++) {
		snprintf(name, sizeof(name), "%02x", i);
		fd = openat(d->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		dir = fd < 0 ? NULL : fdopendir(fd);
		if (!dir)
			continue;
		add_flag(fd, FS_NOATIME_FL); /* Older releases did not. */
		d->has_subdir[i] = true;
		d->n_subdirs++;
		if (sweep)
			sweep_subdir(d, dir);
		closedir(dir);
	}
}

/* Drops the entries whose files are missing.  After a clean stop, those are in
 * the subdirectories that another job has taken from this idle slot. */
static void forget_lost(struct dir *d, bool clean)
{
	struct list *at = &d->entries, gone;
	struct entry *e;
	uint64_t n = 0;

	list_init(&gone);
	while ((e = dir_next_locked(d, at))) {
		if (clean ? d->has_subdir[e->node.id % N_SUBDIRS] : e->found) {
			at = &e->place.link;
		} else {
			dir_doom_locked(e, &gone);
			n++;
		}
	}
	dir_remove_all(&gone);
	if (clean || d->n_entries + n == 0)
		return;
	log_info("unclean shutdown, verifying cached files",
		 "dir=%s files=%" PRIu64 " lost=%" PRIu64, d->path,
		 d->n_entries, n);
}

/* Two directories have a file if the process died while it moved, or before a
 * dropped copy was removed.  The later copy is the one that was reported. */
static void keep_later_copies(struct dir *d)
{
	struct map *files = &d->store->files;
	struct entry *ours, *kept, *older;
	const struct map_slot *slot;
	struct list gone;
	size_t at = 0;

	list_init(&gone);
	while ((slot = map_next(&d->elsewhere, &at))) {
		kept = slot->value;
		older = ours = map_get(files, slot->key);
		if (ours && ours->seq > kept->seq) {
			older = kept;
			kept = ours;
		}
		if (older)
			dir_discard_locked(older, &gone);
		map_put(files, slot->key, kept);
	}
	map_close(&d->elsewhere);
	dir_remove_all(&gone);
}

/* There may be less room than there was; then what is pinned is the last to
 * stay, and stays if it takes more than there is. */
static void fit(struct dir *d)
{
	struct buffer ask = { 0 };
	struct evict_node *n;
	struct list gone;
	int rv;

	list_init(&gone);
	rv = space_make_locked(d, NULL, (struct space){ 0 }, &gone, &ask);
	while (rv && (n = space_victim_locked(d, NULL)))
		dir_doom_locked(entry_of(n), &gone);
	while (rv && !list_empty(&d->kept))
		dir_doom_locked(
			container_of(d->kept.next, struct entry, node.link),
			&gone);
	dir_remove_all(&gone);
	buffer_close(&ask);
	if (rv)
		log_warn("pinned files exceed the directory's capacity",
			 "dir=%s bytes=%" PRIu64 " capacity=%" PRIu64, d->path,
			 dir_used_locked(d), d->capacity);
}

/* For a job, all cached files of its account count as free space. */
static int share_disk(struct dir *d, unsigned percent, struct err *err)
{
	const uint64_t cached = ledger_read(d->ledger.fd).advice.cached;
	struct statvfs st;
	uint64_t all, limit;

	if (!percent)
		return 0;
	if (fstatvfs(d->fd, &st) < 0)
		return err_set(err, -errno, "%s: statvfs: %m", d->path);
	all = (uint64_t)st.f_bavail * st.f_frsize +
	      MAX(dir_used_locked(d), cached);
	limit = d->in_memory ? memory_limit("") : UINT64_MAX;
	d->capacity = (all < limit ? all : limit) / 100 * percent;
	return 0;
}

void dir_fit(struct dir *d)
{
	if (d->service == OUT_OF_SERVICE)
		return;
	d->capacity += d->draft_bytes / 100 * d->percent;
	tail_open(d);
	fit(d);
	if (d->store->min_free || d->store->min_free_percent ||
	    d->ledger.fd >= 0) {
		free_space_measure(d);
		free_space_init_overdraft(d);
	}
}

/* A disk that fails is no reason not to start, a mistake of the operator is. */
static bool is_disks_fault(int code)
{
	return code == -EIO || code == -EROFS || code == -ENOSPC ||
	       code == -EDQUOT;
}

int dir_open(struct dir *d, struct store *s, const struct store_dir *o,
	     const struct evictor_ops *policy, struct err *err)
{
	bool clean;
	int rv;

	d->store = s;
	d->path = mem_str(o->path);
	d->tier = o->tier;
	d->draining = o->draining;
	d->capacity = o->capacity;
	d->percent = o->percent;
	d->max_entries = d->entry_limit = UINT64_MAX;
	d->fd = d->lock_fd = d->index_fd = d->ledger.fd = -1;
	d->evictor = policy->create(s->idle_ms);
	d->replicas = evictor_retain.create(s->idle_ms);
	d->evictor->spare_memory = &s->spare_history;
	d->replicas->spare_memory = &s->spare_history;
	d->replicas->no_window = true;
	atomic_init(&d->may_not_wait, true);
	mutex_init(&d->restoring);
	list_init(&d->entries);
	list_init(&d->first_to_go);
	list_init(&d->kept);
	list_init(&d->to_come);
	list_init(&d->doomed);
	list_init(&d->recency.timer.link);
	list_init(&d->scrub.at.link);
	list_init(&d->scrub.timer.link);
	rv = workpool_new_growing(&d->pool, "disk", s->threads, s->max_threads);
	if (!rv)
		rv = workpool_new(&d->fills, "fill", s->threads);
	if (rv)
		return err_set(err, rv, "%s: cannot start disk threads: %s",
			       d->path, err_text(rv));
	workpool_set_background(d->fills);
	rv = open_path(d, err);
	if (!rv)
		rv = index_open(d, &clean, err);
	if (!rv)
		rv = share_disk(d, o->percent, err);
	if (is_disks_fault(rv)) {
		dir_lost(d, err);
		keep_later_copies(d);
		return 0;
	}
	if (rv)
		return permission_explain_dir(err, rv, d->path);
	find_subdirs(d, !clean);
	d->sound = clean || s->shares_disk;
	if (!clean || (s->shares_disk && d->n_subdirs < N_SUBDIRS))
		forget_lost(d, clean);
	keep_later_copies(d);
	(void)space_lacks_inodes(d);
	index_flush(d);
	if (s->loop) {
		d->reaper = mem_alloc(sizeof(*d->reaper));
		d->checker = mem_alloc(sizeof(*d->checker));
		d->measurer = mem_alloc(sizeof(*d->measurer));
		d->reaper->dir = d->checker->dir = d->measurer->dir = d;
		d->saver = mem_alloc(sizeof(*d->saver));
		d->saver->dir = d;
		mover_open(d);
	}
	return 0;
}

static void release_chore(struct chore *c)
{
	if (c && c->busy)
		c->dir = NULL;
	else
		free(c);
}

static void free_entries(struct dir *d)
{
	struct entry *e;

	while ((e = dir_next_locked(d, &d->entries))) {
		list_remove(&e->place.link);
		origin_clear_locked(e);
		entry_free(e);
	}
}

void dir_close(struct dir *d)
{
	dir_remove_all(&d->doomed);
	free_space_close_ledger(d);
	release_chore(d->reaper);
	release_chore(d->checker);
	release_chore(d->measurer);
	release_chore(d->saver);
	scrub_close(d);
	/* What nobody has checked is not to be trusted by the next either. */
	index_close(d, d->service != OUT_OF_SERVICE &&
			       (d->sound || !d->n_unverified));
	recency_close(d);
	free_entries(d);
	map_close(&d->origins);
	map_close(&d->elsewhere);
	buffer_close(&d->copied);
	free(d->removals.probes.at);
	mutex_close(&d->restoring);
	d->evictor->ops->destroy(d->evictor);
	d->replicas->ops->destroy(d->replicas);
	if (d->lock_fd >= 0)
		close(d->lock_fd);
	if (d->fd >= 0)
		close(d->fd);
	free(d->path);
}
