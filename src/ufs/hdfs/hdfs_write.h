/* The write operations (ufs_write.h) of the HDFS driver. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops hdfs_writes;

/* Like the `stat` of ufs_ops, but also finds temporary files.  In ufs_hdfs.c.
 */
void hdfs_stat_any(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
