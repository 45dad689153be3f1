/* Seed inputs for fuzz_s3_chunks.c: an unsigned and a signed chunked body. */

#include <string.h>

#include "fuzz/seeds.h"

#define ZEROS     "00000000000000000000000000000000"
#define SIGNATURE ZEROS ZEROS "\r\n"
#define TRAILER   "x-amz-checksum-crc32:y/Q5Jg==\r\n"

static const char plain[] = "4\r\n1234\r\n5\r\n56789\r\n0\r\n" TRAILER "\r\n";

static const char with_signatures[] =
	"9;chunk-signature=" SIGNATURE "123456789\r\n"
	"0;chunk-signature=" SIGNATURE TRAILER
	"x-amz-trailer-signature:" SIGNATURE "\r\n";

void fuzz_seeds(fuzz_seed_fn give)
{
	give("plain", (const uint8_t *)plain, strlen(plain));
	give("signed", (const uint8_t *)with_signatures,
	     strlen(with_signatures));
}
