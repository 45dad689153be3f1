/*
 * Fetches the info (files.h) of many files in one call, so that a cold file
 * needs no call of its own, and keeps it in a compact cache.
 *
 * The files of a data set have nearly consecutive ids.  After a few lookups in
 * one range of ids, the worker computes which ids of that range have their home
 * here, and requests those.  A range is as wide as it takes to hold 1,000 to
 * 2,000 of them.  So the master describes each file once and computes no
 * placement, however many workers there are.
 *
 * Only persisted files of one block with a version are kept.  Their fetch is
 * conditional on that version, so an outdated location can only cause a miss.
 * A policy change invalidates everything.  Runs on the worker's loop.
 */
#pragma once

#include "runtime/memory/record_cache.h"
#include "worker/common/env.h"

struct info_cache {
	struct worker_env *env;
	struct record_cache infos, ranges;
	uint32_t generation; /* Infos of other generations are invalid. */
	struct list fetches; /* of ranges */
	unsigned n_fetches;
};

/* A cached reply of the master.  Its pointers are valid until the loop runs its
 * next task. */
struct cached_info {
	struct file_info file;
	schema_u32_array holders;
	uint64_t epoch;
};

void info_cache_init(struct info_cache *c, struct worker_env *env,
		     const struct region_options *space);
/* Call once env->stopping is set. */
void info_cache_stop(struct info_cache *c);
void info_cache_close(struct info_cache *c);

bool info_cache_get(struct info_cache *c, uint64_t id, struct cached_info *out);
/* Call when the file has to be looked up at the master. */
void info_cache_note_miss(struct info_cache *c, uint64_t id);

void info_cache_invalidate(struct info_cache *c, uint64_t id);
/* Also invalidates the replies that are in flight. */
void info_cache_invalidate_all(struct info_cache *c);

/* Returns the holders of r->others.at[i]. */
schema_u32_array file_other_holders(const struct file_reply *r, size_t i);
