/* Polls the master for appends that other hosts make to files open here. */
#include "fuse/coherence/tail.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "client/operations.h"
#include "client/write/writer.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/view/name_cache.h"
#include "runtime/system/clock.h"

enum {
	ROUND_MS = 200,
	/* Interval of the commits that merge the appends of other hosts. */
	EXPEDITE_MS = 1000,
};

/* TensorBoard's writers flush every two minutes. */
#define GROWING_NS (600 * TIME_NS_S)

struct tails {
	struct coherence *coherence;
	const struct tail_writer_ops
		*write_handles; /* NULL on a read-only mountpoint */
	void *owner;            /* of those callbacks */
	struct map by_node;
	struct list all;
	struct timer round;
};

enum tail_state {
	TAIL_WATCHING,
	TAIL_ASKING,
	TAIL_ENDED, /* `version` was replaced or removed */
};

struct tail {
	struct coherence *coherence;
	fuse_ino_t node;
	enum tail_state state;
	uint64_t version; /* of the node when the master was asked */
	uint64_t next_ms; /* earliest time of the next poll */
	struct cluster_call call;
	struct list link;
};

bool tail_is_growing(const struct attr *a)
{
	return (a->flags & ATTR_GROWING) &&
	       clock_wall_ns() + GROWING_NS - a->mtime_ns < 2 * GROWING_NS;
}

/* Every background commit is paced or held. */
bool tail_looks_complete(const struct attr *a)
{
	const uint32_t commits = a->flags >> ATTR_APPENDS_SHIFT;

	return !(a->flags & (ATTR_PACED | ATTR_HELD)) &&
	       a->length / (commits ? commits : 1) >= WRITER_LARGE;
}

static bool tail_has_edits(const struct tail *t)
{
	const struct node *n = nodes_get(&t->coherence->view->nodes, t->node);

	return n && n->write_handle &&
	       t->coherence->tails->write_handles->has_edits(n->write_handle);
}

/* Readers are left with a node of their own: a new open of this one could find
 * the size from before the switch in the kernel.  A node that a writer is about
 * to open has to stay bound, so it switches in a later round. */
static void tail_move(struct tail *t, const struct plan_write_reply *latest)
{
	struct coherence *coherence = t->coherence;
	struct node *n =
		view_node_entry(coherence->view, t->node, &latest->attr);

	if (!n || view_has_backing(coherence->view, t->node))
		return;
	if (n->write_handle) {
		coherence->tails->write_handles->move(coherence->tails->owner,
						      n, latest);
	} else if (!node_is_bound(n) ||
		   !retry_awaits_writer(&coherence->retries, n->s.ino)) {
		nodes_bind(&coherence->view->nodes, n, false);
		pages_adopt(coherence, n, &latest->attr);
	}
}

static void tail_on_latest(struct cluster_call *call, int code,
			   const void *reply)
{
	struct tail *t = container_of(call, struct tail, call);
	const struct plan_write_reply *p = reply;
	const struct node *n = nodes_get(&t->coherence->view->nodes, t->node);

	t->state = TAIL_WATCHING;
	if (!t->coherence->tails ||
	    t->version != view_id(t->coherence->view, t->node) ||
	    !open_files_count(&t->coherence->view->open, t->node).all ||
	    (code ? !call->heard : p->attr.id == t->version))
		return;
	if (code || !attr_extends(&p->attr, t->version)) {
		t->state = code == -EAGAIN ? TAIL_WATCHING : TAIL_ENDED;
	} else if (tail_has_edits(t)) {
		/* A commit must apply the local edits to the new version. */
		t->coherence->tails->write_handles->expedite(n->write_handle);
		t->next_ms = loop_now_ms(t->coherence->env->loop) + EXPEDITE_MS;
	} else if (!pages_should_postpone_move(t->coherence, t->node)) {
		tail_move(t, p);
	}
}

/* The reply renews the lease, which reports the next change. */
static void tail_on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct tail *t = container_of(call, struct tail, call);
	const struct getattr_reply *p = reply;
	struct coherence *coherence = t->coherence;

	if (!coherence->tails) /* The leases have been given up. */
		return;
	if (code == -ESTALE && call->heard) {
		client_run(
			coherence->env->client, &t->call,
			client_plan_write(view_ino(coherence->view, t->node)),
			tail_on_latest);
		return;
	}
	t->state = TAIL_WATCHING;
	if (!code && p->leased)
		names_put(&coherence->view->names, p->attr.id, "", 0, &p->attr,
			  leases_stamp_entry(coherence->view->leases, p->parent,
					     &p->attr, p->leased, true));
}

static bool tail_should_ask(const struct tail *t, uint64_t version)
{
	const struct open_counts opens =
		open_files_count(&t->coherence->view->open, t->node);
	const struct node *n = nodes_get(&t->coherence->view->nodes, t->node);

	if ((t->state == TAIL_ENDED && t->version == version) ||
	    loop_now_ms(t->coherence->env->loop) < t->next_ms ||
	    (n && node_is_removed(n)))
		return false;
	/* Without readers, the next regular commit is soon enough. */
	if (tail_has_edits(t) && opens.all == opens.writers)
		return false;
	return !name_cache_has_attrs(t->coherence->view, version) &&
	       !view_has_backing(t->coherence->view, t->node);
}

static void tail_check(struct tail *t)
{
	struct coherence *coherence = t->coherence;
	const uint64_t version = view_id(coherence->view, t->node);

	if (t->state == TAIL_ASKING)
		return;
	if (!open_files_count(&coherence->view->open, t->node).all) {
		pages_collect(coherence, t->node);
		map_remove(&coherence->tails->by_node, t->node);
		list_remove(&t->link);
		free(t);
	} else if (tail_should_ask(t, version)) {
		t->state = TAIL_ASKING;
		t->version = version;
		client_run(
			coherence->env->client, &t->call,
			client_getattr(version, coherence->env->lease_session),
			tail_on_attr);
	}
}

static void tails_on_round(struct timer *timer)
{
	struct tails *all = container_of(timer, struct tails, round);
	struct list *l, *next;

	for (l = all->all.next; l != &all->all; l = next) {
		next = l->next;
		tail_check(list_entry(l, struct tail, link));
	}
	if (!list_empty(&all->all))
		loop_timer_start(all->coherence->env->loop, timer, ROUND_MS,
				 tails_on_round);
}

void tail_watch(struct coherence *coherence, fuse_ino_t node)
{
	struct tails *all = coherence->tails;
	struct tail *t;

	if (!all || !open_files_count(&coherence->view->open, node).all ||
	    map_get(&all->by_node, node) ||
	    view_has_backing(coherence->view, node))
		return;
	t = mem_alloc(sizeof(*t));
	t->coherence = coherence;
	t->node = node;
	map_put(&all->by_node, node, t);
	list_push_back(&all->all, &t->link);
	if (list_empty(&all->round.link))
		loop_timer_start(coherence->env->loop, &all->round, ROUND_MS,
				 tails_on_round);
}

void tails_start(struct coherence *coherence)
{
	const struct map_slot *slot;
	size_t at = 0;

	coherence->tails = mem_alloc(sizeof(*coherence->tails));
	coherence->tails->coherence = coherence;
	map_init(&coherence->tails->by_node);
	list_init(&coherence->tails->all);
	list_init(&coherence->tails->round.link);
	while ((slot = map_next(&coherence->view->nodes.by_id, &at)))
		tail_watch(coherence, slot->key);
}

void tails_set_writer_ops(struct coherence *coherence,
			  const struct tail_writer_ops *write_handles,
			  void *owner)
{
	coherence->tails->write_handles = write_handles;
	coherence->tails->owner = owner;
}

void tails_stop(struct coherence *coherence)
{
	struct list *l;
	struct tail *t;

	if (!coherence->tails)
		return;
	loop_timer_stop(&coherence->tails->round);
	while ((l = list_pop_front(&coherence->tails->all))) {
		t = list_entry(l, struct tail, link);
		if (t->state == TAIL_ASKING)
			client_cancel(&t->call);
	}
	coherence->tails = NULL;
}
