/*
 * Estimates the number of files below a directory from a sample of the
 * namespace.  It looks at no more than a few thousand entries, and is exact for
 * a small tree.
 */
#pragma once

#include "core/namespace/namespace.h"

struct tree_size {
	uint64_t files;
	bool is_listed; /* All directories of the sample are complete. */
};

struct tree_size tree_size_estimate(const struct namespace *ns, uint64_t dir);
