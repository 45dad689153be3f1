/*
 * Drops some blocks of a file, for store_drop_blocks().  Runs on a disk thread.
 *
 * Holes are punched where that is safe (tail.c).  Otherwise the other blocks
 * are copied to a new backing file, which replaces the old one.  Clients that
 * have the old file open or mapped keep its bytes.
 *
 * Failures: the copy is removed, and the old file stays.  After a crash, the
 * next start removes a copy that the index does not have.
 */

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/memory/buffer.h"
#include "runtime/system/io.h"
#include "store/dirs/index.h"
#include "store/dirs/sparse.h"
#include "store/disk.h"

struct trim {
	struct store *store;
	uint64_t file, block_size;
	const uint32_t *blocks;
	size_t n_blocks;
	struct entry *old;
	struct entry *copy; /* NULL if none is needed, or once it is listed */
};

static void trim_punch(const struct trim *t)
{
	for (size_t i = 0, end; i < t->n_blocks; i = end) {
		for (end = i + 1; end < t->n_blocks &&
				  t->blocks[end] == t->blocks[end - 1] + 1;)
			end++;
		if (tail_drop_range(
			    t->store, t->file, t->blocks[i] * t->block_size,
			    (t->blocks[end - 1] + UINT64_C(1)) * t->block_size))
			return;
	}
}

/* Returns an unlisted entry with the pages of `e` that stay. */
static struct entry *trim_plan_locked(const struct trim *t, struct entry *e)
{
	struct entry *copy = entry_new(e->dir, t->file, e->size);
	const uint64_t pages = entry_pages(e->size);
	const uint64_t block_pages = t->block_size / STORE_PAGE;
	const uint64_t live_bytes = e->dir->live_bytes;

	for (uint64_t page = 0, end;
	     (page = entry_next_page(e, page, true)) < pages; page = end) {
		end = entry_next_page(e, page, false);
		entry_filled_locked(copy, page, end - page, e->words + page);
	}
	for (size_t i = 0; i < t->n_blocks; i++) {
		const uint64_t page = t->blocks[i] * block_pages;

		if (page < pages)
			entry_forget_locked(copy, page,
					    MIN(page + block_pages, pages));
	}
	e->dir->live_bytes = live_bytes; /* The index does not have it yet. */
	return copy;
}

/* Sets `t->copy` and charges its space, if pages must be copied. */
static int trim_begin_locked(struct trim *t, struct list *gone,
			     struct buffer *ask)
{
	struct entry *e = map_get(&t->store->files, t->file), *copy;
	struct evict_need need = space_forced(t->store);
	int rv = 0;

	if (!e)
		return 0; /* The holes have left nothing. */
	if (e->moving || e->cut_at || e->dir->service != IN_SERVICE)
		return -EBUSY;
	copy = trim_plan_locked(t, e);
	copy->used = dir_round_up(e->dir, entry_present_bytes(copy)) +
		     INODE_SHARE + entry_extents_share(e->size);
	need.id = t->file;
	if (!copy->n_present) {
		if (e->grants)
			space_ask_locked(e, ask);
		dir_doom_locked(e, gone);
	} else if (copy->n_present < e->n_present) {
		if (space_make_locked(e->dir, &need,
				      (struct space){ copy->used, 0 }, gone,
				      ask))
			rv = -ENOSPC;
		else
			t->copy = copy;
	}
	if (!t->copy) {
		entry_free(copy);
		return rv;
	}
	copy->seq = t->store->next_seq++;
	copy->verified = copy->may_cut = true;
	e->dir->entry_bytes += copy->used;
	e->users++;
	e->moving = true;
	t->old = e;
	return 0;
}

static bool trim_is_wanted(const struct trim *t)
{
	bool wanted;

	mutex_lock(&t->store->mutex);
	wanted = !t->store->closing && !t->old->doomed;
	mutex_unlock(&t->store->mutex);
	return wanted;
}

static int trim_copy_piece(const struct trim *t, int from, int to,
			   const struct sparse_range *piece, void *buf)
{
	const ssize_t n =
		io_read_at(from, buf, piece->len, (off_t)piece->offset);
	uint64_t bad = piece->offset;

	if (n < 0) {
		check_failed(t->old, (int)n, bad);
		return (int)n;
	}
	if ((size_t)n < piece->len ||
	    !entry_check(t->copy, buf, piece->offset, piece->len, &bad)) {
		check_bad(t->old, bad);
		return -EBADMSG;
	}
	return t->old->dir->in_memory
		       ? sparse_write_dense(to, piece, piece->len)
		       : sparse_write(to, piece, piece->len);
}

static int trim_copy_pages(const struct trim *t, int from, int to)
{
	const struct entry *copy = t->copy;
	void *buf = buffer_get(PIECE);
	struct sparse_range piece = { .buf = buf, .file_size = copy->size };
	uint64_t page = 0;
	int rv = ftruncate(to, (off_t)copy->size) < 0 ? -errno : 0;

	while (!rv && (page = entry_next_page(copy, page, true)) <
			      entry_pages(copy->size)) {
		piece.offset = page * STORE_PAGE;
		piece.len = entry_present(copy, piece.offset, PIECE);
		rv = trim_is_wanted(t)
			     ? trim_copy_piece(t, from, to, &piece, buf)
			     : -ECANCELED;
		page += entry_pages(piece.len);
	}
	buffer_put(buf, PIECE);
	return rv;
}

/* Gets the space that the copy takes on disk. */
static int trim_write_copy(const struct trim *t, uint64_t *used)
{
	const int from = entry_open_file(t->old, O_RDONLY);
	const int to = from < 0 ? from : entry_create_file(t->copy, 0);
	int rv = to < 0 ? to : trim_copy_pages(t, from, to);
	struct stat st;

	if (!rv && fstat(to, &st) < 0)
		rv = -errno;
	else if (!rv)
		*used = entry_disk_bytes(t->copy->size, &st);
	/* Some file systems tell of a full disk only here. */
	if (to >= 0 && close(to) < 0 && !rv && errno != EINTR)
		rv = -errno;
	if (from >= 0)
		close(from);
	return rv;
}

static int trim_replace(struct trim *t, uint64_t used, struct buffer *ask)
{
	struct entry *old = t->old, *copy = t->copy;

	mutex_lock(&t->store->mutex);
	if (!old->doomed && old->dir->service == IN_SERVICE) {
		entry_resize_locked(copy, used);
		copy->kept = old->kept;
		copy->is_new = old->is_new;
		if (old->grants)
			space_ask_locked(old, ask);
		dir_replace_locked(old, copy);
		index_replace_locked(copy);
		store_changed_locked(t->store, t->file, STORE_ADDED);
		t->copy = NULL;
	}
	mutex_unlock(&t->store->mutex);
	return t->copy ? -ECANCELED : 0;
}

static void trim_discard_copy(const struct trim *t)
{
	struct dir *d = t->copy->dir;
	char path[40];
	bool is_left;

	entry_path(t->copy, path);
	is_left = d->service != OUT_OF_SERVICE &&
		  unlinkat(d->fd, path, 0) < 0 && errno != ENOENT;
	mutex_lock(&t->store->mutex);
	d->index_torn |= is_left; /* so that the next start looks for it */
	d->entry_bytes -= t->copy->used;
	mutex_unlock(&t->store->mutex);
	entry_free(t->copy);
}

static int trim_by_copy(struct trim *t)
{
	struct buffer ask = { 0 };
	uint64_t used = 0;
	struct list gone;
	int rv;

	list_init(&gone);
	mutex_lock(&t->store->mutex);
	rv = trim_begin_locked(t, &gone, &ask);
	mutex_unlock(&t->store->mutex);
	dir_remove_all(&gone);
	space_recall_grants(t->store, &ask);
	if (!t->copy)
		return rv;
	rv = trim_write_copy(t, &used);
	if (!rv)
		rv = trim_replace(t, used, &ask);
	if (rv)
		trim_discard_copy(t);
	index_flush(t->old->dir);
	mutex_lock(&t->store->mutex);
	t->old->moving = false;
	dir_put_locked(t->old, &gone);
	mutex_unlock(&t->store->mutex);
	dir_remove_all(&gone);
	space_recall_grants(t->store, &ask);
	return rv;
}

static ssize_t trim_work(struct task *task)
{
	const struct store_req *req =
		container_of(task, struct store_req, task);
	struct trim t = { .store = req->store,
			  .file = req->file,
			  .blocks = req->buf,
			  .n_blocks = req->len };

	if (t.store->shares_disk)
		return -EOPNOTSUPP;
	mutex_lock(&t.store->mutex);
	t.block_size = t.store->cluster_block_size;
	mutex_unlock(&t.store->mutex);
	if (t.block_size < STORE_PAGE)
		return -EAGAIN; /* The worker has not registered yet. */
	trim_punch(&t);
	return trim_by_copy(&t);
}

void store_drop_blocks(struct store *s, struct store_req *req,
		       store_done_fn done)
{
	store_submit(s, req, trim_work, done);
}
