/* Chooses and checks the quota for a CapacityRange, which may be NULL. */
#pragma once

#include "csi/common/driver.h"

/* Fails with -EINVAL.  A quota of 0 means none. */
int controller_capacity_choose(const Csi__CapacityRange *range, uint64_t *quota,
			       struct err *err) MUST_CHECK;
bool controller_capacity_fits(const Csi__CapacityRange *range, uint64_t quota);
