/* A token bucket with a savings account (sync_budget.h). */
#include "master/metadata/sync_budget.h"

#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "core/policy/listing_policy.h"

enum { REQUEST_COST = 1000, STAT_COST = 10, SAVED_SHARE = 4 };

static bool str_begins(schema_str s, const char *prefix)
{
	return s.len >= strlen(prefix) &&
	       strncasecmp(s.ptr, prefix, strlen(prefix)) == 0;
}

/* Index pages have no sizes, and S3's listings no modes. */
enum sync_pricing sync_pricing_of(const struct namespace *ns,
				  const struct mount_view *mount)
{
	struct mount_option o;

	if (str_begins(mount->uri, "file:"))
		return PRICED_BY_STAT;
	if (str_begins(mount->uri, "http"))
		return PRICED_BY_REQUEST;
	for (uint32_t i = 0; i < mount->n_options; i++) {
		namespace_mount_option(ns, mount->id, i, &o);
		if (str_begins(o.key, "s3.metadata") &&
		    !str_begins(o.value, "none"))
			return PRICED_BY_REQUEST;
	}
	return PRICED_BY_PAGE;
}

void sync_budget_init(struct sync_budget *b, int64_t now_ms,
		      enum sync_pricing pricing)
{
	*b = (struct sync_budget){ .pricing = pricing,
				   .credit = SYNC_BURST,
				   .earned_ms = now_ms };
}

int64_t sync_budget_lookups(const struct sync_budget *b, uint64_t names)
{
	return (int64_t)names *
	       (b->pricing == PRICED_BY_STAT ? STAT_COST : REQUEST_COST);
}

int64_t sync_budget_listing(const struct sync_budget *b, uint64_t names)
{
	const uint64_t pages = (names + LISTING_PAGE - 1) / LISTING_PAGE;

	return sync_budget_lookups(
		b, b->pricing == PRICED_BY_PAGE ? MAX(pages, 1) : names + 1);
}

/* Savings for a check that fits into a burst count as part of the burst. */
void sync_budget_earn(struct sync_budget *b, int64_t now_ms, int64_t goal)
{
	const int64_t share = now_ms / SAVED_SHARE - b->earned_ms / SAVED_SHARE;
	const int64_t all = b->credit + b->saved + now_ms - b->earned_ms;

	b->saved = MIN(MAX(b->saved + share, all - SYNC_BURST), goal);
	b->credit = MIN(all - b->saved,
			SYNC_BURST - (goal > SYNC_BURST ? 0 : b->saved));
	b->earned_ms = now_ms;
	if (b->credit >= SYNC_BURST / 2)
		b->is_exhausted = false;
}

bool sync_budget_spend(struct sync_budget *b, int64_t cost, bool uses_savings)
{
	const int64_t from_savings = uses_savings ? MIN(b->saved, cost) : 0;

	if (cost - from_savings > MAX(b->credit, 0)) {
		b->is_exhausted |= b->credit < SYNC_BURST / 2;
		return false;
	}
	b->saved -= from_savings;
	b->credit -= cost - from_savings;
	return true;
}

bool sync_budget_lasts(struct sync_budget *b, int64_t cost)
{
	if (cost > b->credit && b->credit < SYNC_BURST / 2)
		b->is_exhausted = true;
	return !b->is_exhausted && cost <= b->credit;
}
