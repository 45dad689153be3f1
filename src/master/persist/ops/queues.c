/* Implements queues.h. */

#include "master/persist/ops/queues.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/persist/ops/op.h"

enum {
	START_SLICE = 500, /* operations started per loop iteration */

	/* Entries of a mount are claimed until its operations fill all slots
	 * and one more round, and are at least BACKLOG_MIN.  The limit is
	 * lifted while none has ended for STALLED_MS. */
	BACKLOG_MIN = 2 * PERSIST_BATCH,
	STALLED_MS = 5000,
};

/* ---- storages ---- */

struct persist_storage *persist_storage_find(const struct persister *p,
					     uint32_t mount)
{
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		if (st->mount == mount)
			return st;
	}
	return NULL;
}

struct persist_storage *persist_storage_get(struct persister *p, uint32_t mount)
{
	struct persist_storage *st = persist_storage_find(p, mount);
	unsigned i;

	if (st)
		return st;
	st = mem_alloc(sizeof(*st));
	st->p = p;
	st->mount = mount;
	slots_init(&st->slots);
	slots_configure(&st->slots, persister_tree(p), mount);
	list_init(&st->watched);
	list_init(&st->ready_steps);
	for (i = 0; i < QUEUES; i++)
		list_init(&st->queues[i]);
	list_push_back(&p->storages, &st->link);
	return st;
}

static void persist_storage_free(struct persist_storage *st)
{
	assert(!st->ops && !st->backlog && !st->failing && !st->held_removals);
	list_remove(&st->link);
	slots_close(&st->slots);
	free(st->why);
	free(st);
}

size_t queues_free_slots(const struct persister *p, uint32_t mount)
{
	const struct persist_storage *st = persist_storage_find(p, mount);
	size_t limit;

	if (!st || persister_now_ms(p) >= st->progress_ms + STALLED_MS)
		return BACKLOG_MIN;
	limit = slots_limit(&st->slots, p->o.workers->n_live) + PERSIST_BATCH;
	if (limit < BACKLOG_MIN)
		limit = BACKLOG_MIN;
	return st->backlog < limit ? limit - st->backlog : 0;
}

const struct scheduled_op *persist_storage_stalled_op(
	const struct persist_storage *st)
{
	const struct scheduled_op *s;

	if (list_empty(&st->watched))
		return NULL;
	s = list_entry(st->watched.next, struct scheduled_op, watch);
	return op_is_stalled(s) ? s : NULL;
}

bool persist_storage_is_stalled(const struct persist_storage *st)
{
	return st && (st->failing || st->failing_since_ms ||
		      persist_storage_stalled_op(st));
}

void queues_close(struct persister *p)
{
	FOR_EACH (struct persist_storage, st, &p->storages, link)
		persist_storage_free(st);
}

/* ---- starting operations ---- */

/* Returns the first operation of the queue if that is due, or else NULL. */
static struct scheduled_op *queue_head(struct persister *p,
				       struct persist_storage *st,
				       enum persist_queue q)
{
	const bool awaited = !list_empty(&p->waits);
	const uint64_t from_ms[QUEUES] = {
		[QUEUE_RETRIES] = st->next_retry_ms,
		[QUEUE_DELETES] = awaited ? 0 : st->next_deletes_ms,
	};
	struct scheduled_op *parked;

	if (q == QUEUE_FILES && (parked = slots_next_parked(&st->slots)))
		return parked;
	if (list_empty(&st->queues[q]))
		return NULL;
	if (persister_now_ms(p) < from_ms[q]) {
		persister_wake_at(p, from_ms[q]);
		return NULL;
	}
	return list_entry(st->queues[q].next, struct scheduled_op, link);
}

/* Returns the storage's next operation to start now, or NULL.  One that waits
 * for a slot is not overtaken, since it may need several. */
static struct scheduled_op *queues_next(struct persister *p,
					struct persist_storage *st)
{
	struct scheduled_op *s = NULL;

	st->slots.is_held = false;
	if (persister_suspends(p, st->mount))
		return NULL;
	for (unsigned q = 0; q < QUEUES && !s; q++)
		s = queue_head(p, st, q);
	if (!s || !slots_admit(&st->slots, s, p->o.workers->n_live))
		return NULL;
	list_remove(&s->link);
	return s;
}

/* Whether the mount, or one below it, has entries in a backlog. */
static bool mount_has_backlog(const struct persister *p, uint32_t mount)
{
	struct mount_view m;

	return namespace_mount(persister_tree(p), mount, &m) == 0 &&
	       backlog_below(persister_tree(p), m.root).entries;
}

void queues_run(struct persister *p, void (*start)(struct scheduled_op *s))
{
	struct scheduled_op *s;
	unsigned n;

	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		for (n = 0; p->o.workers->n_live && n < START_SLICE &&
			    (s = queues_next(p, st));
		     n++)
			start(s);
		if (n == START_SLICE)
			persister_wake(p);
		if (!st->ops && !st->slots.calls &&
		    list_empty(&st->ready_steps) &&
		    !mount_has_backlog(p, st->mount))
			persist_storage_free(st);
	}
}
