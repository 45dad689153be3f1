/*
 * Chooses the worker's cache directories, so that a change of the configuration
 * or of the disks never strands unpersisted data silently.
 *
 * The file `dirs` in the worker's directory lists those of the previous
 * process. One that is no longer configured is adopted if it has drafts.  If
 * one that had drafts is missing or replaced, a handover fails, so that the old
 * process continues.  Any other start warns, since the disk may be gone for
 * good.
 *
 * All functions block.
 */
#pragma once

#include "launch/role.h"
#include "store/store.h"

struct cache_dirs {
	struct store_dir *at; /* the configured ones first */
	unsigned n;
};

/* The values are written to the file. */
enum cache_dirs_state {
	CACHE_DIRS_OPEN = 'o',
	CACHE_DIRS_STOPPED = 's',
	CACHE_DIRS_HANDED_OVER = 'h',
};

/* Call before identity_load().  The result lasts until the process exits. */
int cache_dirs_choose(struct cache_dirs *dirs, const struct role_env *env,
		      struct err *err) MUST_CHECK;
/* Call after opening the store, and after closing it. */
void cache_dirs_save(const struct cache_dirs *dirs, const struct role_env *env,
		     enum cache_dirs_state state);
