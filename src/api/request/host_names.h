/*
 * An in-memory cache of this host's user and group names, needed because the
 * system's name service may block.
 *
 * Names from /etc/passwd and /etc/group are available immediately.  All other
 * names that the system can enumerate follow shortly, and the cache is
 * refreshed every minute.
 */
#pragma once

#include <stdint.h>

#include "runtime/threads/workpool.h"

enum host_kind { HOST_ACCOUNT, HOST_GROUP, HOST_KINDS };

struct host_names;

/* The cache lives as long as the process. */
struct host_names *host_names_new(struct loop *loop, struct workpool *pool);

/* These are thread-safe.  The first returns a copy, which the caller frees, or
 * NULL if the id has no name. */
char *host_name_of(struct host_names *h, enum host_kind kind, uint32_t id);
bool host_id_of(struct host_names *h, enum host_kind kind, const char *name,
		uint32_t *id);
