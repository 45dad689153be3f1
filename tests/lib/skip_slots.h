/* Lets tests reach high inode slots without creating billions of files. */

#pragma once

#include "core/namespace/tree/tree.h"

/* Retires all unused slots below `slot`, so that the next inode gets it.  The
 * namespace must be upgraded if `slot` is above UNZONED_SLOTS_MAX. */
static inline void skip_slots(struct namespace *ns, uint32_t slot)
{
	assert(slot >= ns->image->n_slots);
	ns->image->n_retired += slot - ns->image->n_slots;
	ns->image->n_slots = slot;
}
