/* Decides when and how directories are listed (listing_policy.h). */

#include "core/policy/listing_policy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum {
	MAX_DIRS = 32768,
	FORGET_MS = 60000,
	/* Listings that are further apart come from a person, not a walk. */
	PAUSE_MS = 500,
	MIN_USES = 4, /* in a mount, before anything is listed ahead */
	GAIN = 4,     /* pages that one page earns when it is used */
	MAX_CREDIT = 256 * LISTING_PAGE,
	MAX_TRIES = 4,
	MIN_DIRECT_PAGES = 2,
	MAX_DIRECT_PAGES = 8,

	FULL_USE = 2,      /* lookups that count as much as a listing */
	LOOKUP_FACTOR = 8, /* times more lookups justify a longer listing */

	MAX_MEMBERS = 2048,
	/* After this many large siblings in a row, groups are tried only after
	 * FIRST_PROBE direct listings, and then at every power of two. */
	MAX_LARGE = 2,
	FIRST_PROBE = 16,
};

struct dir_state {
	struct listing_cursor cursor; /* has the directory's id */
	struct list age_link, queue_link;
	uint64_t touched_ms;

	/* the directory itself */
	unsigned use;   /* up to FULL_USE */
	bool only_stat; /* That was its only use. */
	unsigned lookups, lookups_listed;
	uint64_t file_suffixes; /* of its files, by suffix_bit() */
	uint64_t parent;        /* as of the last try */
	unsigned tries;
	unsigned cost; /* of its speculative listing; 0: there is none */
	bool direct;

	/* the program below it, since the last pause */
	uint64_t active_ms;
	unsigned uses_below, children_used;
	unsigned levels; /* that the program descends here or in siblings */
	bool wraps;      /* The cursor has not started at the first child. */

	/* the size of its children */
	unsigned child_keys;  /* of a subtree; 0: unknown */
	unsigned child_pages; /* of the last direct listing */
	unsigned large_children, direct_children;

	/* programs that list nothing */
	bool entered;
	bool has_small_subdirs; /* until its tree has been tried */
	bool has_missed;
	unsigned reward; /* for the first hit, if a group has delivered it */
	uint64_t group;  /* the last member of that group */
	unsigned group_dirs, group_hits; /* if this is such a member */
	unsigned entries_below;
	unsigned streak;     /* the last ones, with none in a sibling between */
	uint64_t last_child; /* through which an entry has passed */
	bool branches;       /* Another child has had an entry too. */
	bool is_data_set;    /* Its tree is worth listing in groups. */
	bool is_proven;      /* by MIN_ENTRIES, and not only by a streak */
};

static unsigned clamp(int64_t n, unsigned least, unsigned most)
{
	return n < least ? least : n > most ? most : (unsigned)n;
}

void listing_policy_init(struct listing_policy *p)
{
	*p = (struct listing_policy){ 0 };
	map_init(&p->dirs);
	list_init(&p->by_age);
	list_init(&p->queue);
}

static void forget_oldest(struct listing_policy *p)
{
	struct dir_state *d = list_entry(list_pop_front(&p->by_age),
					 struct dir_state, age_link);

	map_remove(&p->dirs, d->cursor.dir);
	list_remove(&d->queue_link);
	free(d);
}

void listing_policy_close(struct listing_policy *p)
{
	while (p->dirs.used)
		forget_oldest(p);
	map_close(&p->dirs);
}

static const struct dir_state *dir_peek(const struct listing_policy *p,
					uint64_t dir)
{
	static const struct dir_state unknown;
	const struct dir_state *d = map_get(&p->dirs, dir);

	return d ? d : &unknown;
}

static bool must_forget(const struct listing_policy *p, uint64_t now_ms)
{
	const struct dir_state *d;

	if (!p->dirs.used)
		return false;
	d = list_entry(p->by_age.next, struct dir_state, age_link);
	return p->dirs.used > MAX_DIRS || now_ms - d->touched_ms >= FORGET_MS;
}

static struct dir_state *dir_touch(struct listing_policy *p, uint64_t dir,
				   uint64_t now_ms)
{
	struct dir_state *d;

	while (must_forget(p, now_ms))
		forget_oldest(p);
	if (!p->dirs.used)
		p->credit = p->entry_credit = 0;
	d = map_get(&p->dirs, dir);
	if (d) {
		list_remove(&d->age_link);
	} else {
		d = mem_alloc(sizeof(*d));
		d->cursor.dir = dir;
		list_init(&d->queue_link);
		map_put(&p->dirs, dir, d);
	}
	d->touched_ms = now_ms;
	list_push_back(&p->by_age, &d->age_link);
	return d;
}

/* ---- when ---- */

/* Makes the children of `d` the next to be listed ahead. */
static void queue_first(struct listing_policy *p, struct dir_state *d,
			uint64_t after)
{
	d->cursor.after = after;
	d->wraps = true;
	list_remove(&d->queue_link);
	list_push_front(&p->queue, &d->queue_link);
}

/* Returns the uses below the topmost ancestor. */
static unsigned count_use(struct listing_policy *p,
			  const struct listing_path *path, enum listing_use by,
			  uint64_t now_ms)
{
	struct dir_state *a;
	unsigned uses = 0;

	for (unsigned i = 1; i < path->n; i++) {
		a = dir_touch(p, path->dirs[i], now_ms);
		if (by != USED_BY_LOOKUP && now_ms - a->active_ms > PAUSE_MS)
			a->uses_below = a->children_used = 0;
		a->active_ms = now_ms;
		if (a->levels < i)
			a->levels = i;
		uses = ++a->uses_below;
	}
	return uses;
}

/* A walk that passes through listed directories does not pause. */
static void extend_activity(struct listing_policy *p,
			    const struct listing_path *path, uint64_t gap_ms,
			    uint64_t now_ms)
{
	struct dir_state *a;

	for (unsigned i = 1; i < path->n; i++) {
		a = map_get(&p->dirs, path->dirs[i]);
		if (a && now_ms - a->active_ms <= gap_ms)
			a->active_ms = now_ms;
	}
}

enum listing_reach listing_policy_use(struct listing_policy *p,
				      const struct listing_path *path,
				      enum listing_use by, bool is_listed,
				      uint64_t now_ms)
{
	struct dir_state *d, *parent;
	unsigned uses, more;

	assert(path->n >= 2);
	extend_activity(p, path, PAUSE_MS, now_ms);
	if (is_listed && !listing_policy_awaits_use(p, path->dirs[0]) &&
	    !dir_peek(p, path->dirs[0])->only_stat)
		return REACH_NOTHING;
	d = dir_touch(p, path->dirs[0], now_ms);
	if (d->use == FULL_USE || (d->use && by == USED_BY_STAT))
		return REACH_NOTHING;
	uses = d->only_stat ? dir_peek(p, path->dirs[path->n - 1])->uses_below
			    : count_use(p, path, by, now_ms);
	parent = dir_touch(p, path->dirs[1], now_ms);
	parent->children_used += !d->use;
	more = by != USED_BY_LISTING && !is_listed ? !d->only_stat
						   : FULL_USE - d->use;
	d->only_stat = by == USED_BY_STAT;
	d->use += more;
	p->credit +=
		(d->cost ? d->cost : LISTING_PAGE) * GAIN * more / FULL_USE;
	if (p->credit > MAX_CREDIT)
		p->credit = MAX_CREDIT;
	if (uses < MIN_USES)
		return REACH_NOTHING;
	if (parent->children_used < 2)
		return REACH_SUBTREE;
	if (!d->cost)
		queue_first(p, parent, path->dirs[0]);
	return REACH_SIBLINGS;
}

bool listing_policy_awaits_use(const struct listing_policy *p, uint64_t dir)
{
	const struct dir_state *d = dir_peek(p, dir);

	return d->cost && !d->use;
}

unsigned listing_policy_lookup(struct listing_policy *p, uint64_t dir,
			       uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, dir, now_ms);

	if (++d->lookups < FULL_USE ||
	    d->lookups < d->lookups_listed * LOOKUP_FACTOR)
		return 0;
	d->lookups_listed = d->lookups;
	return d->lookups * GAIN;
}

bool listing_policy_has_lookups(const struct listing_policy *p, uint64_t dir)
{
	return dir_peek(p, dir)->lookups_listed;
}

struct listing_cursor *listing_policy_next(struct listing_policy *p,
					   uint64_t now_ms)
{
	struct dir_state *d;

	while (p->credit >= LISTING_PAGE && !list_empty(&p->queue)) {
		d = list_entry(p->queue.next, struct dir_state, queue_link);
		if (now_ms - d->active_ms < FORGET_MS)
			return &d->cursor;
		list_remove(&d->queue_link);
	}
	return NULL;
}

void listing_policy_at_end(struct listing_cursor *c)
{
	struct dir_state *d = container_of(c, struct dir_state, cursor);

	if (!d->wraps)
		list_remove(&d->queue_link);
	d->wraps = false;
	c->after = 0;
}

bool listing_policy_may_try(const struct listing_policy *p, uint64_t dir)
{
	const struct dir_state *d = dir_peek(p, dir);

	return !d->cost && d->tries < MAX_TRIES;
}

unsigned listing_policy_direct_pages(const struct listing_policy *p,
				     uint64_t parent)
{
	return clamp((int64_t)2 * dir_peek(p, parent)->child_pages,
		     MIN_DIRECT_PAGES, MAX_DIRECT_PAGES);
}

unsigned listing_policy_group_pages(const struct listing_policy *p)
{
	return clamp(p->credit / LISTING_PAGE, 1, GROUP_PAGES_PROGRAM);
}

void listing_policy_try(struct listing_policy *p, uint64_t dir, uint64_t parent,
			unsigned cost, uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, dir, now_ms);
	const unsigned levels = dir_peek(p, parent)->levels;

	assert(cost);
	d->parent = parent;
	d->tries++;
	d->cost = cost;
	if (d->levels + 1 < levels)
		d->levels = levels - 1;
	p->credit -= cost;
}

void listing_policy_try_again(struct listing_policy *p, uint64_t dir)
{
	struct dir_state *d = map_get(&p->dirs, dir);
	struct dir_state *parent = d ? map_get(&p->dirs, d->parent) : NULL;

	if (d)
		d->cost = 0;
	if (parent && !d->use)
		queue_first(p, parent, dir);
}

void listing_policy_charge(struct listing_policy *p, int64_t cost, bool failed)
{
	p->credit -= cost;
	if (failed && p->credit > 0)
		p->credit = 0;
}

void listing_policy_listed(struct listing_policy *p,
			   const struct listing_path *path, uint64_t names,
			   uint64_t now_ms)
{
	struct dir_state *parent = dir_touch(p, path->dirs[1], now_ms);
	struct dir_state *d = map_get(&p->dirs, path->dirs[0]);

	parent->child_pages = (unsigned)(names / LISTING_PAGE + 1);
	if (names >= LISTING_LARGE_DIR && !parent->child_keys)
		parent->large_children++;
	if (!d)
		return;
	d->tries = MAX_TRIES; /* The master may forget it to save memory. */
	if (!d->cost)
		return;
	d->cost = parent->child_pages * LISTING_PAGE;
	if (d->levels && list_empty(&d->queue_link)) {
		d->active_ms = now_ms;
		list_push_back(&p->queue, &d->queue_link);
	}
}

void listing_policy_waited(struct listing_policy *p,
			   const struct listing_path *path, uint64_t now_ms)
{
	const struct dir_state *d = dir_peek(p, path->dirs[0]);

	if (d->use || d->cost)
		extend_activity(p, path, FORGET_MS, now_ms);
}

/* ---- programs that list nothing ---- */

enum {
	MIN_ENTRIES = 32,
	MIN_STREAK = 2,
	ENTRY_GAIN = LISTING_PAGE / 4,
	MAX_ENTRY_CREDIT = 32 * LISTING_PAGE,
	/* Listing this many keys takes about as long as an entry.  It is also
	 * the assumed size of a directory whose keys are not known. */
	ENTRY_KEYS = 100,
};

static void entries_earn(struct listing_policy *p, unsigned credit)
{
	if (p->entry_credit < MAX_ENTRY_CREDIT)
		p->entry_credit += credit;
}

static void entries_count(struct listing_policy *p,
			  const struct listing_path *path, uint64_t now_ms)
{
	const uint64_t *dirs = path->dirs;

	for (unsigned i = 1; i < path->n; i++) {
		struct dir_state *a = dir_touch(p, dirs[i], now_ms);

		if (i + 1 < path->n &&
		    dir_peek(p, dirs[i + 1])->last_child != dirs[i])
			a->streak = 0;
		a->streak++;
		a->entries_below++;
		a->branches |= a->last_child && a->last_child != dirs[i - 1];
		a->last_child = dirs[i - 1];
	}
}

/* Whether consecutive entries have earned the credit for the whole tree, while
 * three quarters of its `leaves` remain.  Random paths rarely stay in one small
 * tree. */
static bool streak_pays(const struct dir_state *a, uint64_t leaves,
			unsigned leaf_keys)
{
	return leaf_keys && a->streak >= MIN_STREAK &&
	       (uint64_t)a->streak * ENTRY_GAIN >= leaves * leaf_keys &&
	       (uint64_t)4 * a->entries_below <= leaves;
}

/*
 * A tree is a data set if the program uses most of each child that it enters,
 * or if its entries have already cost as much as listing all of it would.  So
 * a few paths into a large, deep tree list nothing.  Before MIN_ENTRIES, only a
 * streak makes a data set.  Sizes are estimated from this path alone.
 *
 * Returns the level for a group: the highest whose children fit into a page.
 */
static unsigned entries_find_data_set(struct listing_policy *p,
				      const struct listing_entry *e,
				      uint64_t now_ms)
{
	const uint64_t keys = e->keys ? e->keys : ENTRY_KEYS;
	uint64_t leaves = 1, entries = 1; /* in the child on the path */
	unsigned level = 0, chosen = 0;
	bool is_sized = true;

	for (unsigned i = 1; i < e->path.n; i++) {
		const bool is_dense = 2 * entries >= leaves;
		const uint64_t child_keys = leaves * keys;
		struct dir_state *a = dir_touch(p, e->path.dirs[i], now_ms);

		entries = a->entries_below;
		/* A parent with only this small directory would have been
		 * listed whole, so it has an unknown number of others. */
		is_sized &= e->children[i] || !e->keys;
		if (e->children[i] && leaves < UINT32_MAX / LISTING_PAGE)
			leaves *= e->children[i];
		if (!e->children[i] || !a->branches)
			continue;
		if (is_sized && entries >= MIN_ENTRIES &&
		    (is_dense || entries * ENTRY_KEYS >= leaves * keys))
			a->is_data_set = a->is_proven = true;
		if (is_sized && entries < MIN_ENTRIES &&
		    streak_pays(a, leaves, e->keys))
			a->is_data_set = true;
		if (a->is_data_set && is_sized && e->keys && !a->child_keys &&
		    child_keys < LISTING_PAGE)
			a->child_keys = (unsigned)child_keys;
		if (!level || (a->large_children < MAX_LARGE &&
			       (a->child_keys ? a->child_keys : child_keys) <
				       LISTING_PAGE))
			level = i;
		if (a->is_data_set)
			chosen = level;
	}
	return chosen;
}

unsigned listing_policy_enter(struct listing_policy *p,
			      const struct listing_entry *e, uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, e->path.dirs[0], now_ms);
	unsigned level;

	if (d->entered && !e->keys)
		return 0;
	if (!d->entered) {
		d->entered = true;
		entries_earn(p, ENTRY_GAIN);
		entries_count(p, &e->path, now_ms);
	}
	level = entries_find_data_set(p, e, now_ms);
	return p->entry_credit > 0 ? level : 0;
}

bool listing_policy_awaits_hit(const struct listing_policy *p, uint64_t dir)
{
	return dir_peek(p, dir)->reward;
}

/* Counts an entry that a group has made needless.  The ancestors then still see
 * how much of their trees is used, so not every small subtree needs a streak.
 */
void listing_policy_spared(struct listing_policy *p, struct listing_entry e,
			   uint64_t now_ms)
{
	const struct dir_state *parent = dir_peek(p, e.path.dirs[1]);

	if (!parent->entries_below || parent->entries_below >= MIN_ENTRIES)
		return;
	e.keys = parent->child_keys;
	entries_count(p, &e.path, now_ms);
	entries_find_data_set(p, &e, now_ms);
}

void listing_policy_set_small_subdirs(struct listing_policy *p, uint64_t dir,
				      uint64_t now_ms)
{
	dir_touch(p, dir, now_ms)->has_small_subdirs = true;
}

void listing_policy_missed(struct listing_policy *p, uint64_t dir)
{
	struct dir_state *d = map_get(&p->dirs, dir);

	if (d)
		d->has_missed = true;
}

/* The size of the tree is a guess, so the first page may be wasted.  Nothing is
 * tried again until entries or hits have paid for that. */
bool listing_policy_take_tree(struct listing_policy *p, uint64_t dir)
{
	struct dir_state *d = map_get(&p->dirs, dir);

	if (!d || !d->has_small_subdirs || !d->has_missed ||
	    !d->lookups_listed || p->entry_credit < 0)
		return false;
	d->has_small_subdirs = false;
	return true;
}

void listing_policy_charge_entries(struct listing_policy *p, unsigned pages)
{
	p->entry_credit -= (int64_t)pages * LISTING_PAGE;
}

bool listing_policy_is_proven(const struct listing_policy *p,
			      const struct listing_path *path)
{
	for (unsigned i = 0; i < path->n; i++)
		if (dir_peek(p, path->dirs[i])->is_proven)
			return true;
	return false;
}

/* A hit has saved at least one request, and earns no more than that. */
void listing_policy_delivered(struct listing_policy *p, uint64_t dir,
			      uint32_t names, uint64_t last, uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, dir, now_ms);

	d->reward = clamp((int64_t)GAIN * names, ENTRY_GAIN, LISTING_PAGE);
	d->group = last;
	dir_touch(p, last, now_ms)->group_dirs++;
}

/* The next group starts when a quarter of this one has been used, so that
 * readers who go in order do not all miss at its end. */
uint64_t listing_policy_hit(struct listing_policy *p, uint64_t dir)
{
	struct dir_state *d = map_get(&p->dirs, dir), *last;

	if (!d || !d->reward)
		return 0;
	entries_earn(p, d->reward);
	d->reward = 0;
	last = map_get(&p->dirs, d->group);
	if (!last || !last->group_dirs ||
	    4 * ++last->group_hits < last->group_dirs ||
	    p->entry_credit < LISTING_PAGE)
		return 0;
	last->group_dirs = last->group_hits = 0;
	return d->group;
}

/* ---- how ---- */

unsigned listing_policy_group_size(struct listing_policy *p, uint64_t parent,
				   unsigned aim, uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, parent, now_ms);
	unsigned n;

	if (d->large_children >= MAX_LARGE) {
		n = ++d->direct_children;
		return n >= FIRST_PROBE && !(n & (n - 1));
	}
	/* A wrong guess costs a round trip, which matters most to a lookup. */
	if (!d->child_keys)
		return aim == GROUP_PAGES_LOOKUP ? 1 : MAX_MEMBERS;
	return clamp(aim * LISTING_PAGE / d->child_keys, 1, MAX_MEMBERS);
}

unsigned listing_policy_child_cost(const struct listing_policy *p,
				   uint64_t parent)
{
	const struct dir_state *d = dir_peek(p, parent);

	if (d->large_children)
		return d->large_children >= MAX_LARGE ? LISTING_PAGE : 0;
	return clamp(d->child_keys, 0, LISTING_PAGE);
}

bool listing_policy_group_pays(const struct listing_policy *p,
			       const struct listing_group *g)
{
	return 2 * g->wanted >= g->members ||
	       g->members * dir_peek(p, g->parent)->child_keys <= LISTING_PAGE;
}

/* Whether direct listings would have taken several times as many requests. */
static bool has_small_dirs(const struct listing_group *g)
{
	return g->keys < g->dirs_seen * LISTING_LARGE_DIR;
}

bool listing_policy_group_continues(const struct listing_group *g)
{
	const unsigned most = clamp(g->wanted, 1, 2 * g->aim);

	return g->pages < most && g->members_seen >= 2 && has_small_dirs(g) &&
	       g->pages * g->members <= most * g->members_seen;
}

void listing_policy_group_completed(struct listing_policy *p,
				    const struct listing_group *g,
				    uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, g->parent, now_ms);

	if (!g->keys)
		return;
	d->child_keys = (g->keys + g->members - 1) / g->members;
	if (has_small_dirs(g))
		d->large_children = d->direct_children = 0;
	else
		d->large_children++;
}

void listing_policy_group_abandoned(struct listing_policy *p,
				    const struct listing_group *g,
				    uint64_t last, uint64_t now_ms)
{
	const bool last_is_large = 2 * g->last_keys * g->pages >= g->keys;
	struct dir_state *d = dir_touch(p, g->parent, now_ms);
	/* Some storages return shorter pages than were requested. */
	unsigned keys = g->pages * LISTING_PAGE;

	if (last && last_is_large) {
		listing_policy_set_direct(p, last, now_ms);
		keys = g->keys - g->last_keys;
	}
	if (g->members_seen < 2 || (g->pages == 1 && !has_small_dirs(g)))
		d->large_children++;
	else
		d->child_keys =
			keys / clamp(g->members_seen - 1, 1, g->members) +
			!last_is_large;
}

/* Less than 64, and chosen by the part of the name from its last dot on. */
static unsigned suffix_hash(const char *name, size_t len)
{
	const char *dot = memrchr(name, '.', len);
	unsigned hash = 0;

	for (; dot && dot < name + len; dot++)
		hash = (hash * 31 + (unsigned char)*dot) % 61 + 1;
	return hash;
}

static uint64_t suffix_bit(const char *name, size_t len)
{
	return UINT64_C(1) << suffix_hash(name, len);
}

bool listing_policy_expects_file(const struct listing_policy *p, uint64_t dir,
				 const char *name, size_t len)
{
	return dir_peek(p, dir)->file_suffixes & suffix_bit(name, len);
}

void listing_policy_found(struct listing_policy *p, uint64_t dir,
			  const char *name, size_t len, bool is_file,
			  uint64_t now_ms)
{
	struct dir_state *d = dir_touch(p, dir, now_ms);

	if (is_file)
		d->file_suffixes |= suffix_bit(name, len);
	else
		d->file_suffixes &= ~suffix_bit(name, len);
}

/* Names without a suffix have little in common, so their directory decides. */
bool listing_policy_expects_miss(const struct listing_policy *p, uint64_t dir,
				 const char *name, size_t len)
{
	const unsigned suffix = suffix_hash(name, len);

	return p->miss_credit[suffix] &&
	       (suffix || !listing_policy_expects_file(p, dir, name, len));
}

void listing_policy_looked_up(struct listing_policy *p, const char *name,
			      size_t len, bool is_missing)
{
	enum { MISS_GAIN = 2, MAX_MISS_CREDIT = 4 };
	uint8_t *credit = &p->miss_credit[suffix_hash(name, len)];

	*credit = (uint8_t)clamp(*credit + (is_missing ? MISS_GAIN : -1), 0,
				 MAX_MISS_CREDIT);
}

void listing_policy_set_direct(struct listing_policy *p, uint64_t dir,
			       uint64_t now_ms)
{
	dir_touch(p, dir, now_ms)->direct = true;
}

bool listing_policy_is_direct(const struct listing_policy *p, uint64_t dir)
{
	return dir_peek(p, dir)->direct;
}
