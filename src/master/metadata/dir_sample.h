/*
 * Samples a directory of an object store: lists the first few keys below it.
 *
 * One small request shows that the directory exists, and gives its time
 * (core/namespace/tree/dir_time.c).  If those keys are all that the directory
 * has, its tree is loaded from them, like that of a group (list_groups.h).
 *
 * If the request fails or takes SAMPLE_PATIENCE_MS, a second one asks for one
 * key, and the first answer counts.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/storage.h"

#define SAMPLE_PATIENCE_MS 2000

struct loader;

struct dir_sample {
	/* The request that has decided, or NULL until then.  Its code is
	 * -ENOENT if there are no keys. */
	const struct storage_req *answer;
	bool is_away;     /* The storage has failed, and has not refused. */
	uint64_t time_ns; /* 0 if the keys do not determine the time */
};

/* Samples the entry `name` of `dir`, or `dir` itself if `name` is empty.  Calls
 * `done` once, and not before it returns.  Returns NULL if the storage cannot
 * list recursively, or has refused that within the last minute. */
struct dir_sample *dir_sample_start(struct loader *l, uint64_t dir,
				    const char *name, void (*done)(void *owner),
				    void *owner) MUST_CHECK;

/* Releases the sample, which may be NULL; `done` is not called afterwards.
 * Unless `id` is 0, the namespace has the directory under that id, and learns
 * from the keys. */
void dir_sample_end(struct dir_sample *sample, uint64_t id);
