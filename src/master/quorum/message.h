/*
 * A message of raft's as bytes, and back.
 *
 * What is read is made as raft_uv would have it, since raft frees it: the data
 * of all entries in one batch.  Source: uvDecodeEntriesBatch() and recvCb() of
 * libraft 0.22.1.
 */
#pragma once

#include <raft.h>

#include "wire/quorum.h"

void message_write(const struct raft_message *m, msgpack_sbuffer *out);

/* Sets all but who it is from.  ERR_BAD_MESSAGE: it makes no sense. */
int message_read(struct raft_message *m, const void *buf, size_t len,
		 struct err *err) MUST_CHECK;
