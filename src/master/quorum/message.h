/*
 * Serializes libraft's messages for the network, and parses them.
 *
 * libraft frees a parsed message, so it is allocated the way raft_uv would
 * allocate it, with the data of all entries in one batch.  Source:
 * uvDecodeEntriesBatch() and recvCb() of libraft 0.22.1.
 */
#pragma once

#include <raft.h>

#include "wire/quorum.h"

void message_write(const struct raft_message *m, msgpack_sbuffer *out);

/* Sets all fields except the sender's.  ERR_BAD_MESSAGE: it is malformed. */
int message_read(struct raft_message *m, const void *buf, size_t len,
		 struct err *err) MUST_CHECK;
