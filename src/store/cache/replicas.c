/* Admits local replicas, and frees their space for other files (replicas.h). */

#include "store/cache/replicas.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "store/disk.h"

/* Replicas are evicted while less than this part of a directory is free or
 * idle.  So a granted one is usually released before a primary copy needs its
 * space. */
#define HEADROOM_PART 32
#define SHED_MAX      64 /* granted or busy replicas examined at once */

int replicas_make_room_locked(struct dir *d, const struct quota_group *g,
			      const struct evict_need *n, struct space need,
			      struct list *gone, struct buffer *ask)
{
	if (g && rules_over_locked(d->store, g, need.bytes))
		return ERR_NOT_ADMITTED;
	return space_make_for_replica_locked(d, n, need, gone, ask);
}

/* The file is likely to be on an SSD of its home, from where it arrives faster
 * than from a local hard disk. */
static bool is_too_slow_locked(const struct dir *d)
{
	return d->tier == TIER_HDD && tiers_home_locked(d->store, 0, TIER_SSD);
}

void replicas_missed_locked(struct store *s, uint64_t id)
{
	struct dir *d = tiers_home_locked(s, id, tiers_last_locked(s));
	/* Only the file's home knows its size and its directory. */
	const struct evict_read read = { .id = id,
					 .len = STORE_PAGE,
					 .now_ms = use_now_ms(s) };

	if (d)
		evictor_read(d->replicas, NULL, &read);
}

bool store_admits_replica(struct store *s, uint64_t file, uint64_t size,
			  const struct store_rules *rules)
{
	const struct evict_need n = { .id = store_replica_id(file),
				      .now_ms = use_now_ms(s) };
	const struct space need = { size + INODE_SHARE + DISK_UNIT, 1 };
	struct buffer ask = { 0 };
	int rv = ERR_NOT_ADMITTED;
	struct dir *d;

	mutex_lock(&s->mutex);
	d = tiers_home_locked(s, n.id, tiers_last_locked(s));
	if (d && !is_too_slow_locked(d) && n.id != STORE_NO_REPLICA &&
	    size <= STORE_FILE_MAX)
		rv = replicas_make_room_locked(d, rules_group_locked(s, rules),
					       &n, need, NULL, &ask);
	mutex_unlock(&s->mutex);
	space_recall_grants(s, &ask);
	return !rv || rv == -EAGAIN;
}

/* ---- giving way ---- */

/* Returns how far `more` bytes would reach into the headroom. */
static uint64_t headroom_lack_locked(const struct dir *d, uint64_t more)
{
	const uint64_t size = dir_limit_locked(d);
	const uint64_t limit =
		size - size / HEADROOM_PART + space_idle_locked(d);
	const uint64_t used =
		dir_used_locked(d) - d->leaving_bytes + more + DIR_SLACK;

	return used > limit ? used - limit : 0;
}

bool replicas_may_grant_locked(const struct entry *e)
{
	return !store_is_replica(e->node.id) ||
	       !headroom_lack_locked(e->dir, 0);
}

void replicas_keep_headroom_locked(struct dir *d, uint64_t bytes,
				   struct list *gone, struct buffer *ask)
{
	const uint64_t lack = headroom_lack_locked(d, bytes);
	const struct evict_need all = space_forced(d->store);
	struct evict_node *n;
	uint64_t freed = 0;
	unsigned skipped = 0;
	struct entry *e;

	while (freed < lack && freed < 2 * bytes && skipped < SHED_MAX &&
	       (n = evictor_victim(d->replicas, &all, NULL))) {
		e = entry_of(n);
		if (!entry_stays(e)) {
			freed += e->used;
			dir_evict_locked(e, gone);
			continue;
		}
		skipped++;
		if (e->grants && !e->asked)
			space_ask_locked(e, ask);
		/* Files that stay open must not hide the others. */
		evictor_remove(d->replicas, n);
		n->used_ms = all.now_ms;
		evictor_insert(d->replicas, n, entry_place(e));
	}
}

struct entry *replicas_over_quota_locked(struct store *s, struct quota_group *g,
					 uint64_t more)
{
	if (list_empty(&g->replicas) || !rules_over_locked(s, g, more))
		return NULL;
	return list_entry(g->replicas.next, struct quota_member, node.link)
		->entry;
}

void replicas_leave_quota_locked(struct store *s, struct quota_group *g,
				 uint64_t more, struct list *gone,
				 struct buffer *ask)
{
	uint64_t freed = 0;
	struct entry *e;

	while (g && freed < more &&
	       (e = replicas_over_quota_locked(s, g, more))) {
		freed += e->used;
		if (e->grants)
			space_ask_locked(e, ask);
		dir_evict_locked(e, gone);
	}
}

/* ---- walks ---- */

struct store_walk {
	struct store *store;
	enum store_walk_kind kind;
	unsigned dir;
	struct place at; /* in that directory's entries, once it has begun */
};

struct store_walk *store_walk_begin(struct store *s, enum store_walk_kind kind)
{
	struct store_walk *w = mem_alloc(sizeof(*w));

	w->store = s;
	w->kind = kind;
	list_init(&w->at.link);
	return w;
}

static bool walk_may_find_locked(const struct store_walk *w)
{
	const struct store_totals *t = &w->store->totals;
	const uint64_t local = t->roles[STORE_LOCAL_REPLICA];

	if (w->kind == STORE_WALK_LOCAL)
		return local > 0;
	return t->pinned || t->kept ||
	       t->roles[STORE_PRIMARY] + local < w->store->files.used;
}

static bool walk_finds(const struct store_walk *w, const struct entry *e)
{
	if (e->role == STORE_LOCAL_REPLICA)
		return w->kind == STORE_WALK_LOCAL;
	return w->kind == STORE_WALK_ROLES &&
	       (e->pinned || e->partial || e->role != STORE_PRIMARY);
}

bool store_walk_next(struct store_walk *w, uint64_t *files, size_t max,
		     size_t *n)
{
	struct store *s = w->store;
	struct entry *e;
	struct dir *d;

	*n = 0;
	mutex_lock(&s->mutex);
	if (!walk_may_find_locked(w))
		w->dir = s->n_dirs;
	while (max > 0 && w->dir < s->n_dirs) {
		d = &s->dirs[w->dir];
		e = dir_next_locked(d, list_empty(&w->at.link) ? &d->entries
							       : &w->at.link);
		list_remove(&w->at.link);
		if (!e) {
			w->dir++;
			continue;
		}
		list_push_back(e->place.link.next, &w->at.link);
		max--;
		if (walk_finds(w, e))
			files[(*n)++] = store_file_id(e->node.id);
	}
	mutex_unlock(&s->mutex);
	return w->dir < s->n_dirs;
}

void store_walk_end(struct store_walk *w)
{
	mutex_lock(&w->store->mutex);
	list_remove(&w->at.link);
	mutex_unlock(&w->store->mutex);
	free(w);
}
