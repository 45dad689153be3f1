/* Implements absent.h. */
#include "master/leftovers/absent.h"

#include <errno.h>
#include <stdlib.h>

#include "base/map.h"
#include "core/namespace/persist/persist_ops.h"
#include "launch/run_hints.h"
#include "master/persist/ops/op.h"

static void absent_add(struct absent_workers *absent, uint32_t id)
{
	for (unsigned i = 0; i < absent->n; i++)
		if (absent->ids[i] == id)
			return;
	if (absent->n < ARRAY_SIZE(absent->ids))
		absent->ids[absent->n++] = id;
	else
		absent->has_more = true;
}

static void absent_check(struct absent_workers *absent,
			 const struct map *present, const struct staged *draft)
{
	for (size_t i = 0; i < draft->workers.n; i++)
		if (map_get(present, draft->workers.at[i]))
			return;
	for (size_t i = 0; draft->draft && i < draft->workers.n; i++)
		absent_add(absent, draft->workers.at[i]);
}

struct absent_workers absent_workers_find(const struct persister *p,
					  const char *state_dir)
{
	const struct namespace *ns = persister_tree(p);
	struct absent_workers absent = { 0 };
	struct persist_op_view op = { 0 };
	struct map present = { 0 };
	struct inode_view v;
	size_t n;
	struct run_worker *workers = run_workers_read(state_dir, &n);

	for (size_t i = 0; i < n; i++) {
		const schema_bytes uuid = { (const void *)workers[i].uuid,
					    sizeof(workers[i].uuid) };
		const uint32_t id = namespace_worker(ns, uuid);
		const struct known_worker *k = workers_get(p->o.workers, id);

		if (!p->o.workers->n || (k && k->live))
			map_put(&present, id, &workers[i]);
	}
	for (enum backlog list = BACKLOG_QUEUED; list < BACKLOGS; list++)
		for (struct backlog_view b = { 0 };
		     backlog_next(ns, list, b.ino, &b);)
			if (!namespace_get_ino(ns, b.ino, &v) &&
			    !persister_suspends(p, v.mount) &&
			    !namespace_get(ns, v.file_id, &v))
				absent_check(&absent, &present, &v.staged);
	/* An upload may be that of a version that was replaced or removed. */
	while (persist_ops_next(ns, op.number, &op))
		if (op.kind == PERSIST_OP_PUT &&
		    !persister_suspends(p, op.mount) &&
		    (namespace_get(ns, op.id, &v) || !v.staged.draft))
			absent_check(&absent, &present, &op.staged);
	map_close(&present);
	free(workers);
	return absent;
}

bool absent_workers_block_all(const struct persister *p)
{
	const struct map_slot *slot;
	struct persist_op_view op;
	size_t at = 0;

	while ((slot = map_next(&p->ops, &at))) {
		const struct scheduled_op *s = slot->value;

		if (op_state(s) != OP_BLOCKED && op_error(s) != ENODATA &&
		    !persister_suspends(p, s->storage->mount) &&
		    persist_ops_get(persister_tree(p), s->number, &op) &&
		    !draft_is_lost(p, &op.staged))
			return false;
	}
	return !p->calls && !p->round && !p->step_records;
}
