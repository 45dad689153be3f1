/*
 * Serves the call `unstored`: finds the entries below a path that are missing
 * from the storage and will not get there by waiting.
 *
 * The walk enters only directories whose totals show such entries, and visits
 * one slice of names per loop iteration.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/subtree.h"
#include "master/persist/state.h"

#define PATHS_BYTES (256 << 10) /* limit for one reply */

struct unstored_search {
	struct list link;
	struct persister *p;
	struct rpc_call *call;
	struct timer timer;
	struct subtree walk;
	uint64_t found, waiting;
	size_t n, bytes;
	schema_bytes paths[UNSTORED_MAX];
	uint32_t modes[UNSTORED_MAX], reasons[UNSTORED_MAX];
};

static void search_free(struct unstored_search *s)
{
	list_remove(&s->link);
	loop_timer_stop(&s->timer);
	subtree_end(&s->walk);
	while (s->n)
		free((void *)(uintptr_t)s->paths[--s->n].ptr);
	free(s);
}

static void search_add(struct unstored_search *s, const struct inode_view *v,
		       enum unstored_reason reason)
{
	char path[PERSIST_PATH];
	ssize_t len;

	s->found++;
	if (s->n == UNSTORED_MAX || s->bytes >= PATHS_BYTES)
		return;
	len = namespace_path(persister_tree(s->p), v->id, path, sizeof(path));
	if (len <= 0)
		return;
	s->paths[s->n] =
		(schema_bytes){ mem_copy(path, (size_t)len), (size_t)len };
	s->modes[s->n] = v->mode;
	s->reasons[s->n++] = reason;
	s->bytes += (size_t)len;
}

static void search_add_conflict(void *search, const struct inode_view *v)
{
	search_add(search, v, UNSTORED_CONFLICT);
}

static void search_visit(struct unstored_search *s, const struct inode_view *v)
{
	const struct namespace *ns = persister_tree(s->p);
	struct backlog_view b;

	if (!backlog_below(ns, v->ino).unstored) {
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
	rpc_reply(s->call, &(struct unstored_reply){
				   .paths = { s->paths, s->n },
				   .modes = { s->modes, s->n },
				   .reasons = { s->reasons, s->n },
				   .more = s->found - s->n,
				   .waiting = s->waiting,
			   });
	search_free(s);
}

void persister_unstored(struct persister *p, struct rpc_call *call,
			uint64_t ino)
{
	struct unstored_search *s;
	struct inode_view v;
	const int rv = p->stopped
			       ? ERR_NOT_LEADER
			       : namespace_get_ino(persister_tree(p), ino, &v);

	if (rv) {
		rpc_fail(call, rv, "%s", err_text(rv));
		return;
	}
	s = mem_alloc(sizeof(*s));
	s->p = p;
	s->call = call;
	list_init(&s->timer.link);
	list_push_back(&p->searches, &s->link);
	persister_each_conflict(p, &v, search_add_conflict, s);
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
