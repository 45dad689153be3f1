/* An index of the unpersisted changes by their paths in the storages. */
#pragma once

#include "base/map.h"
#include "core/namespace/persist/persist_ops.h"

/* All zeros is empty. */
struct pending {
	struct map paths;   /* enum pending_use, by pending_key() */
	struct map uploads; /* by mount: the position of the first one */
};

uint64_t pending_key(uint32_t mount, schema_bytes path);

void pending_load(struct pending *p, const struct namespace *ns);
/* Whether an operation has a path at or below this one. */
bool pending_touches(const struct pending *p, uint32_t mount,
		     schema_bytes path);
/* Whether a move or a removal has a path at or above this one. */
bool pending_covers(const struct pending *p, uint32_t mount, schema_bytes path);
/* Whether the operation is a removal that still waits for an upload or a copy,
 * unless the version log has its start.  `format` is that of the job. */
bool pending_holds_removal(const struct pending *p, const struct namespace *ns,
			   const struct persist_op_view *op, uint32_t format);
void pending_clear(struct pending *p);

/* Whether everything is persisted, apart from scratch entries. */
bool pending_is_none(const struct namespace *ns);
/* The tag that the operation gives to its object. */
uint64_t pending_op_tag(const struct namespace *ns,
			const struct persist_op_view *op);
/* Walks the entries that await an upload.  `b` starts as all zeros. */
bool pending_next_entry(const struct namespace *ns, struct backlog_view *b,
			struct inode_view *v);

static inline bool pending_was_left_open(const struct backlog_view *b)
{
	return b->backlog == BACKLOG_HELD && b->hold_reason == HELD_UNCOMMITTED;
}

static inline bool pending_is_removal(const struct persist_op_view *op)
{
	return op->kind == PERSIST_OP_DELETE ||
	       op->kind == PERSIST_OP_DELETE_TREE;
}
