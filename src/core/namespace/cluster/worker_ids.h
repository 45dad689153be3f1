/*
 * The ids of the workers.
 *
 * A forgotten worker gets its id back if it returns, and with it the homes of
 * its cached blocks.  But new workers reuse the ids that have been forgotten
 * longest, which bounds every table that any process keeps by worker id.  Reuse
 * looks like a restart at another address and with empty disks.
 */

#pragma once

#include "core/namespace/namespace.h"

/* The ids of this many forgotten workers are not reused. */
#define WORKER_IDS_RESERVED 256

bool worker_id_is_forgotten(const struct namespace *ns, uint32_t id);

/* Calls `each` for every worker that is not forgotten.  The
 * ids range from 1 to namespace_totals.workers. */
void worker_ids_each(const struct namespace *ns,
		     void (*each)(void *owner, uint32_t id,
				  bool decommissioned),
		     void *owner);
