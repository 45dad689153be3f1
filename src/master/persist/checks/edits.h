/*
 * Finds the object whose encryption key, type and metadata the put of an edited
 * file keeps.
 */
#pragma once

#include "master/persist/ops/op.h"

/* Returns its path, or an empty one if the operation is no such put.  It is
 * valid until the namespace changes. */
schema_bytes edits_find_original(const struct scheduled_op *put,
				 const struct persist_op_view *v);
