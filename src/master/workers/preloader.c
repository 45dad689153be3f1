/*
 * Runs preloads (preloader.h).
 *
 * A preload walks its tree twice.  The survey measures it, and waits whenever
 * it has found more than the reads cover.  The second walk submits the files
 * (preload_feed.c).
 *
 * While the leader knows a storage to throttle any process, its preloads pause,
 * because each worker gives way only to its own readers.  They take back the
 * pieces in flight, and later walk the tree anew.
 *
 * Failures: nothing is repeated or reported, since readers fetch what is
 * missing.  If pieces keep failing, for lack of space or otherwise, the preload
 * gives up, and holds its tree for a while so that no other one starts there.
 *
 * Workers report no misses while they have no free or idle space.  The leader
 * sets the pause between reports: 20 ms, or more to stay under 1,000 calls and
 * 100,000 reads a second.  Workers cannot count reads through a grant, so while
 * a preload runs, its files are granted only after their first read.  That ends
 * once a fifth of the preloaded bytes has been read.
 */

#include "master/workers/preloader.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "core/namespace/policy/rules.h"
#include "master/metadata/own_options.h"
#include "master/workers/preload_state.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	PRELOADS_MAX = 1024,
	DEPTH_MAX = 64,    /* Reads of deeper files are ignored. */
	TURN_STEPS = 1024, /* entries or pieces in one loop iteration */

	/* Each call takes a millisecond of the budget for reports, and so do
	 * this many reads. */
	READS_PER_MS = 100,
	PAUSE_MIN_MS = 20,

	HOLD_MS = 60000,
	THROTTLED_EVERY_MS = 250, /* between visits of all workers */
};

static void preloader_turn(struct timer *t);

static struct namespace *tree(const struct preloader *p)
{
	return journal_namespace(p->loader->o.journal);
}

/* Every worker may report again within this time. */
static uint32_t report_pause_ms(const struct preloader *p)
{
	const uint64_t now_ms = loop_now_ms(p->loop);

	return (uint32_t)(most(p->reports_until_ms, now_ms + PAUSE_MIN_MS) -
			  now_ms);
}

static uint64_t settle_ms(const struct preloader *p)
{
	return UINT64_C(2) * report_pause_ms(p);
}

static void preloader_schedule(struct preloader *p)
{
	if (!list_empty(&p->ready) && list_empty(&p->turn.link))
		loop_timer_start(p->loop, &p->turn, 0, preloader_turn);
}

static void preload_set_working(struct preload *l, bool is_working)
{
	l->preloader->n_working += (unsigned)is_working - l->is_working;
	l->is_working = is_working;
	metric_set(METRIC_preloads_active, l->preloader->n_working);
}

void preload_wake(struct preload *l)
{
	if (!list_empty(&l->link))
		return;
	list_push_back(&l->preloader->ready, &l->link);
	preload_set_working(l, true);
	preloader_schedule(l->preloader);
}

static void preload_log(const struct preload *l, const char *event)
{
	char path[PATH_MAX];

	if (namespace_path(tree(l->preloader), l->node->id, path,
			   sizeof(path)) > 0)
		log_info(event,
			 "path=\"%s\" bytes=%" PRIu64 " fetched=%" PRIu64, path,
			 l->survey.bytes, l->fetched);
}

static void preload_end(struct preload *l)
{
	assert(l->state != PRELOAD_ENDED);
	l->state = PRELOAD_ENDED;
	l->node->user = NULL;
	l->node = NULL;
	loop_timer_stop(&l->timer);
	preload_feed_cancel(l);
	preload_wake(l);
}

/* The walks. */

static uint32_t read_bits(const struct inode_view *v)
{
	return S_ISDIR(v->mode) ? 0555 : 0444;
}

static struct read_access read_access_of(const struct preloader *p,
					 const struct inode_view *v)
{
	const schema_bytes acl = v->flags & ATTR_HAS_XATTRS
					 ? namespace_access_acl(tree(p), v->id)
					 : (schema_bytes){ 0 };

	return (struct read_access){ v->uid, v->gid, v->mode & read_bits(v),
				     acl.len ? crc32c(0, acl.ptr, acl.len)
					     : 0 };
}

/* The readers are not known here.  But they may read whatever is public, or is
 * protected like an entry that they have read. */
static bool preload_may_read(const struct preload *l,
			     const struct inode_view *v)
{
	const struct read_access a = read_access_of(l->preloader, v);

	return (a.mode == read_bits(v) && !a.acl) ||
	       !memcmp(&a, S_ISDIR(v->mode) ? &l->dir_access : &l->file_access,
		       sizeof(a)) ||
	       preload_find(&l->preloader->policy, v->id);
}

static bool preload_covers(const struct preload *l, const struct inode_view *v)
{
	return v->id == l->node->id ||
	       (v->mount == l->mount &&
		preload_includes(&l->preloader->policy, v->parent, v->id) &&
		preload_may_read(l, v));
}

/* A directory in which many names were read may be huge, and a walk would list
 * all of it.  Lookups have it listed in proportion to their number. */
static bool awaits_listing(const struct preloader *p, uint64_t dir)
{
	const struct preload_node *node = preload_find(&p->policy, dir);
	struct inode_view v;

	return node && node->missed_children >= PRELOAD_MISSES / 2 &&
	       !namespace_get(tree(p), dir, &v) && !v.complete_ms;
}

static bool preload_may_enter(struct tree_walk *w, const struct inode_view *dir)
{
	struct preload *l = container_of(w, struct preload, walk);

	if (!l->node || !preload_covers(l, dir))
		return false;
	if (!awaits_listing(l->preloader, dir->id))
		return true;
	l->is_size_unknown = true;
	return false;
}

static void on_walk_ready(struct tree_walk *w)
{
	preload_wake(container_of(w, struct preload, walk));
}

int preload_next_entry(struct preload *l, struct inode_view *v)
{
	int rv;

	if (l->walk_state == WALK_DONE)
		return 0;
	if (l->walk_state == WALK_NEW) {
		l->walk_state = WALK_DONE;
		if (namespace_get(tree(l->preloader), l->node->id, v))
			return 0;
		if (S_ISDIR(v->mode) && preload_may_enter(&l->walk, v)) {
			tree_walk_start(&l->walk, v->id);
			l->walk_state = WALK_IN_TREE;
		}
		return 1;
	}
	rv = tree_walk_next(&l->walk, v);
	if (!rv) {
		tree_walk_close(&l->walk);
		l->walk_state = WALK_DONE;
	}
	return rv;
}

bool preload_wants(const struct preload *l, const struct inode_view *v)
{
	struct rules rules;

	return S_ISREG(v->mode) && v->length && v->id == v->file_id &&
	       !v->staged.draft && preload_covers(l, v) &&
	       !namespace_rules(tree(l->preloader), v->id, &rules) &&
	       !rules.never;
}

uint64_t preload_readers_left_ms(const struct preload *l)
{
	const struct preloader *p = l->preloader;
	const uint64_t end_ms = l->read_ms + QUIET_MS + report_pause_ms(p);

	return end_ms - least(end_ms, loop_now_ms(p->loop));
}

static void on_settled(struct timer *t)
{
	struct preload *l = container_of(t, struct preload, timer);
	struct preloader *p = l->preloader;

	if (awaits_listing(p, l->node->id) && preload_readers_left_ms(l)) {
		loop_timer_start(p->loop, t, settle_ms(p), on_settled);
		return;
	}
	l->state = PRELOAD_SURVEYING;
	preload_wake(l);
}

/* This and the other steps return whether there is more to do at once. */
static bool survey_step(struct preload *l)
{
	struct preloader *p = l->preloader;
	struct inode_view v;
	int rv;

	if (!preload_survey_is_covered(&l->survey, l->node))
		return false;
	/* A few reads in a huge tree must not have much of it listed. */
	l->walk.window = l->node->misses * PRELOAD_COVERAGE;
	rv = preload_next_entry(l, &v);
	if (rv == -EAGAIN)
		return false;
	l->is_size_unknown |= rv < 0 && loader_is_away(rv);
	if (l->is_size_unknown ||
	    (!rv && !preload_try_start(l->node, &l->survey))) {
		preload_postpone(l->node);
		preload_end(l);
	} else if (!rv) {
		l->state = PRELOAD_LOADING;
		l->walk_state = WALK_NEW;
		l->walk.window = 0;
		l->read_ms = loop_now_ms(p->loop);
		metric_add(METRIC_preloads, 1);
		preload_log(l, "preload started");
	} else {
		l->survey.entries++;
		if (rv == 1 && preload_wants(l, &v))
			preload_survey_add(&l->survey, &p->policy, v.id,
					   v.length,
					   loop_now_ms(p->loop) - settle_ms(p));
	}
	return true;
}

/* The life of a preload. */

static void on_hold_ended(struct timer *t)
{
	struct preload *l = container_of(t, struct preload, timer);

	preload_forget(&l->preloader->policy, l->node);
}

static bool throttles_a_worker(const struct workers *workers, uint32_t mount)
{
	for (size_t i = 0; i < workers->n; i++) {
		const struct known_worker *k = workers->at[i];

		for (size_t j = 0; k->live && j < k->n_throttled; j++)
			if (k->throttled[j].mount == mount)
				return true;
	}
	return false;
}

static bool preload_is_throttled(struct preload *l)
{
	const struct preloader *p = l->preloader;
	const uint64_t now_ms = loop_now_ms(p->loop);
	const struct storage *own;

	if (now_ms >= l->next_check_ms) {
		own = map_get(&p->loader->o.mounts->by_id, l->mount);
		l->next_check_ms = now_ms + THROTTLED_EVERY_MS;
		l->is_throttled = (own && storage_throttling_ms(own)) ||
				  throttles_a_worker(p->workers, l->mount);
	}
	return l->is_throttled;
}

static void preload_pause(struct preload *l, const char *event)
{
	if (l->state != PRELOAD_LOADING && l->state != PRELOAD_FINISHING)
		return;
	preload_log(l, event);
	l->state = PRELOAD_PAUSED;
	preload_feed_cancel(l);
}

static bool preload_resume(struct preload *l)
{
	if (preload_feed_unfinished(l) ||
	    (l->walk_state == WALK_IN_TREE && tree_walk_busy(&l->walk)))
		return false;
	if (l->walk_state == WALK_IN_TREE)
		tree_walk_close(&l->walk);
	l->walk_state = WALK_NEW;
	preload_feed_close(l);
	preload_feed_open(l);
	l->state = PRELOAD_LOADING;
	preload_log(l, "preload resumed");
	return true;
}

static bool preload_step(struct preload *l, const struct own_options *options)
{
	struct preloader *p = l->preloader;

	if (l->state == PRELOAD_ENDED)
		return false;
	if (l->listed_max && options->background_requests) {
		l->listed_max = 0;
		preload_pause(l,
			      "preload paused, to continue with single files");
	}
	if (!options->preload ||
	    (l->state == PRELOAD_FINISHING && !preload_feed_unfinished(l) &&
	     l->failures < FAILURES_MAX)) {
		preload_log(l, "preload ended");
		preload_forget(&p->policy, l->node);
	} else if (l->failures >= FAILURES_MAX && l->state != PRELOAD_HOLDING) {
		preload_log(
			l,
			"preload stopped, since workers do not cache its data");
		l->state = PRELOAD_HOLDING;
		preload_feed_cancel(l);
		loop_timer_stop(&l->timer);
		loop_timer_start(p->loop, &l->timer, HOLD_MS, on_hold_ended);
	} else if (preload_is_throttled(l)) {
		preload_pause(l, "preload paused, since the storage throttles");
	} else if (l->state == PRELOAD_PAUSED) {
		return preload_resume(l);
	} else if (l->state == PRELOAD_SURVEYING) {
		return survey_step(l);
	} else if (l->state == PRELOAD_LOADING ||
		   l->state == PRELOAD_FINISHING) {
		return preload_feed_step(l, options->background_requests);
	}
	return false;
}

static void preload_free(struct preload *l)
{
	if (l->walk_state == WALK_IN_TREE)
		tree_walk_close(&l->walk);
	preload_feed_close(l);
	l->preloader->n_preloads--;
	free(l);
}

static bool preload_is_working(const struct preload *l)
{
	return !list_empty(&l->link) || l->stream.n_files || l->lists.n_calls ||
	       (l->state != PRELOAD_HOLDING && !list_empty(&l->timer.link)) ||
	       (l->walk_state == WALK_IN_TREE && tree_walk_busy(&l->walk));
}

static void preloader_turn(struct timer *t)
{
	struct preloader *p = container_of(t, struct preloader, turn);
	struct list *link;

	for (unsigned steps = 0;
	     steps < TURN_STEPS && (link = list_pop_front(&p->ready));) {
		struct preload *l = list_entry(link, struct preload, link);
		const struct own_options options =
			own_options_of(tree(p), l->mount);

		while (++steps < TURN_STEPS && preload_step(l, &options))
			;
		if (steps == TURN_STEPS)
			preload_wake(l);
		preload_set_working(l, preload_is_working(l));
		if (l->state == PRELOAD_ENDED && !l->is_working)
			preload_free(l);
	}
	preloader_schedule(p);
}

/* `file` has just been read, at or below the node. */
static void preload_begin(struct preloader *p, struct preload_node *node,
			  const struct inode_view *file)
{
	struct preload *l = mem_alloc(sizeof(*l));
	struct namespace_totals totals;
	struct inode_view dir;

	l->preloader = p;
	l->node = node;
	l->mount = file->mount;
	l->file_access = read_access_of(p, file);
	if (!namespace_get(tree(p), file->parent, &dir))
		l->dir_access = read_access_of(p, &dir);
	l->walk = (struct tree_walk){
		.loader = p->loader,
		.recursive = true,
		.go_on = on_walk_ready,
		.may_enter = preload_may_enter,
	};
	preload_feed_open(l);
	namespace_totals(tree(p), &totals);
	l->listed_max = least(totals.block_size, LOAD_REQUEST_BYTES);
	list_init(&l->link);
	/* The survey of one file needs no reports about its neighbours. */
	loop_timer_start(p->loop, &l->timer,
			 node->id == file->id ? 0 : settle_ms(p), on_settled);
	node->user = l;
	p->n_preloads++;
}

/* Reports. */

/* Gets the ids from the entry up to its mount point.  Returns their number, or
 * 0 if there is no such path. */
static unsigned path_of(const struct preloader *p, struct inode_view v,
			uint64_t path[DEPTH_MAX])
{
	for (unsigned n = 0; n < DEPTH_MAX && v.mount;) {
		path[n++] = v.id;
		if (v.is_mount_point)
			return n;
		if (namespace_get(tree(p), v.parent, &v))
			break;
	}
	return 0;
}

/* The many directories of one huge tree leave slots for other trees. */
static bool preloader_has_slot(const struct preloader *p,
			       const struct preload_node *node)
{
	while (node && !node->user)
		node = node->parent;
	return p->n_preloads < (node ? PRELOADS_MAX / 2 : PRELOADS_MAX);
}

static void preloader_note_read(struct preloader *p,
				const struct read_report *r,
				const struct inode_view *file)
{
	uint64_t path[DEPTH_MAX];
	const struct preload_read read = {
		.path = path,
		.depth = path_of(p, *file, path),
		.length = file->length,
		.offset = r->offset,
		.bytes = r->bytes,
		.is_miss = r->kind == FIRST_READ_MISS,
		.is_hit = r->kind == FIRST_READ_PRELOADED,
		.now_ms = loop_now_ms(p->loop),
	};
	struct preload_node *node =
		read.depth ? preload_note_read(&p->policy, &read) : NULL;

	for (; node; node = node->started ? NULL : node->parent) {
		struct preload *l;

		if (node->id != file->id &&
		    map_get(&p->loader->unlisted, file->mount))
			break; /* A survey would list the tree. */
		if (!node->user && preloader_has_slot(p, node) &&
		    preload_is_candidate(node))
			preload_begin(p, node, file);
		l = node->user;
		if (l) {
			l->read_ms = read.now_ms;
			preload_wake(l);
		}
	}
}

uint32_t preloader_note_reads(struct preloader *p,
			      schema_read_report_array reads)
{
	const size_t n = reads.n < FIRST_READS_MAX ? reads.n : FIRST_READS_MAX;
	bool enabled = false;
	uint32_t mount = 0;
	struct inode_view v;

	for (size_t i = 0; i < n && !p->stopped; i++) {
		if (reads.at[i].kind > FIRST_READ_PRELOADED ||
		    namespace_get(tree(p), reads.at[i].id, &v) ||
		    !S_ISREG(v.mode))
			continue;
		if (v.mount != mount)
			enabled = own_options_of(tree(p), v.mount).preload;
		mount = v.mount;
		if (enabled)
			preloader_note_read(p, &reads.at[i], &v);
	}
	p->reports_until_ms = most(p->reports_until_ms, loop_now_ms(p->loop)) +
			      1 + (n + READS_PER_MS / 2) / READS_PER_MS;
	return report_pause_ms(p);
}

static bool is_below(const struct preloader *p, uint64_t id, uint64_t top)
{
	struct inode_view v;

	while (id != top && id != NAMESPACE_ROOT &&
	       !namespace_get(tree(p), id, &v))
		id = v.parent;
	return id == top;
}

void preloader_note_freed(struct preloader *p, uint64_t id)
{
	struct mount_view mount = { 0 };
	struct preload_node *node;
	uint64_t path[DEPTH_MAX];
	struct inode_view v;

	if (p->stopped || namespace_get(tree(p), id, &v))
		return;
	for (unsigned i = path_of(p, v, path); i-- > 0;) {
		node = preload_find(&p->policy, path[i]);
		if (node && (node->started || i == 0))
			preload_forget(&p->policy, node);
	}
	while (!namespace_next_mount(tree(p), mount.id, &mount)) {
		node = preload_find(&p->policy, mount.root);
		if (node && is_below(p, mount.root, id))
			preload_forget(&p->policy, node);
	}
}

/* The policy's callbacks. */

static void name_of(const struct preloader *p, uint64_t id,
		    char name[NAME_MAX + 1])
{
	struct inode_view v;
	size_t len = 0;

	if (!namespace_get(tree(p), id, &v) && v.name.len) {
		len = v.name.len < NAME_MAX ? v.name.len : NAME_MAX;
		memcpy(name, v.name.ptr, len);
	}
	name[len] = '\0';
}

/* A program may count from 9 to 10. */
static int compare_names(struct preload_policy *policy, uint64_t a, uint64_t b)
{
	const struct preloader *p =
		container_of(policy, struct preloader, policy);
	char name_a[NAME_MAX + 1], name_b[NAME_MAX + 1];

	name_of(p, a, name_a);
	name_of(p, b, name_b);
	return strverscmp(name_a, name_b);
}

static void on_forgotten(struct preload_policy *, struct preload_node *node)
{
	preload_end(node->user);
}

void preloader_init(struct preloader *p, struct loader *loader,
		    struct workers *workers, struct load_dispatcher *dispatcher)
{
	p->loop = loader->o.loop;
	p->loader = loader;
	p->workers = workers;
	p->dispatcher = dispatcher;
	p->policy.compare = compare_names;
	p->policy.forgotten = on_forgotten;
	preload_policy_init(&p->policy);
	list_init(&p->ready);
	list_init(&p->turn.link);
}

void preloader_stop(struct preloader *p)
{
	if (!p->stopped)
		preload_policy_close(&p->policy);
	p->stopped = true;
}

bool preloader_idle(const struct preloader *p)
{
	return !p->n_preloads && list_empty(&p->turn.link);
}
