/*
 * The mount option `-o dataset`: once the mountpoint has shown a name, that
 * name and its version never change (snapshot.h).  The kernel can therefore
 * cache everything indefinitely, and opens files and directories without a FUSE
 * request.  The mountpoint holds no leases, so no change ever waits for it.
 */
#pragma once

#include "fuse/view/view.h"

struct fs_dataset {
	const struct fs_env *env;
	struct fs_view *view; /* has the snapshot */
	struct control *control;
	struct audit_opens *audit; /* NULL unless audit.opens is on */
	/* By directory, the request that lists it.  Its `link` heads the
	 * requests that wait for it. */
	struct map listings;
};

static inline struct fs_dataset *dataset_of(fuse_req_t req)
{
	return modules_of(req)->dataset;
}

/* Overrides some handlers of fs_ops(). */
void dataset_ops(struct fuse_lowlevel_ops *ops);

/* Until the process exits, makes workers retain the cached blocks of versions
 * that are in the snapshot but no longer in the storage. */
void dataset_retain_versions(struct fs_view *view);
