/* Counts the requests for pages of directories (page_demand.h). */
#include "master/leases/page_demand.h"

#include <stdlib.h>

#include "base/mem.h"

enum { DEMAND_BITS = 16, DEMAND_PAUSE_S = 60, DEMAND_SENDS = 2 };

struct demand_slot {
	uint32_t asked_s;
	uint32_t connection; /* that got the page last */
	uint32_t sends;
};

void page_demand_close(struct page_demand *d)
{
	free(d->slots);
}

bool page_demand_note(struct page_demand *d, uint64_t page, uint64_t connection,
		      uint64_t now_ms)
{
	const uint32_t now_s = (uint32_t)(now_ms / 1000);
	struct demand_slot *s;

	if (!d->slots)
		d->slots = mem_array(1 << DEMAND_BITS, sizeof(*d->slots));
	s = &d->slots[page * UINT64_C(0x9e3779b97f4a7c15) >>
		      (64 - DEMAND_BITS)];
	if (now_s - s->asked_s > DEMAND_PAUSE_S)
		s->sends = 0;
	s->asked_s = now_s;
	if (s->sends == DEMAND_SENDS)
		return true;
	if (!s->sends || s->connection != (uint32_t)connection)
		s->sends++;
	s->connection = (uint32_t)connection;
	return false;
}
