/* Polls the master for appends that other hosts make to files open here. */
#include "fuse/coherence/tail.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "client/operations.h"
#include "client/writer.h"
#include "fuse/coherence/name_cache.h"
#include "fuse/coherence/page_cache.h"

enum {
	ROUND_MS = 200,
	/* Interval of the commits that merge the appends of other hosts. */
	EXPEDITE_MS = 1000,
};

/* TensorBoard's writers flush every two minutes. */
#define GROWING_NS (600 * TIME_NS_S)

struct tails {
	struct fs *fs;
	const struct tail_writer_ops
		*write_handles; /* NULL on a read-only mountpoint */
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
	struct fs *fs;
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
	       fs_time_ns() + GROWING_NS - a->mtime_ns < 2 * GROWING_NS;
}

/* From WRITER_LARGE bytes on, every background commit is paced or held. */
bool tail_looks_complete(const struct attr *a)
{
	const uint32_t commits = a->flags >> ATTR_APPENDS_SHIFT;

	return !(a->flags & (ATTR_PACED | ATTR_HELD)) &&
	       a->length / (commits ? commits : 1) >= WRITER_LARGE;
}

static bool tail_has_edits(const struct tail *t)
{
	const struct node *n = nodes_get(&t->fs->nodes, t->node);

	return n && n->write_handle &&
	       t->fs->tails->write_handles->has_edits(n->write_handle);
}

/* Readers are left with a node of their own: a new open of this one could find
 * the size from before the switch in the kernel.  A node that a writer is about
 * to open has to stay bound, so it switches in a later round. */
static void tail_move(struct tail *t, const struct plan_write_reply *latest)
{
	struct fs *fs = t->fs;
	struct node *n = fs_node_entry(fs, t->node, &latest->attr);

	if (!n || fs_has_backing(fs, t->node))
		return;
	if (n->write_handle) {
		fs->tails->write_handles->move(fs, n, latest);
	} else if (!node_is_bound(n) ||
		   !retry_awaits_writer(&fs->retries, n->s.ino)) {
		nodes_bind(&fs->nodes, n, false);
		pages_adopt(fs, n, &latest->attr);
	}
}

static void tail_on_latest(struct cluster_call *call, int code,
			   const void *reply)
{
	struct tail *t = container_of(call, struct tail, call);
	const struct plan_write_reply *p = reply;
	const struct node *n = nodes_get(&t->fs->nodes, t->node);

	t->state = TAIL_WATCHING;
	if (!t->fs->tails || t->version != fs_id(t->fs, t->node) ||
	    !open_files_count(&t->fs->open, t->node).all ||
	    (code ? !call->heard : p->attr.id == t->version))
		return;
	if (code || !attr_extends(&p->attr, t->version)) {
		t->state = code == -EAGAIN ? TAIL_WATCHING : TAIL_ENDED;
	} else if (tail_has_edits(t)) {
		/* A commit must apply the local edits to the new version. */
		t->fs->tails->write_handles->expedite(n->write_handle);
		t->next_ms = loop_now_ms(t->fs->loop) + EXPEDITE_MS;
	} else if (!pages_should_postpone_move(t->fs, t->node)) {
		tail_move(t, p);
	}
}

/* The reply renews the lease, which reports the next change. */
static void tail_on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct tail *t = container_of(call, struct tail, call);
	const struct getattr_reply *p = reply;
	struct fs *fs = t->fs;

	if (!fs->tails) /* The leases have been given up. */
		return;
	if (code == -ESTALE && call->heard) {
		client_run(fs->o.client, &t->call,
			   client_plan_write(fs_ino(fs, t->node)),
			   tail_on_latest);
		return;
	}
	t->state = TAIL_WATCHING;
	if (!code && p->leased)
		names_put(&fs->names, p->attr.id, "", 0, &p->attr,
			  leases_stamp_entry(fs->leases, p->parent, &p->attr,
					     p->leased, true));
}

static bool tail_should_ask(const struct tail *t, uint64_t version)
{
	const struct open_counts opens =
		open_files_count(&t->fs->open, t->node);
	const struct node *n = nodes_get(&t->fs->nodes, t->node);

	if ((t->state == TAIL_ENDED && t->version == version) ||
	    loop_now_ms(t->fs->loop) < t->next_ms || (n && node_is_removed(n)))
		return false;
	/* Without readers, the next regular commit is soon enough. */
	if (tail_has_edits(t) && opens.all == opens.writers)
		return false;
	return !name_cache_has_attrs(t->fs, version) &&
	       !fs_has_backing(t->fs, t->node);
}

static void tail_check(struct tail *t)
{
	struct fs *fs = t->fs;
	const uint64_t version = fs_id(fs, t->node);

	if (t->state == TAIL_ASKING)
		return;
	if (!open_files_count(&fs->open, t->node).all) {
		pages_collect(fs, t->node);
		map_remove(&fs->tails->by_node, t->node);
		list_remove(&t->link);
		free(t);
	} else if (tail_should_ask(t, version)) {
		t->state = TAIL_ASKING;
		t->version = version;
		client_run(fs->o.client, &t->call,
			   client_getattr(version, fs->o.lease_session),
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
		loop_timer_start(all->fs->loop, timer, ROUND_MS,
				 tails_on_round);
}

void tail_watch(struct fs *fs, fuse_ino_t node)
{
	struct tails *all = fs->tails;
	struct tail *t;

	if (!all || !open_files_count(&fs->open, node).all ||
	    map_get(&all->by_node, node) || fs_has_backing(fs, node))
		return;
	t = mem_alloc(sizeof(*t));
	t->fs = fs;
	t->node = node;
	map_put(&all->by_node, node, t);
	list_push_back(&all->all, &t->link);
	if (list_empty(&all->round.link))
		loop_timer_start(fs->loop, &all->round, ROUND_MS,
				 tails_on_round);
}

static void tail_version_read(struct open_files *o, struct client_file *file)
{
	const struct fs *fs = container_of(o, struct fs, open);
	const struct node *n = nodes_get(&fs->nodes, file->id);

	if (n)
		*file = (struct client_file){ node_was_emptied(n)
						      ? 0
						      : n->s.version,
					      n->s.version_length };
}

int tails_start(struct fs *fs, struct err *err)
{
	const int rv = nodes_init(&fs->nodes, &fs->open, fs->o.memory);
	const struct map_slot *slot;
	size_t at = 0;

	if (rv == -EPROTO)
		return err_set(
			err, rv,
			"the mountpoint was created by an incompatible "
			"version of acached: unmount it and mount it again");
	if (rv)
		return err_set(err, rv,
			       "cannot map the mountpoint's memory file: %s",
			       err_text(rv));
	fs->open.reads = tail_version_read;
	pages_init(fs);
	fs->tails = mem_alloc(sizeof(*fs->tails));
	fs->tails->fs = fs;
	map_init(&fs->tails->by_node);
	list_init(&fs->tails->all);
	list_init(&fs->tails->round.link);
	while ((slot = map_next(&fs->nodes.by_id, &at)))
		tail_watch(fs, slot->key);
	return 0;
}

void tails_set_writer_ops(struct fs *fs,
			  const struct tail_writer_ops *write_handles)
{
	fs->tails->write_handles = write_handles;
}

void tails_stop(struct fs *fs)
{
	struct list *l;
	struct tail *t;

	if (!fs->tails)
		return;
	loop_timer_stop(&fs->tails->round);
	while ((l = list_pop_front(&fs->tails->all))) {
		t = list_entry(l, struct tail, link);
		if (t->state == TAIL_ASKING)
			client_cancel(&t->call);
	}
	fs->tails = NULL;
}
