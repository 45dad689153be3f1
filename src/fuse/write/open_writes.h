/* Answers the ioctls of wire/open_writes.h, on any mountpoint. */
#pragma once

#include "fuse/write/writes.h"

void open_writes_reply_list(fuse_req_t req, const void *in, size_t size);
void open_writes_reply_commit(fuse_req_t req, const void *in, size_t size);
