/* What the files of the layer share (ufs/ufs_links.h). */
#pragma once

#include "ufs/ufs_links.h"

static inline struct ufs_links *links_of(struct ufs *u)
{
	return container_of(u, struct ufs_links, ufs);
}

/* links.c */

/* Returns the path of the link's object, which the caller frees. */
char *link_object_path(const char *path) MUST_CHECK;
/* Returns 0 if the storage can have a link at `path`. */
int link_check_path(struct ufs *inner, const char *path, struct err *err);
/* Whether the type and size are those of a link object. */
bool link_object_fits(const struct ufs_stat *st);
/* Whether every storage lists the key `a` before `b`.  They sort by bytes, but
 * some put a slash before all other bytes. */
bool link_key_precedes(const char *a, const char *b);

/* links_lookup.c */

void links_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void links_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void links_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void links_cancel(struct ufs *u, struct ufs_req *req);

/* links_write.c */

void links_set_write_ops(struct ufs_links *l);
