/*
 * Tells the eviction policies how files are used, and where they come from.
 *
 * Each cache directory and each quota group has a policy of its own.  A read
 * goes to those that have the file or could get it.  The other directories
 * learn only that its tree is in use.
 */

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "store/disk.h"

/* How often per idle time all directories learn that a tree is in use. */
#define SHARES_PER_IDLE 16

static_assert(EVICT_PAGE == STORE_PAGE, "the policies count fetched pages");

uint64_t use_now_ms(const struct store *s)
{
	if (!s->threads)
		return USE_AGE_MAX + 1 + (s->loop ? loop_now_ms(s->loop) : 0);
	return USE_AGE_MAX + 1 + clock_now_ms();
}

uint64_t store_now_ms(const struct store *s)
{
	return use_now_ms(s);
}

uint64_t store_idle_ms(const struct store *s)
{
	return s->idle_ms;
}

/* ---- origins ---- */

uint64_t origin_key(const struct evict_place *place)
{
	uint64_t key = 0;

	for (size_t i = 0; i < ARRAY_SIZE(place->dirs); i++) {
		key = (key ^ place->dirs[i]) * UINT64_C(0x9e3779b97f4a7c15);
		key ^= key >> 32;
	}
	return key;
}

void origin_set_locked(struct entry *e, const struct evict_place *place)
{
	struct map *origins = &e->dir->origins;
	const uint64_t key = place ? origin_key(place) : 0;

	assert(!e->origin);
	if (!key)
		return;
	e->origin = map_get(origins, key);
	if (!e->origin) {
		e->origin = mem_alloc(sizeof(*e->origin));
		e->origin->place = *place;
		map_put(origins, key, e->origin);
	}
	e->origin->files++;
}

void origin_clear_locked(struct entry *e)
{
	if (e->origin && --e->origin->files == 0)
		free(map_remove(&e->dir->origins,
				origin_key(&e->origin->place)));
	e->origin = NULL;
}

void use_begin_locked(struct entry *e, uint32_t mount,
		      const struct evict_place *place,
		      enum store_purpose purpose)
{
	assert(!e->listed);
	e->mount = mount;
	e->purpose = (uint8_t)purpose;
	e->node.used_ms = use_now_ms(e->dir->store);
	origin_set_locked(e, place);
}

/* ---- reads ---- */

static void use_share_locked(const struct entry *e, uint64_t now_ms)
{
	struct store *s = e->dir->store;
	const struct evict_read read = { .id = e->node.id,
					 .place = entry_place(e),
					 .now_ms = now_ms };

	if (!e->origin ||
	    now_ms < e->origin->shared_ms + s->idle_ms / SHARES_PER_IDLE)
		return;
	e->origin->shared_ms = now_ms;
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++)
		if (d != e->dir || e->eviction != STORE_EVICTS_BY_POLICY)
			evictor_read(d->evictor, NULL, &read);
}

static uint64_t len_within(uint64_t size, uint64_t offset, uint64_t len)
{
	if (offset >= size)
		return 0;
	return len < size - offset ? len : size - offset;
}

/* Returns whether the file's origin is known. */
static bool use_entry_locked(struct entry *e, uint64_t offset, uint64_t len)
{
	struct store *s = e->dir->store;
	const uint64_t within = len_within(e->size, offset, len);
	const bool hit = !within || entry_complete(e) ||
			 entry_present(e, offset, within) == within;
	const struct evict_read read = {
		.id = e->node.id,
		.offset = offset,
		.len = within,
		.place = entry_place(e),
		.now_ms = use_now_ms(s),
		.file_size = e->size,
		.outcome = hit ? EVICT_HIT : EVICT_MISS,
	};

	e->purpose = STORE_FOR_READ;
	e->ahead = false;
	e->n_copied = 0;
	e->dir->recency.changed_ms = read.now_ms;
	rules_read_locked(e, &read);
	use_share_locked(e, read.now_ms);
	if (store_is_replica(read.id))
		return true; /* Each host would ask the masters otherwise. */
	if (read.len)
		tiers_read_locked(s, e, &read);
	return e->origin != NULL;
}

/* The reads of a complete file may be invisible.  If they are reported after
 * all, those of a slow reader must not look like a second pass. */
static uint64_t len_implied_by_open(const struct entry *e)
{
	if (!entry_complete(e))
		return 0;
	return e->grants ? e->size : PIECE;
}

bool store_touch(struct store *s, uint64_t file)
{
	bool known = true;
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		known = use_entry_locked(e, 0, len_implied_by_open(e));
	if (e && !store_is_replica(file))
		s->totals.tiers[e->dir->tier].touched += entry_complete(e);
	if (!e && store_is_replica(file))
		replicas_missed_locked(s, file);
	mutex_unlock(&s->mutex);
	return known;
}

bool store_note_read(struct store *s, uint64_t file, uint64_t offset,
		     uint64_t len)
{
	struct entry *e, *replica = NULL;
	bool known;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (s->totals.roles[STORE_LOCAL_REPLICA])
		replica = map_get(&s->files, store_replica_id(file));
	if (replica)
		use_entry_locked(replica, 0, 0);
	known = e ? use_entry_locked(e, offset, e->origin ? len : 0)
		  : replica || !len;
	mutex_unlock(&s->mutex);
	return known;
}

bool store_note_still_open(struct store *s, uint64_t file)
{
	return store_note_read(s, file, 0, 0);
}

void store_note_load(struct store *s, uint64_t file)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		use_entry_locked(e, 0, 0);
	mutex_unlock(&s->mutex);
}

static void use_missed_locked(struct store *s, const struct store_req *req)
{
	const struct quota_group *g = map_get(&s->groups, req->rules.group);
	const struct evict_read read = {
		.id = req->file,
		.offset = req->offset,
		.len = len_within(req->file_size, req->offset, req->len),
		.place = &req->place,
		.now_ms = use_now_ms(s),
		.file_size = req->file_size,
		.outcome = EVICT_MISS,
	};

	tiers_read_locked(s, NULL, &read);
	if (g)
		evictor_read(g->evictor, NULL, &read);
}

void store_note_use(struct store *s, const struct store_req *req)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, req->file);
	if (e && !e->origin) {
		rules_unlist_locked(e);
		use_begin_locked(e, req->mount, &req->place, STORE_FOR_READ);
		rules_list_locked(e);
	}
	if (e)
		use_entry_locked(e, req->offset, req->len);
	else if (!req->rules.never)
		use_missed_locked(s, req);
	mutex_unlock(&s->mutex);
}
