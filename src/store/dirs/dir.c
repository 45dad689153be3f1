/* A directory in service: what lies in it, what goes, how it fails. */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/dirs/index.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log_job.h"

struct entry *dir_next_locked(struct dir *d, struct list *after)
{
	struct place *p;
	struct list *l;

	for (l = after->next; l != &d->entries; l = l->next) {
		p = list_entry(l, struct place, link);
		if (p->is_entry)
			return container_of(p, struct entry, place);
	}
	return NULL;
}

void dir_add_locked(struct entry *e)
{
	struct dir *d = e->dir;
	void *old = map_put(&d->store->files, e->node.id, e);

	assert(!old);
	list_push_back(&d->entries, &e->place.link);
	d->n_entries++;
	d->n_unverified += !e->verified;
	d->entry_bytes += e->used;
	d->live_bytes += index_record_bytes(e);
	if (!d->store->opening)
		d->recency.changed_ms = use_now_ms(d->store);
	rules_list_locked(e);
}

void dir_forget_locked(struct entry *e)
{
	e->dir->entry_bytes -= e->used;
	e->dir->leaving_bytes -= e->used;
	e->dir->promised_bytes -= e->promised;
	if (e->removed)
		e->dir->unlinked_bytes -= e->used;
	entry_free(e);
}

void dir_put_locked(struct entry *e, struct list *gone)
{
	assert(e->users > 0);
	if (--e->users == 0 && e->doomed)
		list_push_back(gone, &e->place.link);
}

static void unlist_locked(struct entry *e)
{
	struct dir *d = e->dir;

	e->doomed = true;
	map_remove(&d->store->files, e->node.id);
	list_remove(&e->place.link);
	rules_unlist_locked(e);
	origin_clear_locked(e);
	d->n_entries--;
	d->n_unverified -= !e->verified;
	d->live_bytes -= index_record_bytes(e);
	d->leaving_bytes += e->used;
	if (e->grants)
		map_put(&d->store->held, e->node.id, e);
}

void dir_discard_locked(struct entry *e, struct list *gone)
{
	unlist_locked(e);
	if (!e->users)
		list_push_back(gone, &e->place.link);
}

void dir_doom_locked(struct entry *e, struct list *gone)
{
	if (e->doomed)
		return;
	dir_discard_locked(e, gone);
	if (e->n_present)
		store_changed_locked(e->dir->store, e->node.id, STORE_REMOVED);
}

void dir_evict_locked(struct entry *e, struct list *gone)
{
	struct store_totals *totals = &e->dir->store->totals;

	totals->evictions++;
	totals->evicted_bytes += e->used;
	if (e->purpose == STORE_FOR_PRELOAD)
		totals->evicted_unread_bytes += entry_present_bytes(e);
	dir_doom_locked(e, gone);
}

void dir_replace_locked(struct entry *old, struct entry *by)
{
	struct store_rules rules;

	assert(old->users > 0 && !old->doomed);
	rules_get_locked(old, &rules);
	origin_set_locked(by, entry_place(old));
	unlist_locked(old);
	by->requested_eviction = old->requested_eviction;
	by->role = old->role;
	by->requested = old->requested;
	by->mount = old->mount;
	by->purpose = old->purpose;
	by->ahead = old->ahead;
	by->node.used_ms = old->node.used_ms;
	rules_put_locked(by, &rules);
	by->dir->entry_bytes -= by->used;
	dir_add_locked(by);
}

/* The file first, then the record: in between, the index tells of a file that
 * is not there, which the next start finds out. */
static void remove_one(struct entry *e)
{
	struct dir *d = e->dir;
	struct store *s = d->store;
	char path[40];
	int rv = 0;

	if (d->service != OUT_OF_SERVICE)
		sharing_release(e);
	entry_path(e, path);
	if (d->service != OUT_OF_SERVICE && unlinkat(d->fd, path, 0) < 0 &&
	    errno != ENOENT)
		rv = -errno;
	mutex_lock(&s->mutex);
	if (!rv)
		index_removed_locked(e);
	else
		d->index_torn = true; /* the file is left */
	e->removed = true;
	d->unlinked_bytes += e->used;
	if (!e->grants)
		dir_forget_locked(e);
	mutex_unlock(&s->mutex);
	if (rv)
		dir_failed(d, rv, "remove");
}

void dir_remove_all(struct list *gone)
{
	struct dir *d = NULL;
	struct entry *e;
	struct list *l;

	while ((l = list_pop_front(gone))) {
		e = container_of(list_entry(l, struct place, link),
				 struct entry, place);
		if (d && d != e->dir)
			index_flush(d);
		d = e->dir;
		if (e->tail_of)
			tail_remove(e, gone);
		else
			remove_one(e);
	}
	if (d)
		index_flush(d);
}

static ssize_t reap_work(struct task *t)
{
	struct dir *d = container_of(t, struct chore, task)->dir;
	struct list gone;

	mutex_lock(&d->store->mutex);
	list_take(&gone, &d->doomed);
	d->rules_changed = false;
	mutex_unlock(&d->store->mutex);
	dir_remove_all(&gone);
	index_flush(d);
	return 0;
}

static void on_reaped(struct task *t)
{
	struct chore *c = container_of(t, struct chore, task);
	struct dir *d = c->dir;
	struct list none;

	if (!d) {
		free(c);
		return;
	}
	list_init(&none);
	mutex_lock(&d->store->mutex);
	c->busy = false;
	mutex_unlock(&d->store->mutex);
	dir_reap(d, &none);
}

void dir_reap(struct dir *d, struct list *gone)
{
	struct list *l;
	bool start;

	if (!d->reaper) {
		dir_remove_all(gone);
		index_flush(d);
		return;
	}
	mutex_lock(&d->store->mutex);
	while ((l = list_pop_front(gone)))
		list_push_back(&d->doomed, l);
	start = (!list_empty(&d->doomed) || d->rules_changed) &&
		!d->reaper->busy;
	d->reaper->busy |= start;
	mutex_unlock(&d->store->mutex);
	if (start)
		workpool_submit(d->pool, d->store->loop, &d->reaper->task,
				reap_work, on_reaped);
}

static void on_chore_done(struct task *t)
{
	struct chore *c = container_of(t, struct chore, task);

	if (c->dir)
		c->busy = false;
	else
		free(c);
}

void dir_start_chore(struct chore *c, task_work_fn work)
{
	if (c->busy)
		return;
	c->busy = true;
	workpool_submit(c->dir->pool, c->dir->store->loop, &c->task, work,
			on_chore_done);
}

uint64_t dir_round_up(const struct dir *d, uint64_t bytes)
{
	const uint64_t unit =
		d->in_memory ? (uint64_t)getpagesize() : DISK_UNIT;

	return (bytes + unit - 1) / unit * unit;
}

uint64_t dir_used_locked(const struct dir *d)
{
	/* The directory itself and its lock take a unit each. */
	return d->entry_bytes + d->draft_bytes +
	       dir_round_up(d, d->index_bytes + d->pending.len) +
	       dir_round_up(d, d->index_rewrite) +
	       dir_round_up(d, d->recency.bytes) +
	       (d->n_subdirs + 1) * DISK_UNIT + dir_round_up(d, 1);
}

/* A full disk can still be read, and so can one that is read-only. */
static enum service left_after(int code)
{
	return code == -ENOSPC || code == -EDQUOT || code == -EROFS
		       ? NO_FILLS
		       : OUT_OF_SERVICE;
}

bool dir_is_shortage(int code)
{
	return code == -EMFILE || code == -ENFILE || code == -ENOMEM;
}

bool dir_is_out_of_service(const struct dir *d)
{
	bool is_out;

	mutex_lock(&d->store->mutex);
	is_out = d->service == OUT_OF_SERVICE;
	mutex_unlock(&d->store->mutex);
	return is_out;
}

void dir_resume_fills(struct dir *d)
{
	bool resumes;

	mutex_lock(&d->store->mutex);
	resumes = d->service == NO_FILLS;
	if (resumes) {
		d->service = IN_SERVICE;
		d->store->totals.dirs_failed--;
	}
	mutex_unlock(&d->store->mutex);
	if (resumes)
		log_info("disk has room again, caching new data on it",
			 "dir=%s", d->path);
}

void dir_lost(struct dir *d, const struct err *err)
{
	struct store *s = d->store;
	struct list gone;
	struct entry *e;

	list_init(&gone);
	mutex_lock(&s->mutex);
	d->service = OUT_OF_SERVICE;
	s->totals.dirs_failed++;
	while ((e = dir_next_locked(d, &d->entries)))
		dir_doom_locked(e, &gone);
	mutex_unlock(&s->mutex);
	dir_remove_all(&gone);
	log_job_error(LOG_JOB_DISK_FAILED, "directory out of service",
		      "dir=%s error=\"%s\"", d->path, err->msg);
	if (s->failed)
		s->failed(s->owner, d->path, err);
}

void dir_failed(struct dir *d, int code, const char *doing)
{
	enum service left = left_after(code), was;
	struct store *s = d->store;
	struct buffer granted = { 0 };
	struct err err = { 0 };
	struct list gone;
	struct entry *e;

	if (dir_is_shortage(code) || code == -ENOENT) /* see removals.h */
		return;
	free_space_note_error(d, code);
	/* Files go for others, there. */
	if (code == -ENOSPC && space_lacks_inodes(d))
		return;
	list_init(&gone);
	mutex_lock(&s->mutex);
	was = d->service;
	if (left > was) {
		d->service = left;
		s->totals.dirs_failed += was == IN_SERVICE;
	}
	while (d->service == OUT_OF_SERVICE &&
	       (e = dir_next_locked(d, &d->entries))) {
		if (e->grants)
			*(uint64_t *)buffer_add(&granted, sizeof(uint64_t)) =
				e->node.id;
		dir_doom_locked(e, &gone);
	}
	mutex_unlock(&s->mutex);
	space_recall_grants(s, &granted);
	dir_remove_all(&gone);
	if (left <= was)
		return;
	err_set(&err, code, "%s: %s: %s", d->path, doing, err_text(code));
	log_job_error(
		left == NO_FILLS ? NULL : LOG_JOB_DISK_FAILED,
		left == NO_FILLS
			? "disk full or read-only, not caching new data on it"
			: "directory out of service",
		"dir=%s operation=%s error=\"%s\"", d->path, doing,
		err_text(code));
	if (s->failed)
		s->failed(s->owner, d->path, &err);
}
