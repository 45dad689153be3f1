/*
 * Decides when a listing replaces the lookups of missing names.
 *
 * One listing, a *check*, confirms all misses of a directory or a tree for the
 * negative TTL (master/metadata/absence.h).  The misses pay for it.
 *
 * Price.  A check costs one miss for each of its pages, and twice that if its
 * size is a guess.  Misses add up for one TTL, and beyond it until they pause,
 * so a serial loader can pay too.  A miss that the last check has answered pays
 * for two pages of the next one, because its lookup would have taken at least
 * two requests.  Each check that fails, or does not earn its pages in this way,
 * doubles the price.  No check starts that would take most of the TTL.
 *
 * Renewal.  If the next check is paid for when the last one is about to expire,
 * a miss starts it in the background.  So the checks end with the misses.
 *
 * Rate.  A check must be complete to answer anything, so its pages are fetched
 * at once, and the next check of that storage waits.  That gives an average of
 * ten pages a second.  A miss may always start a check that costs no more than
 * its own lookup, or than one request for each lookup in flight.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Of one directory, or one tree.  It starts zeroed, and is private. */
struct miss_account {
	unsigned misses; /* since `since_ms` */
	unsigned saved;  /* misses that the last check has answered */
	unsigned losses; /* checks in a row that have not earned their pages */
	unsigned pages;  /* estimated from the last check */
	enum { PAGES_UNKNOWN, PAGES_MEASURED, PAGES_EXCEEDED } estimate;
	bool has_result; /* The last check was complete. */
	uint64_t child;  /* through which the last miss has come */
	uint64_t since_ms, missed_ms, checked_ms, took_ms;
};

/* The state of one storage. */
struct miss_context {
	uint64_t ttl_ms, now_ms;
	/* The time by which its checks are within the rate.  It starts as 0. */
	uint64_t *paced_ms;
	size_t lookups; /* in flight */
	bool is_throttling;
};

struct miss_level {
	struct miss_account *account;
	uint64_t id;
	uint64_t names; /* known in it */
	bool is_listed; /* `names` is not only a lower bound. */
	bool is_barred; /* It may not be checked. */
};

struct miss_plan {
	size_t level;       /* to check */
	unsigned pages;     /* expected; 0: no check starts */
	unsigned max_pages; /* after which the check is given up */
	bool is_parallel;   /* The storage may fetch pages ahead. */
	bool is_paced;      /* It counts for the rate. */
};

/* Counts a miss that no check covers.  levels[0] is its directory, and the
 * others are the trees of its ancestors, the nearest first. */
struct miss_plan miss_policy_miss(const struct miss_level *levels, size_t n,
				  const struct miss_context *x);

/* The last check has saved a request, or a wait for a smaller check. */
void miss_policy_saved(struct miss_account *a);

/* Whether the last check, which has this age, is paid for again and about to
 * expire. */
bool miss_policy_is_due(const struct miss_account *a, uint64_t age_ms,
			uint64_t ttl_ms);
/* Plans the renewal of a check that is due. */
struct miss_plan miss_policy_renew(const struct miss_account *a,
				   const struct miss_context *x);

struct miss_result {
	enum miss_outcome { MISS_CHECKED, MISS_TOO_LARGE, MISS_FAILED } outcome;
	unsigned pages;
	uint64_t took_ms;
};

/* A planned check has ended. */
void miss_policy_checked(struct miss_account *a, const struct miss_plan *plan,
			 const struct miss_result *r,
			 const struct miss_context *x);
