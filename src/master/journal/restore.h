/*
 * Creates a master's state from a backup.
 *
 * The result is a new cluster with one master and a new UUID.  The UUID must
 * change because, after the backup was made, the old cluster assigned file ids
 * that the new one will assign to other files.  Workers and mountpoints must
 * not mistake cached data of one cluster for that of the other.  The new UUID
 * is derived from the old one (base/cluster_id.h), so that workers join it and
 * supply the drafts that the backup names.
 *
 * The functions block.  Call them at startup, before the loop runs.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/namespace/namespace.h"
#include "master/journal/checkpoint.h"
#include "runtime/secrets/secret.h"

struct restore {
	const char *file;     /* the backup */
	const char *raft_dir; /* directory to create for Raft's files */
	const uint8_t *key;   /* the cluster key, SECRET_KEY_LEN bytes */
	struct checkpoints *checkpoints;
	size_t arena_size; /* memory limit of the namespace */
	/* Optional.  Sets aside the unpersisted changes that no longer fit
	 * their storages.  `versions` is from the backup's appendix, and
	 * `format` is the one that the backup had before it was migrated. */
	int (*compare)(void *owner, struct namespace *ns, schema_bytes versions,
		       uint32_t format, struct err *err);
	void *owner;
};

/*
 * Returns 0 if `raft_dir` now holds a log that starts with this backup.  An
 * earlier start may have restored it already, and the log may have grown since.
 * Returns -EEXIST if `raft_dir` holds another log.  A failure changes nothing.
 * After a crash, call it again.
 */
int restore(const struct restore *r, struct err *err) MUST_CHECK;

/* Returns -EBUSY if a restore was interrupted here and has not been
 * repeated. */
int restore_check(const char *raft_dir, struct err *err) MUST_CHECK;
