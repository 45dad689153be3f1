#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/policy/placement_scan.h"

#define BLOCKS 20000

static const struct placement_worker four[] = {
	{ .id = 1, .weight = UINT64_C(1) << 40 },
	{ .id = 2, .weight = UINT64_C(1) << 40 },
	{ .id = 3, .weight = UINT64_C(2) << 40 },
	{ .id = 4, .weight = UINT64_C(4) << 40 },
};
static const struct worker_set set = { .epoch = 1, .workers = four, .n = 4 };

static struct block_id block(unsigned i)
{
	return (struct block_id){ .file = (uint64_t)i << 32 | 77,
				  .index = i % 3 };
}

static void the_order_of_the_array_does_not_matter(void **)
{
	struct placement_worker p[4];
	struct worker_set other = { .workers = p, .n = 4 };
	uint32_t a[4], b[4];
	unsigned i, turn;

	for (i = 0; i < 1000; i++) {
		assert_int_equal(placement_order(&set, block(i), a, 4), 4);
		assert_int_equal(placement_home(&set, block(i)), a[0]);
		for (turn = 0; turn < 24; turn++) {
			/* all permutations, by their factorial digits */
			unsigned left = turn, k, j;

			memcpy(p, four, sizeof(p));
			for (k = 0; k < 3; k++) {
				const struct placement_worker was = p[k];

				j = k + left % (4 - k);
				left /= 4 - k;
				p[k] = p[j];
				p[j] = was;
			}
			assert_int_equal(
				placement_order(&other, block(i), b, 4), 4);
			assert_memory_equal(a, b, sizeof(a));
		}
	}
}

static void shares_are_those_of_the_weights(void **)
{
	unsigned got[5] = { 0 }, i, want;

	for (i = 0; i < BLOCKS; i++)
		got[placement_home(&set, block(i))]++;
	for (i = 0; i < 4; i++) {
		want = (unsigned)(BLOCKS * (four[i].weight >> 40) / 8);
		assert_in_range(got[four[i].id], want - want / 12,
				want + want / 12);
	}
}

static void a_worker_that_goes_moves_only_its_share(void **)
{
	const struct worker_set three = { .workers = four + 1, .n = 3 };
	unsigned i, moved = 0;
	uint32_t order[4], home;

	for (i = 0; i < BLOCKS; i++) {
		placement_order(&set, block(i), order, 4);
		home = placement_home(&three, block(i));
		if (order[0] == 1) {
			moved++;
			assert_int_equal(home, order[1]); /* the next one */
		} else {
			assert_int_equal(home, order[0]);
		}
	}
	assert_in_range(moved, BLOCKS / 9, BLOCKS / 7);
}

static void more_weight_only_attracts(void **)
{
	struct placement_worker p[4];
	const struct worker_set grown = { .workers = p, .n = 4 };
	unsigned i, moved = 0;
	uint32_t home;

	memcpy(p, four, sizeof(p));
	p[0].weight *= 2;
	for (i = 0; i < BLOCKS; i++) {
		home = placement_home(&grown, block(i));
		if (home == placement_home(&set, block(i)))
			continue;
		assert_int_equal(home, 1);
		moved++;
	}
	assert_in_range(moved, BLOCKS / 12, BLOCKS / 9); /* 2/9 - 1/8 */
}

static void without_weight_there_is_no_block(void **)
{
	const struct placement_worker idle[] = { { .id = 5 },
						 { .id = 6, .weight = 1 } };
	const struct worker_set none = { .workers = idle, .n = 1 };
	const struct worker_set one = { .workers = idle, .n = 2 };
	uint32_t out[2];

	assert_int_equal(placement_home(&none, block(1)), 0);
	assert_int_equal(placement_order(&none, block(1), out, 2), 0);
	assert_int_equal(placement_order(&one, block(1), out, 2), 1);
	assert_int_equal(out[0], 6);
	assert_int_equal(placement_order(&one, block(1), out, 0), 0);
}

static void the_best_few_are_the_head_of_all(void **)
{
	struct placement_worker many[300];
	const struct worker_set big = { .workers = many, .n = 300 };
	uint32_t all[16], few[16];
	unsigned i, n;

	for (i = 0; i < 300; i++)
		many[i] = (struct placement_worker){ .id = i + 1,
						     .weight = 1 + i % 7 };
	for (i = 0; i < 500; i++) {
		assert_int_equal(placement_order(&big, block(i), all, 99), 16);
		for (n = 1; n < 16; n++) {
			assert_int_equal(
				placement_order(&big, block(i), few, n), n);
			assert_memory_equal(few, all, n * sizeof(*few));
		}
	}
}

/* Hosts of all releases must agree: these never change.  They were computed
 * apart, in floating point. */
static void golden_picks(void **)
{
	static const uint32_t homes[32] = { 1, 2, 4, 2, 3, 4, 2, 1, 2, 4, 2,
					    2, 4, 3, 3, 4, 2, 3, 1, 2, 1, 4,
					    3, 4, 3, 4, 4, 4, 3, 3, 3, 3 };
	unsigned i;

	for (i = 0; i < 32; i++)
		assert_int_equal(placement_home(&set, block(i)), homes[i]);
}

/* ---- the definition of the mapping, as release 0.1.0 computes it ---- */

struct score {
	struct placement_worker worker;
	uint64_t distance;
};

static uint64_t defined_hash(struct block_id b, uint32_t worker)
{
	const uint64_t second = (uint64_t)worker << 32 | b.index;
	unsigned char key[16];

	for (unsigned i = 0; i < 16; i++)
		key[i] =
			(unsigned char)((i < 8 ? b.file : second) >> i % 8 * 8);
	return XXH3_64bits(key, sizeof(key));
}

static uint64_t defined_distance(struct block_id b, uint32_t worker)
{
	const uint64_t h = defined_hash(b, worker);
	const unsigned zeros = (unsigned)__builtin_clzll(h);
	uint64_t x = h << zeros, log = 0;

	for (unsigned bit = 32; bit-- > 0;) {
		const __uint128_t square = (__uint128_t)x * x;

		x = (uint64_t)(square >> 63);
		if (square >> 127) {
			log |= UINT64_C(1) << bit;
			x = (uint64_t)(square >> 64);
		}
	}
	return ((uint64_t)(zeros + 1) << 32) - log;
}

static int by_score(const void *first, const void *second)
{
	const struct score *a = first, *b = second;
	const __uint128_t x = (__uint128_t)a->worker.weight * b->distance;
	const __uint128_t y = (__uint128_t)b->worker.weight * a->distance;

	if (x != y)
		return x > y ? -1 : 1;
	return (a->worker.id > b->worker.id) - (a->worker.id < b->worker.id);
}

#define MOST 1000

static void check_against_definition(const struct worker_set *s,
				     struct block_id b)
{
	static const unsigned lengths[] = { 1, 2, 8, 16 };
	static struct score all[MOST];
	uint32_t got[16];
	unsigned n = 0, k;

	for (const struct placement_worker *w = s->workers;
	     w < s->workers + s->n; w++)
		if (w->weight)
			all[n++] = (struct score){ *w,
						   defined_distance(b, w->id) };
	qsort(all, n, sizeof(*all), by_score);
	for (k = 0; k < n && k < 3; k++)
		assert_int_equal(placement_is_home(s, b, &all[k].worker),
				 k == 0);
	for (unsigned isa = 0; isa <= placement_best_isa(); isa++)
		for (unsigned l = 0; l < 4; l++) {
			k = placement_order_with(placement_scanner(isa), s, b,
						 got, lengths[l]);
			assert_int_equal(k, n < lengths[l] ? n : lengths[l]);
			while (k-- > 0)
				assert_int_equal(got[k], all[k].worker.id);
		}
}

static uint64_t random_bits(void)
{
	static uint64_t count;

	return defined_hash((struct block_id){ .file = ++count }, 0);
}

static uint64_t weight_of_kind(unsigned kind, struct block_id b, uint32_t id)
{
	const uint64_t r = random_bits();

	switch (kind) {
	case 0: /* equal */
		return UINT64_C(1) << 40;
	case 1: /* the same disks, with different free space */
		return (UINT64_C(7) << 40) + (r >> 30);
	case 2: /* any magnitude */
		return r >> r % 64;
	case 3: /* tiny, or none */
		return r % 3;
	case 4: /* all scores are tied */
		return defined_distance(b, id) * 1000;
	default: /* tied, or closer than a double can tell */
		return (defined_distance(b, id) << 26) + r % 3;
	}
}

static void each_implementation_keeps_the_mapping(void **)
{
	static struct placement_worker w[MOST];

	for (unsigned round = 0; round < 900; round++) {
		const struct block_id b = { random_bits() >> round % 64,
					    (uint32_t)random_bits() >>
						    round % 32 };
		const struct worker_set s = {
			.workers = w,
			.n = round % 25 ? 1 + round / 6 % 70 : MOST - round % 8,
		};
		const uint32_t first = (uint32_t)random_bits() >> round % 31;

		for (unsigned i = 0; i < s.n; i++) {
			w[i].id = first + i * 7919 % 1009;
			w[i].weight = weight_of_kind(round % 6, b, w[i].id);
		}
		check_against_definition(&s, b);
	}
}

static void replicas_spread_evenly_over_zones(void **)
{
	enum { N = 1000, EACH = 30 };
	static struct placement_worker w[N];
	static unsigned seconds[N];
	const struct worker_set s = { .workers = w, .n = N };
	uint32_t order[4], spread[4];

	for (unsigned i = 0; i < N; i++)
		w[i] = (struct placement_worker){ .id = i + 1, .weight = 1 };
	for (unsigned i = 0; i < 100; i++) {
		placement_order(&s, block(i), order, 4);
		assert_int_equal(placement_spread(&s, block(i), spread, 4), 4);
		assert_memory_equal(order, spread, sizeof(order));
	}
	for (unsigned i = 0; i < N; i++)
		w[i].zone = 1 + w[i].id % 3;
	for (unsigned i = 0; i < N * EACH; i++) {
		placement_spread(&s, block(i), spread, 2);
		assert_int_not_equal(spread[0] % 3, spread[1] % 3);
		assert_true(i >= 100 ||
			    spread[0] == placement_home(&s, block(i)));
		seconds[spread[1] - 1]++;
	}
	for (unsigned i = 0; i < N; i++)
		assert_in_range(seconds[i], EACH / 3, EACH * 2);
}

TEST_MAIN(TEST(replicas_spread_evenly_over_zones),
	  TEST(each_implementation_keeps_the_mapping),
	  TEST(the_order_of_the_array_does_not_matter),
	  TEST(shares_are_those_of_the_weights),
	  TEST(a_worker_that_goes_moves_only_its_share),
	  TEST(more_weight_only_attracts),
	  TEST(without_weight_there_is_no_block),
	  TEST(the_best_few_are_the_head_of_all), TEST(golden_picks))
