/*
 * Serves the call `unstored`: finds the entries below a path that are missing
 * from the storage and will not get there by waiting.
 *
 * The walk enters only directories whose totals show such entries, and visits
 * one slice of names per loop iteration.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/scratch.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/security/access.h"
#include "core/namespace/tree/subtree.h"
#include "master/persist/service/refusals.h"
#include "master/persist/service/service.h"

#define PATHS_BYTES (256 << 10) /* limit for one reply */

struct unstored_search {
	struct list link;
	struct persister *p;
	struct rpc_call *call;
	struct timer timer;
	struct subtree walk;
	bool only_waiting;
	uint64_t top, found, waiting;
	size_t n, bytes;
	schema_bytes paths[UNSTORED_MAX], causes[UNSTORED_MAX];
	uint32_t modes[UNSTORED_MAX], reasons[UNSTORED_MAX];
};

static void search_free(struct unstored_search *s)
{
	list_remove(&s->link);
	loop_timer_stop(&s->timer);
	subtree_end(&s->walk);
	for (size_t i = 0; i < s->n; i++) {
		free((void *)(uintptr_t)s->paths[i].ptr);
		free((void *)(uintptr_t)s->causes[i].ptr);
	}
	free(s);
}

/* Counts an entry.  Returns whether the reply has space for it. */
static bool search_count(struct unstored_search *s)
{
	s->found++;
	return s->n < UNSTORED_MAX && s->bytes < PATHS_BYTES;
}

static void search_list(struct unstored_search *s, const char *path,
			uint32_t mode, enum unstored_reason reason,
			const char *cause)
{
	s->paths[s->n] = (schema_bytes){ mem_str(path), strlen(path) };
	s->causes[s->n] = (schema_bytes){ mem_str(cause), strlen(cause) };
	s->modes[s->n] = mode;
	s->reasons[s->n++] = reason;
	s->bytes += strlen(path) + strlen(cause);
}

static void search_add(struct unstored_search *s, const struct inode_view *v,
		       enum unstored_reason reason)
{
	const struct namespace *ns = persister_tree(s->p);
	char path[PERSIST_PATH];

	if (s->only_waiting == (reason == UNSTORED_WAITING) &&
	    search_count(s) &&
	    namespace_path(ns, v->id, path, sizeof(path)) > 0)
		search_list(s, path, v->mode, reason,
			    reason == UNSTORED_REFUSED
				    ? refusals_cause(ns, v->ino)
				    : "");
}

static enum unstored_reason leftover_reason(const struct refusal *r)
{
	if (r->kind == REFUSAL_VANISHED)
		return UNSTORED_VANISHED;
	return r->kind == REFUSAL_COLLIDED ? UNSTORED_CONFLICT
					   : UNSTORED_STAYED;
}

static void search_add_leftovers(struct unstored_search *s, uint64_t top)
{
	struct refusal_walk w = { 0 };

	while (refusal_walk_next(s->p, top, &w))
		if (w.at->kind != PERSIST_OP_PUT && search_count(s))
			search_list(s, w.path, 0, leftover_reason(w.at),
				    refusal_why(w.at));
}

/* The modes of a dropped file's directories may be gone with them.  So it is
 * named only to its owner, and counted for others. */
static void search_add_dropped(struct unstored_search *s, uint64_t top)
{
	const struct namespace *ns = persister_tree(s->p);
	const struct principal *who = rpc_call_principal(s->call);
	const bool restricted = who && principal_is_restricted(who);
	struct access_caller caller;
	struct err err;
	char path[PERSIST_PATH] = "";
	struct dropped_walk w = { .top = path,
				  .now_ms = persister_wall_ms(s->p) };

	if (top != NAMESPACE_ROOT &&
	    namespace_path(ns, top, path, sizeof(path)) < 0)
		return;
	if (restricted && access_caller_init(&caller, ns, who, &err))
		return;
	while (dropped_next(ns, &w))
		if (search_count(s) &&
		    (!restricted || access_owns(&caller, w.uid)))
			search_list(s, *w.path ? w.path : "/",
				    w.is_summary ? S_IFDIR : S_IFREG,
				    UNSTORED_DROPPED, "");
}

static void search_add_conflict(void *search, const struct inode_view *v)
{
	search_add(search, v, UNSTORED_CONFLICT);
}

/* These are only warnings, so they get only the space that is left. */
static void search_add_not_removed(void *search, const char *path,
				   const char *cause)
{
	struct unstored_search *s = search;

	if (s->n < UNSTORED_MAX && s->bytes < PATHS_BYTES && search_count(s))
		search_list(s, path, 0, UNSTORED_NOT_REMOVED, cause);
}

static void search_add_removals(struct unstored_search *s)
{
	char top[PERSIST_PATH] = "";

	if (s->top == NAMESPACE_ROOT ||
	    namespace_path(persister_tree(s->p), s->top, top, sizeof(top)) > 0)
		not_removed_each(s->p, top, search_add_not_removed, s);
}

/* One UNSTORED_KIND without a mode stands for all scratch entries. */
static void search_add_scratch(struct unstored_search *s, struct inode_view top)
{
	const struct namespace *ns = persister_tree(s->p);

	top.mode = 0;
	if (backlog_below(ns, top.ino).entries !=
	    backlog_without_scratch(ns, top.ino).entries)
		search_add(s, &top, UNSTORED_KIND);
}

static void search_visit(struct unstored_search *s, const struct inode_view *v)
{
	const struct namespace *ns = persister_tree(s->p);
	struct backlog_view b;

	if (!backlog_below(ns, v->ino).unstored ||
	    flags_are_scratch(v->flags)) {
		if (S_ISDIR(v->mode))
			subtree_skip(&s->walk);
	} else if (!backlog_get(ns, v->ino, &b)) {
		if (v->mount && v->persistence == NOT_PERSISTED)
			search_add(s, v, UNSTORED_KIND);
	} else if (!v->mount) {
		search_add(s, v, UNSTORED_NO_MOUNT);
	} else if (b.backlog != BACKLOG_HELD ||
		   b.hold_reason == HELD_MUST_CACHE) {
		s->waiting++;
		if (!S_ISDIR(v->mode))
			search_add(s, v, UNSTORED_WAITING);
	} else {
		search_add(s, v,
			   b.hold_reason == HELD_REFUSED
				   ? UNSTORED_REFUSED
				   : UNSTORED_UNCOMMITTED);
	}
}

static void on_search_slice(struct timer *t)
{
	struct unstored_search *s =
		container_of(t, struct unstored_search, timer);
	const struct namespace *ns = persister_tree(s->p);
	struct inode_view v;
	unsigned i;

	for (i = 0; i < WALK_SLICE && subtree_next(&s->walk, ns, &v); i++)
		search_visit(s, &v);
	if (i == WALK_SLICE) {
		loop_timer_start(s->p->o.loop, &s->timer, 1, on_search_slice);
		return;
	}
	if (!s->only_waiting)
		search_add_removals(s);
	rpc_reply(s->call, &(struct unstored_reply){
				   .paths = { s->paths, s->n },
				   .modes = { s->modes, s->n },
				   .reasons = { s->reasons, s->n },
				   .more = s->found - s->n,
				   .waiting = s->waiting,
				   .causes = { s->causes, s->n },
			   });
	search_free(s);
}

void persister_unstored(struct persister *p, struct rpc_call *call,
			const struct unstored_request *req)
{
	struct unstored_search *s;
	struct inode_view v;
	const int rv =
		p->stopped ? ERR_NOT_LEADER
			   : namespace_get_ino(persister_tree(p), req->ino, &v);

	if (rv) {
		rpc_fail(call, rv, "%s", err_text(rv));
		return;
	}
	s = mem_alloc(sizeof(*s));
	s->p = p;
	s->call = call;
	s->top = v.id;
	s->only_waiting = req->only_waiting;
	list_init(&s->timer.link);
	list_push_back(&p->searches, &s->link);
	if (req->dropped) {
		search_add_scratch(s, v);
		search_add_dropped(s, v.id);
	}
	persister_each_conflict(p, &v, search_add_conflict, s);
	if (!s->only_waiting)
		search_add_leftovers(s, v.ino);
	subtree_start(&s->walk, v.id);
	on_search_slice(&s->timer);
}

void unstored_stop(struct persister *p)
{
	struct unstored_search *s;
	struct list *link;

	while ((link = list_pop_front(&p->searches))) {
		s = list_entry(link, struct unstored_search, link);
		rpc_fail(s->call, ERR_NOT_LEADER, "%s",
			 err_text(ERR_NOT_LEADER));
		search_free(s);
	}
}
