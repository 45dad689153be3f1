/* Decides when a listing replaces lookups of missing names (miss_policy.h). */

#include "core/policy/miss_policy.h"

#include <assert.h>
#include <sys/param.h>

#include "core/policy/listing_policy.h"

enum {
	PAUSE_MS = 1000,      /* between misses that no longer add up */
	ESTIMATE_MS = 600000, /* for which the result of a check holds */
	SAVED_PAGES = 2,      /* that an answered miss pays for */
	MAX_LOSSES = 16,
	LOOKUP_REQUESTS = 3,
	FAST_PAGE_MS = 10, /* the least that a page adds to a check */

	PACE_MS = 100, /* for each page */
	/* A check for which a program waits may start so much earlier than a
	 * renewal.  Otherwise renewals could keep it from starting at all. */
	PRIORITY_MS = 1000,

	/* As in ufs/http/key_ranges.c: the pages before the first parallel one,
	 * the wasted requests, and the pages that it fetches ahead. */
	SERIAL_PAGES = 5,
	WASTE_PERCENT = 30,
	AHEAD_PAGES = 256,
};

static void account_add_miss(struct miss_account *a, uint64_t child,
			     const struct miss_context *x)
{
	if (x->now_ms - a->checked_ms >= ESTIMATE_MS) {
		a->estimate = PAGES_UNKNOWN;
		a->pages = a->losses = 0;
		a->has_result = false;
	}
	if (!a->misses || (x->now_ms - a->since_ms >= x->ttl_ms &&
			   x->now_ms - a->missed_ms >= PAUSE_MS)) {
		a->since_ms = x->now_ms;
		a->misses = 0;
	}
	/* Misses that stay in one child need no check of its siblings. */
	a->misses += !a->misses || !child || child != a->child;
	a->child = child;
	a->missed_ms = x->now_ms;
}

static uint64_t account_earned(const struct miss_account *a)
{
	return (uint64_t)SAVED_PAGES * a->saved;
}

/* The names of a tree are extrapolated, so a measurement replaces them. */
static uint64_t level_pages(const struct miss_level *level, bool is_tree)
{
	const struct miss_account *a = level->account;

	if (is_tree && a->estimate == PAGES_MEASURED)
		return a->pages;
	return MAX(a->pages, howmany(level->names, LISTING_PAGE));
}

static bool level_is_sized(const struct miss_level *level)
{
	return level->account->estimate == PAGES_MEASURED ||
	       (level->account->estimate == PAGES_UNKNOWN && level->is_listed);
}

/* One miss is no reason to check more than its directory. */
static bool level_is_paid(const struct miss_level *level, bool is_tree,
			  uint64_t pages)
{
	const struct miss_account *a = level->account;
	const uint64_t price = !is_tree                ? pages
			       : level_is_sized(level) ? pages + 1
						       : 2 * pages;

	return MAX(a->misses, account_earned(a)) >= price << a->losses;
}

/* A parallel listing that is given up goes on for many pages, so it needs a
 * known size. */
static struct miss_plan plan_of(size_t level, uint64_t pages, bool is_sized)
{
	return (struct miss_plan){
		.level = level,
		.pages = (unsigned)pages,
		.max_pages = (unsigned)(2 * pages),
		.is_parallel = is_sized && pages / 2 >= SERIAL_PAGES,
		.is_paced = true,
	};
}

static uint64_t plan_pace_ms(const struct miss_plan *plan, uint64_t pages)
{
	const uint64_t parallel = plan->is_parallel ? pages - SERIAL_PAGES : 0;

	if (!plan->is_paced)
		return 0;
	return pages * PACE_MS + parallel * PACE_MS * WASTE_PERCENT / 100;
}

static struct miss_plan plan_charge(struct miss_plan plan,
				    const struct miss_context *x)
{
	if (plan.is_paced)
		*x->paced_ms = MAX(*x->paced_ms, x->now_ms) +
			       plan_pace_ms(&plan, plan.pages);
	return plan;
}

static bool fits_ttl(uint64_t pages, uint64_t ttl_ms)
{
	return pages <= MIN(ttl_ms / 2 / FAST_PAGE_MS, UINT32_MAX / 4);
}

/* The smallest tree that is paid for goes before the directory. */
struct miss_plan miss_policy_miss(const struct miss_level *levels, size_t n,
				  const struct miss_context *x)
{
	const bool is_within_rate = *x->paced_ms <= x->now_ms + PRIORITY_MS;
	struct miss_plan plan = { 0 };
	uint64_t pages = 1; /* no level is smaller than the one below it */

	for (size_t i = 0; i < n; i++) {
		const struct miss_level *level = &levels[i];
		bool is_cheap;

		account_add_miss(level->account, i ? levels[i - 1].id : 0, x);
		pages = MAX(pages, level_pages(level, i > 0));
		is_cheap = pages <= MAX(LOOKUP_REQUESTS, x->lookups);
		if (plan.level || level->is_barred ||
		    !fits_ttl(pages, x->ttl_ms) ||
		    !level_is_paid(level, i > 0, pages) ||
		    !(is_cheap || is_within_rate))
			continue;
		plan = plan_of(i, pages, level_is_sized(level));
		plan.is_paced = !is_cheap;
	}
	return plan_charge(plan, x);
}

void miss_policy_saved(struct miss_account *a)
{
	a->saved += a->saved < UINT32_MAX;
	if (a->has_result && account_earned(a) >= a->pages)
		a->losses = 0;
}

/* The renewal should end in time even if it is slower than the last check. */
bool miss_policy_is_due(const struct miss_account *a, uint64_t age_ms,
			uint64_t ttl_ms)
{
	const uint64_t lead_ms = a->took_ms + a->took_ms / 4 + ttl_ms / 10;

	return a->has_result && account_earned(a) > a->pages &&
	       age_ms >= ttl_ms - MIN(lead_ms, ttl_ms / 2);
}

/* A renewal is wasted if the misses stop, and a storage that throttles has no
 * requests to spare. */
struct miss_plan miss_policy_renew(const struct miss_account *a,
				   const struct miss_context *x)
{
	assert(a->has_result);
	if (x->is_throttling || *x->paced_ms > x->now_ms ||
	    !fits_ttl(a->pages, x->ttl_ms))
		return (struct miss_plan){ 0 };
	return plan_charge(plan_of(0, a->pages, true), x);
}

void miss_policy_checked(struct miss_account *a, const struct miss_plan *plan,
			 const struct miss_result *r,
			 const struct miss_context *x)
{
	const bool ran_ahead =
		plan->is_parallel && r->outcome == MISS_TOO_LARGE;
	const uint64_t fetched = r->pages + (ran_ahead ? AHEAD_PAGES : 0);

	assert(plan->pages && r->pages);
	if (fetched > plan->pages)
		*x->paced_ms += plan_pace_ms(plan, fetched) -
				plan_pace_ms(plan, plan->pages);
	a->misses = a->saved = 0;
	a->checked_ms = x->now_ms;
	a->has_result = r->outcome == MISS_CHECKED;
	if (r->outcome == MISS_TOO_LARGE) {
		a->estimate = PAGES_EXCEEDED;
		a->pages = 2 * MAX(r->pages, plan->pages);
		return;
	}
	/* It is a loss until miss_policy_saved() shows otherwise. */
	a->losses += a->losses < MAX_LOSSES;
	if (r->outcome == MISS_FAILED)
		return;
	a->estimate = PAGES_MEASURED;
	a->pages = r->pages;
	a->took_ms = r->took_ms;
	if (r->pages == 1) /* No lookup is cheaper. */
		a->losses = 0;
}
