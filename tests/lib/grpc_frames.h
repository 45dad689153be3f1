/* Builds the bytes that a gRPC client sends, frame by frame. */

#pragma once

#include <assert.h>
#include <stdint.h>
#include <string.h>

enum { H2_DATA, H2_HEADERS, H2_RST_STREAM = 3, H2_SETTINGS };
enum { H2_END_STREAM = 1, H2_END_HEADERS = 4 };

struct frames {
	uint8_t bytes[1024];
	size_t len;
};

static inline void frames_put(struct frames *f, const void *data, size_t len)
{
	assert(len <= sizeof(f->bytes) - f->len);
	memcpy(f->bytes + f->len, data, len);
	f->len += len;
}

static inline void frames_put_number(struct frames *f, size_t n, unsigned bytes)
{
	while (bytes-- > 0)
		frames_put(f, &(uint8_t){ (uint8_t)(n >> 8 * bytes) }, 1);
}

static inline void frames_add(struct frames *f, unsigned type, unsigned flags,
			      unsigned stream, const void *payload, size_t len)
{
	frames_put_number(f, len, 3);
	frames_put_number(f, type, 1);
	frames_put_number(f, flags, 1);
	frames_put_number(f, stream, 4);
	frames_put(f, payload, len);
}

static inline void frames_add_preface(struct frames *f)
{
	frames_put(f, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24);
	frames_add(f, H2_SETTINGS, 0, 0, "", 0);
}

/* A literal of HPACK, without indexing or Huffman coding. */
static inline void frames_put_header(struct frames *f, const char *name,
				     const char *value)
{
	frames_put_number(f, 0, 1);
	frames_put_number(f, strlen(name), 1);
	frames_put(f, name, strlen(name));
	frames_put_number(f, strlen(value), 1);
	frames_put(f, value, strlen(value));
}

/* `timeout` may be NULL. */
static inline void frames_add_headers(struct frames *f, unsigned stream,
				      const char *path, const char *timeout)
{
	struct frames block = { 0 };

	frames_put_header(&block, ":method", "POST");
	frames_put_header(&block, ":path", path);
	frames_put_header(&block, ":authority", "/run/csi.sock");
	frames_put_header(&block, "content-type", "application/grpc");
	if (timeout)
		frames_put_header(&block, "grpc-timeout", timeout);
	frames_add(f, H2_HEADERS, H2_END_HEADERS, stream, block.bytes,
		   block.len);
}

/* Ends the request. */
static inline void frames_add_message(struct frames *f, unsigned stream,
				      const void *message, size_t len)
{
	struct frames data = { 0 };

	frames_put_number(&data, 0, 1);
	frames_put_number(&data, len, 4);
	frames_put(&data, message, len);
	frames_add(f, H2_DATA, H2_END_STREAM, stream, data.bytes, data.len);
}

static inline void frames_add_reset(struct frames *f, unsigned stream)
{
	frames_add(f, H2_RST_STREAM, 0, stream, "\0\0\0\x08", 4);
}
