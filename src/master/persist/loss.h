/*
 * Tells a loss from a restart.  A file is LOST as soon as no live worker has
 * its draft.  The loss is *known* once none of those workers is expected back.
 */
#pragma once

#include "master/persist/persister.h"

#define LOSS_UNKNOWN UINT64_MAX

/* Returns the loop's time at which the loss became known, or LOSS_UNKNOWN. */
uint64_t loss_known_ms(const struct persister *p, const struct staged *staged);
