/*
 * A layer around an open storage that adds symbolic links and empty
 * directories, so that an object store or HDFS behaves like file://.
 *
 * The link NAME is stored as the *link object* NAME.rclonelink, whose content
 * is the target, as rclone does.  An object with that suffix whose content
 * cannot be a target is an ordinary file.  If the storage also has a *real*
 * file or directory NAME, that one wins, and the link is hidden.
 *
 * Files keep their names, so reading them needs no layer.  The layer has no
 * state between requests, and never follows a link.
 */
#pragma once

#include "ufs/ufs_write.h"

#define UFS_LINK_SUFFIX ".rclonelink"

enum {
	UFS_LINK_SUFFIX_LEN = sizeof(UFS_LINK_SUFFIX) - 1,
	UFS_LINK_NAME_MAX = 255 - UFS_LINK_SUFFIX_LEN,
	UFS_LINK_TARGET_MAX = 4095,
};

#define UFS_LINK_RESERVED                                                  \
	"names that end in " UFS_LINK_SUFFIX " are reserved for symbolic " \
	"links: use another name, or mount with acached.links-and-dirs=false"

/* It needs no closing, but must outlive its requests. */
struct ufs_links {
	struct ufs ufs;
	struct ufs *inner;
	struct ufs_ops ops;
	struct ufs_write_ops write;
	/* Optional: whether a write may destroy the link at `path`.  If not, a
	 * removal leaves the link.  A write to that path fails with
	 * ERR_CONFLICT, unless the link is hidden or the path is `vacant`. */
	bool (*may_destroy)(void *owner, const char *path,
			    const struct ufs_stat *link);
	void *owner;
};

/* Whether the storage at `uri` can be written, but has no links of its own. */
bool ufs_links_needed(const char *uri);

/* Returns the layer, or `inner` itself if that needs none.  The caller still
 * closes `inner`, and not the result. */
struct ufs *ufs_links_wrap(struct ufs_links *l, struct ufs *inner);

/* A stat of a path at which the storage has no real entry.  `u` is the result
 * of ufs_links_wrap(). */
void ufs_links_stat_link(struct ufs *u, struct ufs_req *req, ufs_done_fn done);

/* Whether the name ends in the suffix, which no link's name may. */
bool ufs_link_name_is_reserved(const char *name, size_t len);

/* If the last component of `path` has the form of a link object, returns the
 * length of the link's path.  Otherwise returns 0. */
size_t ufs_link_path_len(const char *path, size_t len);
