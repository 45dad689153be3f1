/*
 * Turns a sequentially written draft (the bytes of a written file) into a
 * cached file once it is persisted, without copying its data.  A disk thread
 * renames the draft's file, and then adds it to the cache index like any newly
 * cached file.
 *
 * A crash between the two steps leaves a file that the next startup removes.
 * If the file must not be cached, or if anything fails, the draft is simply
 * removed, because the storage has its data.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/dirs/index.h"
#include "store/drafts/draft_log.h"

/* Returns whether the file may be cached and is not fully cached already. */
static bool should_cache_locked(const struct log_files *f,
				const struct store_draft_req *req)
{
	const struct dir *d = f->folder->dir;
	const struct entry *e = map_get(&d->store->files, req->file);

	return !f->folder->inactive && d->service != OUT_OF_SERVICE &&
	       !req->rules.never && !(e && entry_complete(e));
}

/* The file reuses the draft's disk space, but it may still exceed a quota.  It
 * is unread, so it displaces no data in use there. */
static bool fits_quota_locked(struct entry *e, const struct store_rules *rules,
			      struct list *gone, struct buffer *recalls)
{
	struct store *s = e->dir->store;
	struct quota_group *g = rules_group_locked(s, rules);
	const struct evict_need need = {
		.kind = rules->pinned ? EVICT_FORCED : EVICT_DEMAND,
		.id = e->node.id,
		.now_ms = use_now_ms(s),
	};
	uint64_t over;

	replicas_leave_quota_locked(s, g, e->used, gone, recalls);
	over = g ? rules_over_locked(s, g, e->used) : 0;
	return !over ||
	       !space_make_in_group_locked(e->dir, g, over, &need,
					   (struct space){ 0 }, gone,
					   recalls) ||
	       rules->pinned;
}

/* Makes the file at `from` the backing file of `e`.  That is refused if a
 * joined draft links to it, because eviction may punch holes in a backing file.
 */
static int rename_to_backing_file(struct log_files *f, struct entry *e,
				  const char *from)
{
	const int dir = e->dir->fd;
	const int fd = openat(dir, from, O_WRONLY | O_CLOEXEC);
	struct stat st;
	char to[40];
	int rv = 0;

	if (fd < 0)
		return -errno;
	if (fstat(fd, &st) < 0 || st.st_nlink > 1 ||
	    (uint64_t)st.st_size < e->size ||
	    ((uint64_t)st.st_size > e->size &&
	     (ftruncate(fd, (off_t)e->size) < 0 || fstat(fd, &st) < 0)))
		rv = -EIO;
	else
		e->used = entry_disk_bytes(e->size, &st);
	if (!rv)
		free_space_mark_save(e->dir, fd);
	draft_log_drop_kept_pages(f, fd);
	close(fd);
	entry_path(e, to);
	if (rv || renameat(dir, from, dir, to) == 0)
		return rv;
	if (errno != ENOENT || entry_make_subdir(e))
		return -EIO;
	return renameat(dir, from, dir, to) < 0 ? -errno : 0;
}

/* Adds `e` to the cache.  It replaces any part of the file that reads of the
 * draft have already cached. */
static bool add_to_cache_locked(struct entry *e,
				const struct store_draft_req *req,
				const uint32_t *sums, struct list *gone)
{
	struct store *s = e->dir->store;
	struct entry *part = map_get(&s->files, e->node.id);

	/* If a start finds two entries for a file, the higher `seq` wins. */
	if (part && part->seq > e->seq)
		return false;
	if (part)
		dir_doom_locked(part, gone);
	use_begin_locked(e, req->mount, &req->place, STORE_FOR_WRITE);
	rules_put_locked(e, &req->rules);
	dir_add_locked(e);
	entry_filled_locked(e, 0, entry_pages(e->size), sums);
	index_filled_locked(e, 0, entry_pages(e->size));
	store_filled_locked(e, 0, entry_pages(e->size), true);
	tiers_completed_locked(e);
	return true;
}

void draft_log_to_cache(struct log_files *f, const struct store_draft_req *req,
			bool in_data_file, const uint32_t *sums, bool verified)
{
	struct dir *d = f->folder->dir;
	struct entry *e = entry_new(d, req->file, req->length);
	struct buffer recalls = { 0 };
	char path[LOG_PATH];
	bool taken, listed;
	struct list gone;

	e->verified = verified;
	list_init(&gone);
	mutex_lock(&d->store->mutex);
	taken = should_cache_locked(f, req);
	e->seq = d->store->next_seq++;
	mutex_unlock(&d->store->mutex);
	/* Remove the log first.  After a crash, a log without its data file
	 * would look like a damaged draft. */
	draft_log_path(f, false, path);
	if (in_data_file)
		(void)unlinkat(d->fd, path, 0);
	draft_log_path(f, in_data_file, path);
	taken = taken && rename_to_backing_file(f, e, path) == 0;
	draft_log_remove(f);

	mutex_lock(&d->store->mutex);
	listed = taken && should_cache_locked(f, req) &&
		 fits_quota_locked(e, &req->rules, &gone, &recalls) &&
		 add_to_cache_locked(e, req, sums, &gone);
	mutex_unlock(&d->store->mutex);
	if (!listed) {
		entry_path(e, path);
		if (taken)
			(void)unlinkat(d->fd, path, 0);
		entry_free(e);
	}
	dir_remove_all(&gone);
	free_space_follow_drop(d, req->length);
	space_recall_grants(d->store, &recalls);
	index_flush(d);
}
