/*
 * Implements removals.h for cached files, and restores a directory's own files.
 *
 * Each check of a disk looks for a few backing files, in the order of their
 * hashes.  Once one is missing, the checks go on until a whole round over the
 * store finds no more.  Drafts are checked alike (drafts/draft_removals.c).
 *
 * Failures: only ENOENT counts as a removal.  A directory that cannot be
 * created again goes out of service.
 */

#include "store/verify/removals.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "runtime/system/clock.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log_job.h"

constexpr unsigned SAMPLE_FILES = 16; /* per check, while none is missing */
/* A round is interrupted after this long, since it delays the other checks. */
constexpr uint64_t ROUND_SLICE_NS = 500'000'000;
constexpr uint64_t LOG_EVERY_MS = 10'000;
constexpr uint64_t DESCRIBED_MS = 3'600'000;

bool removals_is_gone(const struct dir *d, const char *path)
{
	struct stat st;

	return fstatat(d->fd, path, &st, AT_SYMLINK_NOFOLLOW) < 0 &&
	       errno == ENOENT;
}

static bool removals_are_recent_locked(const struct dir *d)
{
	return d->removals.noticed_ms &&
	       use_now_ms(d->store) < d->removals.noticed_ms + DESCRIBED_MS;
}

void removals_note_locked(struct dir *d, uint64_t files, uint64_t drafts)
{
	struct removals *r = &d->removals;

	if (!removals_are_recent_locked(d))
		r->files = r->drafts = 0;
	r->noticed_ms = use_now_ms(d->store);
	r->files += files;
	r->drafts += drafts;
	r->unchecked = d->store->files.used;
	r->checks_all_drafts = r->is_unlogged = true;
}

/* ---- cached files ---- */

/* The backing file of an entry that is still listed has this `seq`. */
static void removals_forget(struct dir *d, uint64_t file, uint32_t seq)
{
	struct store *s = d->store;
	bool is_granted = false;
	struct list gone;

	list_init(&gone);
	mutex_lock(&s->mutex);
	struct entry *e = map_get(&s->files, file);
	if (e && e->dir == d && e->seq == seq) {
		is_granted = e->grants > 0;
		s->totals.corrupt++;
		store_changed_locked(s, file, STORE_DAMAGED);
		dir_doom_locked(e, &gone);
		removals_note_locked(d, 1, 0);
	}
	mutex_unlock(&s->mutex);
	dir_remove_all(&gone);
	if (is_granted)
		store_recall_grants(s, &file, 1);
}

void removals_forget_entry(struct entry *e)
{
	removals_forget(e->dir, e->node.id, e->seq);
}

/* It does not become a user of the entry, which would keep it from eviction. */
static void removals_check_file(struct dir *d, uint64_t file)
{
	uint32_t seq = 0;
	char path[40] = "";

	mutex_lock(&d->store->mutex);
	const struct entry *e = map_get(&d->store->files, file);
	if (e && e->dir == d && e->n_present) {
		seq = e->seq;
		entry_path(e, path);
	}
	mutex_unlock(&d->store->mutex);
	if (path[0] && removals_is_gone(d, path))
		removals_forget(d, file, seq);
}

/* Gets the next file of any directory, if one more is to be checked. */
static bool removals_next_file(struct dir *d, bool is_sample, uint64_t *file)
{
	const struct map *all = &d->store->files;
	struct removals *r = &d->removals;
	const struct map_slot *slot = nullptr;

	mutex_lock(&d->store->mutex);
	if (d->n_entries && !d->store->closing && (is_sample || r->unchecked)) {
		while (!(slot = map_next(all, &r->file_at)))
			r->file_at = 0;
		r->unchecked -= r->unchecked > 0;
		*file = slot->key;
	}
	mutex_unlock(&d->store->mutex);
	return slot;
}

static void removals_check_files(struct dir *d)
{
	const uint64_t samples = (uint64_t)SAMPLE_FILES * d->store->n_dirs;
	const uint64_t end_ns = clock_now_ns() + ROUND_SLICE_NS;
	uint64_t file;

	for (uint64_t n = 0; clock_now_ns() < end_ns &&
			     removals_next_file(d, n < samples, &file);
	     n++)
		removals_check_file(d, file);
}

/* ---- the check of a directory ---- */

static void removals_describe_locked(const struct dir *d, char *out,
				     size_t size)
{
	snprintf(out, size,
		 "another program has removed files from the cache directory "
		 "%s (%" PRIu64 " cached, %" PRIu64 " unpersisted)",
		 d->path, d->removals.files, d->removals.drafts);
}

#define REMOVALS_FIX                                                        \
	"exclude it from cleanups, and use `acached fs free` to empty the " \
	"cache"

static void removals_log(struct dir *d)
{
	struct removals *r = &d->removals;
	const uint64_t now_ms = use_now_ms(d->store);
	char text[512];

	mutex_lock(&d->store->mutex);
	const bool is_due =
		r->is_unlogged && now_ms >= r->logged_ms + LOG_EVERY_MS;
	if (is_due) {
		r->is_unlogged = false;
		r->logged_ms = now_ms;
		removals_describe_locked(d, text, sizeof(text));
	}
	mutex_unlock(&d->store->mutex);
	if (is_due)
		log_job_warn("the cache has lost files", "files were removed",
			     "dir=%s error=\"%s; " REMOVALS_FIX "\"", d->path,
			     text);
}

void removals_check(struct dir *d)
{
	struct removals *r = &d->removals;
	const bool is_intact = dir_has_own_files(d);

	/* New files would make an `rm -r` fail that is still running.  So the
	 * directory is restored only by the next check. */
	if (!is_intact && r->awaits_restore)
		dir_restore(d);
	r->awaits_restore = !is_intact && !r->awaits_restore;
	if (r->awaits_restore) {
		mutex_lock(&d->store->mutex);
		removals_note_locked(d, 0, 0);
		mutex_unlock(&d->store->mutex);
	}
	removals_check_files(d);
	draft_removals_check(d);
	if (!r->awaits_restore)
		removals_log(d);
}

/* ---- requests ---- */

static ssize_t confirm_work(struct task *t)
{
	struct store_confirm *c = container_of(t, struct store_confirm, task);

	for (size_t i = 0; i < c->n; i++)
		removals_check_file(c->dir, c->files[i]);
	return 0;
}

static void on_confirmed(struct task *t);

/* Goes on in the first directory from `from` on that has one of the files.
 * Returns false if there is none. */
static bool confirm_next(struct store *s, struct store_confirm *c,
			 struct dir *from)
{
	c->dir = nullptr;
	mutex_lock(&s->mutex);
	for (size_t i = 0; i < c->n; i++) {
		const struct entry *e = map_get(&s->files, c->files[i]);

		if (e && e->dir >= from && (!c->dir || e->dir < c->dir))
			c->dir = e->dir;
	}
	mutex_unlock(&s->mutex);
	if (c->dir)
		workpool_submit(c->dir->pool, s->loop, &c->task, confirm_work,
				on_confirmed);
	return c->dir;
}

static void on_confirmed(struct task *t)
{
	struct store_confirm *c = container_of(t, struct store_confirm, task);

	if (t->status || !confirm_next(c->dir->store, c, c->dir + 1))
		c->done(c);
}

bool store_confirm(struct store *s, struct store_confirm *c,
		   void (*done)(struct store_confirm *c))
{
	c->done = done;
	return !s->checks_disks || !confirm_next(s, c, s->dirs);
}

bool store_describe_removals(struct store *s, char *out, size_t size)
{
	size_t len = 0;

	mutex_lock(&s->mutex);
	for (const struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		char text[512];

		if (len >= size || !removals_are_recent_locked(d))
			continue;
		removals_describe_locked(d, text, sizeof(text));
		len += (size_t)snprintf(out + len, size - len, "%s; ", text);
	}
	mutex_unlock(&s->mutex);
	if (len && len < size)
		snprintf(out + len, size - len, REMOVALS_FIX);
	return len > 0;
}
