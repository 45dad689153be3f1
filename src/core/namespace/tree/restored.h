/*
 * Directories whose entries come from a backup, and have not been compared with
 * their storage since.
 *
 * Unlike uncompared entries (uncompared.h), these stay in place.  So they keep
 * all that only the journal has, and can be served in an outage.  The mark lies
 * in the image, so it outlasts restarts and failovers.  A complete listing ends
 * it.  Until then the leader checks each name on use (freshness.h in
 * master/metadata).
 *
 * No record may change the mark before FORMAT_0_10, since 0.9.0 does not know
 * it.  There it counts only while the directory has no newer listing.
 */
#pragma once

#include "core/namespace/namespace.h"

/* Marks all directories in mounts.  It visits every entry, so call it before
 * the namespace is served. */
void restored_mark_all(struct namespace *ns);

/* Whether the directory is marked, and its storage may have it. */
bool restored_has(const struct namespace *ns, uint64_t dir);
/* Whether that holds for the entry or any of its ancestors. */
bool restored_has_above(const struct namespace *ns, uint64_t id);
/* Whether it holds for the directory now, or will once that is persisted. */
bool restored_awaits_check(const struct namespace *ns, uint64_t dir);
/* Whether it may hold for the entry or any of its descendants. */
bool restored_may_have_below(const struct namespace *ns, uint64_t id);

/* Private to core/namespace: a listing has compared all entries. */
void restored_end(struct namespace *ns, uint32_t dir);
