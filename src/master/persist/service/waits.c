/*
 * Serves the call `persist`, with which a client waits until the changes at and
 * below an entry have reached the storage.
 *
 * A wait starts by listing the pending changes.  After each event it pops
 * finished items off the end of that list, and stops at the first unfinished
 * one.  This is cheap however long the list is, and the reply is sent in the
 * loop iteration after the last operation ends.
 *
 * Most waits are for one file.  Once only one operation is left, such a wait is
 * not looked at until that ends, so an event costs the same however many
 * writers wait.
 *
 * The listed entries are scheduled for write-back before all others.  If there
 * are only a few, their operations also overtake all others.  After one second
 * the call returns and reports the changes that are still pending.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/links/links.h"
#include "core/namespace/tree/subtree.h"
#include "master/persist/attempts/history.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/steps.h"
#include "wire/persist_errors.h"

enum {
	WAIT_MS = 1000,
	URGENT_MAX = 16, /* a wait for at most this many changes is urgent */
	/* The maximum number of entries to list.  The next call finds the
	 * rest. */
	LISTED_MAX = 20000,
};

/* Whether the wait covers an entry in BACKLOG_HELD.  A file that awaits its
 * first commit would be uploaded empty, so it is covered only if the call names
 * it directly.  A refused entry is tried once more. */
static bool covers_held(const struct persist_wait *w,
			const struct backlog_view *b,
			const struct inode_view *v)
{
	return w->all && v->mount && b->refused_at <= w->since &&
	       (b->hold_reason != HELD_UNCOMMITTED || v->ino == w->ino);
}

/* Whether the wait still covers this entry.  If so, sets `b` and `v`. */
static bool is_pending(const struct persist_wait *w, uint64_t ino,
		       struct backlog_view *b, struct inode_view *v)
{
	const struct namespace *ns = persister_tree(w->p);

	return backlog_get(ns, ino, b) && b->since <= w->since &&
	       namespace_get_ino(ns, ino, v) == 0 &&
	       (b->backlog != BACKLOG_HELD || covers_held(w, b, v));
}

/* ---- listing the pending changes ---- */

static bool is_below(const struct namespace *ns, uint64_t id, uint64_t dir)
{
	struct inode_view v = { .parent = id };

	while (v.parent != dir)
		if (v.parent == NAMESPACE_ROOT ||
		    namespace_get(ns, v.parent, &v))
			return false;
	return true;
}

/* Lists the pending entries by walking the directories that contain any.
 * Returns false, with nothing listed, if those have too many names. */
static bool list_subtree(struct persist_wait *w, uint64_t dir)
{
	const struct namespace *ns = persister_tree(w->p);
	struct subtree walk = { 0 };
	struct backlog_view b;
	struct inode_view v;
	unsigned n;

	subtree_start(&walk, dir);
	for (n = 0; n < LISTED_MAX && subtree_next(&walk, ns, &v); n++) {
		if (!backlog_below(ns, v.ino).entries) {
			if (S_ISDIR(v.mode))
				subtree_skip(&walk);
		} else if (is_pending(w, v.ino, &b, &v)) {
			number_add(&w->entries, b.ino);
		} else if (backlog_get(ns, v.ino, &b)) {
			w->met_refusal |= b.refused_at && b.since <= w->since;
		}
	}
	subtree_end(&walk);
	if (n == LISTED_MAX)
		w->entries.n = 0;
	return n < LISTED_MAX;
}

static void list_backlog(struct persist_wait *w, enum backlog backlog,
			 uint64_t dir)
{
	const struct namespace *ns = persister_tree(w->p);
	struct backlog_view b = { 0 }, same;
	uint64_t last_parent = 0;
	struct inode_view v;
	bool inside = false;

	while (!w->has_more && backlog_next(ns, backlog, b.ino, &b)) {
		if (!is_pending(w, b.ino, &same, &v))
			continue;
		if (v.parent != last_parent)
			inside = is_below(ns, v.parent, dir);
		last_parent = v.parent;
		if (inside || v.id == dir)
			number_add(&w->entries, b.ino);
		w->has_more = w->entries.n >= LISTED_MAX;
	}
}

/* Calls `each` for every operation that overlaps the entry, or belongs to a
 * mount below it. */
static void each_op(const struct persister *p, const struct inode_view *v,
		    order_fn each, void *owner)
{
	const struct namespace *ns = persister_tree(p);
	char path[PERSIST_PATH];
	struct inode_view name;
	struct mount_view m;
	ssize_t len;

	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		if (st->mount == v->mount)
			len = namespace_ufs_path(ns, v->id, path, sizeof(path));
		else if (namespace_mount(ns, st->mount, &m) == 0 &&
			 is_below(ns, m.root, v->id))
			len = 0;
		else
			continue;
		if (len >= 0)
			order_each(&p->order, st->mount,
				   (schema_bytes){ path, (size_t)len }, each,
				   owner);
	}
	/* A file's data is persisted under all of its names. */
	for (name = *v; v->id == v->file_id &&
			namespace_next_link(ns, name.id, &name) == 0;)
		each_op(p, &name, each, owner);
}

/* An operation that was created by a claim is tracked through its entry
 * instead. */
static void list_op(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = container_of(e, struct scheduled_op, order);
	struct persist_wait *w = owner;

	if (w->release && s->since <= w->since)
		steps_release_removal(s);
	op_await(s, false);
	if (s->kind != PERSIST_OP_PUT && s->kind != PERSIST_OP_ATTRS &&
	    s->since <= w->since)
		number_add(&w->ops, s->number);
}

static void expedite_op(void *, struct order_entry *e)
{
	op_await(container_of(e, struct scheduled_op, order), true);
}

/* A wait for the primary of a hard link group covers all names of the file. */
static void list_names(struct persist_wait *w, struct inode_view v)
{
	const bool all = v.id == v.file_id;

	do
		number_add(&w->entries, v.ino);
	while (all && namespace_next_link(persister_tree(w->p), v.id, &v) == 0);
}

static void list_links(struct persist_wait *w)
{
	const struct namespace *ns = persister_tree(w->p);
	struct inode_view v;
	size_t i;

	for (i = 0; i < w->entries.n; i++) {
		if (namespace_get_ino(ns, w->entries.at[i], &v) ||
		    v.id == v.file_id || namespace_get(ns, v.file_id, &v))
			continue;
		number_add(&w->links, w->entries.at[i]);
		number_add(&w->links, v.ino);
	}
}

/* When the primary loses its name, it replaces one of the links, whose ino
 * disappears.  The wait then tracks the primary. */
static void follow_links(struct persist_wait *w)
{
	uint64_t *pair;
	struct inode_view v;
	size_t i;

	for (i = 0; i < w->links.n; i += 2) {
		pair = &w->links.at[i];
		if (!pair[0] ||
		    namespace_get_ino(persister_tree(w->p), pair[0], &v) == 0)
			continue;
		number_add(&w->entries, pair[1]);
		pair[0] = 0;
	}
}

static void list_pending(struct persist_wait *w, const struct inode_view *v)
{
	if (!S_ISDIR(v->mode))
		steps_expedite(w->p, v->ino);
	each_op(w->p, v, list_op, w);
	if (!S_ISDIR(v->mode)) {
		list_names(w, *v);
		each_op(w->p, v, expedite_op, NULL);
	} else if (!list_subtree(w, v->id)) {
		list_backlog(w, BACKLOG_CLAIMED, v->id);
		list_backlog(w, BACKLOG_QUEUED, v->id);
		if (w->all)
			list_backlog(w, BACKLOG_HELD, v->id);
	}
	list_links(w);
}

/* ---- replies ---- */

static void wait_end(struct persist_wait *w, const struct persist_reply *reply)
{
	list_remove(&w->link);
	list_remove(&w->update_link);
	loop_timer_stop(&w->limit);
	free(w->entries.at);
	free(w->ops.at);
	free(w->links.at);
	w->done(w, reply);
}

static void report_error(struct persist_reply *reply, uint32_t trouble,
			 const char *why)
{
	if (reply->trouble || !trouble)
		return;
	reply->trouble = trouble;
	reply->why = (schema_str){ why, strlen(why) };
}

static void report_stall(struct persist_reply *reply, const char *why)
{
	if (why && !reply->stalled.len)
		reply->stalled = (schema_str){ why, strlen(why) };
}

static void report_op(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = container_of(e, struct scheduled_op, order);
	struct persist_reply *reply = owner;

	if (reply->trouble && op_state(s) == OP_BLOCKED)
		return;
	if (op_state(s) == OP_BLOCKED && steps_stranding_op(s))
		report_error(owner, ENODATA,
			     steps_explain(steps_stranding_op(s)));
	s = steps_cause(s);
	reply->uploading |=
		(op_state(s) == OP_RUNNING || op_awaits_readers(s)) &&
		persister_now_ms(s->p) < op_advancing_ms(s);
	if (persist_error_is_full(op_error(s)) && s->storage->held_removals)
		report_error(owner, op_error(s),
			     "the storage is full, and removals are held until "
			     "earlier files are stored: make space, or run "
			     "`acached fs persist --release DIR`");
	report_error(owner, op_error(s), op_error_text(s));
	report_stall(owner, health_op_stall(s));
}

static bool cause_is_advancing(const struct scheduled_op *cause)
{
	return cause && !op_error(cause) && steps_is_advancing(cause);
}

/* An entry has no operation until its step is cut.  The list ends with one that
 * is pending.  Returns whether a step that they wait for is advancing. */
static bool report_entries(const struct persist_wait *w,
			   struct persist_reply *reply)
{
	bool advancing = false;

	for (size_t i = w->entries.n;
	     i-- > 0 && i + URGENT_MAX >= w->entries.n;) {
		const uint64_t ino = w->entries.at[i];
		const struct step *stranded = steps_stranding_entry(w->p, ino);
		struct scheduled_op *cause = steps_cause_of_entry(w->p, ino);

		if (stranded && !reply->trouble)
			report_error(reply, ENODATA, steps_explain(stranded));
		else if (cause)
			report_op(reply, &cause->order);
		advancing |= cause_is_advancing(cause);
	}
	return advancing;
}

/* The same result for the awaited moves and removals. */
static bool ops_are_advancing(const struct persist_wait *w)
{
	struct scheduled_op *s;

	for (size_t i = w->ops.n; i-- > 0 && i + URGENT_MAX >= w->ops.n;)
		if ((s = map_get(&w->p->ops, w->ops.at[i])) &&
		    cause_is_advancing(steps_cause(s)))
			return true;
	return false;
}

/* Stalled operations elsewhere in the mount may occupy all of its call
 * slots. */
static void report_mount(const struct persister *p, uint32_t mount,
			 struct persist_reply *reply)
{
	const struct persist_storage *st = persist_storage_find(p, mount);

	if (st && !list_empty(&st->watched))
		report_stall(reply, health_op_stall(list_entry(
					    st->watched.next,
					    struct scheduled_op, watch)));
}

static void reply_with_progress(struct persist_wait *w)
{
	struct persist_reply reply = { .since = w->since };
	const struct persister *p = w->p;
	const struct backlog_totals all =
		backlog_below(persister_tree(p), w->ino);
	const struct scheduled_op *s;
	struct backlog_view b;
	struct inode_view v;
	uint64_t stranded = 0;
	bool advancing;
	size_t i;

	follow_links(w);
	for (i = 0; i < w->entries.n; i++) {
		if (!is_pending(w, w->entries.at[i], &b, &v))
			continue;
		reply.entries++;
		stranded += steps_stranding_entry(p, b.ino) != NULL;
		reply.bytes += v.staged.draft ? v.length : 0;
		if (draft_is_lost(p, &v.staged))
			report_error(&reply, ENODATA,
				     "a file is LOST until a worker that has "
				     "its data returns");
	}
	if (w->has_more) {
		reply.entries = all.entries;
		reply.bytes = all.bytes;
	}
	for (i = 0; i < w->ops.n; i++) {
		s = map_get(&p->ops, w->ops.at[i]);
		reply.entries += s != NULL;
		stranded += steps_stranding_op(s) != NULL;
		reply.moved += s && s->history ? s->history->moved : 0;
	}
	/* Waiting behind a refused file is useless.  The call then fails. */
	reply.done = !reply.entries || (reply.entries == stranded &&
					persister_wait_refusal(w, NULL));
	if (!reply.done &&
	    namespace_get_ino(persister_tree(p), w->ino, &v) == 0) {
		each_op(p, &v, report_op, &reply);
		advancing = report_entries(w, &reply) || ops_are_advancing(w);
		report_stall(&reply, health_journal_stall(p));
		report_mount(p, v.mount, &reply);
		s = steps_cause_of_entry(p, v.ino);
		if (w->all && !S_ISDIR(v.mode) && s && s->ino != v.ino)
			report_stall(&reply, "the file waits for earlier "
					     "uploads in its directory tree");
		/* The counts do not show a staged upload, or one of a replaced
		 * file.  Only the awaited changes count, so that an endless
		 * writer cannot prolong the wait. */
		if (advancing) {
			reply.uploading = true;
			reply.stalled = (schema_str){ 0 };
		}
	}
	if (!reply.done && !p->o.workers->n_live)
		report_error(&reply, EHOSTUNREACH, "no worker is live");
	wait_end(w, &reply);
}

static void on_wait_timeout(struct timer *t)
{
	reply_with_progress(container_of(t, struct persist_wait, limit));
}

static bool is_urgent(const struct persist_wait *w)
{
	return w->entries.n + w->ops.n <= URGENT_MAX;
}

static void expedite_all(struct persist_wait *w)
{
	struct scheduled_op *s;
	size_t i;

	for (i = 0; i < w->entries.n; i++)
		if ((s = map_get(&w->p->by_ino, w->entries.at[i])))
			op_await(s, true);
	for (i = 0; i < w->ops.n; i++)
		if ((s = map_get(&w->p->ops, w->ops.at[i])))
			op_await(s, true);
}

/* The name of a hard link passes to another entry when the primary loses its
 * own (core/namespace/links/links.h).  So a directory is searched again before
 * the wait ends. */
static void list_again(struct persist_wait *w)
{
	struct inode_view v;

	if (w->has_more ||
	    namespace_get_ino(persister_tree(w->p), w->ino, &v) ||
	    !S_ISDIR(v.mode))
		return;
	w->ops.n = 0;
	w->claimed = 0;
	list_pending(w, &v);
}

/* Returns the operation whose end is all that the wait needs, or NULL. */
static struct scheduled_op *only_op(const struct persist_wait *w)
{
	struct backlog_view b;

	if (w->entries.n + w->ops.n != 1 || w->links.n)
		return NULL;
	if (w->ops.n)
		return map_get(&w->p->ops, w->ops.at[0]);
	if (!backlog_get(persister_tree(w->p), w->entries.at[0], &b) ||
	    b.backlog != BACKLOG_CLAIMED)
		return NULL;
	return map_get(&w->p->by_ino, b.ino);
}

static void sleep_on_only_op(struct persist_wait *w)
{
	struct scheduled_op *s = only_op(w);

	if (!s)
		return;
	list_remove(&w->update_link);
	list_push_back(&s->waits, &w->update_link);
}

static void wait_update(struct persist_wait *w)
{
	struct number_list *entries = &w->entries, *ops = &w->ops;
	const bool had_entries = entries->n > 0;
	struct backlog_view b;
	struct inode_view v;

	while (entries->n &&
	       !is_pending(w, entries->at[entries->n - 1], &b, &v))
		entries->n--;
	if (had_entries && !entries->n)
		list_again(w);
	while (ops->n && !map_get(&w->p->ops, ops->at[ops->n - 1]))
		ops->n--;
	if (!entries->n && !ops->n)
		follow_links(w);
	if ((!entries->n && !ops->n) ||
	    (w->by_writer && conflicts_error(persister_tree(w->p), w->ino))) {
		reply_with_progress(w);
	} else if (is_urgent(w)) {
		expedite_all(w);
		sleep_on_only_op(w);
	}
}

void waits_update(struct persister *p)
{
	struct list *l, *next;

	for (l = p->active_waits.next; l != &p->active_waits; l = next) {
		next = l->next;
		wait_update(list_entry(l, struct persist_wait, update_link));
	}
}

void waits_stop(struct persister *p)
{
	struct list *link;

	while ((link = list_pop_front(&p->waits)))
		wait_end(list_entry(link, struct persist_wait, link), NULL);
}

void persister_wait(struct persister *p, struct persist_wait *w)
{
	struct namespace_totals totals;
	struct inode_view v;

	if (p->stopped) {
		w->done(w, NULL);
		return;
	}
	namespace_totals(persister_tree(p), &totals);
	w->p = p;
	if (!w->since)
		w->since = totals.applied;
	if (namespace_get_ino(persister_tree(p), w->ino, &v) == 0)
		list_pending(w, &v);
	list_push_back(&p->waits, &w->link);
	list_push_back(&p->active_waits, &w->update_link);
	loop_timer_start(p->o.loop, &w->limit, WAIT_MS, on_wait_timeout);
	persister_wake(p);
	wait_update(w);
}

/* ---- claims ---- */

/* An urgent wait checks all of its entries each time, because an entry that
 * changed after its claim is queued again.  Other waits notice that in their
 * next call. */
static void wait_collect_claims(struct persist_wait *w, struct round_claims *r)
{
	struct backlog_view b;
	struct inode_view v;
	uint64_t ino;

	if (is_urgent(w))
		w->claimed = 0;
	while (w->claimed < w->entries.n && r->n_claimed < PERSIST_BATCH) {
		ino = w->entries.at[w->claimed++];
		if (!is_pending(w, ino, &b, &v))
			continue;
		if (b.backlog == BACKLOG_HELD) {
			if (r->n_wanted == PERSIST_BATCH) {
				w->claimed--;
				return;
			}
			r->wanted[r->n_wanted++] = ino;
			continue;
		}
		if (!steps_bypass(w->p, ino) || b.backlog == BACKLOG_CLAIMED) {
			steps_await_entry(w->p, ino, is_urgent(w));
			continue;
		}
		if (!is_urgent(w) &&
		    r->n_claimed >= queues_free_slots(w->p, v.mount)) {
			w->claimed--;
			return;
		}
		if (!draft_is_lost(w->p, &v.staged))
			r->claimed[r->n_claimed++] = ino;
	}
}

void waits_collect_claims(struct persister *p, struct round_claims *r)
{
	FOR_EACH (struct persist_wait, w, &p->active_waits, update_link) {
		if (is_urgent(w))
			wait_collect_claims(w, r);
	}
	FOR_EACH (struct persist_wait, w, &p->active_waits, update_link) {
		if (!is_urgent(w))
			wait_collect_claims(w, r);
	}
}
