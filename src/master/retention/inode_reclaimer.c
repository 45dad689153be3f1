#include "master/retention/inode_reclaimer.h"

/* Inodes a slice: with the workers' copies of them, about a millisecond. */
#define SLICE 2000

#define AGAIN_MS 10000 /* a full disk, or a master that is too old for it */

static void on_again(struct timer *t)
{
	reclaimer_look(container_of(t, struct reclaimer, again));
}

static void on_slice(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct reclaimer *r = container_of(req, struct reclaimer, slice);

	r->waiting = false;
	if (!res->code)
		reclaimer_look(r);
	else if (!r->stopped)
		loop_timer_start(r->loop, &r->again, AGAIN_MS, on_again);
}

void reclaimer_init(struct reclaimer *r, struct loop *loop,
		    struct journal *journal)
{
	*r = (struct reclaimer){ .loop = loop, .journal = journal };
	list_init(&r->again.link);
}

void reclaimer_stop(struct reclaimer *r)
{
	r->stopped = true;
	loop_timer_stop(&r->again);
}

void reclaimer_look(struct reclaimer *r)
{
	struct journal_record record = {
		.type = JOURNAL_reclaim,
		.reclaim = { SLICE },
	};
	struct namespace_totals totals;

	if (r->waiting || r->stopped || !list_empty(&r->again.link))
		return;
	namespace_totals(journal_namespace(r->journal), &totals);
	if (!totals.to_reclaim)
		return;
	r->waiting = true;
	journal_submit(r->journal, &record, &r->slice, on_slice);
}
