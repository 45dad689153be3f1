/*
 * Names objects independently of the mount through which they are read, so that
 * jobs can share their bytes.  Credentials are no part of a name.
 */
#pragma once

#include "ufs/ufs.h"

struct ufs_identity {
	/* The server, bucket and prefix.  An object's name is this text,
	 * followed by its path in the mount. */
	char *root;
	const struct ufs_ops *driver; /* for a snapshot, that of its data */
};

/* Reads configuration files, but contacts no server. */
void ufs_identity_init(struct ufs_identity *id, const char *uri,
		       const struct ufs_option *options, unsigned n);
void ufs_identity_close(struct ufs_identity *id);

/* Returns the part of `v` that identifies an object's bytes together with its
 * name and size.  The result is empty if `v` is too weak for that. */
struct ufs_version ufs_identity_version(const struct ufs_identity *id,
					const struct ufs_version *v);
/* Whether such a version identifies bytes only if a read of the storage has
 * returned them, and has reported neither `unsettled` nor `weak`. */
bool ufs_identity_needs_read(const struct ufs_identity *id);
