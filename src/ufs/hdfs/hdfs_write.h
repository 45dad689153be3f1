/* The write operations of HDFS. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops hdfs_writes;

/* The `stat` of ufs_ops, but it shows temporary files too; in ufs_hdfs.c. */
void hdfs_stat_any(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
