/* Submits `reclaim` records, one at a time, until all removed inodes are freed.
 */
#include "master/retention/inode_reclaimer.h"

/* Inodes per slice: about 1 ms of work, including their cached replicas. */
#define SLICE 2000

#define RETRY_MS 10000 /* after a full disk, or while a master is too old */

static void on_retry(struct timer *t)
{
	reclaimer_run(container_of(t, struct reclaimer, retry));
}

static void on_slice(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct reclaimer *r = container_of(req, struct reclaimer, slice);

	r->waiting = false;
	if (!res->code)
		reclaimer_run(r);
	else if (!r->stopped)
		loop_timer_start(r->loop, &r->retry, RETRY_MS, on_retry);
}

void reclaimer_init(struct reclaimer *r, struct loop *loop,
		    struct journal *journal)
{
	*r = (struct reclaimer){ .loop = loop, .journal = journal };
	list_init(&r->retry.link);
}

void reclaimer_stop(struct reclaimer *r)
{
	r->stopped = true;
	loop_timer_stop(&r->retry);
}

void reclaimer_run(struct reclaimer *r)
{
	struct journal_record record = {
		.type = JOURNAL_reclaim,
		.reclaim = { SLICE },
	};
	struct namespace_totals totals;

	if (r->waiting || r->stopped || !list_empty(&r->retry.link))
		return;
	namespace_totals(journal_namespace(r->journal), &totals);
	if (!totals.to_reclaim)
		return;
	r->waiting = true;
	journal_submit(r->journal, &record, &r->slice, on_slice);
}
