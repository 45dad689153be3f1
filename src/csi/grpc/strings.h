/*
 * Finds strings in an encoded message that C cannot represent.
 *
 * A protobuf string may contain NUL bytes, and protobuf-c does not keep its
 * length.  So a handler would see a shorter string than the client has sent and
 * checked, and two different keys of a map could look the same.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

/* Returns the name of the first field that has a NUL in a string, at any depth,
 * or NULL.  It skips unknown fields, and stops where the bytes are malformed.
 */
const char *grpc_find_nul(const ProtobufCMessageDescriptor *type,
			  const uint8_t *data, size_t len);
