/*
 * Sends workers the ids of drafts that they may be able to delete.
 *
 * One call per worker is in flight, and ids are batched meanwhile.  After an
 * unanswered call or an overflow of the batch, the next call covers all drafts.
 */
#include "master/retention/reclaimable.h"

#include <stdlib.h>

#include "base/mem.h"

#define DRAFTS_MAX 50000
#define CALL_MS    10000
#define RETRY_MS   1000

/* The pending notification for one worker. */
struct reclaim_notice {
	struct reclaimable *owner;
	struct known_worker *worker;
	uint64_t *drafts;
	size_t n, capacity;
	bool all;
	struct timer timer;
	struct rpc_pending pending;
	bool calling;
};

static void send_notice(struct timer *t);

static void schedule_notice(struct reclaim_notice *notice, uint64_t ms)
{
	if (!notice->owner->stopped && !notice->calling &&
	    list_empty(&notice->timer.link) && (notice->n || notice->all))
		loop_timer_start(notice->owner->workers->o.loop, &notice->timer,
				 ms, send_notice);
}

static void on_notice_sent(struct rpc_pending *p, int code, const void *)
{
	struct reclaim_notice *notice =
		container_of(p, struct reclaim_notice, pending);

	notice->calling = false;
	notice->owner->calls--;
	if (!p->answered) {
		peer_unreached(&notice->worker->peer, p, code);
		notice->all = true;
	}
	schedule_notice(notice, code ? RETRY_MS : 0);
}

static void send_notice(struct timer *t)
{
	struct reclaim_notice *notice =
		container_of(t, struct reclaim_notice, timer);
	const struct drafts_spare_request req = {
		.drafts = { notice->drafts, notice->n },
		.all = notice->all,
	};

	notice->n = 0;
	notice->all = false;
	if (!notice->worker->live)
		return;
	notice->calling = true;
	notice->owner->calls++;
	notice->pending = (struct rpc_pending){
		.deadline_ms =
			loop_now_ms(notice->owner->workers->o.loop) + CALL_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&notice->worker->peer),
		 RPC_WORKER_METHOD(drafts_spare), &notice->pending, &req,
		 on_notice_sent);
}

static struct reclaim_notice *notice_for(struct reclaimable *s,
					 struct known_worker *worker)
{
	struct reclaim_notice *notice = map_get(&s->notices, worker->id);

	if (notice)
		return notice;
	notice = mem_alloc(sizeof(*notice));
	notice->owner = s;
	notice->worker = worker;
	list_init(&notice->timer.link);
	map_put(&s->notices, worker->id, notice);
	return notice;
}

void reclaimable_notify(struct reclaimable *s, const struct staged *staged)
{
	struct known_worker *worker;
	struct reclaim_notice *notice;
	size_t i;

	for (i = 0; i < staged->workers.n; i++) {
		worker = workers_get(s->workers, staged->workers.at[i]);
		if (!worker || !worker->live)
			continue;
		notice = notice_for(s, worker);
		if (notice->n == DRAFTS_MAX) {
			notice->all = true;
			continue;
		}
		if (notice->n == notice->capacity) {
			notice->capacity =
				notice->capacity ? 2 * notice->capacity : 64;
			notice->drafts =
				mem_resize(notice->drafts, notice->capacity,
					   sizeof(*notice->drafts));
		}
		notice->drafts[notice->n++] = staged->draft;
		schedule_notice(notice, 0);
	}
}

void reclaimable_notify_all(struct reclaimable *s)
{
	struct reclaim_notice *notice;
	size_t i;

	for (i = 0; i < s->workers->n; i++) {
		notice = notice_for(s, s->workers->at[i]);
		notice->all = true;
		schedule_notice(notice, 0);
	}
}

void reclaimable_init(struct reclaimable *s, struct workers *workers)
{
	*s = (struct reclaimable){ .workers = workers };
}

void reclaimable_stop(struct reclaimable *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	s->stopped = true;
	while ((slot = map_next(&s->notices, &at)))
		loop_timer_stop(&((struct reclaim_notice *)slot->value)->timer);
}

bool reclaimable_idle(const struct reclaimable *s)
{
	return !s->calls;
}

void reclaimable_close(struct reclaimable *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->notices, &at))) {
		free(((struct reclaim_notice *)slot->value)->drafts);
		free(slot->value);
	}
	map_close(&s->notices);
}
