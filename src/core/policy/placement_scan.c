/*
 * Implements placement_scan.h in portable C, with AVX2 and with AVX-512.
 *
 * XXH3 multiplies the two halves of its input to 128 bits.  Only the upper 32
 * bits of the second half depend on the worker, so a vector lane needs just two
 * multiplications of 32 by 32 bits for it.  The last step of XXH3 changes only
 * the lower half of the hash, which the scan does not use.
 */

#include "core/policy/placement_scan.h"

#include <stddef.h>

#ifdef __x86_64__
#include <immintrin.h>
#endif

/* From XXH3's default secret, for inputs of 9 to 16 bytes. */
#define SECRET_FILE   UINT64_C(0x6782737bea4239b9)
#define SECRET_INDEX  UINT32_C(0x0996523a)
#define SECRET_WORKER UINT32_C(0xaf56bc3b)
#define AVALANCHE     UINT64_C(0x165667919e3779f9)
#define INPUT_LEN     16

struct placement_key placement_key(struct block_id block)
{
	const uint64_t low = block.file ^ SECRET_FILE;
	const uint32_t index = block.index ^ SECRET_INDEX;

	return (struct placement_key){
		.low = low,
		.index = index,
		.sum = INPUT_LEN + __builtin_bswap64(low) + index,
	};
}

uint64_t placement_hash(const struct placement_key *key, uint32_t worker)
{
	const uint64_t upper = (uint64_t)(worker ^ SECRET_WORKER) << 32;
	const __uint128_t product =
		(__uint128_t)key->low * (upper | key->index);
	uint64_t h = key->sum + upper +
		     ((uint64_t)product ^ (uint64_t)(product >> 64));

	h = (h ^ h >> 37) * AVALANCHE;
	return h ^ h >> 32;
}

static unsigned scan_portable(const struct placement_key *key,
			      const struct worker_set *set, unsigned at,
			      double limit)
{
	for (; at < set->n; at++) {
		const struct placement_worker *w = &set->workers[at];

		if (placement_gap(placement_hash(key, w->id)) <=
		    limit * (double)w->weight)
			break;
	}
	return at;
}

#ifdef __x86_64__

static_assert(sizeof(struct placement_worker) == 16 &&
		      offsetof(struct placement_worker, weight) == 8,
	      "the vector code loads a worker as two 64-bit lanes");

#define AVX2   __attribute__((target("avx2")))
#define AVX512 __attribute__((target("avx512f,avx512dq")))

typedef uint64_t u64x4 __attribute__((vector_size(32)));
typedef uint64_t u64x8 __attribute__((vector_size(64)));

/* Multiplies the lower 32 bits of each lane by those of `b`. */
static inline AVX2 u64x4 mul32x4(u64x4 a, uint64_t b)
{
	return (u64x4)_mm256_mul_epu32((__m256i)a,
				       _mm256_set1_epi64x((long long)b));
}

static inline AVX512 u64x8 mul32x8(u64x8 a, uint64_t b)
{
	return (u64x8)_mm512_mul_epu32((__m512i)a,
				       _mm512_set1_epi64((long long)b));
}

/* AVX2 has no such conversion.  An integer below 2^52 is the mantissa of that
 * number plus 2^52. */
static inline AVX2 __m256d small_to_double(u64x4 n)
{
	return (__m256d)(n | UINT64_C(0x4330000000000000)) - 0x1p52;
}

static AVX2 unsigned scan_avx2(const struct placement_key *key,
			       const struct worker_set *set, unsigned at,
			       double limit)
{
	const __uint128_t fixed = (__uint128_t)key->low * key->index;

	for (; set->n - at >= 4; at += 4) {
		const __m256i_u *from = (const void *)&set->workers[at];
		/* The lanes have the workers 0, 2, 1 and 3. */
		const u64x4 id =
			(u64x4)_mm256_unpacklo_epi64(from[0], from[1]) ^
			SECRET_WORKER;
		const u64x4 weight =
			(u64x4)_mm256_unpackhi_epi64(from[0], from[1]);
		const u64x4 middle =
			mul32x4(id, key->low) + (uint32_t)(fixed >> 32);
		const u64x4 high = mul32x4(id, key->low >> 32) +
				   (middle >> 32) + (uint64_t)(fixed >> 64);
		u64x4 h = key->sum + (id << 32) +
			  ((middle << 32 | (uint32_t)fixed) ^ high);
		int hits;

		h ^= h >> 37;
		h = (mul32x4(h, AVALANCHE) >> 32) +
		    mul32x4(h, AVALANCHE >> 32) + mul32x4(h >> 32, AVALANCHE);
		hits = _mm256_movemask_pd(_mm256_cmp_pd(
			small_to_double(~h & UINT32_MAX),
			limit * (small_to_double(weight >> 32) * 0x1p32 +
				 small_to_double(weight & UINT32_MAX)),
			_CMP_LE_OQ));
		if (hits)
			return at + (hits & 1   ? 0
				     : hits & 4 ? 1
				     : hits & 2 ? 2
						: 3);
	}
	_mm256_zeroupper(); /* compilers omit it before a tail call */
	return scan_portable(key, set, at, limit);
}

static AVX512 unsigned scan_avx512(const struct placement_key *key,
				   const struct worker_set *set, unsigned at,
				   double limit)
{
	const __uint128_t fixed = (__uint128_t)key->low * key->index;
	const u64x8 even = { 0, 2, 4, 6, 8, 10, 12, 14 };

	for (; set->n - at >= 8; at += 8) {
		const __m512i_u *from = (const void *)&set->workers[at];
		const u64x8 id = (u64x8)_mm512_permutex2var_epi64(
					 from[0], (__m512i)even, from[1]) ^
				 SECRET_WORKER;
		const __m512i weight = _mm512_permutex2var_epi64(
			from[0], (__m512i)(even + 1), from[1]);
		const u64x8 middle =
			mul32x8(id, key->low) + (uint32_t)(fixed >> 32);
		const u64x8 high = mul32x8(id, key->low >> 32) +
				   (middle >> 32) + (uint64_t)(fixed >> 64);
		u64x8 h = key->sum + (id << 32) +
			  ((middle << 32 | (uint32_t)fixed) ^ high);
		unsigned hits;

		h = (h ^ h >> 37) * AVALANCHE;
		hits = _mm512_cmp_pd_mask(
			_mm512_cvtepu64_pd((__m512i)(~h >> 32)),
			limit * _mm512_cvtepu64_pd(weight), _CMP_LE_OQ);
		if (hits)
			return at + (unsigned)__builtin_ctz(hits);
	}
	_mm256_zeroupper();
	return scan_portable(key, set, at, limit);
}

/* Processors that have AVX-512 without VBMI2, such as Skylake, lower their
 * clock for it. */
enum placement_isa placement_best_isa(void)
{
	if (__builtin_cpu_supports("avx512vbmi2") &&
	    __builtin_cpu_supports("avx512dq"))
		return PLACEMENT_AVX512;
	return __builtin_cpu_supports("avx2") ? PLACEMENT_AVX2
					      : PLACEMENT_PORTABLE;
}

placement_scan_fn *placement_scanner(enum placement_isa isa)
{
	return isa == PLACEMENT_AVX512 ? scan_avx512
	       : isa == PLACEMENT_AVX2 ? scan_avx2
				       : scan_portable;
}

#else

enum placement_isa placement_best_isa(void)
{
	return PLACEMENT_PORTABLE;
}

placement_scan_fn *placement_scanner(enum placement_isa isa)
{
	(void)isa;
	return scan_portable;
}

#endif
