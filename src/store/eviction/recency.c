/*
 * Saves when each cached file was last used, and where it comes from, in the
 * file `recency` of its cache directory.  A disk thread rewrites that file
 * periodically, taking the store's lock for one batch of files at a time.  A
 * stop writes it once more.
 *
 * The file holds ages, not times, so data does not age while the worker is
 * down.  It is a series of checksummed batches.  A batch has the origins that
 * are new in it, which are numbered from 1 throughout the file, and then its
 * files.  All numbers are in the machine's byte order.
 *
 * Failures: the file is advisory, and releases before 0.4.0 ignore it.  Reading
 * ends at the first damaged batch.  A cached file without a record counts as
 * used at the start, and its origin is unknown until its next use.
 *
 * A file takes 16 bytes.  The rewrite happens up to twelve times per
 * worker.idle-time, within an average of 1 MB/s.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/system/io.h"
#include "store/dirs/file_io.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

#define NAME     "recency"
#define NEW_NAME "recency.new"
#define MAGIC    UINT32_C(0x31636572)

enum { BATCH = 1024, SAVES_PER_IDLE = 12, PURPOSE_BITS = 2 };

/* Limits the wear of a disk with many files and a short idle time. */
#define SAVED_BYTES_PER_MS 1000

struct batch_head {
	uint32_t crc; /* of the rest of the batch */
	uint32_t magic;
	uint8_t cluster[16];
	uint32_t n_origins, n_files;
};

struct saved_origin {
	struct evict_place place;
	uint32_t mount;
};

struct saved_file {
	uint64_t id;
	uint32_t age_ms;
	uint32_t origin; /* its number or 0, above the enum store_purpose */
};

struct batch {
	struct batch_head head;
	struct saved_origin origins[BATCH];
	struct saved_file files[BATCH];
};

static size_t origin_bytes(const struct batch *b)
{
	return b->head.n_origins * sizeof(*b->origins);
}

static size_t file_bytes(const struct batch *b)
{
	return b->head.n_files * sizeof(*b->files);
}

static uint32_t batch_crc(const struct batch *b)
{
	uint32_t crc = crc32c(0, (const char *)&b->head + sizeof(b->head.crc),
			      sizeof(b->head) - sizeof(b->head.crc));

	crc = crc32c(crc, b->origins, origin_bytes(b));
	return crc32c(crc, b->files, file_bytes(b));
}

static uint32_t age_of(const struct entry *e, uint64_t now_ms)
{
	const uint64_t age =
		now_ms > e->node.used_ms ? now_ms - e->node.used_ms : 0;

	return (uint32_t)(age < USE_AGE_MAX ? age : USE_AGE_MAX);
}

uint64_t recency_reserve_locked(const struct dir *d)
{
	const uint64_t next = d->n_entries * sizeof(struct saved_file) +
			      d->n_entries / BATCH * sizeof(struct batch_head) +
			      d->origins.used * sizeof(struct saved_origin);

	/* The old file and the new one exist side by side.  DIR_SLACK covers
	 * the rounding. */
	return next + (next > d->recency.bytes ? next - d->recency.bytes : 0);
}

/* ---- saving ---- */

/* One pass over a directory's entries. */
struct save {
	struct dir *dir;
	struct place at;
	uint64_t now_ms;
	uint32_t n_origins;
	struct batch batch;
};

/* Returns the number of the file's origin, adding it to the batch if new. */
static uint32_t save_origin_locked(struct save *v, const struct entry *e)
{
	struct origin *o = e->origin;

	if (!o)
		return 0;
	if (o->save != v->dir->recency.saves) {
		o->save = v->dir->recency.saves;
		o->number = ++v->n_origins;
		v->batch.origins[v->batch.head.n_origins++] =
			(struct saved_origin){ o->place, e->mount };
	}
	return o->number;
}

/* Returns false if no entries are left. */
static bool save_next_batch(struct save *v)
{
	struct store *s = v->dir->store;
	struct batch *b = &v->batch;
	struct entry *e;

	b->head = (struct batch_head){ .magic = MAGIC };
	mutex_lock(&s->mutex);
	memcpy(b->head.cluster, s->cluster, sizeof(s->cluster));
	while (b->head.n_files < BATCH &&
	       (e = dir_next_locked(v->dir, &v->at.link))) {
		b->files[b->head.n_files++] = (struct saved_file){
			.id = e->node.id,
			.age_ms = age_of(e, v->now_ms),
			.origin = save_origin_locked(v, e) << PURPOSE_BITS |
				  e->purpose,
		};
		list_remove(&v->at.link);
		list_push_back(e->place.link.next, &v->at.link);
	}
	mutex_unlock(&s->mutex);
	b->head.crc = batch_crc(b);
	return b->head.n_files > 0;
}

static int save_entries(struct dir *d, int fd, uint64_t now_ms)
{
	struct save *v = mem_alloc(sizeof(*v));
	const struct batch *b = &v->batch;
	int rv = 0;

	static_assert(offsetof(struct batch, origins) == sizeof(b->head),
		      "the origins are written with the head");
	v->dir = d;
	v->now_ms = now_ms;
	mutex_lock(&d->store->mutex);
	d->recency.saves++;
	list_push_back(d->entries.next, &v->at.link);
	mutex_unlock(&d->store->mutex);
	while (!rv && save_next_batch(v)) {
		rv = file_append(fd, b, sizeof(b->head) + origin_bytes(b));
		if (!rv)
			rv = file_append(fd, b->files, file_bytes(b));
	}
	mutex_lock(&d->store->mutex);
	list_remove(&v->at.link);
	mutex_unlock(&d->store->mutex);
	free(v);
	return rv;
}

/* Once all files were saved as idle, their exact ages do not matter. */
static bool recency_is_due(struct dir *d)
{
	const struct recency *r = &d->recency;
	bool due;

	mutex_lock(&d->store->mutex);
	due = d->service == IN_SERVICE && r->changed_ms &&
	      r->saved_ms <= r->changed_ms + d->store->idle_ms;
	mutex_unlock(&d->store->mutex);
	return due;
}

static void recency_save(struct dir *d)
{
	const uint64_t now_ms = use_now_ms(d->store);
	const int fd = openat(d->fd, NEW_NAME,
			      O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rv = fd < 0 ? -errno : save_entries(d, fd, now_ms);
	struct stat st = { 0 };

	if (!rv &&
	    (fstat(fd, &st) < 0 || renameat(d->fd, NEW_NAME, d->fd, NAME) < 0))
		rv = -errno;
	if (fd >= 0)
		close(fd);
	if (rv) {
		(void)unlinkat(d->fd, NEW_NAME, 0);
		log_warn("cannot save when cached files were last used",
			 "path=%s/" NAME " error=\"%s\"", d->path,
			 err_text(rv));
		return;
	}
	mutex_lock(&d->store->mutex);
	d->recency.bytes = (uint64_t)st.st_size;
	d->recency.saved_ms = now_ms;
	mutex_unlock(&d->store->mutex);
}

static ssize_t save_work(struct task *t)
{
	recency_save(container_of(t, struct chore, task)->dir);
	return 0;
}

static void on_save_time(struct timer *t)
{
	struct dir *d = container_of(t, struct dir, recency.timer);
	struct store *s = d->store;
	uint64_t pause_ms = s->idle_ms / SAVES_PER_IDLE + 1;

	mutex_lock(&s->mutex);
	pause_ms += d->recency.bytes / SAVED_BYTES_PER_MS;
	mutex_unlock(&s->mutex);
	loop_timer_start(s->loop, t, pause_ms, on_save_time);
	if (recency_is_due(d))
		dir_start_chore(d->saver, save_work);
}

void recency_close(struct dir *d)
{
	loop_timer_stop(&d->recency.timer);
	if (!d->store->opening && recency_is_due(d))
		recency_save(d);
}

/* ---- restoring ---- */

static bool read_next(int fd, void *buf, size_t len, off_t *at)
{
	const ssize_t n = io_read_at(fd, buf, len, *at);

	*at += (off_t)len;
	return n == (ssize_t)len;
}

static bool batch_read(struct batch *b, int fd, off_t *at)
{
	return read_next(fd, &b->head, sizeof(b->head), at) &&
	       b->head.magic == MAGIC && b->head.n_origins <= BATCH &&
	       b->head.n_files <= BATCH &&
	       read_next(fd, b->origins, origin_bytes(b), at) &&
	       read_next(fd, b->files, file_bytes(b), at) &&
	       b->head.crc == batch_crc(b);
}

/* The file may have moved to another directory since it was saved. */
static void restore_file(struct store *s, const struct saved_file *f,
			 const struct buffer *origins, uint64_t now_ms)
{
	const struct saved_origin *all = (const void *)origins->at;
	const uint32_t number = f->origin >> PURPOSE_BITS;
	const uint32_t purpose = f->origin & ((1 << PURPOSE_BITS) - 1);
	struct entry *e = map_get(&s->files, f->id);

	if (!e || e->node.used_ms || number > origins->len / sizeof(*all) ||
	    purpose > STORE_FOR_WRITE)
		return;
	e->node.used_ms = now_ms - f->age_ms;
	e->purpose = (uint8_t)purpose;
	if (!number)
		return;
	rules_charge_locked(e, -e->used);
	e->mount = all[number - 1].mount;
	rules_charge_locked(e, e->used);
	origin_set_locked(e, &all[number - 1].place);
}

static void restore_dir(struct dir *d, uint64_t now_ms)
{
	const int fd = openat(d->fd, NAME, O_RDONLY | O_CLOEXEC);
	struct buffer origins = { 0 };
	struct store *s = d->store;
	struct batch *b;
	struct stat st;
	off_t at = 0;

	(void)unlinkat(d->fd, NEW_NAME, 0);
	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0)
		d->recency.bytes = (uint64_t)st.st_size;
	b = mem_alloc(sizeof(*b));
	while (batch_read(b, fd, &at) &&
	       memcmp(b->head.cluster, s->cluster, sizeof(s->cluster)) == 0) {
		if (b->head.n_origins)
			memcpy(buffer_add(&origins, origin_bytes(b)),
			       b->origins, origin_bytes(b));
		for (uint32_t i = 0; i < b->head.n_files; i++)
			restore_file(s, &b->files[i], &origins, now_ms);
	}
	buffer_close(&origins);
	free(b);
	close(fd);
}

struct aged {
	struct entry *entry;
	uint32_t age_ms;
};

/* A stable radix sort: the start waits for it, with tens of millions of files.
 */
static void sort_oldest_first(struct aged *all, size_t n)
{
	struct aged *spare = mem_array(n + 1, sizeof(*spare));

	for (unsigned pass = 0; pass < sizeof(all->age_ms); pass++) {
		const struct aged *from = pass % 2 ? spare : all;
		struct aged *to = pass % 2 ? all : spare;
		size_t start[257] = { 0 };

		for (size_t i = 0; i < n; i++)
			start[(~from[i].age_ms >> 8 * pass & 255) + 1]++;
		for (size_t i = 1; i < ARRAY_SIZE(start); i++)
			start[i] += start[i - 1];
		for (size_t i = 0; i < n; i++)
			to[start[~from[i].age_ms >> 8 * pass & 255]++] =
				from[i];
	}
	free(spare);
}

static void restore_order(struct store *s, uint64_t now_ms)
{
	struct aged *all = mem_array(s->files.used + 1, sizeof(*all));
	size_t n = 0;

	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++)
		for (struct entry *e = dir_next_locked(d, &d->entries); e;
		     e = dir_next_locked(d, &e->place.link)) {
			if (!e->node.used_ms)
				e->node.used_ms = now_ms;
			all[n++] = (struct aged){ e, age_of(e, now_ms) };
		}
	sort_oldest_first(all, n);
	s->opening = false;
	for (size_t i = 0; i < n; i++)
		rules_rank_locked(all[i].entry);
	free(all);
}

void recency_open(struct store *s)
{
	const uint64_t now_ms = use_now_ms(s);

	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (d->service != OUT_OF_SERVICE)
			restore_dir(d, now_ms);
		if (d->saver)
			on_save_time(&d->recency.timer);
		d->recency.changed_ms = d->n_entries ? now_ms : 0;
	}
	restore_order(s, now_ms);
}
