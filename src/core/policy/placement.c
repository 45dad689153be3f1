/*
 * Weighted rendezvous hashing.
 *
 * A worker's score for a block is weight / -log2(u), where u in (0, 1] is a
 * hash of both.  The greatest score wins, with a probability in proportion to
 * the weight.  The *distance* -log2(u) is an integer in units of 2^-32, and
 * scores are compared by cross-multiplication.  That defines the mapping, which
 * must never change: all releases in a cluster have to agree on it.
 *
 * The logarithm is slow, so it is avoided in two steps.  placement_scan.h skips
 * the workers that cannot be among the best.  The others are compared by a
 * lower and an upper bound, and exactly only if those overlap.  Floating-point
 * numbers are used only for bounds, with margins far above their rounding
 * errors, so they cannot change a result.
 */

#include "core/policy/placement.h"

#include <float.h>

#include "core/policy/placement_scan.h"

#define ONE       (UINT64_C(1) << 32)
#define ORDER_MAX 16
#define MARGIN    1e-9

struct rank {
	const struct placement_worker *worker;
	uint64_t hash;
	double low, high; /* bounds of distance * ln(2) / weight */
};

/* -log2(h / 2^64), rounded up.  Each squaring yields one bit. */
static uint64_t distance(uint64_t h)
{
	const unsigned zeros = (unsigned)__builtin_clzll(h);
	uint64_t x = h << zeros; /* 1 to 2, with 63 fractional bits */
	uint64_t log = 0;

	for (unsigned bit = 0; bit < 32; bit++) {
		const __uint128_t square = (__uint128_t)x * x;
		const uint64_t high = (uint64_t)(square >> 64);
		const uint64_t carry = high >> 63;

		log = log << 1 | carry;
		x = high + ((carry - 1) & (high + ((uint64_t)square >> 63)));
	}
	return (zeros + 1) * ONE - log;
}

static bool is_exactly_better(const struct rank *a, const struct rank *b)
{
	const __uint128_t x =
		(__uint128_t)a->worker->weight * distance(b->hash);
	const __uint128_t y =
		(__uint128_t)b->worker->weight * distance(a->hash);

	return x > y || (x == y && a->worker->id < b->worker->id);
}

static bool is_better(const struct rank *a, const struct rank *b)
{
	return a->high < b->low ||
	       (a->low <= b->high && is_exactly_better(a, b));
}

/* With x = 1 - u:  x <= 2x / (2 - x) <= -ln(u) <= x (2 - x) / (2 - 2x).  The
 * upper bound adds 2 units for the rounding of distance(). */
static struct rank rank_of(const struct placement_key *key,
			   const struct placement_worker *w)
{
	const uint64_t hash = placement_hash(key, w->id);
	const double x = placement_gap(hash) * 0x1p-32, y = x + 0x1p-32;
	const double scale = 0x1p32 / (double)w->weight;

	return (struct rank){
		.worker = w,
		.hash = hash ? hash : 1,
		.low = 2 * x / (2 - x) * scale * (1 - MARGIN),
		.high = y < 1 ? (y * (2 - y) / (2 - 2 * y) + 0x1p-31) * scale *
					(1 + MARGIN)
			      : DBL_MAX,
	};
}

unsigned placement_order_with(placement_scan_fn *scan,
			      const struct worker_set *set,
			      struct block_id block, uint32_t *out,
			      unsigned max)
{
	const struct placement_key key = placement_key(block);
	struct rank best[ORDER_MAX], r;
	unsigned n = 0, i, at;

	if (max > ORDER_MAX)
		max = ORDER_MAX;
	for (i = 0; max && i < set->n; i++) {
		if (n == max)
			i = scan(&key, set, i, best[n - 1].high);
		if (i == set->n)
			break;
		if (!set->workers[i].weight)
			continue;
		r = rank_of(&key, &set->workers[i]);
		if (n < max)
			n++;
		else if (!is_better(&r, &best[n - 1]))
			continue;
		for (at = n - 1; at > 0 && is_better(&r, &best[at - 1]); at--)
			best[at] = best[at - 1];
		best[at] = r;
	}
	for (i = 0; i < n; i++)
		out[i] = best[i].worker->id;
	return n;
}

unsigned placement_order(const struct worker_set *set, struct block_id block,
			 uint32_t *out, unsigned max)
{
	return placement_order_with(placement_scanner(placement_best_isa()),
				    set, block, out, max);
}

uint32_t placement_home(const struct worker_set *set, struct block_id block)
{
	uint32_t home = 0;

	placement_order(set, block, &home, 1);
	return home;
}

bool placement_is_home(const struct worker_set *set, struct block_id block,
		       const struct placement_worker *worker)
{
	placement_scan_fn *scan = placement_scanner(placement_best_isa());
	const struct placement_key key = placement_key(block);
	const struct placement_worker *w;
	struct rank own, other;

	if (!worker->weight)
		return false;
	own = rank_of(&key, worker);
	for (unsigned i = 0; (i = scan(&key, set, i, own.high)) < set->n; i++) {
		w = &set->workers[i];
		if (!w->weight || w->id == worker->id)
			continue;
		other = rank_of(&key, w);
		if (is_better(&other, &own))
			return false;
	}
	return true;
}

/* ---- spreading replicas ---- */

/* FNV-1a. */
uint32_t placement_label(const char *name, size_t len)
{
	uint32_t hash = UINT32_C(2166136261);

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ (uint8_t)name[i]) * UINT32_C(16777619);
	return !len ? 0 : hash ? hash : 1;
}

unsigned placement_overlap(struct failure_domain a, struct failure_domain b)
{
	if (a.host && a.host == b.host)
		return COST_SAME_HOST;
	return a.zone && a.zone == b.zone ? COST_SAME_ZONE : 0;
}

const struct placement_worker *placement_cheapest(const struct worker_set *set,
						  struct block_id block,
						  placement_cost_fn *cost_of,
						  const void *context)
{
	placement_scan_fn *scan = placement_scanner(placement_best_isa());
	const struct placement_key key = placement_key(block);
	unsigned least = COST_EXCLUDED - 1, cost;
	struct rank best = { 0 }, r;

	for (unsigned i = 0; i < set->n; i++) {
		if (!least)
			i = scan(&key, set, i, best.high);
		if (i == set->n || !set->workers[i].weight)
			continue;
		cost = cost_of(context, &set->workers[i]);
		if (cost > least)
			continue;
		r = rank_of(&key, &set->workers[i]);
		if (!best.worker || cost < least || is_better(&r, &best))
			best = r;
		least = cost;
	}
	return best.worker;
}

/* `context` has the workers chosen so far, and ends with NULL. */
static unsigned spread_cost(const void *context,
			    const struct placement_worker *worker)
{
	unsigned cost = 0;

	for (const struct placement_worker *const *w = context; *w; w++)
		if (*w == worker)
			cost += COST_EXCLUDED;
		else if (worker->zone && worker->zone == (*w)->zone)
			cost += COST_SAME_ZONE;
	return cost;
}

unsigned placement_spread(const struct worker_set *set, struct block_id block,
			  uint32_t *out, unsigned max)
{
	const struct placement_worker *chosen[ORDER_MAX + 1] = { NULL };
	unsigned n;

	for (n = 0; n < max && n < ORDER_MAX; n++) {
		chosen[n] = placement_cheapest(set, block, spread_cost, chosen);
		if (!chosen[n])
			break;
		out[n] = chosen[n]->id;
	}
	return n;
}
