/* What the checks of this folder remember about an operation. */
#pragma once

#include "base/mem.h"
#include "master/persist/ops/op.h"

/* Only the moves and removals of directories need one. */
struct op_checks {
	unsigned rechecks; /* of the files in a directory that it is to move */
	bool had_source;   /* The storage had that directory at the call. */
	bool is_listing;
	struct err listing_error; /* of the last listing */
};

static inline struct op_checks *op_checks(struct scheduled_op *s)
{
	if (!s->checks)
		s->checks = mem_alloc(sizeof(*s->checks));
	return s->checks;
}
