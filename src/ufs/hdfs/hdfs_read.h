/* Reads one version of an HDFS file, although WebHDFS has no conditional
 * requests. */
#pragma once

#include "ufs/ufs.h"

/* The `read` of ufs_ops. */
void hdfs_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
