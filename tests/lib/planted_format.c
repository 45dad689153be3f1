/* A part of acached_planted (planted_bugs.c).  With PLANTED_BUG=old-format, a
 * new cluster is like one that release 0.2.0 has created: its upgrade is
 * not finalized. */

#include <stdlib.h>
#include <string.h>

#include "master/master.h"

__typeof__(master_start) __real_master_start, __wrap_master_start;

struct master *__wrap_master_start(const struct master_options *o)
{
	const char *planted = getenv("PLANTED_BUG");
	struct master_options changed = *o;

	if (planted && strcmp(planted, "old-format") == 0)
		changed.newest_format = false;
	return __real_master_start(&changed);
}
