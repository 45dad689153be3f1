/*
 * Keeps the sums of each mount (workers/mount_sums.h) in step with the mount
 * table and the live workers, and presents them as replies and metrics.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "master/state/term.h"

/* Takes a heartbeat's samples, and sets reply->file_mounts.  Returns the memory
 * of that array, which the caller frees. */
uint32_t *mount_reads_heartbeat(struct term *t,
				const struct heartbeat_request *req,
				struct heartbeat_reply *reply);

/* The result is valid until the caller returns to the loop. */
schema_mount_reads_array mount_reads_list(struct term *t);
void mount_reads_free(schema_mount_reads_array mounts);

/* Updates the metrics.  `t` is NULL unless this master leads. */
void mount_reads_publish(struct term *t);
