/* A walk over all backlogs, spread over several loop iterations. */
#pragma once

#include "core/namespace/persist/persist_ops.h"

struct backlog_walk {
	unsigned stage; /* the current backlog, from 1; 0: not running */
	struct backlog_view at, last_queued;
	uint64_t visited;
};

#define WALK_SLICE 2000 /* entries visited per loop iteration */

/* Visits the next slice of entries, starting a walk if none is running.
 * Returns true if the walk is complete.  An entry that moves between backlogs
 * may be visited twice. */
bool backlog_walk(struct backlog_walk *w, const struct namespace *ns,
		  void (*visit)(void *owner, const struct backlog_view *b,
				const struct inode_view *v),
		  void *owner);
