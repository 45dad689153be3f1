/* Checks that the configured cache directories fit on their disks. */

#pragma once

#include "runtime/config/config.h"

/*
 * The directories need not exist yet.  Returns -ENOSPC if the capacities on one
 * disk add up to more than its size, or another code if a directory cannot be
 * examined.  Sets `err` in both cases.
 */
int cache_space_check(const struct config_dirs *dirs,
		      struct err *err) MUST_CHECK;
