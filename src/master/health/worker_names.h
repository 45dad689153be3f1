/*
 * Remembers the host and the address of each worker, so that a lost worker can
 * be named after a failover or a restart.
 *
 * The journal has only the workers' ids.  Each master learns the names from
 * registrations and block reports, and keeps them in a file of its own.  They
 * are used only in messages, so it does no harm if the file is missing.  Runs
 * on the master's loop.
 */
#pragma once

#include "runtime/threads/workpool.h"
#include "wire/schema.h"

struct worker_names;

struct worker_name {
	char host[256], address[128]; /* "" if unknown */
};

/* Reads `file`, and blocks meanwhile.  If it is NULL, nothing is stored. */
struct worker_names *worker_names_new(struct loop *loop, struct workpool *pool,
				      const char *file);
void worker_names_free(struct worker_names *names);

/* Records a name, and saves it in the background if it is new.  An empty `host`
 * is ignored. */
void worker_names_set(struct worker_names *names, uint32_t id, schema_str host,
		      schema_str address);
/* Never NULL.  Valid until worker_names_free(). */
const struct worker_name *worker_names_get(const struct worker_names *names,
					   uint32_t id);
