/* Frees space in a cache directory by choosing and evicting victims. */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "store/disk.h"
#include "store/drafts.h"

#define LOG_MODULE "store"
#include "runtime/log.h"

/* How many files in use, or of other directories, a search steps over before it
 * gives up. */
#define MAX_SKIPPED 4096

/* Times as much as is needed is asked back, since the next one needs room
 * too. */
#define ASK_AHEAD 16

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

struct tier_space space_of_locked(const struct dir *d)
{
	const uint64_t used = dir_used_locked(d) + DIR_SLACK;
	const bool full = used < d->capacity && d->n_entries >= d->max_entries;

	return (struct tier_space){ d->capacity, full ? d->capacity : used };
}

bool space_lacks_inodes(struct dir *d)
{
	struct statvfs st;
	uint64_t spare;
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
	first = lacks && !d->lacked_inodes;
	d->lacked_inodes |= lacks;
	d->max_entries = less(d->n_entries + st.f_favail, spare);
	mutex_unlock(&d->store->mutex);
	if (first)
		log_warn("disk is out of inodes, evicting to cache new files",
			 "dir=%s files=%" PRIu64, d->path, d->max_entries);
	return lacks;
}

void space_check_inodes(struct dir *d)
{
	bool close;

	mutex_lock(&d->store->mutex);
	close = d->n_entries + SPARE_INODES >= d->max_entries;
	mutex_unlock(&d->store->mutex);
	if (close)
		(void)space_lacks_inodes(d);
}

static ssize_t measure_work(struct task *t)
{
	struct dir *d = container_of(t, struct chore, task)->dir;
	struct statvfs st;

	if (fstatvfs(d->fd, &st) < 0 || !st.f_blocks)
		return 0;
	mutex_lock(&d->store->mutex);
	d->disk_bytes =
		dir_used_locked(d) + (uint64_t)st.f_bavail * st.f_frsize;
	mutex_unlock(&d->store->mutex);
	return 0;
}

static void on_measured(struct task *t)
{
	struct chore *c = container_of(t, struct chore, task);

	if (c->dir)
		c->busy = false;
	else
		free(c);
}

/* Only the loop uses the chore's `busy`. */
void store_measure_disks(struct store *s)
{
	struct dir *d;

	for (d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (!d->measurer || d->measurer->busy)
			continue;
		d->measurer->busy = true;
		workpool_submit(d->pool, s->loop, &d->measurer->task,
				measure_work, on_measured);
	}
}

struct evict_node *space_victim_locked(struct dir *d,
				       const struct evict_node *n,
				       struct evict_node *after)
{
	struct list *next;

	if (!after || store_is_replica(after->id)) {
		after = evictor_victim(d->replicas, NULL, after);
		if (after)
			return after;
	}
	next = after ? after->link.next : d->first_to_go.next;
	if (after && entry_of(after)->eviction == STORE_EVICTS_BY_POLICY)
		return evictor_victim(d->evictor, n, after);
	if (n && next == &n->link)
		next = next->next;
	if (next == &d->first_to_go)
		return evictor_victim(d->evictor, n, NULL);
	return list_entry(next, struct evict_node, link);
}

/* Ids of granted files in the way, as much as is needed: each is asked for
 * once until it is granted again. */
static void ask_for(struct entry *e, struct buffer *ask, struct space *asked)
{
	if (e->asked)
		return;
	e->asked = true;
	*(uint64_t *)buffer_add(ask, sizeof(uint64_t)) = e->node.id;
	asked->bytes += e->used;
	asked->files++;
}

/* Files that may go for the sake of `n`. */
struct search {
	struct dir *dir;
	const struct evict_node *n;
	struct quota_group *group; /* not NULL: of this one only */
	bool spare_only;           /* only those in dir->first_to_go */
};

/* The next of them after `after`, or the first; NULL: there are no more. */
static struct entry *next_victim(const struct search *s, struct entry *after)
{
	struct evict_node *v = after ? &after->node : NULL;
	const struct quota_member *m = NULL;
	unsigned i;

	if (s->n && store_is_replica(s->n->id)) {
		v = evictor_victim(s->dir->replicas, s->n, v);
		return v ? entry_of(v) : NULL;
	}
	if (!s->group) {
		v = space_victim_locked(s->dir, s->n, v);
		if (!v || (s->spare_only &&
			   entry_of(v)->eviction != STORE_EVICTS_FIRST))
			return NULL;
		return entry_of(v);
	}
	v = after ? &after->member->node : NULL;
	for (i = 0; i < MAX_SKIPPED; i++) {
		v = evictor_victim(s->group->evictor, s->n, v);
		if (!v)
			return NULL;
		m = container_of(v, struct quota_member, node);
		if (m->entry->dir == s->dir && (!s->n || v->id != s->n->id))
			return m->entry;
	}
	return NULL;
}

/* Whether victims that make up for `need` can go; those that are granted are
 * asked for if not. */
static bool enough(const struct search *s, struct space need,
		   struct buffer *ask, bool *in_use)
{
	const struct space ahead = { need.bytes * ASK_AHEAD,
				     need.files * ASK_AHEAD };
	struct entry *e = next_victim(s, NULL);
	struct space have = { 0 }, asked = { 0 };
	unsigned skipped = 0;

	for (; e && !covers(have, need) && skipped < MAX_SKIPPED;
	     e = next_victim(s, e)) {
		if (!entry_stays(e)) {
			have.bytes += e->used;
			have.files++;
			continue;
		}
		skipped++;
		if (e->grants && !covers(asked, ahead))
			ask_for(e, ask, &asked);
	}
	*in_use = skipped > 0;
	return covers(have, need);
}

/* Of what goes, `promised` bytes are room for the file that comes. */
static void evict(const struct search *s, struct space need, uint64_t promised,
		  struct list *gone)
{
	struct entry *next = next_victim(s, NULL), *e;
	struct space have = { 0 };
	uint64_t rest;

	while (!covers(have, need)) {
		e = next;
		assert(e);
		/* As enough() has found them: what it has stepped over between
		 * two of them is not stepped over again. */
		next = next_victim(s, e);
		if (entry_stays(e))
			continue;
		rest = less(promised, have.bytes);
		e->promised = rest < e->used ? rest : e->used;
		s->dir->promised_bytes += e->promised;
		have.bytes += e->used;
		have.files++;
		dir_evict_locked(e, gone);
	}
}

/* What `d` lacks for `need` more. */
static struct space lacking_locked(const struct dir *d, struct space need)
{
	/* What was promised is charged twice until the files are removed.  The
	 * rest of them is nobody's until then. */
	const uint64_t bytes =
		dir_used_locked(d) - d->promised_bytes + need.bytes + DIR_SLACK;

	return (struct space){ less(bytes, d->capacity),
			       less(d->n_entries + need.files,
				    d->max_entries) };
}

static int make_locked(const struct search *s, struct space lacks,
		       uint64_t promised, struct list *gone, struct buffer *ask)
{
	bool in_use;

	if (!enough(s, lacks, ask, &in_use))
		return in_use ? -ENOSPC : ERR_NOT_ADMITTED;
	evict(s, lacks, promised, gone);
	return 0;
}

static int make_in_dir_locked(const struct search *s, struct space need,
			      struct list *gone, struct buffer *ask)
{
	const struct space lacks = lacking_locked(s->dir, need);
	int rv = 0;

	if (lacks.bytes || lacks.files)
		rv = need.bytes + DIR_SLACK > s->dir->capacity
			     ? ERR_NOT_ADMITTED
			     : make_locked(s, lacks, lacks.bytes, gone, ask);
	if (!rv)
		replicas_keep_headroom_locked(s->dir, need.bytes, gone, ask);
	return rv;
}

int space_make_for_replica_locked(struct dir *d, const struct evict_node *n,
				  struct space need, struct list *gone,
				  struct buffer *ask)
{
	const struct search search = { d, n, NULL, false };
	struct space lacks = lacking_locked(
		d, (struct space){
			   need.bytes + d->capacity / REPLICAS_FREE_PART,
			   need.files + d->max_entries / REPLICAS_FREE_PART });
	bool in_use;

	/* Replacing as much as it needs takes nothing from other files. */
	lacks.bytes -= less(lacks.bytes, need.bytes);
	lacks.files -= less(lacks.files, need.files);
	if (!gone)
		return enough(&search, lacks, ask, &in_use) ? 0
							    : ERR_NOT_ADMITTED;
	return make_locked(&search, lacks, lacks.bytes, gone, ask);
}

int space_make_locked(struct dir *d, const struct evict_node *n,
		      struct space need, struct list *gone, struct buffer *ask)
{
	return make_in_dir_locked(&(struct search){ d, n, NULL, false }, need,
				  gone, ask);
}

int space_make_spare_locked(struct dir *d, const struct evict_node *n,
			    struct space need, struct list *gone,
			    struct buffer *ask)
{
	return make_in_dir_locked(&(struct search){ d, n, NULL, true }, need,
				  gone, ask);
}

int space_make_in_group_locked(struct dir *d, struct quota_group *g,
			       uint64_t over, const struct evict_node *n,
			       struct space need, struct list *gone,
			       struct buffer *ask)
{
	const struct search search = { d, n, g, false };
	const struct space lacks = lacking_locked(d, need);
	struct space goes = lacks;

	if (over > g->used)
		return ERR_NOT_ADMITTED;
	if (goes.bytes < over)
		goes.bytes = over;
	return make_locked(&search, goes, lacks.bytes, gone, ask);
}

enum store_refusal space_refusal_locked(const struct dir *d)
{
	const uint64_t others = d->entry_bytes - d->pinned_bytes;

	if (others >= d->pinned_bytes + d->draft_bytes)
		return STORE_REFUSED_IN_USE;
	return d->pinned_bytes >= d->draft_bytes ? STORE_REFUSED_PINS
						 : STORE_REFUSED_UNPERSISTED;
}

void space_recall_grants(struct store *s, struct buffer *ask)
{
	if (ask->len)
		store_recall_grants(s, (uint64_t *)(void *)ask->at,
				    ask->len / sizeof(uint64_t));
	buffer_close(ask);
}
