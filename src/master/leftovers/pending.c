/* Implements pending.h. */
#include "master/leftovers/pending.h"

#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/path.h"
#include "core/namespace/changes/scratch.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/notes.h"
#include "core/namespace/persist/tags.h"
#include "wire/format.h"

enum pending_use {
	USE_TOUCHED = 1,
	USE_COVERED = 2,
	USE_NEEDED = 4, /* by a put or a move, for which removals make way */
};

/* The position of an upload that removals may overtake. */
#define UNORDERED UINTPTR_MAX

uint64_t pending_key(uint32_t mount, schema_bytes path)
{
	return XXH3_64bits_withSeed(path.ptr, path.len, mount);
}

bool pending_next_entry(const struct namespace *ns, struct backlog_view *b,
			struct inode_view *v)
{
	enum backlog list = b->backlog ? b->backlog : BACKLOG_QUEUED;

	for (; list < BACKLOGS; list++, b->ino = 0)
		while (backlog_next(ns, list, b->ino, b))
			if (b->needs_put && !namespace_get_ino(ns, b->ino, v))
				return true;
	return false;
}

bool pending_is_none(const struct namespace *ns)
{
	struct persist_op_view op;
	struct backlog_view b;

	if (persist_ops_next(ns, 0, &op) ||
	    backlog_next(ns, BACKLOG_QUEUED, 0, &b) ||
	    backlog_next(ns, BACKLOG_CLAIMED, 0, &b))
		return false;
	return !backlog_next(ns, BACKLOG_HELD, 0, &b) ||
	       (scratch_is_enabled(ns) &&
		!backlog_without_scratch(ns, NAMESPACE_ROOT).entries);
}

uint64_t pending_op_tag(const struct namespace *ns,
			const struct persist_op_view *op)
{
	struct persist_op_condition condition;
	struct namespace_totals totals;
	uint64_t number;

	persist_ops_condition(ns, op, &condition, &number);
	namespace_totals(ns, &totals);
	return tag_of_op(totals.uuid, number);
}

static void pending_add_path(struct pending *p, uint32_t mount,
			     schema_bytes path, uintptr_t uses)
{
	for (size_t at = 0, len; path_component(path.ptr, path.len, &at, &len);
	     at += len) {
		const uint64_t key = pending_key(
			mount, (schema_bytes){ path.ptr, at + len });

		map_put(&p->paths, key,
			(void *)((uintptr_t)map_get(&p->paths, key) |
				 USE_TOUCHED |
				 (at + len == path.len ? uses : 0)));
	}
}

static void pending_add_upload(struct pending *p, uint32_t mount, uintptr_t at)
{
	const uintptr_t first = (uintptr_t)map_get(&p->uploads, mount);

	if (!first || at < first)
		map_put(&p->uploads, mount, (void *)at);
}

static void pending_add_op(struct pending *p, const struct persist_op_view *op)
{
	const bool moves = op->kind == PERSIST_OP_MOVE;
	const bool puts = op->kind == PERSIST_OP_PUT;
	const uintptr_t uses =
		(moves || puts ? USE_NEEDED : 0) |
		(moves || pending_is_removal(op) ? USE_COVERED : 0);

	pending_add_path(p, op->mount, op->path, uses);
	if (moves)
		pending_add_path(p, op->mount, op->to, uses);
	if (moves || (puts && !S_ISDIR(op->mode)))
		pending_add_upload(p, op->mount, UNORDERED);
}

void pending_load(struct pending *p, const struct namespace *ns)
{
	struct persist_op_view op = { 0 };
	struct backlog_view b = { 0 };
	struct note_view note;
	struct inode_view v;

	while (persist_ops_next(ns, op.number, &op))
		pending_add_op(p, &op);
	while (pending_next_entry(ns, &b, &v)) {
		const bool is_ordered = b.backlog != BACKLOG_HELD &&
					b.type == WRITE_ASYNC_THROUGH &&
					!(v.flags & ATTR_PACED) &&
					notes_get(ns, false, b.ino, &note);

		if (!S_ISDIR(v.mode))
			pending_add_upload(p, v.mount,
					   is_ordered && note.at ? note.at
								 : UNORDERED);
	}
}

static uintptr_t pending_uses_above(const struct pending *p, uint32_t mount,
				    schema_bytes path)
{
	uintptr_t uses = 0;

	for (size_t at = 0, len; path_component(path.ptr, path.len, &at, &len);
	     at += len)
		uses |= (uintptr_t)map_get(
			&p->paths,
			pending_key(mount,
				    (schema_bytes){ path.ptr, at + len }));
	return uses;
}

bool pending_touches(const struct pending *p, uint32_t mount, schema_bytes path)
{
	return map_get(&p->paths, pending_key(mount, path));
}

bool pending_covers(const struct pending *p, uint32_t mount, schema_bytes path)
{
	return pending_uses_above(p, mount, path) & USE_COVERED;
}

/* Before FORMAT_0_7 no starts were logged, so the order of write-back must
 * tell.  Before FORMAT_0_5 the job noted no order either. */
bool pending_holds_removal(const struct pending *p, const struct namespace *ns,
			   const struct persist_op_view *op, uint32_t format)
{
	const uintptr_t first = (uintptr_t)map_get(&p->uploads, op->mount);
	struct note_view note;

	if (!first || !pending_is_removal(op) || format < FORMAT_0_5)
		return false;
	return format >= FORMAT_0_7 ||
	       (notes_get(ns, true, op->number, &note) && first < note.at &&
		!(pending_uses_above(p, op->mount, op->path) & USE_NEEDED));
}

void pending_clear(struct pending *p)
{
	map_close(&p->paths);
	map_close(&p->uploads);
	*p = (struct pending){ 0 };
}
