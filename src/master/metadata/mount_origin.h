/*
 * Finds the storage behind a mount.
 *
 * A snapshot (base/snapshot_mount.h) uses the current options of up to two
 * other mounts, which it names by path.  They cannot be unmounted before it.
 *
 * Results point into the namespace, and are valid until it changes.
 */
#pragma once

#include "base/err.h"
#include "core/namespace/namespace.h"

/* Returns false if `path` is not the root of a mount. */
bool mounts_find(const struct namespace *ns, schema_str path,
		 struct mount_view *out);

struct mount_origin {
	schema_str uri, prefix; /* The mount shows the directory `prefix`. */
	uint32_t options_of;    /* the mount that has the storage's options */
	bool snapshot;
};

/* Returns false if there is no such mount. */
bool mounts_origin(const struct namespace *ns, uint32_t id,
		   struct mount_origin *out);

/* The mount of SNAPSHOT_SOURCE, or all zeros. */
struct mount_view snapshot_source(const struct namespace *ns,
				  const struct mount_view *v);

/* The URI of the manifest's directory if no mount has it.  Otherwise empty. */
schema_str snapshot_manifest_uri(schema_mount_option_array options);

struct snapshot_mounts {
	struct mount_view manifest, source; /* `source` may be all zeros. */
};

/* Finds the mounts that a snapshot's options name.  Refuses options that could
 * send their credentials elsewhere. */
int snapshot_mounts_find(const struct namespace *ns,
			 schema_mount_option_array options,
			 struct snapshot_mounts *out,
			 struct err *err) MUST_CHECK;

/* Advances `snapshot`, which starts as zeros, to the next snapshot that uses
 * the mount `id`.  Returns false at the end. */
bool mounts_next_dependent(const struct namespace *ns, uint32_t id,
			   struct mount_view *snapshot);

/* Fails with -EBUSY if a snapshot uses the mount at `path`. */
int mounts_check_unused(const struct namespace *ns, schema_str path,
			struct err *err) MUST_CHECK;
