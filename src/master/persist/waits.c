/*
 * Serves the call `persist`, with which a client waits until the changes at and
 * below an entry have reached the storage.
 *
 * A wait starts by listing the pending changes.  After each event it drops
 * finished items from the end of that list.  This is cheap however long the
 * list is, and the reply is sent in the loop iteration after the last operation
 * ends.
 *
 * The listed entries are claimed before all others.  If there are only a few,
 * their operations also overtake all others.  After one second the call returns
 * with what is still pending.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conflicts.h"
#include "core/namespace/links.h"
#include "core/namespace/subtree.h"
#include "master/persist/state.h"

enum {
	WAIT_MS = 1000,
	FEW = 16, /* a wait for at most this many changes is urgent */
	/* The maximum number of entries to list.  The next call finds the
	 * rest. */
	LISTED = 20000,
};

/* Whether the wait covers an entry in BACKLOG_HELD.  A file that awaits its
 * first commit would be uploaded empty, so it is covered only if the call names
 * it directly. */
static bool is_woken(const struct persist_wait *w, const struct backlog_view *b,
		     const struct inode_view *v)
{
	return w->all && v->mount &&
	       (b->resting != HELD_UNCOMMITTED || v->ino == w->ino);
}

/* Whether the wait still covers this entry.  If so, sets `b` and `v`. */
static bool is_left(const struct persist_wait *w, uint64_t ino,
		    struct backlog_view *b, struct inode_view *v)
{
	const struct namespace *ns = persister_tree(w->p);

	return backlog_get(ns, ino, b) && b->since <= w->since &&
	       namespace_get_ino(ns, ino, v) == 0 &&
	       (b->backlog != BACKLOG_HELD || is_woken(w, b, v));
}

/* ---- listing the pending changes ---- */

static bool lies_in(const struct namespace *ns, uint64_t id, uint64_t dir)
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
	for (n = 0; n < LISTED && subtree_next(&walk, ns, &v); n++) {
		if (!backlog_below(ns, v.ino).entries) {
			if (S_ISDIR(v.mode))
				subtree_skip(&walk);
		} else if (is_left(w, v.ino, &b, &v)) {
			number_add(&w->entries, b.ino);
		}
	}
	subtree_end(&walk);
	if (n == LISTED)
		w->entries.n = 0;
	return n < LISTED;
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
		if (!is_left(w, b.ino, &same, &v))
			continue;
		if (v.parent != last_parent)
			inside = lies_in(ns, v.parent, dir);
		last_parent = v.parent;
		if (inside || v.id == dir)
			number_add(&w->entries, b.ino);
		w->has_more = w->entries.n >= LISTED;
	}
}

/* Calls `each` for every operation that overlaps the entry, or belongs to a
 * mount below it. */
static void each_step(const struct persister *p, const struct inode_view *v,
		      order_fn each, void *owner)
{
	const struct namespace *ns = persister_tree(p);
	const struct persist_storage *st;
	char path[PERSIST_PATH];
	struct inode_view name;
	struct mount_view m;
	struct list *l;
	ssize_t len;

	for (l = p->storages.next; l != &p->storages; l = l->next) {
		st = list_entry(l, struct persist_storage, link);
		if (st->mount == v->mount)
			len = namespace_ufs_path(ns, v->id, path, sizeof(path));
		else if (namespace_mount(ns, st->mount, &m) == 0 &&
			 lies_in(ns, m.root, v->id))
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
		each_step(p, &name, each, owner);
}

/* An operation that was created by a claim is tracked through its entry
 * instead. */
static void list_step(void *owner, struct order_entry *e)
{
	struct persist_step *s = container_of(e, struct persist_step, order);
	struct persist_wait *w = owner;

	step_await(s, false);
	if (s->kind != PERSIST_OP_PUT && s->kind != PERSIST_OP_ATTRS &&
	    s->since <= w->since)
		number_add(&w->steps, s->number);
}

static void hurry_step(void *owner ATTR_UNUSED, struct order_entry *e)
{
	step_await(container_of(e, struct persist_step, order), true);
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

static void list_left(struct persist_wait *w, const struct inode_view *v)
{
	each_step(w->p, v, list_step, w);
	if (!S_ISDIR(v->mode)) {
		list_names(w, *v);
		each_step(w->p, v, hurry_step, NULL);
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
	loop_timer_stop(&w->limit);
	free(w->entries.at);
	free(w->steps.at);
	free(w->links.at);
	w->done(w, reply);
}

static void tell_trouble(struct persist_reply *reply, uint32_t trouble,
			 const char *why)
{
	if (reply->trouble || !trouble)
		return;
	reply->trouble = trouble;
	reply->why = (schema_str){ why, strlen(why) };
}

static void tell_stall(struct persist_reply *reply, const char *why)
{
	if (why && !reply->stalled.len)
		reply->stalled = (schema_str){ why, strlen(why) };
}

static void tell_step(void *owner, struct order_entry *e)
{
	struct persist_step *s = container_of(e, struct persist_step, order);

	tell_trouble(owner, s->error, s->why);
	tell_stall(owner, health_step_stall(s));
}

/* Stalled operations elsewhere in the mount may occupy all of its call
 * slots. */
static void tell_mount(const struct persister *p, uint32_t mount,
		       struct persist_reply *reply)
{
	const struct persist_storage *st = storage_find(p, mount);

	if (st && !list_empty(&st->watched))
		tell_stall(reply, health_step_stall(list_entry(
					  st->watched.next, struct persist_step,
					  watch)));
}

static void tell_left(struct persist_wait *w)
{
	struct persist_reply reply = { .since = w->since };
	const struct persister *p = w->p;
	const struct backlog_totals all =
		backlog_below(persister_tree(p), w->ino);
	const struct persist_step *s;
	struct backlog_view b;
	struct inode_view v;
	size_t i;

	follow_links(w);
	for (i = 0; i < w->entries.n; i++) {
		if (!is_left(w, w->entries.at[i], &b, &v))
			continue;
		reply.entries++;
		reply.bytes += v.staged.draft ? v.length : 0;
		if (claims_is_lost(p, &v.staged))
			tell_trouble(&reply, ENODATA,
				     "a file is LOST until a worker that has "
				     "its data returns");
	}
	if (w->has_more) {
		reply.entries = all.entries;
		reply.bytes = all.bytes;
	}
	for (i = 0; i < w->steps.n; i++) {
		s = map_get(&p->steps, w->steps.at[i]);
		reply.entries += s != NULL;
		reply.moved += s ? s->moved : 0;
	}
	reply.done = !reply.entries;
	if (!reply.done &&
	    namespace_get_ino(persister_tree(p), w->ino, &v) == 0) {
		each_step(p, &v, tell_step, &reply);
		tell_stall(&reply, health_journal_stall(p));
		tell_mount(p, v.mount, &reply);
	}
	if (!reply.done && !p->o.workers->n_live)
		tell_trouble(&reply, EHOSTUNREACH, "no worker is live");
	wait_end(w, &reply);
}

static void on_limit(struct timer *t)
{
	tell_left(container_of(t, struct persist_wait, limit));
}

static bool is_urgent(const struct persist_wait *w)
{
	return w->entries.n + w->steps.n <= FEW;
}

static void hurry_all(struct persist_wait *w)
{
	struct persist_step *s;
	size_t i;

	for (i = 0; i < w->entries.n; i++)
		if ((s = map_get(&w->p->by_ino, w->entries.at[i])))
			step_await(s, true);
	for (i = 0; i < w->steps.n; i++)
		if ((s = map_get(&w->p->steps, w->steps.at[i])))
			step_await(s, true);
}

/* The name of a hard link passes to another entry when the primary loses its
 * own (core/namespace/links.h).  So a directory is searched again before the
 * wait ends. */
static void list_again(struct persist_wait *w)
{
	struct inode_view v;

	if (w->has_more ||
	    namespace_get_ino(persister_tree(w->p), w->ino, &v) ||
	    !S_ISDIR(v.mode))
		return;
	w->steps.n = 0;
	w->claimed = 0;
	list_left(w, &v);
}

static void wait_look(struct persist_wait *w)
{
	struct number_list *entries = &w->entries, *steps = &w->steps;
	const bool had_entries = entries->n > 0;
	struct backlog_view b;
	struct inode_view v;

	while (entries->n && !is_left(w, entries->at[entries->n - 1], &b, &v))
		entries->n--;
	if (had_entries && !entries->n)
		list_again(w);
	while (steps->n && !map_get(&w->p->steps, steps->at[steps->n - 1]))
		steps->n--;
	if (!entries->n && !steps->n)
		follow_links(w);
	if ((!entries->n && !steps->n) ||
	    (w->by_writer && conflicts_error(persister_tree(w->p), w->ino)))
		tell_left(w);
	else if (is_urgent(w))
		hurry_all(w);
}

void waits_look(struct persister *p)
{
	struct list *l, *next;

	for (l = p->waits.next; l != &p->waits; l = next) {
		next = l->next;
		wait_look(list_entry(l, struct persist_wait, link));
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
		list_left(w, &v);
	list_push_back(&p->waits, &w->link);
	loop_timer_start(p->o.loop, &w->limit, WAIT_MS, on_limit);
	persister_look(p);
	wait_look(w);
}

/* ---- claims ---- */

/* An urgent wait checks all of its entries each time, because an entry that
 * changed after its claim is queued again.  Other waits notice that in their
 * next call. */
static void wait_gather(struct persist_wait *w, struct persist_round *r)
{
	struct backlog_view b;
	struct inode_view v;
	uint64_t ino;

	if (is_urgent(w))
		w->claimed = 0;
	while (w->claimed < w->entries.n && r->n_claimed < PERSIST_BATCH) {
		ino = w->entries.at[w->claimed++];
		if (!is_left(w, ino, &b, &v) || b.backlog == BACKLOG_CLAIMED)
			continue;
		if (!is_urgent(w) &&
		    r->n_claimed >= queues_room(w->p, v.mount)) {
			w->claimed--;
			return;
		}
		if (b.backlog == BACKLOG_HELD && r->n_wanted < PERSIST_BATCH)
			r->wanted[r->n_wanted++] = ino;
		if (!claims_is_lost(w->p, &v.staged))
			r->claimed[r->n_claimed++] = ino;
	}
}

void waits_gather(struct persister *p, struct persist_round *r)
{
	struct persist_wait *w;
	struct list *l;

	for (l = p->waits.next; l != &p->waits; l = l->next) {
		w = list_entry(l, struct persist_wait, link);
		if (is_urgent(w))
			wait_gather(w, r);
	}
	for (l = p->waits.next; l != &p->waits; l = l->next) {
		w = list_entry(l, struct persist_wait, link);
		if (!is_urgent(w))
			wait_gather(w, r);
	}
}
