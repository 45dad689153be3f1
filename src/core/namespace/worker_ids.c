/* Implements worker_ids.h. */

#include "core/namespace/worker_ids.h"

#include "core/namespace/tree.h"

void worker_ids_each(const struct namespace *ns,
		     void (*each)(void *owner, uint32_t id,
				  bool decommissioned),
		     void *owner)
{
	const struct worker_id *w;

	for (uint32_t ref = ns->image->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		each(owner, w->id, w->retired);
	}
}
