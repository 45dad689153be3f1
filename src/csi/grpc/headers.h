/*
 * The formats of gRPC's own HTTP headers.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Parses grpc-timeout, such as "120S", and rounds up to milliseconds. */
bool grpc_parse_timeout(const uint8_t *text, size_t len, uint64_t *ms);

/* Whether content-type is gRPC with protobuf messages. */
bool grpc_is_content_type(const uint8_t *text, size_t len);

/* Percent-encodes a grpc-message.  The caller frees the result. */
char *grpc_encode_message(const char *message);
