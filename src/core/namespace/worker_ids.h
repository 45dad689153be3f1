/* Lists the workers that the namespace has given an id. */

#pragma once

#include "core/namespace/namespace.h"

/* Calls `each` for every worker that has ever registered, newest first.  The
 * ids range from 1 to namespace_totals.workers. */
void worker_ids_each(const struct namespace *ns,
		     void (*each)(void *owner, uint32_t id,
				  bool decommissioned),
		     void *owner);
