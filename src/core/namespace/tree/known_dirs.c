/* Implements known_dirs.h.  The table maps ids to an enum known_state. */
#include "core/namespace/tree/known_dirs.h"

#include <assert.h>

#include "core/namespace/tree/tree.h"

static enum known_state known_state_of(const struct namespace *ns,
				       uint32_t slot)
{
	return ns->known_dirs ? (enum known_state)(uintptr_t)map_get(
					ns->known_dirs, inode_id(ns, slot))
			      : KNOWN_UNTRIED;
}

static void known_state_set(struct namespace *ns, uint32_t slot,
			    enum known_state state)
{
	assert(is_dir(ns, slot));
	if (!ns->known_dirs)
		return;
	if (state == KNOWN_UNTRIED)
		map_remove(ns->known_dirs, inode_id(ns, slot));
	else
		map_put(ns->known_dirs, inode_id(ns, slot),
			(void *)(uintptr_t)state);
}

/* Returns 0 if the directory no longer exists. */
static uint32_t known_slot_of(const struct namespace *ns, uint64_t dir)
{
	uint32_t slot;

	return !inode_lookup(ns, dir, &slot) && is_dir(ns, slot) ? slot : 0;
}

void known_dirs_attach(struct namespace *ns, struct map *table)
{
	ns->known_dirs = table;
}

bool known_dirs_has_slot(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot) && (dir_of(ns, slot)->complete_ms ||
				    known_state_of(ns, slot) >= KNOWN_LISTED);
}

bool known_dirs_has(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = known_slot_of(ns, dir);

	return slot && known_dirs_has_slot(ns, slot);
}

bool known_dirs_begin(struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = known_slot_of(ns, dir);

	if (!slot || !ns->known_dirs || dir_of(ns, slot)->complete_ms ||
	    known_state_of(ns, slot) != KNOWN_UNTRIED)
		return false;
	known_state_set(ns, slot, KNOWN_LISTING);
	return true;
}

void known_dirs_end(struct namespace *ns, uint64_t dir, enum known_state result)
{
	const uint32_t slot = known_slot_of(ns, dir);

	if (slot && known_state_of(ns, slot) == KNOWN_LISTING)
		known_state_set(ns, slot, result);
}

void known_dirs_keep(struct namespace *ns, uint32_t slot)
{
	if (known_dirs_has_slot(ns, slot))
		known_state_set(ns, slot, KNOWN_ASSUMED);
}

void known_dirs_drop(struct namespace *ns, uint32_t slot)
{
	known_state_set(ns, slot, KNOWN_UNTRIED);
}

void known_dirs_note_settled(struct namespace *ns, uint32_t slot)
{
	const enum known_state state = known_state_of(ns, slot);

	if (state != KNOWN_ASSUMED && state != KNOWN_GIVEN_UP)
		known_dirs_drop(ns, slot);
}
