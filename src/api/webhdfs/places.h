/*
 * Where bytes are: the hosts of blocks, and the faces that clients are sent to.
 *
 * The master knows both (wire/gateways.h), and is kept told of this face for as
 * long as the process lives.
 */
#pragma once

#include "api/webhdfs/webhdfs.h"

struct places *places_new(const struct webhdfs *gateway);

/* Answers the first step of an operation by webhdfs_redirect(): to where `file`
 * is best read from `offset` on, or to where a file is best written if it is
 * NULL.  It does not fail: the client stays here if nothing better is known. */
void places_redirect(struct api_request *req, const struct attr *file,
		     uint64_t offset);

/* locations.c: the old form, which Hadoop asks for up to 3.3, and the new. */
void webhdfs_get_block_locations(struct api_request *req);
void webhdfs_getfileblocklocations(struct api_request *req);
