/* The state transitions of a node, and the stored form of its states. */
#include "fuse/nodes/node.h"

#include <assert.h>

#include "runtime/system/clock.h"

void node_note_change(struct node *n)
{
	n->changed_us = clock_now_us();
}

uint64_t node_unchanged_us(const struct node *n)
{
	if (n->write_handle || n->s.memory || node_is_removed(n) ||
	    node_is_dirty(n) || node_was_emptied(n) ||
	    n->pages != NODE_PAGES_VALID)
		return 0;
	return clock_now_us() - n->changed_us;
}

void node_mark_removed(struct node *n)
{
	n->presence = NODE_REMOVED;
}

void node_set_content(struct node *n, enum node_content to)
{
	assert(to == NODE_CLEAN || n->s.memory);
	n->content = to;
	node_note_change(n);
}

void node_set_base(struct node *n, enum node_base to)
{
	assert(to == NODE_BASE_VERSION || n->s.memory);
	assert(to != NODE_BASE_TRUNCATING || n->base == NODE_BASE_VERSION);
	n->base = to;
	node_note_change(n);
}

static enum node_pages pages_state(bool outdated, bool invalidating)
{
	if (invalidating)
		return outdated ? NODE_PAGES_OUTDATED_INVALIDATING
				: NODE_PAGES_INVALIDATING;
	return outdated ? NODE_PAGES_OUTDATED : NODE_PAGES_VALID;
}

void node_pages_event(struct node *n, enum node_pages_event event)
{
	switch (event) {
	case PAGES_CONTENT_REPLACED:
		n->pages = pages_state(true, node_is_invalidating(n));
		break;
	case PAGES_INVALIDATION_QUEUED:
		n->pages = pages_state(node_has_outdated_pages(n), true);
		break;
	case PAGES_INVALIDATIONS_DONE:
		n->pages = pages_state(node_has_outdated_pages(n), false);
		break;
	case PAGES_DROPPED:
		assert(!node_is_invalidating(n));
		n->pages = NODE_PAGES_VALID;
		break;
	}
	node_note_change(n);
}

void node_encode_flags(struct node *n)
{
	n->s.flags = (struct node_flags){
		.bound = node_is_bound(n),
		.removed = node_is_removed(n),
		.dirty = node_is_dirty(n),
		.empty = node_was_emptied(n),
		.truncating = n->base == NODE_BASE_TRUNCATING,
		.outdated = node_has_outdated_pages(n),
	};
}

/* Accepts any combination, since another release may have stored it. */
void node_decode_flags(struct node *n)
{
	const struct node_flags *f = &n->s.flags;

	n->binding = f->bound ? NODE_BOUND : NODE_UNBOUND;
	n->presence = f->removed ? NODE_REMOVED : NODE_LINKED;
	n->content = f->dirty ? NODE_DIRTY : NODE_CLEAN;
	n->base = !f->empty       ? NODE_BASE_VERSION
		  : f->truncating ? NODE_BASE_TRUNCATING
				  : NODE_BASE_EMPTY;
	n->pages = pages_state(f->outdated, false);
	node_note_change(n);
}
