/*
 * The names of this host's accounts and groups, in memory, since asking the
 * system may block.  Those of /etc/passwd and /etc/group are there from the
 * start; all that the system can list come soon after, and anew each minute.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "runtime/workpool.h"

enum host_kind { HOST_ACCOUNT, HOST_GROUP, HOST_KINDS };

struct host_names;

/* It lasts as long as the process. */
struct host_names *host_names_new(struct loop *loop, struct workpool *pool);

/* NULL: it has none.  The name stays until the loop's next task. */
const char *host_name_of(const struct host_names *h, enum host_kind kind,
			 uint32_t id);
bool host_id_of(const struct host_names *h, enum host_kind kind,
		const char *name, uint32_t *id);
