/*
 * Applies path policies (pins, quotas and "never cache") to the eviction of
 * cached files.
 *
 * An evictor (core/policy/evictor.h) ranks files for eviction, and tracks only
 * the files that it may choose from.  Pinned files, and stale versions that are
 * still being read, are in no evictor.  Files that must not be cached, and
 * versions that no longer exist in the storage, are evicted before any file
 * that an evictor chooses.
 *
 * The files under one quota form a group, and each of them is in two evictors.
 * The cache directory's evictor ranks it against all other files.  The group's
 * evictor chooses the victim when the group has used up this worker's share of
 * the quota.  So a scan of one group does not evict the files of others.
 *
 * Policies are written to the index before the data that they cover, so they
 * survive a crash.
 *
 * A pinned file is hidden from the eviction policies, so it stays even if the
 * directory's capacity shrinks.  Only a write that would otherwise fail evicts
 * it (space.c).  Any evictable file makes way for
 * it.  If it is pinned to tiers, it is placed in the fastest of them that has
 * space, or is moved there ahead of ordinary promotions.  Otherwise it stays
 * where it was written.
 *
 * A quota is divided among the workers in proportion to their capacity.  Pinned
 * files count towards it, and may exceed it.  For partial pins, see kept.c.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "store/dirs/index.h"
#include "store/disk.h"

/* Limit on the files examined or evicted in one step after a quota shrinks. */
#define TRIM 16

#define EVICTED_PINS_MS 3600000 /* see store_evicted_pins() */

static enum store_eviction eviction_of(const struct entry *e)
{
	if (e->requested_eviction == STORE_EVICTS_NEVER ||
	    (e->pinned && e->role == STORE_PRIMARY))
		return STORE_EVICTS_NEVER;
	if (e->kept)
		return STORE_EVICTS_LAST;
	if (e->role == STORE_SPARE_REPLICA || e->role == STORE_LOCAL_REPLICA)
		return STORE_EVICTS_FIRST;
	return e->never ? STORE_EVICTS_FIRST : e->requested_eviction;
}

/* ---- pinned files that writes evict ---- */

bool rules_is_held_by_pin(const struct entry *e)
{
	return e->eviction == STORE_EVICTS_NEVER &&
	       e->requested_eviction != STORE_EVICTS_NEVER;
}

void rules_note_evicted_pin_locked(const struct entry *e)
{
	struct store *s = e->dir->store;
	const uint64_t origin = e->origin ? origin_key(entry_place(e)) : 0;
	size_t at = 0;

	assert(e->pinned && s->totals.pinned >= e->used);
	while (at < s->evicted_pins.n && s->evicted_pins.origins[at] != origin)
		at++;
	if (at == STORE_EVICTED_PINS)
		at = origin % STORE_EVICTED_PINS;
	s->evicted_pins.n += at == s->evicted_pins.n;
	s->evicted_pins.files[at] = e->node.id;
	s->evicted_pins.origins[at] = origin;
	s->evicted_pins.at_ms = use_now_ms(s);
	s->evicted_pins.left_bytes = s->totals.pinned - e->used;
}

size_t store_evicted_pins(struct store *s, uint64_t files[STORE_EVICTED_PINS])
{
	size_t n;

	mutex_lock(&s->mutex);
	if (use_now_ms(s) - s->evicted_pins.at_ms >= EVICTED_PINS_MS ||
	    s->totals.pinned < s->evicted_pins.left_bytes / 4 * 3)
		s->evicted_pins.n = 0;
	n = s->evicted_pins.n;
	memcpy(files, s->evicted_pins.files, n * sizeof(*files));
	mutex_unlock(&s->mutex);
	return n;
}

/* ---- evictors ---- */

/* Returns the directory's evictor that has the file, or NULL. */
static struct evictor *evictor_of(const struct entry *e)
{
	if (store_is_replica(e->node.id))
		return e->dir->replicas;
	return e->eviction == STORE_EVICTS_BY_POLICY ? e->dir->evictor : NULL;
}

/* The same for the evictor of its quota group. */
static struct evictor *group_evictor_of(const struct entry *e)
{
	return e->member && e->eviction == STORE_EVICTS_BY_POLICY
		       ? e->member->group->evictor
		       : NULL;
}

static void note_kept_locked(struct entry *e, bool kept)
{
	e->kept = kept;
	if (e->n_present)
		index_rules_locked(e);
}

void rules_rank_locked(struct entry *e)
{
	struct dir *d = e->dir;

	if (d->store->opening)
		return;
	if (e->kept)
		kept_charge_locked(e, e->used);
	if (e->kept && !kept_is_due_locked(e)) {
		kept_charge_locked(e, -e->used);
		note_kept_locked(e, false);
	}
	e->eviction = eviction_of(e);
	e->node = (struct evict_node){
		.id = e->node.id,
		.size = e->used,
		.used_ms = e->node.used_ms,
		.written = e->purpose == STORE_FOR_WRITE,
		.preloaded = e->purpose == STORE_FOR_PRELOAD,
	};
	if (group_evictor_of(e)) {
		e->member->node = e->node;
		evictor_insert(group_evictor_of(e), &e->member->node,
			       entry_place(e));
	} else if (store_is_replica(e->node.id) && e->member) {
		list_push_back(&e->member->group->replicas,
			       &e->member->node.link);
	}
	if (evictor_of(e)) {
		evictor_insert(evictor_of(e), &e->node, entry_place(e));
	} else if (e->eviction == STORE_EVICTS_FIRST) {
		list_push_back(&d->first_to_go, &e->node.link);
		d->first_to_go_bytes += e->node.size;
	} else if (e->kept) {
		list_push_back(&d->kept, &e->node.link);
		d->kept_files++;
	} else {
		list_init(&e->node.link);
		tiers_pinned_locked(e);
	}
}

static void rules_unrank_locked(struct entry *e)
{
	if (e->dir->store->opening)
		return;
	if (group_evictor_of(e))
		evictor_remove(group_evictor_of(e), &e->member->node);
	else if (store_is_replica(e->node.id) && e->member)
		list_remove(&e->member->node.link);
	if (evictor_of(e)) {
		evictor_remove(evictor_of(e), &e->node);
		return;
	}
	list_remove(&e->node.link);
	if (e->eviction == STORE_EVICTS_FIRST)
		e->dir->first_to_go_bytes -= e->node.size;
	if (e->kept) {
		kept_charge_locked(e, -e->node.size);
		e->dir->kept_files--;
	}
}

void rules_set_kept_locked(struct entry *e, bool kept)
{
	if (e->kept == kept)
		return;
	assert(e->listed && e->partial);
	rules_unrank_locked(e);
	note_kept_locked(e, kept);
	rules_rank_locked(e);
}

void rules_resized_locked(struct entry *e)
{
	if (!e->listed || e->dir->store->opening)
		return;
	if (group_evictor_of(e))
		evictor_resize(group_evictor_of(e), &e->member->node, e->used);
	if (evictor_of(e)) {
		evictor_resize(evictor_of(e), &e->node, e->used);
	} else if (e->eviction == STORE_EVICTS_FIRST) {
		e->dir->first_to_go_bytes += e->used - e->node.size;
		e->node.size = e->used;
	} else if (e->kept) {
		kept_charge_locked(e, e->used - e->node.size);
		e->node.size = e->used;
	}
}

void rules_read_locked(struct entry *e, const struct evict_read *read)
{
	if (read->outcome != EVICT_FILL)
		rules_set_kept_locked(e, kept_is_due_locked(e));
	if (group_evictor_of(e))
		evictor_read(group_evictor_of(e), &e->member->node, read);
	if (evictor_of(e)) {
		evictor_read(evictor_of(e), &e->node, read);
	} else {
		e->node.used_ms = read->now_ms;
		tiers_pinned_locked(e);
	}
}

/* ---- space accounting ---- */

static uint64_t *mount_bytes_locked(struct store *s, uint32_t mount)
{
	uint64_t *bytes = map_get(&s->mount_bytes, mount + UINT64_C(1));

	if (!bytes) {
		bytes = mem_alloc(sizeof(*bytes));
		map_put(&s->mount_bytes, mount + UINT64_C(1), bytes);
	}
	return bytes;
}

uint64_t store_mount_bytes(struct store *s, uint32_t mount)
{
	uint64_t bytes;

	mutex_lock(&s->mutex);
	bytes = *mount_bytes_locked(s, mount);
	mutex_unlock(&s->mutex);
	return bytes;
}

size_t store_list_mounts(struct store *s, struct store_mount **mounts)
{
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	mutex_lock(&s->mutex);
	*mounts = mem_array(s->mount_bytes.used + 1, sizeof(**mounts));
	while ((slot = map_next(&s->mount_bytes, &at)))
		(*mounts)[n++] =
			(struct store_mount){ (uint32_t)(slot->key - 1),
					      *(uint64_t *)slot->value };
	mutex_unlock(&s->mutex);
	return n;
}

void store_set_mount(struct store *s, uint64_t file, uint32_t mount)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e) {
		rules_charge_locked(e, -e->used);
		e->mount = mount;
		rules_charge_locked(e, e->used);
	}
	mutex_unlock(&s->mutex);
}

void rules_charge_locked(struct entry *e, uint64_t more)
{
	if (!e->listed)
		return;
	*mount_bytes_locked(e->dir->store, e->mount) += more;
	if (e->pinned) {
		e->dir->pinned_bytes += more;
		e->dir->store->totals.pinned += more;
	}
	if (store_is_replica(e->node.id))
		e->dir->store->totals.replica_bytes += more;
	if (e->member)
		e->member->group->used += more;
}

void rules_list_locked(struct entry *e)
{
	e->listed = true;
	e->dir->store->totals.roles[e->role]++;
	rules_charge_locked(e, e->used);
	rules_rank_locked(e);
}

void rules_unlist_locked(struct entry *e)
{
	rules_unrank_locked(e);
	rules_charge_locked(e, -e->used);
	e->dir->store->totals.roles[e->role]--;
	e->listed = false;
}

/* ---- quota groups ---- */

struct quota_group *rules_group_locked(struct store *s,
				       const struct store_rules *rules)
{
	struct quota_group *g;

	if (!rules->group)
		return NULL;
	g = map_get(&s->groups, rules->group);
	if (!g) {
		g = mem_alloc(sizeof(*g));
		g->id = rules->group;
		g->evictor = s->policy->create(s->idle_ms);
		g->evictor->spare_memory = &s->spare_history;
		list_init(&g->replicas);
		map_put(&s->groups, g->id, g);
	}
	g->quota = rules->quota;
	return g;
}

uint64_t rules_share_locked(const struct store *s, const struct quota_group *g)
{
	uint64_t own = 0, all;
	unsigned i;

	for (i = 0; i < s->n_dirs; i++)
		if (s->dirs[i].service != OUT_OF_SERVICE)
			own += s->dirs[i].capacity;
	all = own > s->cluster_capacity ? own : s->cluster_capacity;
	return all ? (uint64_t)((__uint128_t)g->quota * own / all) : 0;
}

uint64_t rules_over_locked(const struct store *s, const struct quota_group *g,
			   uint64_t more)
{
	const uint64_t share = rules_share_locked(s, g);

	return g->used + more > share ? g->used + more - share : 0;
}

bool store_quota_is_full(struct store *s, const struct store_rules *rules)
{
	const struct quota_group *g;
	bool full;

	if (!rules->group)
		return false;
	mutex_lock(&s->mutex);
	g = map_get(&s->groups, rules->group);
	full = g && g->lacked && rules_over_locked(s, g, g->lacked);
	mutex_unlock(&s->mutex);
	return full;
}

void rules_close(struct store *s)
{
	struct map_slot *slot;
	struct quota_group *g;
	size_t at = 0;

	while ((slot = map_next(&s->groups, &at))) {
		g = slot->value;
		g->evictor->ops->destroy(g->evictor);
		free(g);
	}
	map_close(&s->groups);
	for (at = 0; (slot = map_next(&s->mount_bytes, &at));)
		free(slot->value);
	map_close(&s->mount_bytes);
}

/* ---- setting policies ---- */

void rules_get_locked(const struct entry *e, struct store_rules *out)
{
	const struct quota_member *m = e->member;

	*out = (struct store_rules){
		.pinned = e->pinned,
		.partial = e->partial,
		.kept = e->kept,
		.never = e->never,
		.tiers = e->tiers,
		.max_replicas = e->max_replicas,
		.group = m ? m->group->id : 0,
		.quota = m ? m->quota : 0,
	};
}

void rules_put_locked(struct entry *e, const struct store_rules *rules)
{
	struct quota_group *g = rules_group_locked(e->dir->store, rules);

	assert(!rules->pinned || !rules->partial);
	e->pinned = rules->pinned;
	e->partial = rules->partial;
	if (e->dir->store->opening)
		e->kept = rules->kept;
	e->kept &= rules->partial;
	e->never = rules->never;
	e->tiers = rules->tiers;
	e->max_replicas = rules->max_replicas;
	if (!g) {
		free(e->member);
		e->member = NULL;
		return;
	}
	if (!e->member)
		e->member = mem_alloc(sizeof(*e->member));
	e->member->entry = e;
	e->member->group = g;
	e->member->quota = rules->quota;
}

static bool are_same(const struct store_rules *a, const struct store_rules *b)
{
	return a->pinned == b->pinned && a->partial == b->partial &&
	       a->never == b->never && a->tiers == b->tiers &&
	       a->group == b->group;
}

bool rules_change_locked(struct entry *e, const struct store_rules *rules)
{
	struct dir *d = e->dir;
	struct store_rules was;

	rules_get_locked(e, &was);
	d->live_bytes -= index_record_bytes(e);
	if (are_same(&was, rules)) {
		/* Keep the file's position in the evictors. */
		rules_put_locked(e, rules);
		d->live_bytes += index_record_bytes(e);
		return was.quota != rules->quota ||
		       was.max_replicas != rules->max_replicas;
	}
	rules_unlist_locked(e);
	rules_put_locked(e, rules);
	rules_list_locked(e);
	d->live_bytes += index_record_bytes(e);
	return true;
}

/* Returns the group's next file to evict.  Returns NULL if the group is within
 * its share, or if all candidates are in use. */
static struct entry *surplus_locked(struct store *s, struct quota_group *g)
{
	const struct evict_need all = space_forced(s);
	struct evict_node *n = NULL;
	struct entry *e = replicas_over_quota_locked(s, g, 0);
	unsigned i;

	if (e || !rules_over_locked(s, g, 0))
		return e;
	for (i = 0; i < TRIM; i++) {
		n = evictor_victim(g->evictor, &all, n);
		if (!n)
			return NULL;
		e = container_of(n, struct quota_member, node)->entry;
		if (!entry_stays(e))
			return e;
	}
	return NULL;
}

/* Evicts a few files if the group exceeds its share.  When a quota shrinks,
 * this is called once per file of the group, so the excess is removed in small
 * steps. */
static void trim(struct store *s, const struct store_rules *rules)
{
	struct dir *d = NULL;
	struct list gone;
	struct quota_group *g;
	uint64_t granted = 0; /* only a replica can be */
	struct entry *e;
	unsigned i;

	for (i = 0; i < TRIM; i++) {
		list_init(&gone);
		mutex_lock(&s->mutex);
		g = rules_group_locked(s, rules);
		e = g ? surplus_locked(s, g) : NULL;
		if (e) {
			d = e->dir;
			granted = e->grants ? e->node.id : 0;
			dir_evict_locked(e, &gone);
		}
		mutex_unlock(&s->mutex);
		if (!e)
			return;
		dir_reap(d, &gone);
		if (granted)
			store_recall_grants(s, &granted, 1);
	}
}

bool store_set_rules(struct store *s, uint64_t file,
		     const struct store_rules *rules)
{
	bool changed = false;
	struct dir *d = NULL;
	struct list none;
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e) {
		d = e->dir;
		changed = rules_change_locked(e, rules);
		rules_set_kept_locked(e, kept_is_due_locked(e));
		if (changed && e->n_present)
			index_rules_locked(e);
		d->rules_changed |= changed;
	}
	mutex_unlock(&s->mutex);
	if (changed) {
		list_init(&none);
		dir_reap(d, &none);
		trim(s, rules);
	}
	return e != NULL;
}

void store_set_cluster_capacity(struct store *s, uint64_t bytes)
{
	mutex_lock(&s->mutex);
	s->cluster_capacity = bytes;
	mutex_unlock(&s->mutex);
}

/* Applies a change of the role or of the requested eviction. */
static void rerank_locked(struct entry *e, struct buffer *ask)
{
	rules_unrank_locked(e);
	rules_rank_locked(e);
	if (e->eviction == STORE_EVICTS_FIRST && e->grants && !e->asked)
		space_ask_locked(e, ask);
}

void store_set_eviction(struct store *s, uint64_t file,
			enum store_eviction eviction)
{
	struct buffer ask = { 0 };
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e && e->requested_eviction != eviction) {
		e->requested_eviction = eviction;
		rerank_locked(e, &ask);
	}
	mutex_unlock(&s->mutex);
	space_recall_grants(s, &ask);
}

void store_set_requested(struct store *s, uint64_t file)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		e->requested = true;
	mutex_unlock(&s->mutex);
}

void store_set_role(struct store *s, uint64_t file, enum store_role role)
{
	struct buffer ask = { 0 };
	struct entry *e;

	assert(role != STORE_LOCAL_REPLICA);
	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e && e->role != role && e->role != STORE_LOCAL_REPLICA) {
		s->totals.roles[e->role]--;
		s->totals.roles[role]++;
		e->role = (uint8_t)role;
		rerank_locked(e, &ask);
	}
	mutex_unlock(&s->mutex);
	space_recall_grants(s, &ask);
}
