/*
 * Ties the backing files of a job to the pool.
 *
 * The first fill of a file links the pool's file, or else creates a new one.
 * Each fill then compares its bytes with those in the file, writes the missing
 * ones (shared_file.h), and publishes them.  So the index gets only pages that
 * this process has seen in that very inode.
 *
 * Failures: a file that cannot be linked stays private.  A file that has other
 * bytes or another server time loses its name in the pool, and the fill starts
 * a new one.
 */

#include "store/cache/sharing.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/cache/shared_file.h"
#include "store/dirs/file_io.h"
#include "store/dirs/index.h"
#include "store/pool/ledger.h"
#include "store/pool/unshared.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* A job sets this bit of the mode before it uses a large file that another has
 * created.  A program may map that file long after its job has dropped the
 * link, so the link count alone does not show that a file is private. */
#define WAS_ADOPTED S_IXUSR

/* NOLINTNEXTLINE(misc-redundant-expression): they are defined apart. */
static_assert(POOL_PAGE == STORE_PAGE, "the checksums are the same");

void sharing_open(struct store *s, const char *path)
{
	for (size_t i = 0; i < ARRAY_SIZE(s->file_mutexes); i++)
		mutex_init(&s->file_mutexes[i]);
	s->pool = path ? pool_open(path) : -1;
	if (path && s->pool < 0) {
		log_info("not sharing cached files with other jobs",
			 "path=%s error=\"%s\"", path, err_text(s->pool));
		s->pool = -1;
	}
}

void sharing_close(struct store *s)
{
	for (size_t i = 0; i < ARRAY_SIZE(s->file_mutexes); i++)
		mutex_close(&s->file_mutexes[i]);
	if (s->pool >= 0)
		close(s->pool);
}

struct pool_key store_file_key(struct store *s, uint64_t file)
{
	struct pool_key key = { 0 };
	const struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		key = e->key;
	mutex_unlock(&s->mutex);
	return key;
}

int store_pool(const struct store *s)
{
	return s->pool;
}

struct mutex *sharing_mutex(const struct entry *e)
{
	struct store *s = e->dir->store;

	return &s->file_mutexes[e->seq % ARRAY_SIZE(s->file_mutexes)];
}

/* ---- names: the caller has sharing_mutex() ---- */

static void sharing_set_key(struct entry *e, struct pool_key key)
{
	struct dir *d = e->dir;

	mutex_lock(&d->store->mutex);
	if (!e->doomed)
		d->live_bytes -= index_record_bytes(e);
	e->key = key;
	if (!e->doomed)
		d->live_bytes += index_record_bytes(e);
	if (!e->doomed && e->n_present)
		index_key_locked(e);
	mutex_unlock(&d->store->mutex);
}

static bool sharing_is_named(const struct entry *e, const struct stat *st)
{
	const int pool = e->dir->store->pool;

	return pool >= 0 && pool_key_is_set(e->key) &&
	       pool_names(pool, e->key, st);
}

static bool sharing_was_never_shared(const struct entry *e,
				     const struct stat *st)
{
	return !pool_key_is_set(e->key) && st->st_nlink == 1 &&
	       !(st->st_mode & WAS_ADOPTED);
}

/* Publishes each run of present pages. */
static void sharing_publish_all(struct entry *e, int fd)
{
	struct store *s = e->dir->store;
	struct pool_range r = { e->key, e->size, 0, 0 };
	uint32_t *sums;
	uint64_t page;

	do {
		mutex_lock(&s->mutex);
		page = entry_next_page(e, entry_pages(r.offset + r.len), true);
		r.offset = page * STORE_PAGE;
		r.len = entry_present(e, r.offset, e->size);
		sums = r.len ? mem_copy(e->words + page,
					entry_pages(r.len) * sizeof(*sums))
			     : NULL;
		mutex_unlock(&s->mutex);
		if (sums)
			pool_publish(s->pool, &r, fd, sums);
		free(sums);
	} while (r.len);
}

/* Makes the backing file the pool's, unless the pool has one. */
static int sharing_add(struct entry *e, int fd)
{
	char path[40];
	int rv;

	entry_path(e, path);
	rv = pool_add(e->dir->store->pool, e->key, e->dir->fd, path);
	if (!rv)
		sharing_publish_all(e, fd);
	return rv;
}

/* ---- filling ---- */

/* Links the pool's file, and returns 0; or returns -errno.  The new mtime tells
 * later jobs that this job has used the file. */
static int sharing_adopt(struct entry *e)
{
	const struct timespec now[2] = { { .tv_nsec = UTIME_OMIT },
					 { .tv_nsec = UTIME_NOW } };
	struct dir *d = e->dir;
	bool has_subdir;
	char path[40];
	int rv;

	mutex_lock(&d->store->mutex);
	has_subdir = d->has_subdir[e->node.id % N_SUBDIRS];
	mutex_unlock(&d->store->mutex);
	if (!has_subdir)
		(void)entry_make_subdir(e);
	entry_path(e, path);
	rv = pool_adopt(d->store->pool, e->key, d->fd, path);
	if (!rv)
		(void)utimensat(d->fd, path, now, AT_SYMLINK_NOFOLLOW);
	return rv;
}

static int sharing_write(int fd, const struct shared_fill *f, bool sparse)
{
	const struct sparse_range *r = f->range;
	const size_t most = r->len < r->file_size ? WRITE_MOST : r->len;

	return sparse ? sparse_write(fd, r, most)
		      : sparse_write_dense(fd, r, most);
}

static struct pool_range sharing_range(const struct entry *e,
				       const struct shared_fill *f)
{
	return (struct pool_range){ e->key, e->size, f->range->offset,
				    f->range->len };
}

/* Some file systems report a full disk only when the file is closed. */
static int sharing_end_fill(struct entry *e, struct shared_fill *f, int fd,
			    int rv)
{
	struct stat st;

	if (fstat(fd, &st) == 0)
		f->on_disk = entry_disk_bytes(e->size, &st);
	if (close(fd) < 0 && !rv && errno != EINTR)
		rv = -errno;
	return rv;
}

/* Fills a new file before any other job can see it.  -EEXIST: the entry has a
 * backing file.  -EALREADY: another job has been quicker, so try again. */
static int sharing_fill_new(struct entry *e, struct shared_fill *f,
			    bool may_yield)
{
	const struct pool_range range = sharing_range(e, f);
	const int fd = entry_create_file(e, O_EXCL);
	int rv = 0, added = -ENOENT;
	char path[40];

	if (fd < 0)
		return fd;
	if (f->is_save)
		free_space_mark_save(e->dir, fd);
	if (range.len < e->size && ftruncate(fd, (off_t)e->size) < 0)
		rv = -errno;
	if (!rv)
		rv = sharing_write(fd, f, f->sparse);
	if (!rv && pool_key_is_set(f->key) &&
	    !pool_set_time(fd, f->server_time))
		added = sharing_add(e, fd);
	if (!added)
		pool_publish(e->dir->store->pool, &range, fd, f->sums);
	if (added == -EEXIST && may_yield) {
		entry_path(e, path);
		rv = unlinkat(e->dir->fd, path, 0) < 0 ? -errno : -EALREADY;
	}
	e->is_ours = rv != -EALREADY;
	return sharing_end_fill(e, f, fd, rv);
}

/* Locks the range, and compares it like shared_file_compare(). */
static int sharing_compare(int fd, const struct sparse_range *r, short lock,
			   const struct stat *st, bool *is_hole)
{
	const int rv = shared_file_lock(fd, lock, r->offset, r->len);

	/* Where locks do not work, only a private file can be filled. */
	if (rv == -EAGAIN || (rv && st->st_nlink > 1))
		return rv == -EAGAIN ? rv : -EBADMSG;
	*is_hole = shared_file_is_hole(fd, r);
	return *is_hole ? -ENODATA : shared_file_compare(fd, r);
}

/* A file that this job has begun without sharing it has the fill's bytes. */
static bool sharing_has_time(const struct entry *e, const struct shared_fill *f,
			     int fd, const struct stat *st)
{
	if (!pool_key_is_set(f->key) || !pool_key_same(e->key, f->key))
		return true;
	if (e->is_ours && st->st_nlink == 1)
		return pool_set_time(fd, f->server_time) == 0;
	return pool_match_time(fd, f->server_time);
}

/* Any number of jobs can adopt a range at once, under read locks. */
static int sharing_merge(struct entry *e, const struct shared_fill *f, int fd,
			 const struct stat *st)
{
	const struct pool_range range = sharing_range(e, f);
	const bool is_named = sharing_is_named(e, st);
	enum pool_match match = POOL_UNPUBLISHED;
	const int pool = e->dir->store->pool;
	bool is_hole = false;
	int rv = sharing_compare(fd, f->range, F_RDLCK, st, &is_hole);

	if (rv == -ENODATA)
		rv = sharing_compare(fd, f->range, F_WRLCK, st, &is_hole);
	if (is_named)
		match = pool_compare(pool, &range, fd, f->sums);
	if (match == POOL_DIFFERENT || !sharing_has_time(e, f, fd, st))
		return -EBADMSG;
	if (rv == -ENODATA)
		rv = sharing_write(fd, f, f->sparse && is_hole);
	if (!rv && match == POOL_UNPUBLISHED && pool_key_is_set(f->key) &&
	    (is_named || sharing_add(e, fd) == 0))
		pool_publish(pool, &range, fd, f->sums);
	return rv;
}

static int sharing_note_adoption(const struct entry *e, int fd,
				 const struct stat *st)
{
	const mode_t mode = e->size > POOL_SMALL ? WAS_ADOPTED : 0;

	if (e->is_ours || !pool_key_is_set(e->key) ||
	    (st->st_mode & (mode | LEDGER_WAS_SAVED)) == mode)
		return 0;
	return fchmod(fd, 0600 | mode);
}

/* Whatever is wrong with the file, a new one may work. */
static int sharing_fill_existing(struct entry *e, struct shared_fill *f)
{
	const int fd = entry_open_file(e, O_RDWR | O_NOFOLLOW | O_NONBLOCK);
	struct stat st;

	if (fd < 0)
		return fd == -EMFILE || fd == -ENFILE || fd == -EAGAIN ||
				       fd == -EROFS
			       ? fd
			       : -EBADMSG;
	if (fstat(fd, &st) < 0 || (uint64_t)st.st_size != e->size ||
	    sharing_note_adoption(e, fd, &st) < 0)
		return sharing_end_fill(e, f, fd, -EBADMSG);
	if (sharing_was_never_shared(e, &st))
		return sharing_end_fill(e, f, fd,
					sharing_write(fd, f, f->sparse));
	return sharing_end_fill(e, f, fd, sharing_merge(e, f, fd, &st));
}

static int sharing_fill_first(struct entry *e, struct shared_fill *f,
			      bool may_yield)
{
	if (pool_key_is_set(f->key) && sharing_adopt(e) == 0)
		return -EEXIST;
	return sharing_fill_new(e, f, may_yield);
}

/* Removes the pool's name of the backing file, if that has at most `links`. */
static void sharing_withdraw(const struct entry *e, nlink_t links)
{
	struct stat st;
	char path[40];

	entry_path(e, path);
	if (fstatat(e->dir->fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
	    st.st_nlink <= links && sharing_is_named(e, &st))
		pool_remove(e->dir->store->pool, e->key);
}

int sharing_fill(struct entry *e, struct shared_fill *f)
{
	int rv = -EEXIST;

	if (e->dir->store->pool < 0)
		f->key = (struct pool_key){ 0 };
	mutex_lock(sharing_mutex(e));
	if (pool_key_is_set(f->key) && !pool_key_is_set(e->key))
		sharing_set_key(e, f->key);
	if (f->may_be_first && !e->is_ours)
		rv = sharing_fill_first(e, f, true);
	if (rv == -EALREADY)
		rv = sharing_fill_first(e, f, false);
	if (rv == -EEXIST)
		rv = sharing_fill_existing(e, f);
	if (rv == -EBADMSG)
		sharing_withdraw(e, (nlink_t)-1);
	mutex_unlock(sharing_mutex(e));
	return rv;
}

uint64_t sharing_charge_locked(const struct entry *e, uint64_t on_disk)
{
	const uint64_t own = dir_round_up(e->dir, entry_present_bytes(e)) +
			     INODE_SHARE + entry_extents_share(e->size);

	return pool_key_is_set(e->key) && !entry_complete(e) ? MIN(own, on_disk)
							     : on_disk;
}

/* ---- removing ---- */

/* A file that stays in the pool gets the time of its last use as its mtime, by
 * which the collector orders it.  A checkpoint has most likely been replaced.
 */
void sharing_release(struct entry *e)
{
	struct dir *d = e->dir;
	struct timespec times[2] = { { .tv_nsec = UTIME_OMIT } };
	struct stat st;
	char path[40];
	bool is_short;

	assert(e->doomed && !e->users);
	if (!pool_key_is_set(e->key))
		return;
	entry_path(e, path);
	if (fstatat(d->fd, path, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return;
	mutex_lock(&d->store->mutex);
	is_short = d->ledger.is_short && !d->ledger.spare_files;
	if (st.st_nlink > 2)
		d->ledger.unfreed += e->used;
	mutex_unlock(&d->store->mutex);
	times[1].tv_sec =
		time(NULL) -
		(time_t)((use_now_ms(d->store) - e->node.used_ms) / 1000);
	if (e->is_damaged || (st.st_nlink <= 2 && (e->is_ours || is_short))) {
		if (sharing_is_named(e, &st))
			pool_remove(d->store->pool, e->key);
		return;
	}
	if (times[1].tv_sec > st.st_mtime)
		(void)utimensat(d->fd, path, times, AT_SYMLINK_NOFOLLOW);
	if (S_ISREG(st.st_mode) && st.st_mode & LEDGER_WAS_SAVED &&
	    st.st_nlink <= 2)
		(void)fchmodat(d->fd, path, 0600 | LEDGER_GOES_FIRST, 0);
}

/* A job that links the file after the check must wait for the lock, and then
 * compares the bytes. */
static bool sharing_make_private(struct entry *e, int fd)
{
	struct dir *d = e->dir;
	struct stat st;
	bool is_short;

	if (fstat(fd, &st) < 0 || st.st_nlink > 2)
		return false;
	if (sharing_was_never_shared(e, &st))
		return true;
	if (shared_file_lock(fd, F_WRLCK, 0, 0) || fstat(fd, &st) < 0 ||
	    (st.st_mode & WAS_ADOPTED && !unshared_is_only_descriptor(fd)))
		return false;
	mutex_lock(&d->store->mutex);
	is_short = d->ledger.is_short;
	mutex_unlock(&d->store->mutex);
	/* A job's own limit does not shrink what other jobs have cached.  It
	 * drops its link instead, and the collector cuts what the account
	 * lacks. */
	if (e->is_ours || is_short)
		sharing_withdraw(e, 2);
	return fstat(fd, &st) == 0 && st.st_nlink == 1;
}

bool sharing_punch(struct entry *e, int fd, uint64_t offset, uint64_t len)
{
	bool punched;

	mutex_lock(sharing_mutex(e));
	punched =
		(!e->dir->store->shares_disk || sharing_make_private(e, fd)) &&
		!fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			   (off_t)offset, (off_t)len);
	if (punched && e->dir->store->pool >= 0 && pool_key_is_set(e->key))
		(void)sharing_add(e, fd);
	mutex_unlock(sharing_mutex(e));
	return punched;
}

/* ---- requests ---- */

static ssize_t sharing_read_work(struct task *t)
{
	struct store_pool_read *r =
		container_of(t, struct store_pool_read, req.task);
	const struct pool_range range = { r->req.key, r->req.file_size,
					  r->req.offset, r->req.len };

	r->found = pool_read(r->req.store->pool, &range, r->req.server_time,
			     r->req.buf);
	r->is_whole =
		r->found.head == range.len &&
		(range.len == range.size ||
		 ((!range.offset || range.offset + range.len == range.size) &&
		  pool_has_all(r->req.store->pool, range.key, range.size,
			       r->req.server_time)));
	return (ssize_t)r->found.head;
}

static void sharing_on_read(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, t->status);
}

void store_read_pool(struct store *s, struct store_pool_read *r,
		     store_done_fn done)
{
	assert(s->pool >= 0 && s->n_dirs == 1);
	r->req.done = done;
	r->req.store = s;
	r->found = (struct pool_found){ 0 };
	workpool_submit(s->dirs[0].pool, r->req.loop, &r->req.task,
			sharing_read_work, sharing_on_read);
}

static int sharing_rekey(struct entry *e, int fd, struct pool_key key,
			 uint64_t server_time)
{
	struct stat st;
	int rv;

	if (fstat(fd, &st) < 0 || (uint64_t)st.st_size != e->size)
		return -EIO;
	if (pool_key_same(e->key, key) && sharing_is_named(e, &st))
		return pool_set_time(fd, server_time);
	if (pool_key_is_set(e->key)) {
		sharing_withdraw(e, (nlink_t)-1);
		pool_unpublish(fd);
	} else {
		e->is_ours |= st.st_nlink == 1;
	}
	rv = pool_set_time(fd, server_time);
	if (rv)
		return rv;
	sharing_set_key(e, key);
	/* The key may be that of a replaced file or alias, or of a file that a
	 * quick reader has begun to fetch. */
	pool_remove(e->dir->store->pool, key);
	return sharing_add(e, fd);
}

static int sharing_share(struct entry *e, int fd, const struct store_share *r)
{
	if (!r->n) {
		if (e->is_ours || !pool_leave_to_aliases(fd))
			sharing_withdraw(e, (nlink_t)-1);
		return 0;
	}
	const struct pool_object *first = r->objects;
	const int rv = sharing_rekey(e, fd, first->key, first->server_time);

	if (!rv)
		pool_set_aliases(e->dir->store->pool, first->key, fd, first + 1,
				 r->n - 1);
	return rv;
}

static ssize_t sharing_share_work(struct task *t)
{
	const struct store_share *r =
		container_of(t, struct store_share, req.task);
	const struct store_req *req = &r->req;
	const struct store_req any = { .file = req->file };
	struct entry *e;
	bool verified;
	size_t len;
	int fd, rv;

	e = store_use(req->store, &any, &len, &verified);
	if (!e)
		return -ENOENT;
	mutex_lock(sharing_mutex(e));
	rv = fd = entry_open_file(e, O_RDONLY);
	if (fd >= 0) {
		rv = sharing_share(e, fd, r);
		close(fd);
	}
	mutex_unlock(sharing_mutex(e));
	index_flush(e->dir);
	store_unuse(e, false);
	return rv;
}

void store_share(struct store *s, struct store_share *r, store_done_fn done)
{
	assert(s->pool >= 0);
	store_submit(s, &r->req, sharing_share_work, done);
}
