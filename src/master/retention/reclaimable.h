/*
 * Tells workers which of their drafts may be spare by now, so that they ask.
 *
 * One that is not live is told nothing: it asks about all that it has when it
 * registers.  Master's loop.
 */
#pragma once

#include "master/workers/workers.h"

struct reclaimable {
	struct workers *workers;
	struct spare_news **at; /* of each worker that was ever told */
	size_t n;
	unsigned calls;
	bool stopped;
};

void spare_init(struct reclaimable *s, struct workers *workers);
/* The workers of that draft are told soon. */
void spare_tell(struct reclaimable *s, const struct staged *staged);
/* Any draft of any worker may be. */
void spare_tell_all(struct reclaimable *s);
void spare_stop(struct reclaimable *s);
bool spare_idle(const struct reclaimable *s);
void spare_close(struct reclaimable *s);
