/*
 * Remembers how far the workers have come with each unfinished put, for the
 * replies to `persist`.  The numbers are only shown, and decide nothing.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"
#include "wire/messages.h"

/* All zeros is empty. */
struct upload_progress {
	struct map by_op;
	size_t sweep_at; /* the size at which ended operations are removed */
};

void upload_progress_note(struct upload_progress *u, const struct namespace *ns,
			  const struct permit_request *req);
/* Sets `accepted` and `in_flight` for the files at and below `ino`. */
void upload_progress_fill(const struct upload_progress *u,
			  const struct namespace *ns, uint64_t ino,
			  struct persist_reply *reply);
void upload_progress_close(struct upload_progress *u);
