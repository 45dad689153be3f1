/*
 * Data locality for WebHDFS: reports the hosts of a file's blocks, and
 * redirects clients to the gateway nearest to the data.
 *
 * The master knows the block locations and the gateways (wire/gateways.h). This
 * gateway stays registered with the master while the process runs.
 */
#pragma once

#include "api/webhdfs/webhdfs.h"

struct locality *locality_new(const struct webhdfs *gateway);

/* Responds to the first step of an operation with webhdfs_redirect().  The
 * target is the best gateway for reading `file` from `offset`, or for writing
 * if `file` is NULL.  Never fails: the fallback is this gateway. */
void locality_redirect(struct api_request *req, const struct attr *file,
		       uint64_t offset);

/* locations.c: the old format, used by Hadoop up to 3.3, and the new one. */
void webhdfs_get_block_locations(struct api_request *req);
void webhdfs_getfileblocklocations(struct api_request *req);
