/*
 * Recovers from lost files, for the call `recover` and for mounts with the
 * option acached.recover.  One recovery runs at a time: it makes a plan
 * (recovery_plan.h), and journals its steps in batches.
 *
 * Failures: if the plan is outdated or must wait, the call fails with -EBUSY
 * and its client repeats it.  An automatic recovery is repeated likewise.
 */
#pragma once

#include "master/persist/persister.h"

void recoveries_init(struct persister *p);
void recoveries_update(struct persister *p);
void recoveries_stop(struct persister *p);
