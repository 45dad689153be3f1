/* A work pool for a device that needs a deep queue. */
#pragma once

#include "runtime/threads/workpool.h"

/* Like workpool_new(), but work that finds all threads busy starts another, up
 * to `max_threads`.  They stay until the pool is closed.  Such a pool is not
 * for workpool_set_background(). */
int workpool_new_growing(struct workpool **out, const char *name,
			 unsigned threads, unsigned max_threads);
