/*
 * Evicts the tail of a large, partly cached file.  Otherwise a small write
 * would cost all of a file that is larger than the cache.  A complete file may
 * have been granted, even by an earlier process, so it is evicted only whole.
 * A crash can lose the record of its last fill, so that it looks partial while
 * a client still reads it.  So a file of an earlier process is cut only if
 * nobody had it open at the start.
 *
 * The pages are forgotten at once.  Their space passes to a doomed entry, the
 * tail, whose removal punches a hole.  The file takes no fills until then.
 *
 * store_drop_range() cuts any range, also of a complete file if this process
 * knows that it was never granted.  A released grant is not enough, because a
 * mapping can outlive it, and leases do not show that on every file system.
 *
 * Failures: if the hole of a tail cannot be punched, or other jobs share the
 * file, the whole file is evicted.  After a crash, the checksums reveal a hole
 * whose record was lost.
 */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/dirs/index.h"
#include "store/disk.h"
#include "store/pool/unshared.h"

/* Each cut writes the file's checksums to the index again, so it takes at least
 * this part of the file. */
#define LEAST_PART 16

/* The start checks only files that take at least this part of a directory. */
#define CHECKED_PART 256

void tail_open(struct dir *d)
{
	for (struct entry *e = dir_next_locked(d, &d->entries); e;
	     e = dir_next_locked(d, &e->place.link))
		if (!entry_complete(e) && e->size > unshared_cut_unit() &&
		    e->used >= d->entry_bytes / CHECKED_PART)
			e->may_cut = mapped_is_surely_closed(e);
}

/* Returns the first page of a tail with at least `bytes`, or 0. */
static uint64_t tail_first_page(const struct entry *e, uint64_t bytes)
{
	const uint64_t unit = unshared_cut_unit() / STORE_PAGE;
	uint64_t keep = (entry_present_bytes(e) - bytes) / STORE_PAGE;
	const uint64_t first = entry_next_page(e, 0, true);
	uint64_t page = first;

	while (keep--)
		page = entry_next_page(e, page + 1, true);
	page = page / unit * unit;
	return page > first ? page : 0;
}

static void cut_begin_locked(struct entry *e, uint64_t page, uint64_t to)
{
	entry_forget_locked(e, page, to);
	e->cut_at = (uint32_t)page + 1;
}

static void cut_report_locked(struct entry *e)
{
	index_replace_locked(e);
	/* This replaces the masters' list of its whole blocks. */
	store_changed_locked(e->dir->store, e->node.id, STORE_ADDED);
}

/* Punches the hole up to `end`.  Returns the file's space afterwards, or 0. */
static uint64_t cut_punch(struct entry *e, uint64_t end)
{
	const uint64_t from = (e->cut_at - 1) * STORE_PAGE;
	const int fd = entry_open_file(e, O_WRONLY);
	struct stat st;
	bool punched;

	index_flush(e->dir);
	if (fd < 0)
		return 0;
	if (end >= e->size)
		end = (e->size / unshared_cut_unit() + 1) * unshared_cut_unit();
	punched = sharing_punch(e, fd, from, end - from) && !fstat(fd, &st);
	close(fd);
	return punched ? entry_disk_bytes(e->size, &st) : 0;
}

static void cut_end_locked(struct entry *e, uint64_t on_disk)
{
	e->cut_at = 0;
	if (e->doomed || !on_disk)
		return;
	entry_resize_locked(e, sharing_charge_locked(e, on_disk));
	index_resized_locked(e);
}

struct entry *tail_evict_locked(struct entry *e, uint64_t bytes,
				struct list *gone)
{
	const uint64_t present = entry_present_bytes(e);
	struct dir *d = e->dir;
	struct entry *tail;
	uint64_t page;

	assert(!entry_stays(e) && !e->cut_at);
	if (bytes < present / LEAST_PART)
		bytes = present / LEAST_PART;
	/* Pages of zeros take no space, so they would free none. */
	if (entry_complete(e) || !e->may_cut || !bytes || bytes >= present ||
	    e->used < present)
		return NULL;
	page = tail_first_page(e, bytes);
	if (!page)
		return NULL;
	cut_begin_locked(e, page, entry_pages(e->size));
	e->users++;

	tail = entry_new(d, e->node.id, 0);
	tail->tail_of = e;
	tail->used = present - entry_present_bytes(e);
	entry_resize_locked(e, e->used - tail->used);
	d->entry_bytes += tail->used;
	d->leaving_bytes += tail->used;
	list_push_back(gone, &tail->place.link);

	d->store->totals.evicted_bytes += tail->used;
	if (e->purpose == STORE_FOR_PRELOAD)
		d->store->totals.evicted_unread_bytes += tail->used;
	cut_report_locked(e);
	return tail;
}

void tail_remove(struct entry *tail, struct list *gone)
{
	struct entry *e = tail->tail_of;
	struct store *s = e->dir->store;
	const uint64_t on_disk = cut_punch(e, e->size);

	mutex_lock(&s->mutex);
	dir_forget_locked(tail);
	cut_end_locked(e, on_disk);
	if (!e->doomed && !on_disk)
		dir_evict_locked(e, gone);
	/* The rest may be small enough for a partial pin to keep. */
	if (!e->doomed)
		rules_set_kept_locked(e, kept_is_due_locked(e));
	dir_put_locked(e, gone);
	mutex_unlock(&s->mutex);
}

/* ---- dropping a range ---- */

/* It releases the mutex for the disk. */
static void range_cut_locked(struct entry *e, uint64_t from, uint64_t end,
			     struct list *gone)
{
	struct store *s = e->dir->store;
	const uint64_t unit = unshared_cut_unit();
	uint64_t on_disk;

	from = (from + unit - 1) / unit * unit;
	end = end < e->size ? end / unit * unit : e->size;
	if (from >= end)
		return;
	if (entry_next_page(e, 0, true) >= from / STORE_PAGE &&
	    entry_next_page(e, entry_pages(end), true) ==
		    entry_pages(e->size)) {
		dir_doom_locked(e, gone);
		return;
	}
	cut_begin_locked(e, from / STORE_PAGE, entry_pages(end));
	cut_report_locked(e);
	mutex_unlock(&s->mutex);
	on_disk = cut_punch(e, end);
	mutex_lock(&s->mutex);
	cut_end_locked(e, on_disk);
}

int tail_drop_range(struct store *s, uint64_t file, uint64_t from, uint64_t end)
{
	struct list gone;
	struct entry *e;
	int rv = 0;

	if (s->shares_disk)
		return -EOPNOTSUPP;
	list_init(&gone);
	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (!e) {
		rv = -ENOENT;
	} else if (!e->may_cut) {
		rv = -EPERM;
	} else if (e->users) {
		rv = -EBUSY;
	} else {
		assert(!e->grants && !e->cut_at);
		e->users++;
		range_cut_locked(e, from, end, &gone);
		dir_put_locked(e, &gone);
	}
	mutex_unlock(&s->mutex);
	dir_remove_all(&gone);
	return rv;
}

static ssize_t drop_range_work(struct task *t)
{
	const struct store_req *req = container_of(t, struct store_req, task);

	return tail_drop_range(req->store, req->file, req->offset,
			       req->offset + req->len);
}

void store_drop_range(struct store *s, struct store_req *req,
		      store_done_fn done)
{
	store_submit(s, req, drop_range_work, done);
}
