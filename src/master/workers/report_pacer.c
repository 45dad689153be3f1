/* Implements report_pacer.h. */

#include "master/workers/report_pacer.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

#define SMALL_FILES 32 /* such a report never waits */
#define NOTIFY_MS   1000

struct waiting_report {
	struct list link;
	struct paced_report report;
};

static void waiting_fail(struct waiting_report *w, int code)
{
	struct rpc_call *call = w->report.call;

	list_remove(&w->link);
	free(w);
	rpc_fail(call, code, "%s", err_text(code));
}

static void on_report_cancelled(void *owner)
{
	waiting_fail(owner, -ECANCELED);
}

static void notify_waiting(struct report_pacer *p)
{
	if (loop_now_ms(p->loop) < p->notify_ms)
		return;
	p->notify_ms = loop_now_ms(p->loop) + NOTIFY_MS;
	for (struct list *l = p->waiting.next; l != &p->waiting; l = l->next)
		p->still_waiting(p->owner,
				 list_entry(l, struct waiting_report, link)
					 ->report.worker);
}

static void on_pacer_turn(struct timer *t)
{
	struct report_pacer *p = container_of(t, struct report_pacer, turn);
	struct waiting_report *w;
	struct list *link;

	notify_waiting(p);
	p->files = 0;
	p->resuming = true;
	while (p->files < REPORT_FILES_PER_TURN &&
	       (link = list_pop_front(&p->waiting))) {
		w = list_entry(link, struct waiting_report, link);
		p->files += w->report.files;
		rpc_call_on_cancel(w->report.call, NULL, NULL);
		w->report.handler(p->owner, w->report.call, w->report.request);
		free(w);
	}
	p->resuming = false;
	if (p->files)
		loop_timer_start(p->loop, t, 0, on_pacer_turn);
}

bool report_pacer_defers(struct report_pacer *p, struct paced_report report)
{
	struct waiting_report *w;

	if (p->resuming || report.files <= SMALL_FILES)
		return false;
	if (list_empty(&p->turn.link))
		loop_timer_start(p->loop, &p->turn, 0, on_pacer_turn);
	if (p->files < REPORT_FILES_PER_TURN && list_empty(&p->waiting)) {
		p->files += report.files;
		return false;
	}
	w = mem_alloc(sizeof(*w));
	w->report = report;
	list_push_back(&p->waiting, &w->link);
	rpc_call_on_cancel(report.call, on_report_cancelled, w);
	return true;
}

void report_pacer_init(struct report_pacer *p, struct loop *loop,
		       void (*still_waiting)(void *owner, uint32_t worker),
		       void *owner)
{
	*p = (struct report_pacer){ .loop = loop,
				    .still_waiting = still_waiting,
				    .owner = owner };
	list_init(&p->waiting);
	list_init(&p->turn.link);
}

void report_pacer_stop(struct report_pacer *p)
{
	struct list *link;

	loop_timer_stop(&p->turn);
	while ((link = list_pop_front(&p->waiting)))
		waiting_fail(list_entry(link, struct waiting_report, link),
			     ERR_NOT_LEADER);
}
