/*
 * Tells a loss from a restart.  A file is LOST as soon as no live worker has
 * its draft.  The loss is *known* once none of those workers is expected back.
 */
#pragma once

#include "master/persist/ops/context.h"

#define LOSS_UNKNOWN UINT64_MAX

/* Whether no live worker has the draft. */
bool draft_is_lost(const struct persister *p, const struct staged *staged);
/* Whether none of its workers is expected back either. */
bool persister_knows_loss(const struct persister *p,
			  const struct staged *staged);
/* Returns the loop's time at which the loss became known, or LOSS_UNKNOWN. */
uint64_t loss_known_ms(const struct persister *p, const struct staged *staged);
