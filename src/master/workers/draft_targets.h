/*
 * Chooses a worker for one more replica of a draft (unpersisted data), when the
 * leader makes that replica.  Writers choose in client/write/draft_workers.c.
 */
#pragma once

#include "master/workers/workers.h"

struct draft_target {
	struct block_id key; /* Its placement order decides among equals. */
	uint64_t length;
	schema_u32_array holders; /* never chosen */
	schema_u32_array preferred, failed;
	bool optional; /* see WRITE_PLAN */
};

/* Whether the worker accepts new drafts.  `k` may be NULL. */
bool draft_target_is_in_service(const struct known_worker *k);

/* Prefers a worker that has room and has not failed, then another host than the
 * holders', and then another zone.  Returns 0 if there is no worker. */
uint32_t draft_target_choose(const struct workers *w,
			     const struct draft_target *t);
