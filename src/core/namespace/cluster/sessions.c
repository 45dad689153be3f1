/*
 * The namespace's part in metadata leases (wire/leases.h).  It stores the list
 * of client sessions, and collects the invalidations that each command causes.
 */

#include <errno.h>

#include "core/namespace/links/link_table.h"

/* Returns the link to that session, or the 0 that ends the list. */
static uint32_t *session_link(const struct namespace *ns, uint64_t id)
{
	uint32_t *link = &ns->image->sessions;
	struct lease_session *s;

	for (; *link; link = &s->next) {
		s = at_ref(ns, *link);
		if (s->id == id)
			break;
	}
	return link;
}

int session_apply(struct namespace *ns, const struct session_record *r)
{
	uint32_t *link = session_link(ns, r->id);
	const uint32_t ref = *link;
	struct lease_session *s;

	if (ref && r->over) {
		s = at_ref(ns, ref);
		*link = s->next;
		arena_free(&ns->arena, ref, sizeof(*s));
		ns->image->n_sessions--;
	} else if (!ref && !r->over) {
		if (!tree_has_space(ns, sizeof(*s), 0))
			return -ENOSPC;
		*link = arena_alloc(&ns->arena, sizeof(*s));
		s = at_ref(ns, *link);
		*s = (struct lease_session){ .id = r->id };
		ns->image->n_sessions++;
	}
	return 0;
}

void namespace_sessions(const struct namespace *ns,
			void (*each)(void *owner, uint64_t id), void *owner)
{
	const struct lease_session *s;
	uint32_t ref;

	for (ref = ns->image->sessions; ref; ref = s->next) {
		s = at_ref(ns, ref);
		each(owner, s->id);
	}
}

/* Skips a change that equals one of the last two.  Applying a listing would
 * otherwise report a new name and a new directory time for every entry. */
static void note_change(struct namespace *ns, struct change c)
{
	const struct change *old;
	size_t back;

	for (back = 1; back <= 2 && back <= ns->n_changes; back++) {
		old = &ns->changes[ns->n_changes - back];
		if (old->dir == c.dir && old->id == c.id && old->gone == c.gone)
			return;
	}
	if (ns->n_changes < CHANGES_MAX)
		ns->changes[ns->n_changes++] = c;
	else
		ns->changed_all = true;
}

/* Clients know a file by the id of its primary, in the directory of each name.
 */
static void note_entry(struct namespace *ns, uint32_t slot, bool gone)
{
	const uint32_t primary = link_primary(ns, slot);
	struct change c = { .id = inode_id(ns, primary), .gone = gone };
	const bool all_names = slot == primary;

	do {
		c.dir = inode_id(ns, inode_at(ns, slot)->parent);
		note_change(ns, c);
	} while (all_names && (slot = link_next(ns, slot)));
}

void note_gone(struct namespace *ns, uint32_t slot)
{
	note_entry(ns, slot, true);
	if (is_dir(ns, slot)) /* it may be the root of a mountpoint */
		note_new_name(ns, slot);
}

void note_attrs(struct namespace *ns, uint32_t slot)
{
	note_entry(ns, slot, false);
}

void note_new_name(struct namespace *ns, uint32_t dir)
{
	note_change(ns, (struct change){ .dir = inode_id(ns, dir) });
}

void note_subtree(struct namespace *ns, uint32_t dir)
{
	if (ns->n_subtrees < SUBTREES_MAX)
		ns->subtrees[ns->n_subtrees++] = inode_id(ns, dir);
	else
		ns->changed_all = true;
}
