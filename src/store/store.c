#include "store/store.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/memory/memory.h"
#include "store/dirs/index.h"
#include "store/disk.h"

#define DEFAULT_IDLE_MS 3600000

#define MAX_MORE_THREADS 60 /* per directory */

/* What moves touches two directories: first all threads end. */
static void close_dirs(struct store *s)
{
	unsigned i;

	for (i = 0; i < s->n_dirs; i++)
		if (s->dirs[i].drafting)
			workpool_close(s->dirs[i].drafting);
	for (i = 0; i < s->n_dirs; i++)
		if (s->dirs[i].fills)
			workpool_close(s->dirs[i].fills);
	for (i = 0; i < s->n_dirs; i++)
		if (s->dirs[i].pool)
			workpool_close(s->dirs[i].pool);
	for (i = 0; i < s->n_dirs; i++)
		mover_close(&s->dirs[i]);
	for (i = 0; i < s->n_dirs; i++)
		dir_close(&s->dirs[i]);
}

static void free_held(struct store *s)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->held, &at)))
		entry_free(slot->value);
	map_close(&s->held);
}

/* Else what is cached there would be killed for, not evicted. */
static int check_memory(const struct store *s, struct err *err)
{
	const uint64_t limit = memory_limit("");
	const struct dir *d, *largest = NULL;
	uint64_t sum = 0;

	for (d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (!d->in_memory)
			continue;
		sum += d->capacity;
		if (!largest || d->capacity > largest->capacity)
			largest = d;
	}
	if (sum <= limit)
		return 0;
	return err_set(err, -EINVAL,
		       "%s: the cache directories in memory total %" PRIu64
		       " MiB, but this process may use only %" PRIu64
		       " MiB: lower their capacities in worker.dirs",
		       largest->path, sum >> 20, limit >> 20);
}

/* A read takes up to two pages of scratch memory (read_pages.c). */
static unsigned store_max_threads(const struct store_options *o)
{
	uint64_t more;

	if (!o->threads || !o->n_dirs)
		return 0;
	more = o->thread_memory / o->n_dirs / (2 * STORE_PAGE);
	return o->threads +
	       (more < MAX_MORE_THREADS ? (unsigned)more : MAX_MORE_THREADS);
}

/* Opening a directory changes it, so all are checked first. */
static int store_check_formats(const struct store_options *o, struct err *err)
{
	int rv = 0;

	for (unsigned i = 0; i < o->n_dirs && !rv; i++) {
		rv = index_check_format(o->dirs[i].path, err);
		if (!rv)
			rv = draft_check_format(o->dirs[i].path, err);
	}
	return rv;
}

int store_open(struct store **out, const struct store_options *options,
	       struct err *err)
{
	const struct evictor_ops *policy = evictor_find(options->evictor);
	struct err unheard;
	struct store *s;
	unsigned i;
	int rv;

	assert(!options->pool ||
	       (options->shares_disk && options->n_dirs == 1));
	err = err ? err : &unheard;
	if (!policy)
		return err_set(err, -EINVAL, "no such eviction policy: \"%s\"",
			       options->evictor);
	rv = store_check_formats(options, err);
	if (rv)
		return rv;
	s = mem_alloc(sizeof(*s) + options->n_dirs * sizeof(s->dirs[0]));
	s->loop = options->loop;
	s->block_size = options->block_size;
	if (options->cluster)
		memcpy(s->cluster, options->cluster, sizeof(s->cluster));
	s->policy = policy;
	s->idle_ms = options->idle_ms ? options->idle_ms : DEFAULT_IDLE_MS;
	s->spare_history =
		options->history_memory ? options->history_memory : UINT64_MAX;
	s->shares_disk = options->shares_disk;
	s->checks_disks = options->checks_disks;
	s->min_free = options->min_free;
	s->min_free_percent = options->min_free_percent;
	s->threads = options->threads;
	s->max_threads = store_max_threads(options);
	s->page_cache_bytes = options->page_cache_bytes
				      ? options->page_cache_bytes
				      : memory_limit("");
	s->move_rate = options->move_rate;
	s->scrub_rate = options->scrub_rate;
	s->scrub_interval_ms = options->scrub_interval_ms;
	s->failed = options->failed;
	s->owner = options->owner;
	s->opening = true;
	mutex_init(&s->mutex);
	sharing_open(s, options->pool);
	draft_tables_open(s, options->draft_memory);
	for (i = 0; i < options->n_dirs && !rv; i++, s->n_dirs++)
		rv = dir_open(&s->dirs[i], s, &options->dirs[i], policy, err);
	if (!rv)
		rv = check_memory(s, err);
	if (rv) {
		/* Leaves no mark of a clean stop where there was none. */
		s->dirs[s->n_dirs - 1].service = OUT_OF_SERVICE;
		store_close(s);
		return rv;
	}
	for (i = 0; i < s->n_dirs; i++)
		s->dirs[i].evictor->no_window =
			s->dirs[i].tier < tiers_last_locked(s);
	recency_open(s);
	draft_load_all(s);
	for (i = 0; i < s->n_dirs; i++)
		dir_fit(&s->dirs[i]);
	for (i = 0; i < s->n_dirs; i++)
		scrub_open(&s->dirs[i]);
	*out = s;
	return 0;
}

void store_close(struct store *s)
{
	mutex_lock(&s->mutex);
	s->closing = true;
	mutex_unlock(&s->mutex);
	close_dirs(s);
	draft_tables_close(s);
	sharing_close(s);
	free_held(s);
	rules_close(s);
	map_close(&s->files);
	buffer_close(&s->changes);
	mutex_close(&s->mutex);
	free(s);
}

static void forget_all_locked(struct dir *d, struct list *gone)
{
	struct entry *e;

	while ((e = dir_next_locked(d, &d->entries)))
		dir_doom_locked(e, gone);
}

const uint8_t *store_cluster(const struct store *s)
{
	return s->cluster;
}

bool store_is_bound(const struct store *s)
{
	static const uint8_t unknown[16];

	return memcmp(s->cluster, unknown, sizeof(unknown)) != 0;
}

bool store_bind(struct store *s, const uint8_t cluster[16])
{
	bool same, empty;
	struct list gone;
	unsigned i;

	mutex_lock(&s->mutex);
	same = memcmp(s->cluster, cluster, sizeof(s->cluster)) == 0;
	empty = !same && store_is_bound(s);
	memcpy(s->cluster, cluster, sizeof(s->cluster));
	s->binding += empty;
	mutex_unlock(&s->mutex);
	for (i = 0; !same && i < s->n_dirs; i++) {
		list_init(&gone);
		mutex_lock(&s->mutex);
		if (empty)
			forget_all_locked(&s->dirs[i], &gone);
		s->dirs[i].rewrite_wanted = true;
		mutex_unlock(&s->mutex);
		dir_remove_all(&gone);
		index_flush(&s->dirs[i]);
	}
	if (!same)
		draft_load_all(s);
	return empty;
}

uint64_t store_present(struct store *s, uint64_t file, uint64_t offset,
		       uint64_t len)
{
	uint64_t present = 0;
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		present = entry_present(e, offset, len);
	mutex_unlock(&s->mutex);
	return present;
}

bool store_has_any(struct store *s, uint64_t file, uint64_t offset,
		   uint64_t len)
{
	const struct entry *e;
	bool has;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	has = e && entry_next_page(e, offset / STORE_PAGE, true) <
			   entry_pages(offset + len);
	mutex_unlock(&s->mutex);
	return has;
}

static void ungrant_locked(struct entry *e)
{
	assert(e->grants > 0);
	if (--e->grants)
		return;
	e->dir->granted_bytes -= e->used;
	e->dir->store->totals.granted--;
	e->asked = false;
	if (!e->doomed)
		return;
	map_remove(&e->dir->store->held, e->node.id);
	if (e->removed)
		dir_forget_locked(e);
}

static int grant_locked(struct entry *e)
{
	struct dir *d = e->dir;

	if (!entry_complete(e) || !e->verified || e->fills)
		return -EAGAIN;
	/* A release does not say of which copy. */
	if (map_get(&d->store->held, e->node.id))
		return -EAGAIN;
	if (!e->grants && d->granted_bytes + e->used > dir_limit_locked(d) / 2)
		return -EBUSY;
	if (!replicas_may_grant_locked(e))
		return -EBUSY;
	if (e->grants++ == 0) {
		d->granted_bytes += e->used;
		d->store->totals.granted++;
	}
	e->asked = e->may_cut = false;
	return 0;
}

/* The caller uses a file that could be granted if it were verified: if that
 * takes longer, it is for another time. */
static int grant_verified(struct entry *e)
{
	const bool verified = read_verifies(e);
	struct dir *d = e->dir;
	struct list gone;
	int rv;

	list_init(&gone);
	mutex_lock(&d->store->mutex);
	rv = e->doomed ? -EAGAIN : grant_locked(e);
	if (!verified)
		scrub_want_locked(e);
	dir_put_locked(e, &gone);
	mutex_unlock(&d->store->mutex);
	dir_reap(d, &gone);
	if (!verified)
		scrub_kick(d);
	return rv;
}

static int grant(struct store *s, uint64_t file, bool check)
{
	bool unverified;
	struct entry *e;
	int rv, fd;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	rv = e ? grant_locked(e) : -EAGAIN;
	unverified =
		check && e && !e->verified && entry_complete(e) && !e->fills;
	if (unverified)
		e->users++;
	mutex_unlock(&s->mutex);
	if (unverified)
		rv = grant_verified(e);
	if (rv)
		return rv;
	/* The grant keeps the entry. */
	fd = check ? entry_open_file(e, O_RDONLY) : residency_try_open(e);
	if (fd >= 0)
		return fd;
	mutex_lock(&s->mutex);
	ungrant_locked(e);
	mutex_unlock(&s->mutex);
	return -EAGAIN; /* a read finds out why */
}

int store_grant(struct store *s, uint64_t file)
{
	return grant(s, file, true);
}

int store_try_grant(struct store *s, uint64_t file)
{
	return grant(s, file, false);
}

void store_release(struct store *s, uint64_t file)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->held, file);
	if (!e)
		e = map_get(&s->files, file);
	if (e && e->grants)
		ungrant_locked(e);
	mutex_unlock(&s->mutex);
}

void store_on_recall(struct store *s,
		     void (*fn)(void *owner, const uint64_t *files, size_t n),
		     void *owner)
{
	mutex_lock(&s->mutex);
	s->on_recall = fn;
	s->recall_owner = owner;
	mutex_unlock(&s->mutex);
}

void store_recall_grants(struct store *s, const uint64_t *files, size_t n)
{
	void (*fn)(void *owner, const uint64_t *files, size_t n);
	void *owner;

	mutex_lock(&s->mutex);
	fn = s->on_recall;
	owner = s->recall_owner;
	mutex_unlock(&s->mutex);
	if (fn)
		fn(owner, files, n);
}

uint64_t store_drop(struct store *s, uint64_t file)
{
	bool granted = false;
	uint64_t freed = 0;
	struct dir *d = NULL;
	struct list gone;
	struct entry *e;

	list_init(&gone);
	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e) {
		d = e->dir;
		freed = e->used;
		granted = e->grants > 0;
		dir_doom_locked(e, &gone);
	}
	mutex_unlock(&s->mutex);
	if (d)
		dir_reap(d, &gone);
	if (granted)
		store_recall_grants(s, &file, 1);
	return freed;
}

int store_file_state(struct store *s, uint64_t file,
		     struct store_file_state *out)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e) {
		*out = (struct store_file_state){
			.size = e->size,
			.present = entry_present_bytes(e),
			.complete = entry_complete(e),
			.verified = e->verified,
			.granted = e->grants > 0,
			.stays = e->eviction == STORE_EVICTS_NEVER,
			.unread = e->purpose != STORE_FOR_READ,
			/* Only the purpose outlasts a restart. */
			.ahead = e->ahead || e->purpose == STORE_FOR_PRELOAD,
			.requested = e->requested,
			.mount = e->mount,
			.role = e->role,
			.dir = e->dir->path,
			.tier = e->dir->tier,
		};
		rules_get_locked(e, &out->rules);
	}
	mutex_unlock(&s->mutex);
	return e ? 0 : -ENOENT;
}

static void add_dir_locked(const struct dir *d, struct store_totals *out)
{
	struct store_tier *t = &out->tiers[d->tier];
	const uint64_t used = dir_used_locked(d);

	t->dirs++;
	t->files += d->n_entries;
	t->capacity += d->capacity;
	t->used += used;
	out->capacity += d->capacity;
	out->used += used;
	out->withheld += d->withheld;
	out->dirs_failed += d->disk_full && d->service == IN_SERVICE;
	out->dirs_starved += d->crowding == DISK_STARVED && !d->disk_full &&
			     d->service == IN_SERVICE;
	if (!d->sound)
		out->unverified += d->n_unverified;
	if (d->in_memory) {
		out->memory_capacity += d->capacity;
		out->memory_used += used;
	}
}

void store_totals(struct store *s, struct store_totals *out)
{
	unsigned i;

	mutex_lock(&s->mutex);
	*out = s->totals;
	out->files = s->files.used;
	for (i = 0; i < s->n_dirs; i++)
		if (s->dirs[i].service != OUT_OF_SERVICE)
			add_dir_locked(&s->dirs[i], out);
	mutex_unlock(&s->mutex);
}

void store_name_failed_dirs(struct store *s, char *out, size_t size)
{
	size_t len = 0;

	out[0] = '\0';
	mutex_lock(&s->mutex);
	for (const struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++)
		if (len < size && (d->service != IN_SERVICE || d->disk_full ||
				   d->crowding == DISK_STARVED))
			len += (size_t)snprintf(out + len, size - len, "%s%s",
						len ? ", " : "", d->path);
	mutex_unlock(&s->mutex);
}
