/*
 * Chooses the source from which a fetch reads next.  sources/source.h has the
 * interface of a source.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

/* Returns the source to start now.  `missed` is the one that has just missed,
 * or NULL. */
const struct source *sources_next(struct fetch *fetch,
				  const struct source *missed);
/* The same after the file has moved, when places that have missed are worth
 * another try. */
const struct source *sources_restart(struct fetch *fetch);
