/* Classifies the kernel's requests.  Any thread. */
#pragma once

#include <linux/fuse.h>
#include <stdint.h>

#define UNIQUE_RESENT (UINT64_C(1) << 63) /* FUSE_UNIQUE_RESEND */

/* Adds the request to the metrics. */
void opcode_count(const struct fuse_in_header *head);
bool opcode_is_answered(const struct fuse_in_header *head);
/* Whether a read-only mountpoint must refuse it. */
bool opcode_is_write(const struct fuse_in_header *head);
/* Whether it always changes or syncs a file.  A FLUSH may be a reader's. */
bool opcode_is_change(const struct fuse_in_header *head);
/* Whether it may be handled in any order with others of this class, provided
 * that its node is at rest. */
bool opcode_commutes(const struct fuse_in_header *head);
