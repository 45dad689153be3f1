/*
 * Makes a cached file of a draft that was written in order, on a disk thread:
 * its file is renamed, and then the index tells of it, as after a fill.
 *
 * A crash in between leaves a file that the next start removes.  Where the file
 * is not to be cached, or anything fails, the draft is just removed: a storage
 * has its bytes.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/draft_log.h"
#include "store/index.h"

/* Whether the rules let it be cached, and it is not so already. */
static bool is_wanted_locked(const struct log_files *f,
			     const struct store_draft_req *req)
{
	const struct dir *d = f->shelf->dir;
	const struct entry *e = map_get(&d->store->files, req->file);

	return !f->shelf->aside && d->service != OUT_OF_SERVICE &&
	       !req->rules.never && !(e && entry_complete(e)) &&
	       !map_get(&d->store->held, req->file);
}

/* The room that the draft had is there; a quota may have none. */
static bool fits_quota_locked(struct entry *e, const struct store_rules *rules,
			      struct list *gone, struct buffer *ask)
{
	struct store *s = e->dir->store;
	struct group *g = rules_group_locked(s, rules);
	const uint64_t over = g ? rules_over_locked(s, g, e->used) : 0;

	return !over ||
	       !room_make_in_group_locked(e->dir, g, over, NULL,
					  (struct room){ 0 }, gone, ask) ||
	       rules->pinned;
}

/* Makes the file at `from` the backing file of `e`. */
static int take_file(struct entry *e, const char *from)
{
	const int dir = e->dir->fd;
	const int fd = openat(dir, from, O_WRONLY | O_CLOEXEC);
	struct stat st;
	char to[40];
	int rv = 0;

	if (fd < 0)
		return -errno;
	if (fstat(fd, &st) < 0 || (uint64_t)st.st_size < e->size ||
	    ((uint64_t)st.st_size > e->size &&
	     (ftruncate(fd, (off_t)e->size) < 0 || fstat(fd, &st) < 0)))
		rv = -EIO;
	else
		e->used = entry_disk_bytes(e->size, &st);
	close(fd);
	entry_path(e, to);
	if (rv || renameat(dir, from, dir, to) == 0)
		return rv;
	if (errno != ENOENT || entry_make_subdir(e))
		return -EIO;
	return renameat(dir, from, dir, to) < 0 ? -errno : 0;
}

/* In place of what reads of the draft have cached of it. */
static bool list_locked(struct entry *e, const struct store_rules *rules,
			const uint32_t *sums, struct list *gone)
{
	struct store *s = e->dir->store;
	struct entry *part = map_get(&s->files, e->node.id);

	/* Of two in an index, the one that was begun later counts. */
	if (part && part->dir == e->dir && part->seq > e->seq)
		return false;
	if (part)
		dir_doom_locked(part, gone);
	rules_put_locked(e, rules);
	dir_add_locked(e);
	entry_filled_locked(e, 0, entry_pages(e->size), sums);
	index_filled_locked(e, 0, entry_pages(e->size));
	store_changed_locked(s, e->node.id, STORE_ADDED);
	store_changed_locked(s, e->node.id, STORE_COMPLETE);
	tiers_completed_locked(e);
	return true;
}

void draft_log_keep(struct log_files *f, const struct store_draft_req *req,
		    bool apart, const uint32_t *sums, bool verified)
{
	struct dir *d = f->shelf->dir;
	struct entry *e = entry_new(d, req->file, req->length);
	struct buffer ask = { 0 };
	char path[LOG_PATH];
	bool taken, listed;
	struct list gone;

	e->verified = verified;
	list_init(&gone);
	mutex_lock(&d->store->mutex);
	taken = is_wanted_locked(f, req);
	e->seq = d->next_seq++;
	mutex_unlock(&d->store->mutex);
	/* A log without its data would be a damaged draft after a crash. */
	draft_log_path(f, false, path);
	if (apart)
		(void)unlinkat(d->fd, path, 0);
	draft_log_path(f, apart, path);
	taken = taken && take_file(e, path) == 0;
	draft_log_remove(f);

	mutex_lock(&d->store->mutex);
	listed = taken && is_wanted_locked(f, req) &&
		 fits_quota_locked(e, &req->rules, &gone, &ask) &&
		 list_locked(e, &req->rules, sums, &gone);
	mutex_unlock(&d->store->mutex);
	if (!listed) {
		entry_path(e, path);
		if (taken)
			(void)unlinkat(d->fd, path, 0);
		entry_free(e);
	}
	dir_remove_all(&gone);
	room_ask(d->store, &ask);
	index_flush(d);
}
