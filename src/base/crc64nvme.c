/* The CRC64NVME checksum: a table-driven and a PCLMULQDQ implementation. */

#include "base/crc64nvme.h"

#include <string.h>

#ifdef __x86_64__
#include <immintrin.h>
#endif

/* The CRC of each 4-bit value.  Bits are reflected: the least significant bit
 * is the coefficient of the highest power. */
static const uint64_t table[16] = {
	UINT64_C(0x0000000000000000), UINT64_C(0x78e0ff3b88be6f81),
	UINT64_C(0xf1c1fe77117cdf02), UINT64_C(0x8921014c99c2b083),
	UINT64_C(0xd75adabd7a6e2d6f), UINT64_C(0xafba2586f2d042ee),
	UINT64_C(0x269b24ca6b12f26d), UINT64_C(0x5e7bdbf1e3ac9dec),
	UINT64_C(0x9a6c9329ac4bc9b5), UINT64_C(0xe28c6c1224f5a634),
	UINT64_C(0x6bad6d5ebd3716b7), UINT64_C(0x134d926535897936),
	UINT64_C(0x4d364994d625e4da), UINT64_C(0x35d6b6af5e9b8b5b),
	UINT64_C(0xbcf7b7e3c7593bd8), UINT64_C(0xc41748d84fe75459),
};

static uint64_t crc_by_table(uint64_t crc, const uint8_t *at, size_t len)
{
	for (; len; at++, len--) {
		crc ^= *at;
		crc = crc >> 4 ^ table[crc & 15];
		crc = crc >> 4 ^ table[crc & 15];
	}
	return crc;
}

#ifdef __x86_64__

/* Folds the input into 16 bytes that have the same remainder.  Each round
 * shifts the state by 128 bits and adds the next 16 bytes.  The shift
 * multiplies the two halves by x^191 and x^127 modulo the polynomial; the
 * exponents are one less than 192 and 128 because a reflected product is one
 * bit short. */
__attribute__((target("pclmul"))) static uint64_t fold(uint64_t crc,
						       const uint8_t *at,
						       size_t len)
{
	const __m128i by = _mm_set_epi64x((long long)0x21e9761e252621ac,
					  (long long)0xeadc41fd2ba3d420);
	__m128i state = _mm_xor_si128(_mm_loadu_si128((const __m128i *)at),
				      _mm_cvtsi64_si128((long long)crc));
	uint8_t rest[16];

	for (at += 16, len -= 16; len >= 16; at += 16, len -= 16)
		state = _mm_xor_si128(
			_mm_xor_si128(_mm_clmulepi64_si128(state, by, 0x00),
				      _mm_clmulepi64_si128(state, by, 0x11)),
			_mm_loadu_si128((const __m128i *)at));
	_mm_storeu_si128((__m128i *)rest, state);
	return crc_by_table(crc_by_table(0, rest, sizeof(rest)), at, len);
}

static int can_fold(void)
{
	return __builtin_cpu_supports("pclmul");
}

#else

static uint64_t fold(uint64_t crc, const uint8_t *at, size_t len)
{
	return crc_by_table(crc, at, len);
}

static int can_fold(void)
{
	return 0;
}

#endif

uint64_t crc64nvme(uint64_t crc, const void *buf, size_t len)
{
	return ~(len >= 32 && can_fold() ? fold(~crc, buf, len)
					 : crc_by_table(~crc, buf, len));
}
