/*
 * Describes the entry that a file version belonged to when it was replaced or
 * removed.  The leader decides by it who may go on reading that version.
 */
#pragma once

#include "core/namespace/namespace.h"

#define FORMER_PATH_BYTES 4097

struct former_entry {
	schema_bytes path; /* absolute; "/" if it was too long */
	uint32_t mode, uid, gid;
	bool has_acl;
	bool is_unpersisted; /* The storage lacks this version at this path. */
};

/* The result points to `path`. */
struct former_entry former_entry_of(const struct namespace *ns,
				    const struct inode_view *v,
				    char path[FORMER_PATH_BYTES]);

/* Returns a deep copy in one allocation. */
struct former_entry *former_entry_copy(const struct former_entry *e);

/* Gets the entry that the storage has put in the place of the version `id`; see
 * namespace_was_replaced().  Fails with -ESTALE if there is none. */
int former_successor(const struct namespace *ns, uint64_t id,
		     struct inode_view *out) MUST_CHECK;
