/*
 * Appends records to the on-disk log of a draft (a file being written).  This
 * code runs on disk threads.  draft_log.h describes the format.
 *
 * An append assigns a location and a checksum to each piece (an edited range,
 * see pieces.h), evicts cached files to free space, and writes the record with
 * its data.  The kernel's write-back to the disk is started as data arrives, so
 * that a later sync has little left to do.  The pages of a large file are
 * dropped once they are on the disk, unless draft_pages.h keeps them.  O_DIRECT
 * would need no pages, but would leave the disk idle between appends.
 *
 * Failures:
 * - No free space: nothing is written.
 * - A write fails: the files are truncated to the last complete record, and the
 *   append can be retried.
 * - A sync or a write-back fails: the page cache may hold data that never
 *   reaches the disk.  The files are truncated to the synced part, and
 *   accept no more appends.
 */

#include "store/drafts/draft_log.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/crc32c.h"
#include "runtime/system/clock.h"
#include "store/dirs/file_io.h"

#define FLUSH_BYTES (UINT64_C(4) << 20)
/* This much of a sequentially written file always stays in the page cache.  The
 * rest could evict data that jobs read. */
#define CACHED_BYTES (UINT64_C(8) << 20)
/* An append waits for the write-back of all but the last so many bytes. */
#define IN_FLIGHT_BYTES (UINT64_C(8) << 20)
/* Pages are dropped in aligned units, as the kernel skips a partial folio. */
#define DROP_UNIT (UINT64_C(2) << 20)
/* Limit on unsynced bytes, which the next startup would have to verify. */
#define SYNC_BYTES (UINT64_C(256) << 20)
/* Shorter writes are coalesced, since a copy costs less than a system call. */
#define COALESCE_BELOW ((size_t)32 << 10)

/* Bytes of cached files to evict when the file system itself is full. */
#define FULL_DISK_EVICT_BYTES (UINT64_C(32) << 20)

/* The state of one append. */
struct append {
	struct log_files *files;
	struct log_files next; /* `files` as it will be after the append */
	uint64_t record_at;
	int log, data; /* descriptors, or -1 */
};

void draft_log_path(const struct log_files *f, bool data, char path[LOG_PATH])
{
	const int n = snprintf(path, LOG_PATH, "%s/%016" PRIx64 ".%" PRIx64,
			       f->folder->name, f->draft, f->seq);

	if (!data)
		snprintf(path + n, (size_t)(LOG_PATH - n), ".%" PRIx64,
			 f->head);
}

void draft_link_path(const char *data_path, unsigned link, char path[LOG_PATH])
{
	snprintf(path, LOG_PATH, "%.*s-%x", LOG_PATH - 10, data_path, link);
}

uint64_t record_size(const struct record_head *head)
{
	return sizeof(*head) + head->n_runs * sizeof(struct run) +
	       head->n_pieces * sizeof(struct piece);
}

uint32_t record_sum(const struct draft_record *r, uint64_t at)
{
	const struct record_head *head = &r->head;
	uint32_t sum = crc32c(0, &at, sizeof(at));

	sum = crc32c(sum, (const char *)&head->flags,
		     sizeof(*head) - offsetof(struct record_head, flags));
	if (head->n_runs)
		sum = crc32c(sum, r->runs, head->n_runs * sizeof(*r->runs));
	if (head->n_pieces)
		sum = crc32c(sum, r->pieces,
			     head->n_pieces * sizeof(*r->pieces));
	return sum;
}

/* ---- space accounting ---- */

static uint64_t file_bytes(const struct log_files *f, uint64_t len)
{
	return len ? dir_round_up(f->folder->dir, len) + INODE_SHARE : 0;
}

/* Includes the two records that may follow a sync (RECORD_SYNCED and
 * RECORD_CLOSES), because those are appended without reserving space. */
static uint64_t disk_bytes(const struct log_files *f, struct log_ends end)
{
	return file_bytes(f, end.data) + file_bytes(f, end.linked) +
	       file_bytes(f, end.log ? end.log + 2 * sizeof(struct record_head)
				     : 0);
}

static void charge_locked(struct log_files *f, uint64_t bytes)
{
	assert(f->folder->inactive ||
	       f->folder->dir->draft_bytes >= f->charged);
	if (!f->folder->inactive)
		f->folder->dir->draft_bytes += bytes - f->charged;
	f->charged = bytes;
}

void draft_log_charge(struct log_files *f)
{
	struct store *s = f->folder->dir->store;

	mutex_lock(&s->mutex);
	charge_locked(f, disk_bytes(f, f->end));
	mutex_unlock(&s->mutex);
}

/* The capacity has no room for the files to grow to `bytes`. */
static int overdraw_space(struct log_files *f, uint64_t bytes, bool *never_fits)
{
	struct dir *d = f->folder->dir;
	const bool may = free_space_may_overdraw(d, bytes - f->charged);
	uint64_t limit, excess = 0;

	mutex_lock(&d->store->mutex);
	limit = free_space_overdraft_locked(d);
	if (may) {
		charge_locked(f, bytes);
		*never_fits = false;
	} else if (limit > d->capacity) {
		*never_fits &= bytes + d->pinned_bytes + dir_used_locked(d) -
				       d->entry_bytes - d->draft_bytes >
			       limit;
		excess = space_excess_locked(d).bytes;
	}
	mutex_unlock(&d->store->mutex);
	space_evict(d, (struct space){ excess, 0 });
	return may ? 0 : -ENOSPC;
}

static int reserve_space(struct log_files *f, struct log_ends end,
			 bool evicts_pins, bool *never_fits)
{
	const uint64_t bytes = disk_bytes(f, end), before = f->charged;
	struct dir *d = f->folder->dir;
	struct buffer recalls = { 0 };
	struct list gone;
	int rv = -ENOSPC;

	if (bytes <= f->charged)
		return 0;
	list_init(&gone);
	mutex_lock(&d->store->mutex);
	*never_fits = bytes + dir_used_locked(d) - d->entry_bytes -
			      d->draft_bytes + DIR_SLACK >
		      d->capacity;
	if (!*never_fits)
		rv = space_make_for_draft_locked(d, bytes - f->charged,
						 evicts_pins, &gone, &recalls);
	/* Waiting is also futile if pinned files take all the other space. */
	*never_fits |= rv == ERR_NOT_ADMITTED && d->draft_bytes == f->charged &&
		       !d->leaving_bytes;
	if (!rv)
		charge_locked(f, bytes);
	mutex_unlock(&d->store->mutex);
	dir_remove_all(&gone);
	space_recall_grants(d->store, &recalls);
	if (rv)
		return overdraw_space(f, bytes, never_fits);
	if (free_space_takes_draft(d, bytes - before))
		return 0;
	draft_log_charge(f);
	return -ENOSPC;
}

/* ---- placing the data ---- */

/* Computes the checksums of all pieces, and places those that continue a
 * sequential write at their own offsets. */
static void place_in_order(struct log_files *next, struct draft_record *r,
			   const void *const *bytes)
{
	const bool in_head =
		!next->end.log && r->head.flags & RECORD_REQUESTS_SYNC;
	uint64_t *end = in_head ? &next->head : &next->end.data;
	struct piece *piece;
	uint32_t i;

	next->scattered |= next->head > 0;
	for (i = 0; i < r->head.n_pieces; i++) {
		piece = &r->pieces[i];
		if (piece->kind != STORE_WRITE || !piece->len)
			continue;
		if (r->link) {
			piece->link = next->links;
			next->end.linked += piece->len;
			next->scattered = true;
			continue;
		}
		if (piece->offset == next->next && piece->offset % STORE_PAGE)
			piece->seed = next->sum;
		next->sum = piece->sum =
			crc32c(piece->seed, bytes[i], piece->len);
		next->next = piece->offset + piece->len;
		next->scattered |= piece->offset != *end;
		if (next->scattered) {
			piece->at = UINT64_MAX;
			r->head.bytes += piece->len;
		} else {
			piece->at = piece->offset;
			piece->flags |= in_head ? 0 : PIECE_IN_DATA_FILE;
			*end += piece->len;
		}
	}
}

/* Places all pieces and completes the record's header.  The data of
 * non-sequential pieces follows the record in the log. */
static void place(struct append *a, struct draft_record *r,
		  const void *const *bytes)
{
	uint64_t at;
	uint32_t i;

	place_in_order(&a->next, r, bytes);
	a->record_at = a->next.end.log ? a->next.end.log : a->next.head;
	at = a->record_at + record_size(&r->head);
	for (i = 0; i < r->head.n_pieces; i++) {
		if (r->pieces[i].at != UINT64_MAX)
			continue;
		r->pieces[i].at = at;
		at += r->pieces[i].len;
	}
	a->next.end.log = at;
	r->head.magic = DRAFT_MAGIC;
	r->head.crc = record_sum(r, a->record_at);
}

/* ---- writing ---- */

/* Buffered output to one file.  The pending data is the copy in `coalesced`,
 * followed by `len` bytes of the caller's memory at `bytes`. */
struct output {
	int fd, code;
	uint64_t at;
	const char *bytes;
	size_t len;
	struct buffer coalesced;
};

static void output_write(struct output *o, const char *bytes, size_t len)
{
	size_t n;

	for (; len && !o->code; bytes += n, len -= n, o->at += n) {
		n = WRITE_MOST - o->at % WRITE_MOST;
		n = n < len ? n : len;
		o->code = file_write_at(o->fd, bytes, n, o->at);
	}
}

static void output_flush(struct output *o, bool all)
{
	if (o->len && o->len < COALESCE_BELOW) {
		memcpy(buffer_add(&o->coalesced, o->len), o->bytes, o->len);
		o->len = 0;
	}
	if (o->len || all) {
		output_write(o, o->coalesced.at, o->coalesced.len);
		output_write(o, o->bytes, o->len);
		o->coalesced.len = o->len = 0;
	}
}

static void output_add(struct output *o, const void *bytes, size_t len)
{
	if (!o->len || o->bytes + o->len != bytes) {
		output_flush(o, false);
		o->bytes = bytes;
	}
	o->len += len;
}

static int output_end(struct output *o)
{
	output_flush(o, true);
	buffer_close(&o->coalesced);
	return o->code;
}

static int write_record(struct append *a, const struct draft_record *r,
			const void *const *bytes)
{
	struct output log = { .fd = a->log, .at = a->files->end.log };
	struct output data = { .fd = a->data, .at = a->files->end.data };
	const struct piece *piece;
	uint32_t i;
	int rv;

	for (i = 0; i < r->head.n_pieces; i++) {
		piece = &r->pieces[i];
		if (bytes[i] && piece->flags & PIECE_IN_DATA_FILE)
			output_add(&data, bytes[i], piece->len);
		else if (bytes[i] && piece->at < a->record_at)
			output_add(&log, bytes[i], piece->len);
	}
	rv = output_end(&data);
	log.code = log.code ? log.code : rv;
	output_add(&log, &r->head, sizeof(r->head));
	output_add(&log, r->runs, r->head.n_runs * sizeof(*r->runs));
	output_add(&log, r->pieces, r->head.n_pieces * sizeof(*r->pieces));
	for (i = 0; i < r->head.n_pieces; i++) {
		piece = &r->pieces[i];
		if (bytes[i] && !(piece->flags & PIECE_IN_DATA_FILE) &&
		    piece->at > a->record_at)
			output_add(&log, bytes[i], piece->len);
	}
	return output_end(&log);
}

static int open_file(const struct log_files *f, bool data, bool is_new)
{
	const int flags = O_WRONLY | O_CLOEXEC | (is_new ? O_CREAT : 0);
	const int dir = f->folder->dir->fd;
	char path[LOG_PATH];
	int fd;

	draft_log_path(f, data, path);
	fd = openat(dir, path, flags, 0600);
	if (fd < 0 && errno == ENOENT && is_new) {
		const int rv = dir_make_folder(f->folder->dir, f->folder->name);

		if (rv && rv != -EEXIST)
			return rv;
		atomic_store(&f->folder->entry_synced, false);
		fd = openat(dir, path, flags, 0600);
	}
	return fd < 0 ? -errno : fd;
}

static void remove_file(const struct log_files *f, bool data)
{
	char path[LOG_PATH];

	draft_log_path(f, data, path);
	(void)unlinkat(f->folder->dir->fd, path, 0);
}

static void link_path(const struct log_files *f, unsigned link,
		      char path[LOG_PATH])
{
	char data[LOG_PATH];

	draft_log_path(f, true, data);
	draft_link_path(data, link, path);
}

static void remove_link(const struct log_files *f, unsigned link)
{
	char path[LOG_PATH];

	link_path(f, link, path);
	(void)unlinkat(f->folder->dir->fd, path, 0);
}

void draft_log_release(struct log_files *f)
{
	held_file_release(&f->held_log);
	held_file_release(&f->held_data);
}

void draft_log_remove(struct log_files *f)
{
	draft_log_release(f);
	remove_file(f, false);
	for (; f->links; f->links--)
		remove_link(f, f->links);
	if (f->end.data || f->torn)
		remove_file(f, true);
	f->end = (struct log_ends){ 0 };
	draft_log_charge(f);
}

static bool really_syncs(const struct log_files *f)
{
	return f->folder->dir->store->threads > 0;
}

/* Syncs the truncation.  Otherwise a power cut could bring the removed records
 * back after newer ones. */
static int truncate_file(struct log_files *f, bool data, uint64_t len)
{
	int fd, rv = 0;

	if (!len) {
		remove_file(f, data);
		return 0;
	}
	fd = open_file(f, data, false);
	if (fd < 0)
		return fd;
	if (ftruncate(fd, (off_t)len) < 0) {
		rv = -errno;
	} else if (really_syncs(f) && fdatasync(fd) < 0) {
		rv = -errno;
		f->failed = true;
	}
	close(fd);
	return rv;
}

static int truncate_files(struct log_files *f, struct log_ends end)
{
	int rv;

	/* Acknowledged bytes are never cut off. */
	assert(end.log >= f->acked.log && end.data >= f->acked.data);
	rv = truncate_file(f, false, end.log);
	if (!rv)
		rv = truncate_file(f, true, end.data);
	f->torn = rv != 0;
	return rv;
}

/* ---- syncing ---- */

static int sync_folder(struct draft_folder *folder)
{
	const int fd = openat(folder->dir->fd, folder->name,
			      O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	const int rv = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return rv;
}

/* Makes the directory entries of all files created so far durable. */
static int sync_names(struct draft_folder *folder)
{
	uint64_t ticket;
	int rv = 0;

	if (!atomic_load(&folder->entry_synced)) {
		if (fsync(folder->dir->fd) < 0)
			return -errno;
		atomic_store(&folder->entry_synced, true);
	}
	if (folder->syncs_names)
		return 0;
	ticket = atomic_fetch_add(&folder->syncs_requested, 1) + 1;
	mutex_lock(&folder->sync_mutex);
	if (folder->syncs_served < ticket) {
		ticket = atomic_load(&folder->syncs_requested);
		rv = sync_folder(folder);
		folder->syncs_served = rv ? folder->syncs_served : ticket;
	}
	mutex_unlock(&folder->sync_mutex);
	return rv;
}

static void start_write_back(int fd, uint64_t *flushed, uint64_t end)
{
	/* Skip the incomplete last page, which would be written twice. */
	end -= end % DISK_UNIT;
	if (fd < 0 || end < *flushed + FLUSH_BYTES)
		return;
	(void)sync_file_range(fd, (off_t)*flushed, (off_t)(end - *flushed),
			      SYNC_FILE_RANGE_WRITE);
	*flushed = end;
}

/* Returns the error of a write-back, or 0.  A sandbox or a file system may
 * refuse the call itself, with an errno that a write-back can also have.  It
 * then also refuses a call without flags, which does nothing. */
static int wait_for_write_back(int fd, uint64_t from, uint64_t end)
{
	int rv;

	if (sync_file_range(fd, (off_t)from, (off_t)(end - from),
			    SYNC_FILE_RANGE_WAIT_BEFORE) == 0)
		return 0;
	rv = -errno;
	return rv == -ENOSYS || sync_file_range(fd, 0, 0, 0) < 0 ? 0 : rv;
}

static void drop_pages(int fd, uint64_t from, uint64_t end)
{
	assert(from < end);
	(void)posix_fadvise(fd, (off_t)from, (off_t)(end - from),
			    POSIX_FADV_DONTNEED);
}

void draft_log_drop_kept_pages(struct log_files *f, int fd)
{
	if (f->kept)
		drop_pages(fd, CACHED_BYTES, f->kept);
	f->kept = 0;
}

static enum pages_verdict decide_pages(struct draft_folder *folder,
				       uint64_t bytes, uint64_t since_ns)
{
	struct written_range r = { .bytes = bytes, .now_ns = clock_now_ns() };

	r.waited_ns = r.now_ns - since_ns;
	mutex_lock(&folder->dir->store->mutex);
	r.draft_bytes = folder->dir->draft_bytes;
	mutex_unlock(&folder->dir->store->mutex);
	return draft_pages_decide(&folder->pages, &r);
}

/* Waits for the write-back of the data file before `end`, and drops or keeps
 * those pages.  The wait consumes a write-back error, which a later sync would
 * therefore not report.  The caller began to use the disk at `since_ns`. */
static int finish_write_back(struct append *a, uint64_t end, uint64_t since_ns)
{
	struct log_files *f = &a->next;
	const uint64_t from = most(f->written, CACHED_BYTES);
	enum pages_verdict verdict;
	int rv;

	end -= end % DROP_UNIT;
	if (a->data < 0 || end <= from)
		return 0;
	rv = wait_for_write_back(a->data, from, end);
	if (rv) {
		a->files->failed = true;
		return rv;
	}
	verdict = decide_pages(f->folder, end - from, since_ns);
	if (verdict == PAGES_KEEP)
		f->kept = end;
	else
		drop_pages(a->data, from, end);
	if (verdict == PAGES_DROP_ALL)
		draft_log_drop_kept_pages(f, a->data);
	f->written = end;
	return 0;
}

static int write_behind(struct append *a)
{
	const uint64_t began_ns = clock_now_ns();
	struct log_files *f = &a->next;

	start_write_back(a->data, &f->flushed.data, f->end.data);
	start_write_back(a->log, &f->flushed.log, f->end.log);
	if (f->flushed.data < IN_FLIGHT_BYTES)
		return 0;
	return finish_write_back(a, f->flushed.data - IN_FLIGHT_BYTES,
				 began_ns);
}

/* Appends a RECORD_SYNCED.  A failure is harmless: the next startup merely has
 * more data to verify. */
static void append_synced_record(struct append *a)
{
	struct draft_record r = {
		.head = { .magic = DRAFT_MAGIC, .flags = RECORD_SYNCED },
	};
	struct log_files *f = &a->next;

	r.head.crc = record_sum(&r, f->end.log);
	if (!file_write_at(a->log, &r.head, sizeof(r.head), f->end.log))
		f->end.log += sizeof(r.head);
	f->synced = f->acked = f->flushed = f->end;
}

static int sync_files(struct append *a)
{
	const uint64_t began_ns = clock_now_ns();
	struct log_files *f = &a->next;
	const bool has_data = f->end.data > f->synced.data;
	int rv = 0;

	/* Start the log's write-back now, so that one commit of the file
	 * system's journal can cover both files. */
	if (really_syncs(f) && has_data)
		(void)sync_file_range(a->log, 0, 0, SYNC_FILE_RANGE_WRITE);
	if (really_syncs(f) &&
	    ((has_data && fdatasync(a->data) < 0) || fdatasync(a->log) < 0)) {
		a->files->failed = true;
		return -errno;
	}
	if (really_syncs(f) &&
	    (!f->synced.log || (has_data && !f->synced.data)))
		rv = sync_names(f->folder);
	if (!rv && really_syncs(f))
		rv = finish_write_back(a, f->end.data, began_ns);
	if (!rv)
		append_synced_record(a);
	return rv;
}

/* The links are durable before the record that completes the draft is written.
 * Their data is synced already, so a startup need not verify it. */
static int add_link(const struct log_files *f, const struct draft_record *r)
{
	const int dir = f->folder->dir->fd;
	char path[LOG_PATH];

	link_path(f, f->links, path);
	if (linkat(dir, r->link, dir, path, 0) < 0)
		return -errno;
	return r->head.flags & RECORD_REQUESTS_SYNC && really_syncs(f)
		       ? sync_folder(f->folder)
		       : 0;
}

/* Returns false if the edits must be synced at once instead. */
static bool hold_files(struct append *a)
{
	struct log_files *f = a->files;

	return held_file_hold(&f->held_log, a->log) &&
	       (a->data < 0 || held_file_hold(&f->held_data, a->data));
}

static int write_files(struct append *a, const struct draft_record *r,
		       const void *const *bytes)
{
	struct log_files *f = &a->next;
	int rv = r->link ? add_link(f, r) : 0;

	if (rv)
		return rv;
	a->log = open_file(f, false, !a->files->end.log);
	if (a->log < 0)
		return a->log;
	if (f->end.data > f->synced.data) {
		a->data = open_file(f, true, !a->files->end.data);
		if (a->data < 0)
			return a->data;
	}
	rv = write_record(a, r, bytes);
	if (rv)
		return rv;
	if (r->head.flags & RECORD_REQUESTS_SYNC ||
	    f->end.log + f->end.data >
		    f->synced.log + f->synced.data + SYNC_BYTES)
		return sync_files(a);
	if (!really_syncs(f))
		return 0;
	return r->head.n_pieces && !hold_files(a) ? sync_files(a)
						  : write_behind(a);
}

/* Some file systems report a failed write only on close.  The error may concern
 * any unsynced write, so it is treated like a failed sync. */
static int close_file(struct append *a, int fd, int rv)
{
	if (fd < 0 || close(fd) == 0 || errno == EINTR)
		return rv;
	a->files->failed = true;
	return rv ? rv : -errno;
}

int draft_log_append(struct log_files *f, struct draft_record *r,
		     const void *const *bytes, bool evicts_pins,
		     bool *never_fits)
{
	struct append a = { .files = f, .log = -1, .data = -1 };
	int rv = f->failed ? -EIO : 0;

	if (!rv && f->torn)
		rv = truncate_files(f, f->end);
	if (rv)
		return rv;
	a.next = *f;
	a.next.links += r->link != NULL;
	place(&a, r, bytes);
	/* Linked data takes no more space, although it is counted twice until
	 * its part is dropped. */
	if (r->head.n_pieces && !r->link)
		rv = reserve_space(f, a.next.end, evicts_pins, never_fits);
	if (rv)
		return rv;
	a.next.charged = f->charged;
	rv = write_files(&a, r, bytes);
	rv = close_file(&a, a.data, close_file(&a, a.log, rv));
	if (!rv) {
		a.next.held_log = f->held_log;
		a.next.held_data = f->held_data;
		*f = a.next;
		assert(!(r->head.flags & RECORD_REQUESTS_SYNC) ||
		       (f->synced.log == f->end.log &&
			f->synced.data == f->end.data));
	} else {
		/* A new log's name includes HEAD, so it is in a.next only. */
		if (!f->end.log)
			remove_file(&a.next, false);
		if (r->link)
			remove_link(f, a.next.links);
		(void)truncate_files(f, f->failed ? f->acked : f->end);
	}
	if (f->failed || f->synced.log == f->end.log)
		draft_log_release(f);
	else if (!f->end.data) /* A failed append may have removed it. */
		held_file_release(&f->held_data);
	if (f->charged != disk_bytes(f, f->end))
		draft_log_charge(f);
	if (rv)
		free_space_note_error(f->folder->dir, rv);
	/* The disk may fill up before the directory reaches its capacity. */
	if ((rv == -ENOSPC || rv == -EDQUOT) && r->head.n_pieces)
		space_evict(f->folder->dir,
			    (struct space){ FULL_DISK_EVICT_BYTES, 0 });
	return rv;
}
