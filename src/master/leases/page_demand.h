/*
 * Tells the leader which pages of directories many clients ask for, so that it
 * refers them to followers.
 *
 * Pages are counted by a hash, without their keys.  A collision can only make a
 * page seem to be in demand.  Does no I/O.
 */
#pragma once

#include <stdint.h>

/* All zeros is empty. */
struct page_demand {
	struct demand_slot *slots;
};

void page_demand_close(struct page_demand *d);

/* Notes a request.  Returns true if two connections have got the page before,
 * with no pause of a minute since. */
bool page_demand_note(struct page_demand *d, uint64_t page, uint64_t connection,
		      uint64_t now_ms);
