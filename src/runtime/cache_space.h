/* Whether disks have the room for a cache that is configured on them. */

#pragma once

#include "runtime/config.h"

/*
 * Looks at directories that may not be there yet.  -ENOSPC: those on one disk
 * may take more than all of it; another code: one cannot be looked at.  `err`
 * has the sentence.
 */
int cache_space_check(const struct config_dirs *dirs,
		      struct err *err) MUST_CHECK;
