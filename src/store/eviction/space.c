/* Frees space in a cache directory by choosing and evicting victims. */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "store/dirs/index.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* How many files in use, or of other directories, a search steps over before it
 * gives up. */
#define MAX_SKIPPED 4096

/* Times as much as is needed is asked back, since the next one needs room
 * too. */
#define ASK_AHEAD 16

/* A recalled grant or a removal that takes longer is not waited for. */
#define COMING_MS 1000

/* How many files space_evict() takes each time it holds the mutex. */
#define STEP_FILES 256

/* The part of a directory's bytes and inodes that replicas leave free. */
#define REPLICAS_FREE_PART 16

/* Inodes left alone, besides those of subdirectories to come: for files that
 * are being made, and a new index. */
#define SPARE_INODES 16

static uint64_t less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

static bool covers(struct space have, struct space need)
{
	return have.bytes >= need.bytes && have.files >= need.files;
}

/* What is used, or kept free for the directory's own files. */
static uint64_t taken_locked(const struct dir *d)
{
	return dir_used_locked(d) + DIR_SLACK + recency_reserve_locked(d) +
	       index_reserve_locked(d);
}

struct tier_space space_of_locked(const struct dir *d)
{
	const uint64_t used = taken_locked(d);
	const uint64_t limit = dir_limit_locked(d);
	const bool full = used < limit && d->n_entries >= d->entry_limit;

	return (struct tier_space){ limit, full ? limit : used };
}

struct space space_excess_locked(const struct dir *d)
{
	const uint64_t bytes = taken_locked(d) - d->leaving_bytes;

	return (struct space){
		less(bytes, dir_limit_locked(d)),
		less(d->n_entries, d->entry_limit),
	};
}

bool space_lacks_inodes(struct dir *d)
{
	struct statvfs st;
	uint64_t spare, limit;
	bool lacks, first;

	/* Some file systems make inodes as they need them: they say 0, or how
	 * many there is room for, which tells nothing of a disk that is full.
	 */
	if (fstatvfs(d->fd, &st) < 0 || !st.f_files ||
	    (uint64_t)st.f_bavail * st.f_frsize < PIECE)
		return false;
	mutex_lock(&d->store->mutex);
	spare = N_SUBDIRS - d->n_subdirs + SPARE_INODES;
	lacks = st.f_favail <= spare;
	d->max_entries = less(d->n_entries + st.f_favail, spare);
	limit = free_space_entry_limit_locked(d, &st, d->max_entries);
	d->entry_limit = limit;
	first = d->n_entries >= limit && !d->lacked_inodes;
	d->lacked_inodes |= first;
	mutex_unlock(&d->store->mutex);
	if (first)
		log_warn("disk is short of inodes, evicting to cache new files",
			 "dir=%s files=%" PRIu64, d->path, limit);
	return lacks;
}

void space_check_inodes(struct dir *d)
{
	bool close;

	mutex_lock(&d->store->mutex);
	close = d->n_entries + SPARE_INODES >= d->entry_limit;
	mutex_unlock(&d->store->mutex);
	if (close)
		(void)space_lacks_inodes(d);
}

/* ---- idle space ---- */

uint64_t space_idle_locked(const struct dir *d)
{
	return evictor_idle_bytes(d->evictor, use_now_ms(d->store));
}

uint64_t store_preload_room(struct store *s, const struct store_rules *rules)
{
	const uint64_t now_ms = use_now_ms(s);
	const struct quota_group *g;
	struct tier_space space;
	uint64_t room = 0, idle;

	if (rules->never)
		return 0;
	mutex_lock(&s->mutex);
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (d->service != IN_SERVICE ||
		    successor_is_refusing(&d->ledger.successor))
			continue;
		space = space_of_locked(d);
		idle = space_idle_locked(d) + d->first_to_go_bytes +
		       evictor_idle_bytes(d->replicas, now_ms);
		room += less(space.capacity + idle, space.used);
	}
	g = rules_group_locked(s, rules);
	if (g) {
		idle = evictor_idle_bytes(g->evictor, now_ms);
		room = less(room, less(rules_over_locked(s, g, room), idle));
	}
	mutex_unlock(&s->mutex);
	return room;
}

/* ---- finding victims ---- */

#define NO_FILE (UINT64_MAX & ~STORE_REPLICA_BITS)

/* Which protected files may go after all others. */
enum reach { NO_PINS, PARTIAL_PINS, ALL_PINS };

/* The files that may go, in the order of the last four members. */
struct search {
	struct dir *dir;
	struct quota_group *group; /* not NULL: of this one only */
	uint64_t file;             /* the one that needs the space */

	const struct evict_need *replicas; /* NULL: none of them */
	bool first_to_go;
	const struct evict_need *others; /* likewise */
	enum reach pins;
};

struct evict_need space_forced(const struct store *s)
{
	return (struct evict_need){ .kind = EVICT_FORCED,
				    .id = NO_FILE,
				    .now_ms = use_now_ms(s) };
}

static struct entry *next_in_group(const struct search *s, struct entry *after)
{
	struct evict_node *v = after ? &after->member->node : NULL;
	struct entry *e;

	for (unsigned i = 0; i < MAX_SKIPPED; i++) {
		v = evictor_victim(s->group->evictor, s->others, v);
		if (!v)
			return NULL;
		e = container_of(v, struct quota_member, node)->entry;
		if (e->dir == s->dir)
			return e;
	}
	return NULL;
}

static struct evict_node *next_in_dir(const struct search *s,
				      struct evict_node *v)
{
	struct dir *d = s->dir;
	struct list *l;

	if (s->replicas && (!v || store_is_replica(v->id))) {
		v = evictor_victim(d->replicas, s->replicas, v);
		if (v)
			return v;
	}
	if (s->first_to_go &&
	    (!v || entry_of(v)->eviction == STORE_EVICTS_FIRST)) {
		l = v ? v->link.next : d->first_to_go.next;
		if (l != &d->first_to_go)
			return list_entry(l, struct evict_node, link);
		v = NULL;
	}
	return s->others ? evictor_victim(d->evictor, s->others, v) : NULL;
}

/* The most recently cached files come first, because those have made a pin
 * grow. */
static struct entry *next_pinned(struct dir *d, struct entry *after)
{
	struct list *l = after ? after->place.link.prev : d->entries.prev;

	for (; d->pinned_bytes && l != &d->entries; l = l->prev) {
		struct place *p = list_entry(l, struct place, link);

		if (p->is_entry &&
		    rules_is_held_by_pin(container_of(p, struct entry, place)))
			return container_of(p, struct entry, place);
	}
	return NULL;
}

/* The newest come first, so that the same files yield each time. */
static struct entry *next_kept(const struct search *s, struct entry *after)
{
	struct list *l = after ? after->node.link.prev : s->dir->kept.prev;

	if (s->pins != NO_PINS && l != &s->dir->kept)
		return entry_of(list_entry(l, struct evict_node, link));
	return s->pins == ALL_PINS ? next_pinned(s->dir, NULL) : NULL;
}

/* The next victim after `after`, or the first; NULL: there are no more. */
static struct entry *next_victim(const struct search *s, struct entry *after)
{
	struct evict_node *v;

	do {
		if (s->group) {
			after = next_in_group(s, after);
		} else if (after && rules_is_held_by_pin(after)) {
			after = next_pinned(s->dir, after);
		} else if (after && after->kept) {
			after = next_kept(s, after);
		} else if ((v = next_in_dir(s, after ? &after->node : NULL))) {
			after = entry_of(v);
		} else {
			after = next_kept(s, NULL);
		}
	} while (after && after->node.id == s->file);
	return after;
}

struct evict_node *space_victim_locked(struct dir *d, struct evict_node *after)
{
	const struct evict_need all = space_forced(d->store);

	return next_in_dir(
		&(struct search){ d, NULL, NO_FILE, &all, true, &all, NO_PINS },
		after);
}

void space_ask_locked(struct entry *e, struct buffer *ask)
{
	e->asked = true;
	e->asked_ms = (uint32_t)use_now_ms(e->dir->store);
	*(uint64_t *)buffer_add(ask, sizeof(uint64_t)) = e->node.id;
}

static void count_in(struct space *sum, const struct entry *e)
{
	sum->bytes += e->used;
	sum->files++;
}

static bool is_for_idle(const struct search *s)
{
	return s->others && s->others->kind == EVICT_SPECULATIVE;
}

/* Whether the victims make up for `need`, with the results of
 * space_make_locked().  Granted ones in the way are recalled, each once until
 * it is granted again. */
static int check_victims(const struct search *s, struct space need,
			 struct buffer *ask)
{
	const struct space ahead = { need.bytes * ASK_AHEAD,
				     need.files * ASK_AHEAD };
	const struct dir *d = s->dir;
	const uint64_t now_ms = use_now_ms(d->store);
	struct space have = { 0 }, asked = { 0 }, soon = { 0 };
	unsigned skipped = 0;

	for (struct entry *e = next_victim(s, NULL);
	     e && !covers(have, need) && skipped < MAX_SKIPPED;
	     e = next_victim(s, e)) {
		/* A pinned file is worth the wait for those before it. */
		if ((e->kept || rules_is_held_by_pin(e)) && covers(soon, need))
			break;
		if (!entry_stays(e)) {
			count_in(&have, e);
			count_in(&soon, e);
			continue;
		}
		skipped++;
		if (e->grants && !e->asked &&
		    (is_for_idle(s) || !covers(asked, ahead))) {
			space_ask_locked(e, ask);
			count_in(&asked, e);
			count_in(&soon, e);
		} else if (e->cut_at ||
			   (e->asked &&
			    (uint32_t)now_ms - e->asked_ms < COMING_MS)) {
			count_in(&soon, e);
		}
	}
	if (covers(have, need))
		return 0;
	/* A large victim of another fill may leave enough for this one too. */
	if (!s->group && now_ms < d->evicted_ms + COMING_MS)
		soon.bytes += d->leaving_bytes - d->promised_bytes -
			      d->unlinked_bytes;
	if (covers(soon, need))
		return -EAGAIN;
	return skipped ? -ENOSPC : ERR_NOT_ADMITTED;
}

/* ---- evicting ---- */

static void count_evicted(struct space *have, struct entry *e,
			  uint64_t promised)
{
	const uint64_t rest = less(promised, have->bytes);

	e->promised = rest < e->used ? rest : e->used;
	e->dir->promised_bytes += e->promised;
	count_in(have, e);
}

/* Of what goes, `promised` bytes are room for the file that comes. */
static void evict(const struct search *s, struct space need, uint64_t promised,
		  struct list *gone)
{
	struct entry *next = next_victim(s, NULL), *e, *tail;
	struct space have = { 0 };
	struct entry *copied[COPIED_SEARCHED];
	size_t n = 0;

	if (s->dir->copied.len && !s->group && !covers(have, need))
		n = copied_find_locked(next, need, s->file, copied);
	for (size_t i = 0; i < n; i++) {
		dir_evict_locked(copied[i], gone);
		count_evicted(&have, copied[i], promised);
	}
	while (!covers(have, need)) {
		e = next;
		assert(e); /* check_victims() has found enough. */
		next = next_victim(s, e);
		if (entry_stays(e))
			continue;
		if (rules_is_held_by_pin(e))
			rules_note_evicted_pin_locked(e);
		tail = NULL;
		if (have.files >= need.files && !is_for_idle(s) &&
		    (e->eviction == STORE_EVICTS_BY_POLICY || e->kept))
			tail = tail_evict_locked(e, need.bytes - have.bytes,
						 gone);
		if (tail)
			e = tail;
		else
			dir_evict_locked(e, gone);
		count_evicted(&have, e, promised);
	}
	s->dir->evicted_ms = use_now_ms(s->dir->store);
}

static struct space space_less(struct space a, struct space b)
{
	return (struct space){ less(a.bytes, b.bytes), less(a.files, b.files) };
}

/* Returns the space of the files that it has evicted or recalled. */
static struct space evict_step_locked(struct dir *d, struct space need,
				      struct list *gone, struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	const struct search s = { d,    NULL, NO_FILE,     &all,
				  true, &all, PARTIAL_PINS };
	struct space have = { 0 }, soon = { 0 };
	unsigned skipped = 0;

	for (struct entry *e = next_victim(&s, NULL);
	     e && !covers(soon, need) && have.files < STEP_FILES &&
	     skipped < MAX_SKIPPED;
	     e = next_victim(&s, e)) {
		if (!entry_stays(e)) {
			count_in(&have, e);
			count_in(&soon, e);
			continue;
		}
		skipped++;
		if (e->grants && !e->asked) {
			space_ask_locked(e, ask);
			count_in(&soon, e);
		}
	}
	evict(&s, space_less(have, space_less(have, need)), 0, gone);
	return soon;
}

void space_evict(struct dir *d, struct space need)
{
	while (need.bytes || need.files) {
		struct space step = { 0 };
		struct buffer ask = { 0 };
		struct list gone;

		list_init(&gone);
		mutex_lock(&d->store->mutex);
		if (!d->store->closing)
			step = evict_step_locked(d, need, &gone, &ask);
		mutex_unlock(&d->store->mutex);
		dir_remove_all(&gone);
		space_recall_grants(d->store, &ask);
		if (!step.files)
			return;
		need = space_less(need, step);
	}
}

/* Promised bytes are charged twice until their files are removed. */
static uint64_t charged_locked(const struct dir *d)
{
	return taken_locked(d) - d->promised_bytes;
}

/* What `d` lacks for `need` more.  In withheld space a file only replaces
 * others; free_space.c evicts the rest in the background. */
static struct space lacking_locked(const struct dir *d, struct space need)
{
	const uint64_t charged = charged_locked(d);
	const uint64_t unused = less(dir_limit_locked(d), charged);

	return (struct space){
		less(need.bytes, unused) + less(charged, d->capacity),
		less(need.files, less(d->entry_limit, d->n_entries)) +
			less(d->n_entries, d->max_entries)
	};
}

/* If `gone` is NULL, only tells whether it would succeed. */
static int make_locked(const struct search *s, struct space lacks,
		       uint64_t promised, struct list *gone, struct buffer *ask)
{
	int rv;

	if (!lacks.bytes && !lacks.files)
		return 0;
	rv = check_victims(s, lacks, ask);
	if (!rv && gone)
		evict(s, lacks, promised, gone);
	return rv;
}

/* Like make_locked(), but takes only idle files and those that go first. */
static int make_from_idle_locked(struct dir *d, const struct evict_need *n,
				 struct space lacks, struct list *gone,
				 struct buffer *ask)
{
	const struct evict_need idle = { .kind = EVICT_SPECULATIVE,
					 .id = n->id,
					 .place = n->place,
					 .now_ms = n->now_ms };
	const struct search search = {
		d, NULL, n->id, &idle, !store_is_replica(n->id), &idle, NO_PINS
	};

	return make_locked(&search, lacks, lacks.bytes, gone, ask);
}

int space_make_locked(struct dir *d, const struct evict_need *n,
		      struct space need, struct list *gone, struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	const struct search search = {
		d,    NULL,         n ? n->id : NO_FILE,       &all,
		true, n ? n : &all, n ? NO_PINS : PARTIAL_PINS
	};
	const struct space lacks = lacking_locked(d, need);
	int rv = ERR_NOT_ADMITTED;

	if (need.bytes + DIR_SLACK > d->capacity)
		return ERR_NOT_ADMITTED;
	if (is_for_idle(&search))
		return make_from_idle_locked(d, search.others, lacks, gone,
					     ask);
	if (lacks.bytes && d->crowding == DISK_CROWDED)
		d->crowding = DISK_STARVED;
	/* Idle files go before replicas in use, and are worth waiting for. */
	if (space_idle_locked(d))
		rv = make_from_idle_locked(d, search.others, lacks, gone, ask);
	if (rv && rv != -EAGAIN)
		rv = make_locked(&search, lacks, lacks.bytes, gone, ask);
	if (!rv)
		replicas_keep_headroom_locked(d, need.bytes, gone, ask);
	return rv;
}

int space_make_for_draft_locked(struct dir *d, uint64_t bytes, bool evicts_pins,
				struct list *gone, struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	const struct search search = { d,    NULL, NO_FILE, &all,
				       true, &all, ALL_PINS };
	const struct space need = { bytes, 0 }, lacks = lacking_locked(d, need);
	int rv = space_make_locked(d, NULL, need, gone, ask);

	if (rv && rv != -EAGAIN && evicts_pins)
		rv = make_locked(&search, lacks, lacks.bytes, gone, ask);
	return d->withheld && charged_locked(d) + bytes <= d->capacity ? 0 : rv;
}

int space_make_spare_locked(struct dir *d, const struct evict_need *n,
			    struct space need, struct list *gone,
			    struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	const struct search search = {
		d, NULL, n->id, &all, true, NULL, NO_PINS
	};
	const struct space lacks = lacking_locked(d, need);
	const int rv = make_locked(&search, lacks, lacks.bytes, gone, ask);

	if (!rv)
		replicas_keep_headroom_locked(d, need.bytes, gone, ask);
	return rv;
}

int space_make_for_replica_locked(struct dir *d, const struct evict_need *n,
				  struct space need, struct list *gone,
				  struct buffer *ask)
{
	const struct search search = {
		d, NULL, n->id, n, false, NULL, NO_PINS
	};
	const uint64_t idle = space_idle_locked(d);
	struct space lacks = lacking_locked(
		d,
		(struct space){
			need.bytes + dir_limit_locked(d) / REPLICAS_FREE_PART,
			need.files + d->entry_limit / REPLICAS_FREE_PART });

	if (idle > lacks.bytes)
		return make_from_idle_locked(d, n, lacking_locked(d, need),
					     gone, ask);
	/* Replacing as much as it needs takes nothing from other files. */
	lacks.bytes -= less(lacks.bytes, need.bytes);
	lacks.files -= less(lacks.files, need.files);
	return make_locked(&search, lacks, lacks.bytes, gone, ask);
}

int space_make_in_group_locked(struct dir *d, struct quota_group *g,
			       uint64_t over, const struct evict_need *n,
			       struct space need, struct list *gone,
			       struct buffer *ask)
{
	const struct evict_need all = space_forced(d->store);
	const struct search search = { d,      g,     n ? n->id : NO_FILE,
				       NULL,   false, n ? n : &all,
				       NO_PINS };
	const struct space lacks = lacking_locked(d, need);
	struct space goes = lacks;

	if (over > g->used)
		return ERR_NOT_ADMITTED;
	if (goes.bytes < over)
		goes.bytes = over;
	return make_locked(&search, goes, lacks.bytes, gone, ask);
}

enum store_refusal space_refusal_locked(const struct dir *d, bool is_partial)
{
	const uint64_t pins =
		d->pinned_bytes + (is_partial ? 0 : d->kept_bytes);

	if (d->entry_bytes - pins >= pins + d->draft_bytes)
		return STORE_REFUSED_IN_USE;
	return pins >= d->draft_bytes ? STORE_REFUSED_PINS
				      : STORE_REFUSED_UNPERSISTED;
}

void space_recall_grants(struct store *s, struct buffer *ask)
{
	if (ask->len)
		store_recall_grants(s, (uint64_t *)(void *)ask->at,
				    ask->len / sizeof(uint64_t));
	buffer_close(ask);
}
