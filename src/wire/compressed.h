/*
 * LZ4 compression of large message bodies.
 *
 * A compressed body is a MessagePack binary.  It contains the length of the
 * original body (32 bits, big-endian), followed by one LZ4 block.
 */

#pragma once

#include <msgpack.h>

#include "wire/frame.h"

/* Compresses `body` into `out`, which has space for `len` bytes, and returns
 * the compressed size.  Returns 0 if compression would save less than an
 * eighth; the caller then sends the body uncompressed. */
size_t compressed_put(const void *body, size_t len, uint8_t *out);

/* Replaces the body of `e` with its decompressed form, which is allocated in
 * `zone` and has at most FRAME_HEADER_MAX bytes.  Returns ERR_BAD_MESSAGE if
 * the body is not valid compressed data. */
int compressed_get(struct envelope *e, msgpack_zone *zone) MUST_CHECK;
