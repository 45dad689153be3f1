/* The write operations (ufs_write.h) of the HDFS driver. */
#pragma once

#include "ufs/ufs_write.h"

struct http_step;

extern const struct ufs_write_ops hdfs_writes;

/* Operations of that table. */
void hdfs_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
void hdfs_publish(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
void hdfs_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done);
void hdfs_rename(struct ufs *u, struct ufs_write *w, ufs_written_fn done);

/* The callback for a stat of the rename's source; it performs the rename. */
void hdfs_rename_on_source_stat(struct http_step *s, int code);

/* Like the `stat` of ufs_ops, but also finds temporary files (ufs_hdfs.c). */
void hdfs_stat_any(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
