/*
 * The implied conditions (seen.h) of names that have a symbolic link.
 *
 * A link is identified by its target, which survives renames and lost replies.
 * So its expectation has a *link version*, which is a hash of the target.  The
 * condition is REQUIRES_ABSENT with that version: the name must have no file,
 * and no other link.  A worker before 0.10.0 must not get such a condition.
 *
 * A condition that is `unsure` admits any link, because an abandoned put may
 * have left one.
 */

#pragma once

#include "core/namespace/persist/persist_ops.h"

enum { LINK_VERSION_SIZE = 24 };

/* Returns the link version for `target`, which it stores in `buf`. */
schema_bytes seen_symlink_version(schema_bytes target,
				  char buf[LINK_VERSION_SIZE]);
bool seen_is_symlink_version(schema_bytes version);
