/*
 * Forgets directory listings in slices (forgetter.h).
 *
 * A slice examines a bounded number of inodes, and submits the ids that it has
 * collected in the same loop iteration.  So what it has checked still holds
 * when the record gets its place in the journal.
 *
 * A directory whose id a kernel may hold keeps its entry, because the kernel
 * cannot look up a working directory again.  So once memory is a quarter full,
 * `list` replies set `transient_dirs`, and a mountpoint gives the kernel only
 * the names of their subdirectories.  The first use of one is then a lookup,
 * which marks it as visited.  The kernel's lookup counts cannot replace the
 * census, since they include directories that are only cached.
 */

#include "master/memory/forgetter.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/memory/datasets.h"
#include "runtime/report/metrics.h"

enum {
	/* The work of a slice, in inodes that the scan passes.  That is about a
	 * millisecond. */
	SLICE_BUDGET = 65536,
	ENTRY_COST = 8,
	DIRECTORY_COST = 64,

	/* Pauses after a slice that has found nothing to forget. */
	HURRIED_MS = 2, /* while listings wait */
	PAUSE_MS = 50,
	NOTHING_MS = 500, /* until there may be new candidates */

	HELD_MS = 60000, /* until a held directory starts another census */

	ENTRY_BYTES = 64, /* that forgetting an entry is assumed to free */
};

struct waiting_call {
	struct list link;
	struct deferred_call call;
};

static struct namespace *tree(const struct forgetter *f)
{
	return journal_namespace(f->loader->o.journal);
}

static bool has_reached(const struct forgetter *f, enum memory_mark mark)
{
	return memory_limit_reached(&f->loader->memory, mark);
}

static void forgetter_on_timer(struct timer *t);

static void forgetter_schedule(struct forgetter *f, uint64_t delay_ms)
{
	f->state = f->stopped ? FORGETTER_RESTING : FORGETTER_SEARCHING;
	if (!f->stopped)
		loop_timer_start(f->loader->o.loop, &f->timer, delay_ms,
				 forgetter_on_timer);
}

/* ---- one directory ---- */

static void forgetter_mark(struct forgetter *f, uint64_t dir)
{
	if (last_use_has(&f->loader->use, dir, USE_FORGETTING))
		return;
	assert(f->n_marked < ARRAY_SIZE(f->marked));
	last_use_set(&f->loader->use, dir, USE_FORGETTING);
	f->marked[f->n_marked++] = dir;
}

/* Directories go last: each one that a path leads through costs a request to
 * the storage afterwards. */
static bool may_forget(struct forgetter *f, const struct inode_view *v)
{
	return (f->takes_dirs || !S_ISDIR(v->mode)) &&
	       namespace_can_forget(tree(f), v->id) &&
	       !needed_entry(&f->needed, v);
}

/* Takes the next step for a subdirectory of f->dir.  Returns true if nobody can
 * have its id any more. */
static bool forgetter_release(struct forgetter *f, const struct inode_view *v,
			      bool parent_is_leased)
{
	struct last_use *use = &f->loader->use;

	if (sessions_dir_is_leased(f->sessions, v->id)) {
		last_use_set(use, v->id, USE_BY_ID);
		last_use_unset(use, v->id, USE_RELEASED);
		sessions_recall(f->sessions, v->id);
		f->dir_is_recalled = true;
		return false;
	}
	if (parent_is_leased)
		return false;
	if (!needed_was_visited(&f->needed, v))
		return true;
	/* Only a report that it is held makes it newer than all releases. */
	if (last_use_has(use, v->id, USE_RELEASED) &&
	    last_use_second(use, v->id) > f->released) {
		if (last_use_age_ms(use, v->id) < HELD_MS)
			return false;
		last_use_unset(use, v->id, USE_RELEASED);
	}
	if (!last_use_has(use, v->id, USE_RELEASED)) {
		last_use_note(use, v->id);
		last_use_set(use, v->id, USE_RELEASED);
		f->released = last_use_now(use);
		f->dir_awaits_census = true;
	}
	if (last_use_second(use, v->id) <= f->census)
		return true;
	if (last_use_age_ms(use, v->id) >= NEEDED_IDLE_MS)
		f->loader->memory.lacks_census = true;
	return false;
}

static void forgetter_take(struct forgetter *f, const struct inode_view *v,
			   bool leased)
{
	f->dir_is_recalled |= leased;
	if (S_ISDIR(v->mode) ? !forgetter_release(f, v, leased) : leased)
		return;
	forgetter_mark(f, f->dir);
	if (S_ISDIR(v->mode))
		forgetter_mark(f, v->id);
	f->ids[f->n_ids++] = v->id;
}

/* Replaces *v, the next child after `after` unless `rv` is an error, with the
 * next uncompared entry if that comes first. */
static int forgetter_merge_uncompared(struct forgetter *f, schema_bytes after,
				      int rv, struct inode_view *v)
{
	struct inode_view u;

	if (namespace_next_uncompared(tree(f), f->dir, after.ptr, after.len,
				      &u))
		return rv;
	if (!rv) {
		const int order = memcmp(v->name.ptr, u.name.ptr,
					 MIN(v->name.len, u.name.len));

		if (order < 0 || (!order && v->name.len < u.name.len))
			return 0;
	}
	*v = u;
	return 0;
}

/* Collects ids from f->dir.  Returns false if it has to go on in the next
 * slice.  A lease is recalled only if there is something to forget. */
static bool forgetter_walk(struct forgetter *f, uint32_t *budget)
{
	schema_bytes after = { f->after, f->after_len };
	struct inode_view v;
	bool leased;
	int rv;

	if (namespace_get(tree(f), f->dir, &v) ||
	    !namespace_can_relist(tree(f), f->dir) ||
	    needed_directory(&f->needed, &v))
		return true;
	leased = sessions_dir_is_leased(f->sessions, f->dir);
	rv = namespace_next_name(tree(f), f->dir, f->after, f->after_len, &v);
	for (; !forgetter_merge_uncompared(f, after, rv, &v);
	     rv = namespace_next(tree(f), f->dir, v.id, &v)) {
		after = v.name;
		if (may_forget(f, &v))
			forgetter_take(f, &v, leased);
		if (f->dir_is_recalled && !f->takes_dirs)
			break;
		*budget -= *budget < ENTRY_COST ? *budget : ENTRY_COST;
		if (!*budget || f->n_ids == FORGET_IDS_MAX) {
			f->after_len = v.name.len;
			memcpy(f->after, v.name.ptr, v.name.len);
			return false;
		}
	}
	return true;
}

/* A directory comes again at most once for a recall, and once for a census.  A
 * lease that is still held then is in use, or the recall came too early for the
 * client.  So it is recalled again, but not waited for. */
static void forgetter_end_walk(struct forgetter *f)
{
	const unsigned returns = f->candidates.returns;

	if (f->dir_is_recalled) {
		f->loader->memory.has_recalled = true;
		last_use_set(&f->loader->use, f->dir, USE_BY_ID);
		sessions_recall(f->sessions, f->dir);
	}
	if ((f->dir_is_recalled && returns < 1) ||
	    (f->dir_awaits_census && returns < 2))
		candidates_add_recalled(&f->candidates, f->dir);
	/* What is left of it should not be the next candidate. */
	last_use_note(&f->loader->use, f->dir);
	f->dir = f->after_len = 0;
	f->dir_is_recalled = f->dir_awaits_census = false;
}

/* ---- one slice ---- */

/* A census is numbered by a second that ended before it began. */
static void forgetter_update_census(struct forgetter *f)
{
	const uint32_t ended = last_use_now(&f->loader->use) - 1;
	const uint32_t answered = sessions_census(
		f->sessions, f->released < ended ? f->released : ended);

	if (answered > f->census)
		f->loader->memory.lacks_census = false;
	f->census = answered;
}

/* Recalling takes seconds, so it runs ahead of the need.  Further ahead if
 * listings are waiting. */
static uint64_t recalled_max(const struct forgetter *f)
{
	const uint64_t part = has_reached(f, MEMORY_FORGET_DIRECTORIES) ? 2 : 8;

	return f->loader->memory.target / part / ENTRY_BYTES + 1;
}

/* Returns false if there is no candidate left. */
static bool forgetter_collect(struct forgetter *f)
{
	uint32_t budget = SLICE_BUDGET;
	enum candidate_result next;

	while (budget && f->n_ids < FORGET_IDS_MAX) {
		if (!f->dir) {
			next = candidates_next(&f->candidates, recalled_max(f),
					       &budget, &f->dir);
			if (!f->dir)
				return next != CANDIDATE_NONE;
		}
		if (!forgetter_walk(f, &budget))
			break;
		forgetter_end_walk(f);
		budget -= budget < DIRECTORY_COST ? budget : DIRECTORY_COST;
	}
	return true;
}

static void forgetter_on_applied(struct journal_req *req,
				 const struct namespace_result *res)
{
	struct forgetter *f = container_of(req, struct forgetter, record);
	struct list waiting, *link;
	struct inode_view v;

	for (size_t i = 0; i < f->n_marked; i++) {
		if (namespace_get(tree(f), f->marked[i], &v))
			last_use_clear(&f->loader->use, f->marked[i]);
		else
			last_use_unset(&f->loader->use, f->marked[i],
				       USE_FORGETTING);
	}
	f->n_ids = f->n_marked = 0;
	forgetter_schedule(f, res->code ? NOTHING_MS : 0);
	list_take(&waiting, &f->deferred);
	while ((link = list_pop_front(&waiting))) {
		struct waiting_call *w =
			list_entry(link, struct waiting_call, link);

		/* The record may still be applied under another leader. */
		if (res->code == ERR_NOT_LEADER || res->code == -ESHUTDOWN)
			rpc_fail_err(w->call.call, res->code, NULL);
		else
			w->call.handler(w->call.role, w->call.call,
					w->call.request);
		free(w);
	}
}

static void forgetter_submit(struct forgetter *f)
{
	struct journal_record r = {
		.type = JOURNAL_forget_ids,
		.forget_ids.ids = { f->ids, f->n_ids },
	};

	f->state = FORGETTER_JOURNALING;
	journal_submit(f->loader->o.journal, &r, &f->record,
		       forgetter_on_applied);
}

static void forgetter_on_timer(struct timer *t)
{
	struct forgetter *f = container_of(t, struct forgetter, timer);
	bool more;

	assert(f->state == FORGETTER_SEARCHING);
	memory_limit_review_target(&f->loader->memory);
	if (!has_reached(f, MEMORY_ENOUGH_FORGOTTEN)) {
		f->state = FORGETTER_RESTING;
		f->takes_dirs = false;
		return;
	}
	f->takes_dirs |= has_reached(f, MEMORY_FORGET_DIRECTORIES);
	forgetter_update_census(f);
	more = needed_refresh(&f->needed) && forgetter_collect(f);
	if (f->n_ids)
		forgetter_submit(f);
	else if (!more)
		forgetter_schedule(f, NOTHING_MS);
	else if (has_reached(f, MEMORY_NO_LISTINGS) &&
		 !memory_limit_is_exhausted(&f->loader->memory))
		forgetter_schedule(f, HURRIED_MS);
	else
		forgetter_schedule(f, PAUSE_MS);
}

static void forgetter_wake(struct forgetter *f)
{
	if (f->state == FORGETTER_RESTING &&
	    has_reached(f, MEMORY_FORGET_FILES))
		forgetter_schedule(f, 0);
}

void forgetter_applied(struct forgetter *f, const struct journal_record *record,
		       const struct namespace_result *res)
{
	const uint64_t n = record->type == JOURNAL_forget_ids ? res->id : 0;

	memory_limit_update(&f->loader->memory, n != 0);
	if (n) {
		f->forgotten += n;
		metric_add(METRIC_namespace_forgotten, n);
		loader_forget_absent(f->loader);
	}
	forgetter_wake(f);
}

/* ---- calls ---- */

void forgetter_note_visit(struct forgetter *f, uint64_t dir,
			  const struct rpc_call *call, uint64_t session)
{
	last_use_unset(&f->loader->use, dir, USE_RELEASED);
	last_use_set(&f->loader->use, dir, USE_BY_ID);
	if (sessions_census_asks(f->sessions, call, session))
		return;
	/* With -o dataset there is no session, but the whole tree is kept. */
	if (rpc_call_peer(call)->role != RPC_FUSE ||
	    !needed_by_dataset(&f->needed, dir))
		last_use_set(&f->loader->use, dir, USE_BEYOND_CENSUS);
}

bool forgetter_defers(struct forgetter *f, uint64_t dir,
		      struct deferred_call call)
{
	struct waiting_call *w;

	if (last_use_note(&f->loader->use, dir))
		return false;
	assert(f->state == FORGETTER_JOURNALING);
	w = mem_alloc(sizeof(*w));
	w->call = call;
	list_push_back(&f->deferred, &w->link);
	return true;
}

/* ---- lifecycle ---- */

void forgetter_init(struct forgetter *f, const struct forgetter_options *o)
{
	*f = (struct forgetter){
		.loader = o->loader,
		.sessions = o->sessions,
		.needed = { .loader = o->loader,
			    .workers = o->workers,
			    .locks = o->locks },
	};
	list_init(&f->timer.link);
	list_init(&f->deferred);
	needed_init(&f->needed);
	candidates_init(&f->candidates, &f->needed);
	forgetter_wake(f);
}

void forgetter_stop(struct forgetter *f)
{
	f->stopped = true;
	loop_timer_stop(&f->timer);
}

bool forgetter_idle(const struct forgetter *f)
{
	return f->state != FORGETTER_JOURNALING;
}

void forgetter_close(struct forgetter *f)
{
	candidates_close(&f->candidates);
	needed_close(&f->needed);
}
