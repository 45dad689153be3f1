/*
 * The under-storages of the mounts, opened when first asked for.
 *
 * Sealed options are opened with the cluster key here and nowhere else, only to
 * be handed to the driver; they never appear in an error.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"
#include "master/metadata/mount_origin.h"
#include "master/metadata/storage.h"
#include "security/keyring.h"

struct mounts {
	struct storage_env env;
	/* As in struct rpc_identity; either may be NULL. */
	const uint8_t *key;
	struct credential *credential;
	struct map by_id; /* struct storage */
};

/* `key` is the cluster key, which must outlive `m`, or NULL.  Set
 * m->credential afterwards to follow rotations. */
void mounts_init(struct mounts *m, const struct storage_env *env,
		 const uint8_t *key);
void mounts_end(struct mounts *m);

/* The storage of a mount; the mounts' own, storage_get() to keep it. */
int mounts_storage(struct mounts *m, const struct namespace *ns, uint32_t id,
		   struct storage **out, struct err *err) MUST_CHECK;

/* The mount is gone or has other options: its storage is closed, with those of
 * the snapshots that use its options. */
void mounts_forget(struct mounts *m, const struct namespace *ns, uint32_t id);

/* A storage by itself, as a mount would have it; one reference. */
int mounts_open(struct mounts *m, const struct namespace *ns,
		const schema_str *uri, const struct mount_option *options,
		size_t n, const struct storage_look *look, struct storage **out,
		struct err *err) MUST_CHECK;

/* The bulk listings of a mount's storage, valid for this loop iteration; NULL
 * if the storage cannot be opened. */
const struct storage_bulk *mounts_bulk(struct mounts *m,
				       const struct namespace *ns, uint32_t id);
