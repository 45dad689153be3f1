/* Compresses and decompresses message bodies with LZ4 (wire/compressed.h). */

#include "wire/compressed.h"

#include <errno.h>
#include <lz4.h>

#define BINARY 0xc6 /* MessagePack type: binary with a 32-bit length */
#define HEAD   (1 + FRAME_LENGTHS)

/* The range is 1 to 65,537.  On a directory listing, 8 is twice as fast as 1
 * and the output is 6 % larger. */
#define LZ4_ACCELERATION 8

/* One byte of an LZ4 block expands to at most this many bytes. */
#define LZ4_EXPANSION 255

size_t compressed_put(const void *body, size_t len, uint8_t *out)
{
	const size_t most = len - len / 8;
	int n = 0;

	if (most > HEAD && len <= FRAME_HEADER_MAX)
		n = LZ4_compress_fast(body, (char *)out + HEAD, (int)len,
				      (int)(most - HEAD), LZ4_ACCELERATION);
	if (n <= 0)
		return 0;
	out[0] = BINARY;
	frame_put_lengths(out + 1, sizeof(uint32_t) + (size_t)n, len);
	return HEAD + (size_t)n;
}

int compressed_get(struct envelope *e, msgpack_zone *zone)
{
	const uint8_t *from = e->body;
	uint32_t binary, len;
	char *body;
	size_t n;

	if (e->body_len <= HEAD || e->body_len > FRAME_HEADER_MAX ||
	    from[0] != BINARY)
		return ERR_BAD_MESSAGE;
	n = e->body_len - HEAD;
	frame_get_lengths(from + 1, &binary, &len);
	if (binary != sizeof(len) + n || len > FRAME_HEADER_MAX ||
	    len / LZ4_EXPANSION > n)
		return ERR_BAD_MESSAGE;
	body = msgpack_zone_malloc(zone, len);
	if (!body)
		return -ENOMEM;
	if (LZ4_decompress_safe((const char *)from + HEAD, body, (int)n,
				(int)len) != (int)len)
		return ERR_BAD_MESSAGE;
	e->body = body;
	e->body_len = len;
	return 0;
}
