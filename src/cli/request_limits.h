/* The mounts' acached.background-requests, for commands that read or list many
 * entries at a time. */

#pragma once

#include "cli/cli.h"

/* Zero it before its first use. */
struct request_limits {
	/* private */
	struct request_limit *first;
	bool is_loaded;
};

/* Returns `wanted`, or the lower limit of a mount above or below `path`.  The
 * first use calls the leader.  If that fails, every limit is 1. */
size_t request_limits_at(struct request_limits *l, struct cli *cli,
			 const char *path, size_t wanted);
void request_limits_close(struct request_limits *l);
