/*
 * Keeps a file from being fetched for its own writer.
 *
 * Before an upload overwrites a version that is reported as in use, the leader
 * has that version fetched into the cache (master/retention/replaced.h).  But
 * the node of a writer reads from its draft, and moves on with each commit.
 */
#pragma once

#include "fuse/coherence/coherence.h"
#include "fuse/nodes/open_files.h"

/* For open_files.has_own_copy. */
bool own_copy_suffices(struct open_files *o, uint64_t node);
/* Another host has replaced or removed this version.  Unlike the change that an
 * upload causes, that makes a written node report the version. */
void own_copy_note_gone(struct coherence *coherence, uint64_t id);
