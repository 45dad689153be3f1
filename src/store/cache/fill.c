/* Fills: data first, then what the index says of it. */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/system/rlimits.h"
#include "store/dirs/file_io.h"
#include "store/dirs/index.h"
#include "store/dirs/sparse.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* One fill, on a disk thread. */
struct fill {
	struct store_req *req;
	struct dir *dir;
	struct entry *entry;
	struct space room; /* kept for it */
	bool is_new, pinned, never;
	bool is_kept;              /* by a partial pin, in `dir` */
	bool was_empty;            /* The entry had no page at the start. */
	size_t data_bytes;         /* of the request, without its holes */
	struct quota_group *group; /* NULL: it has no quota */
	uint32_t *sums;            /* a page each */
	uint64_t on_disk;          /* of the whole file, when written */
	bool spares_idle;          /* see free_space_spares_idle() */
};

/* A hole in memory would be filled, uncounted, when a program maps it. */
static bool leaves_holes(const struct fill *f, const struct dir *d)
{
	return f->data_bytes < f->req->len && !d->in_memory;
}

static struct space room_for_locked(const struct fill *f, const struct dir *d)
{
	const struct store_req *req = f->req;
	const bool is_new = f->is_new;
	uint64_t bytes = leaves_holes(f, d) ? f->data_bytes : req->len;

	bytes = dir_round_up(d, bytes);
	if (bytes && leaves_holes(f, d))
		bytes += DISK_UNIT; /* for the extents between the holes */
	if (bytes || is_new)
		bytes += entry_extents_share(req->file_size);
	if (is_new)
		bytes += INODE_SHARE;
	if (is_new && !d->has_subdir[req->file % N_SUBDIRS])
		bytes += DISK_UNIT; /* it is made, too */
	return (struct space){ bytes, is_new };
}

static bool is_present(const struct entry *e, const struct store_req *req)
{
	return entry_present(e, req->offset, req->len) == req->len;
}

static void make_entry_locked(struct fill *f)
{
	struct entry *e;

	e = entry_new(f->dir, f->req->file, f->req->file_size);
	e->seq = f->dir->store->next_seq++;
	e->verified = true;
	e->may_cut = true;
	e->ahead = f->req->ahead;
	use_begin_locked(e, f->req->mount, &f->req->place, f->req->purpose);
	rules_put_locked(e, &f->req->rules);
	e->kept = f->is_kept;
	dir_add_locked(e);
	f->entry = e;
}

static bool in_parts(const struct store_req *req)
{
	return req->len < req->file_size;
}

/* Whether a partial pin would keep a new file in `d`. */
static bool would_keep_locked(const struct fill *f, const struct dir *d)
{
	const struct store_req *req = f->req;
	uint64_t bytes = room_for_locked(f, d).bytes;

	if (!req->rules.partial || req->spare_space_only ||
	    store_is_replica(req->file) ||
	    !tiers_allow(req->rules.tiers, d->tier))
		return false;
	if (kept_is_whole_locked(d, f->group, req->file_size))
		bytes += req->file_size - req->len;
	return kept_admits_locked(d, f->group, bytes);
}

/* In that directory: as space_make_locked(), within the quota that counts the
 * file.  What is pinned comes in place of all that can go, also if its group
 * has more than its share then. */
static int try_dir_locked(struct fill *f, struct dir *d,
			  const struct evict_need *n, struct list *gone,
			  struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	struct quota_group *g = f->group;
	uint64_t over;
	int rv;

	f->dir = d;
	if (f->is_new)
		f->is_kept = would_keep_locked(f, d);
	f->room = room_for_locked(f, d);
	if (store_is_replica(f->req->file))
		return replicas_make_room_locked(d, g, n, f->room, gone, ask);
	if (f->req->purpose != STORE_FOR_PRELOAD)
		replicas_leave_quota_locked(d->store, g, f->room.bytes, gone,
					    ask);
	over = g ? rules_over_locked(d->store, g, f->room.bytes) : 0;
	if (f->req->spare_space_only)
		return over ? ERR_NOT_ADMITTED
			    : space_make_spare_locked(d, n, f->room, gone, ask);
	if (f->is_kept && f->req->purpose != STORE_FOR_PRELOAD)
		n = &all;
	n = f->pinned ? NULL : n;
	if (g && f->req->purpose != STORE_FOR_PRELOAD)
		g->lacked = over ? f->room.bytes : 0;
	if (over) {
		rv = space_make_in_group_locked(d, g, over, n, f->room, gone,
						ask);
		if (!rv || !f->pinned)
			return rv;
	}
	return space_make_locked(d, n, f->room, gone, ask);
}

/* Anywhere, if need be: it can move to where it is pinned. */
static int find_pinned_room_locked(struct store *s, struct fill *f,
				   struct dir *d, struct list *gone,
				   struct buffer *ask)
{
	int rv = try_dir_locked(f, d, NULL, gone, ask);

	for (d = s->dirs; rv && d < s->dirs + s->n_dirs; d++)
		if (d->service == IN_SERVICE)
			rv = try_dir_locked(f, d, NULL, gone, ask);
	return rv;
}

/* Returns the directory in which a partial pin would keep a new file: `first`,
 * or else the slowest one.  Returns NULL if there is none. */
static struct dir *keeping_dir_locked(const struct fill *f, struct dir *first)
{
	struct store *s = first->store;
	struct dir *d = first;

	for (enum tier t = N_TIERS - 1; !d || !would_keep_locked(f, d); t--) {
		if (t < TIER_FASTEST)
			return NULL;
		d = tiers_home_locked(s, f->req->file, t);
	}
	return d;
}

/* A new file goes where there is room; if there is none, to where the policy
 * makes some, in the slowest tier first.  What came up here earlier may be
 * worth least, when the files that there are are others by now. */
static int find_room_locked(struct store *s, struct fill *f,
			    const struct evict_need *n, struct list *gone,
			    struct buffer *ask)
{
	const struct store_req *req = f->req;
	int rv = -ENOSPC, first = 0;
	struct dir *d, *keeping;
	enum tier t;

	d = tiers_place_locked(s, req, in_parts(req));
	if (!d)
		return rv;
	if (f->pinned)
		return find_pinned_room_locked(s, f, d, gone, ask);
	keeping = req->rules.partial ? keeping_dir_locked(f, d) : NULL;
	if (keeping && keeping != d &&
	    !try_dir_locked(f, keeping, n, gone, ask))
		return 0;
	first = rv = try_dir_locked(f, d, n, gone, ask);
	if (store_is_replica(req->file))
		return rv;
	for (t = d->tier - 1; rv && t >= TIER_FASTEST && !in_parts(req); t--) {
		d = tiers_home_locked(s, req->file, t);
		if (d)
			rv = try_dir_locked(f, d, n, gone, ask);
	}
	return rv ? first : 0;
}

/* A file that is here has rules of its own, which may be newer. */
static void find_rules_locked(struct store *s, struct fill *f,
			      const struct entry *e)
{
	struct store_rules rules = f->req->rules;

	if (e)
		rules_get_locked(e, &rules);
	/* Else it is among those that go for others, and could for itself. */
	f->pinned = rules.pinned && (!e || e->eviction == STORE_EVICTS_NEVER);
	f->pinned &= !f->req->spare_space_only &&
		     f->req->purpose != STORE_FOR_PRELOAD;
	f->never = rules.never;
	f->group = rules_group_locked(s, &rules);
}

static void note_refusal_locked(struct store *s, const struct fill *f, int code)
{
	struct store_req *req = f->req;

	if (f->spares_idle)
		req->refusal = STORE_REFUSED_IN_USE;
	else if (!f->dir)
		return;
	else if (f->group && rules_over_locked(s, f->group, f->room.bytes))
		req->refusal = STORE_REFUSED_QUOTA;
	else
		req->refusal = space_refusal_locked(f->dir, req->rules.partial);
	if (code == -EAGAIN || req->purpose != STORE_FOR_READ ||
	    req->spare_space_only || store_is_replica(req->file))
		return;
	s->totals.refused_bytes[req->refusal] += req->len;
	if (s->pool >= 0 && req->refusal == STORE_REFUSED_IN_USE)
		distinct_set(&s->dirs->ledger.refused, req->file, req->offset,
			     req->len, true);
}

static void report_fill_locked(const struct fill *f, uint64_t now_ms)
{
	const struct evict_read fill = {
		.id = f->req->file,
		.offset = f->req->offset,
		.len = f->req->len,
		.now_ms = now_ms,
		.file_size = f->req->file_size,
		.outcome = EVICT_FILL,
	};

	if (f->entry->purpose != STORE_FOR_WRITE)
		rules_read_locked(f->entry, &fill);
}

static int grow_locked(struct fill *f, struct entry *e,
		       const struct evict_need *n, struct list *gone,
		       struct buffer *ask)
{
	f->dir = e->dir;
	f->room = room_for_locked(f, e->dir);
	if (e->kept && !kept_has_room_locked(e->dir, f->group, f->room.bytes)) {
		if (!kept_is_whole_locked(e->dir, f->group, e->size))
			return ERR_NOT_ADMITTED;
		rules_set_kept_locked(e, false);
	}
	f->is_kept = e->kept;
	return try_dir_locked(f, e->dir, n, gone, ask);
}

/* The room is charged at once, but may be used only when `gone` has gone.  1 if
 * there is nothing to do. */
static int begin_locked(struct store *s, struct fill *f, struct list *gone,
			struct buffer *ask)
{
	const struct store_req *req = f->req;
	const struct evict_need n = {
		.kind = req->purpose == STORE_FOR_PRELOAD ? EVICT_SPECULATIVE
							  : EVICT_DEMAND,
		.id = req->file,
		.place = &req->place,
		.now_ms = use_now_ms(s),
		.load = req->load,
	};
	struct entry *e = map_get(&s->files, req->file);
	int rv;

	if (req->binding != s->binding) /* another cluster's, by now */
		return ERR_NOT_ADMITTED;
	if (e && e->size != req->file_size)
		return -ESTALE;
	if (e && is_present(e, req))
		return 1;
	if (e && e->dir->service != IN_SERVICE)
		return -ENOSPC;
	if (e && e->cut_at)
		return -EAGAIN;
	find_rules_locked(s, f, e);
	if (f->never)
		return ERR_NOT_ADMITTED;
	f->is_new = !e;
	if (e)
		rv = grow_locked(f, e, &n, gone, ask);
	else if (f->spares_idle)
		rv = ERR_NOT_ADMITTED;
	else
		rv = find_room_locked(s, f, &n, gone, ask);
	if (rv) {
		note_refusal_locked(s, f, rv);
		return rv;
	}
	if (s->pool >= 0)
		distinct_set(&s->dirs->ledger.refused, f->req->file,
			     f->req->offset, f->req->len, false);
	if (e)
		f->entry = e;
	else
		make_entry_locked(f);
	report_fill_locked(f, n.now_ms);
	f->was_empty = !f->entry->n_present;
	f->entry->users++;
	f->entry->fills++;
	entry_resize_locked(f->entry, f->entry->used + f->room.bytes);
	return 0;
}

static int begin(struct fill *f)
{
	struct store *s = f->req->store;
	struct buffer ask = { 0 };
	struct list gone;
	unsigned i;
	int rv;

	for (i = 0; i < s->n_dirs; i++) {
		free_space_follow_fills(&s->dirs[i]);
		space_check_inodes(&s->dirs[i]);
	}
	f->spares_idle = free_space_spares_idle(f->req);
	list_init(&gone);
	mutex_lock(&s->mutex);
	rv = begin_locked(s, f, &gone, &ask);
	s->totals.not_admitted += rv == ERR_NOT_ADMITTED;
	mutex_unlock(&s->mutex);
	dir_remove_all(&gone);
	space_recall_grants(s, &ask);
	f->req->space_is_coming = rv == -EAGAIN;
	return rv == -EAGAIN ? -ENOSPC : rv;
}

int entry_make_subdir(struct entry *e)
{
	struct dir *d = e->dir;
	unsigned i = (unsigned)(e->node.id % N_SUBDIRS);
	const char hex[] = "0123456789abcdef";
	const char name[3] = { hex[i / 16], hex[i % 16], '\0' };
	const int rv = dir_make_folder(d, name);

	if (rv)
		return rv == -EEXIST ? 0 : rv;
	mutex_lock(&d->store->mutex);
	d->n_subdirs += !d->has_subdir[i]; /* It may have been removed. */
	d->has_subdir[i] = true;
	mutex_unlock(&d->store->mutex);
	return 0;
}

int entry_create_file(struct entry *e, int flags)
{
	int fd = entry_open_file(e, O_WRONLY | O_CREAT | flags);
	int rv;

	if (fd != -ENOENT)
		return fd;
	rv = entry_make_subdir(e);
	return rv ? rv : entry_open_file(e, O_WRONLY | O_CREAT | flags);
}

/* The length is set first where it is not reached at once, so that the file
 * system does not allocate ahead. */
static int write_data(struct fill *f, int fd)
{
	const struct store_req *req = f->req;
	const size_t most = in_parts(req) ? WRITE_MOST : req->len;
	const struct sparse_range range = { req->buf, req->len, req->offset,
					    req->file_size };
	struct stat st;
	int rv;

	if (f->is_new && req->len < req->file_size &&
	    ftruncate(fd, (off_t)req->file_size) < 0)
		return -errno;
	/* The file system lets one write at a time, and has the others spin.
	 * Here they sleep, until the descriptor is closed. */
	if (req->len > most)
		(void)flock(fd, LOCK_EX);
	rv = leaves_holes(f, f->entry->dir)
		     ? sparse_write(fd, &range, most)
		     : sparse_write_dense(fd, &range, most);
	if (!rv && fstat(fd, &st) < 0)
		rv = -errno;
	f->on_disk = rv ? 0 : entry_disk_bytes(req->file_size, &st);
	return rv;
}

/* A backing file is created only once.  If another program removes it, a new
 * one would have zeros in place of the pages that count as present. */
static int open_for_fill(struct fill *f)
{
	struct entry *e = f->entry;

	if (!f->was_empty)
		return entry_open_file(e, O_WRONLY);
	mutex_lock(sharing_mutex(e));
	const int fd = e->is_ours ? entry_open_file(e, O_WRONLY)
				  : entry_create_file(e, 0);
	e->is_ours |= fd >= 0;
	mutex_unlock(sharing_mutex(e));
	return fd;
}

static int write_file(struct fill *f)
{
	int fd = open_for_fill(f), rv;

	if (fd < 0)
		return fd;
	rv = write_data(f, fd);
	/* Some file systems tell of a full disk only here. */
	if (close(fd) < 0 && !rv && errno != EINTR)
		rv = -errno;
	return rv;
}

/* Any file of a job may have further links, even if this run has no pool. */
static int write_shared_file(struct fill *f)
{
	const struct store_req *req = f->req;
	const struct sparse_range range = { req->buf, req->len, req->offset,
					    req->file_size };
	struct shared_fill shared = {
		.range = &range,
		.sums = f->sums,
		.key = req->key,
		.server_time = req->server_time,
		.sparse = leaves_holes(f, f->entry->dir),
		.may_be_first = f->was_empty,
		.is_save = req->purpose == STORE_FOR_WRITE,
	};
	const int rv = sharing_fill(f->entry, &shared);

	f->on_disk = shared.on_disk;
	return rv;
}

static void sum_pages(struct fill *f)
{
	const struct store_req *req = f->req;
	uint64_t at = 0, n = entry_pages(req->len), i;
	size_t len;

	f->sums = mem_array(n, sizeof(*f->sums));
	for (i = 0; i < n; i++, at += len) {
		len = req->len - at < STORE_PAGE ? req->len - at : STORE_PAGE;
		f->sums[i] = crc32c(0, (const char *)req->buf + at, len);
	}
}

/* What the file really takes, unless others are still at it: as the fill saw
 * that looked last, which need not be the one that ends last.  True if that is
 * known now. */
static bool settle_locked(struct fill *f)
{
	struct entry *e = f->entry;

	if (f->on_disk > e->on_disk)
		e->on_disk = f->on_disk;
	if (e->fills || !e->on_disk)
		return false;
	entry_resize_locked(e, sharing_charge_locked(e, e->on_disk));
	e->on_disk = 0;
	return true;
}

static void present_locked(struct fill *f)
{
	const struct store_req *req = f->req;
	struct entry *e = f->entry;
	uint64_t page = req->offset / STORE_PAGE, n = entry_pages(req->len);
	bool first = e->n_present == 0;

	free_space_count_fill_locked(e->dir, req);
	entry_filled_locked(e, page, n, f->sums);
	(void)settle_locked(f);
	index_filled_locked(e, page, n);
	store_filled_locked(e, page, n, first);
	if (entry_complete(e) && (in_parts(req) || e->pinned))
		tiers_completed_locked(e);
}

static bool is_neighbours_fault(const struct store *s, int code)
{
	return s->shares_disk && (code == -EAGAIN || code == -EBADMSG);
}

/* A file that could not be written is forgotten: what it takes on disk is not
 * known. */
static void end(struct fill *f, int rv)
{
	struct store *s = f->req->store;
	struct entry *e = f->entry;
	struct dir *d = e->dir;
	const bool is_deferred = s->shares_disk && rv == -EAGAIN;
	struct list gone;

	list_init(&gone);
	mutex_lock(&s->mutex);
	e->fills--;
	if (is_deferred && !e->doomed)
		entry_resize_locked(e, e->used - f->room.bytes);
	if (rv && (!is_deferred || (!e->n_present && !e->fills)))
		dir_doom_locked(e, &gone);
	else if (!rv && !e->doomed && !is_present(e, f->req))
		present_locked(f);
	else if (!e->doomed && settle_locked(f)) /* another was quicker */
		index_resized_locked(e);
	dir_put_locked(e, &gone);
	mutex_unlock(&s->mutex);
	dir_remove_all(&gone);
	if (rv && !is_neighbours_fault(s, rv))
		dir_failed(d, rv, "write");
	index_flush(d);
}

/* A cache file has the size of the whole file.  Failing to create it would take
 * its directory out of service. */
static bool exceeds_size_limit(const struct store_req *req)
{
	static atomic_flag logged = ATOMIC_FLAG_INIT;

	if (req->file_size <= rlimits_file_size())
		return false;
	if (!atomic_flag_test_and_set(&logged))
		log_warn("a file is not cached because it exceeds `ulimit -f`",
			 "bytes=%llu", (unsigned long long)req->file_size);
	return true;
}

static ssize_t fill_once(struct store_req *req)
{
	struct fill f = { .req = req,
			  .data_bytes = sparse_data_bytes(req->buf, req->len) };
	int rv = exceeds_size_limit(req) ? ERR_NOT_ADMITTED : begin(&f);

	if (rv)
		return rv < 0 ? rv : (ssize_t)req->len;
	sum_pages(&f);
	atomic_fetch_add(&req->store->disk_traffic, req->len);
	rv = req->store->shares_disk ? write_shared_file(&f) : write_file(&f);
	if (rv == -ENOENT && !f.was_empty)
		removals_forget_entry(f.entry);
	end(&f, rv);
	free(f.sums);
	return rv ? rv : (ssize_t)req->len;
}

static ssize_t fill_work(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);
	ssize_t rv = fill_once(req);

	if (rv == -ENOENT) /* The file was removed, and begins anew. */
		rv = fill_once(req);
	if (!is_neighbours_fault(req->store, (int)rv))
		return rv;
	if (rv == -EBADMSG)
		rv = fill_once(req);
	if (rv != -EAGAIN)
		return rv;
	req->space_is_coming = true;
	return -ENOSPC;
}

static void on_done(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, t->status);
}

static void on_no_room(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, -ENOSPC);
}

void store_fill(struct store *s, struct store_req *req, store_done_fn done)
{
	struct entry *e;
	struct dir *d;

	assert(req->len && req->offset % STORE_PAGE == 0 &&
	       req->offset + req->len <= req->file_size &&
	       (req->len % STORE_PAGE == 0 ||
		req->offset + req->len == req->file_size));
	req->done = done;
	req->store = s;
	req->space_is_coming = false;
	req->refusal = STORE_NOT_REFUSED;
	mutex_lock(&s->mutex);
	e = map_get(&s->files, req->file);
	d = e ? e->dir : tiers_place_locked(s, req, in_parts(req));
	req->binding = s->binding;
	mutex_unlock(&s->mutex);
	if (d && req->file_size <= STORE_FILE_MAX)
		workpool_submit(d->fills, req->loop, &req->task, fill_work,
				on_done);
	else
		loop_post(req->loop, &req->task, on_no_room);
}
