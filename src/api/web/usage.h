/*
 * Sums the files and the cached bytes below directories, for the file browser.
 *
 * The leader does the walking, in calls of about 2 ms (wire/statistics.h). This
 * module has one such call in flight and pauses between calls, so the load on
 * the leader does not grow with the tree or with the number of viewers.  All
 * directories take turns, so a small one does not wait for a huge one.  A
 * result is reused for longer the more it has cost.
 *
 * A sum leaves out the directories that the user may not list and enter.  So
 * results are shared only by users with the same uid and groups.
 */
#pragma once

#include "api/web/request.h"

struct usage_counter *usage_counter_new(struct api *api);

/* Starts counting those directories that have no recent result.  Calls `done`
 * when they are counted, or after a second; counting then goes on in the
 * background.  `dirs` must stay valid until then.  `done` may run before this
 * function returns. */
void usage_count(struct web_request *r, const uint64_t *dirs, size_t n,
		 void (*done)(struct web_request *r));

struct directory_usage {
	uint64_t files, bytes, cached_bytes;
	uint64_t entries, unlisted; /* as in struct usage_step */
	uint64_t unpersisted_files, unpersisted_bytes;
	uint64_t age_ms;
	bool counting; /* the first count has not ended, so these will grow */
};

/* Returns false if nothing is known about the directory, or if the user may not
 * list it. */
bool usage_get(const struct web_request *r, uint64_t dir,
	       struct directory_usage *out);
/* Builds the "usage" of an entry in acached-json(7). */
json_t *usage_json(const struct directory_usage *u);
