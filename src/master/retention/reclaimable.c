/*
 * Tells workers of spare drafts: one call at a time for each, with all that has
 * come meanwhile.  After a call that was not answered, or with more than one
 * can take, the next says "all".
 */
#include "master/retention/reclaimable.h"

#include <stdlib.h>

#include "base/mem.h"

#define DRAFTS_MAX 50000
#define CALL_MS    10000
#define AGAIN_MS   1000

/* What one worker has not been told yet. */
struct spare_news {
	struct reclaimable *spare;
	struct known_worker *worker;
	uint64_t *drafts;
	size_t n, room;
	bool all;
	struct timer soon;
	struct rpc_pending pending;
	bool calling;
};

static void on_soon(struct timer *t);

static void tell_after(struct spare_news *news, uint64_t ms)
{
	if (!news->spare->stopped && !news->calling &&
	    list_empty(&news->soon.link) && (news->n || news->all))
		loop_timer_start(news->spare->workers->o.loop, &news->soon, ms,
				 on_soon);
}

static void on_told(struct rpc_pending *p, int code,
		    const void *reply ATTR_UNUSED)
{
	struct spare_news *news = container_of(p, struct spare_news, pending);

	news->calling = false;
	news->spare->calls--;
	if (!p->answered) {
		peer_unreached(&news->worker->peer, p, code);
		news->all = true;
	}
	tell_after(news, code ? AGAIN_MS : 0);
}

static void on_soon(struct timer *t)
{
	struct spare_news *news = container_of(t, struct spare_news, soon);
	const struct drafts_spare_request req = {
		.drafts = { news->drafts, news->n },
		.all = news->all,
	};

	news->n = 0;
	news->all = false;
	if (!news->worker->live)
		return;
	news->calling = true;
	news->spare->calls++;
	news->pending = (struct rpc_pending){
		.deadline_ms =
			loop_now_ms(news->spare->workers->o.loop) + CALL_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&news->worker->peer), RPC_WORKER_METHOD(drafts_spare),
		 &news->pending, &req, on_told);
}

static struct spare_news *news_of(struct reclaimable *s,
				  struct known_worker *worker)
{
	struct spare_news *news;
	size_t i;

	for (i = 0; i < s->n; i++)
		if (s->at[i]->worker == worker)
			return s->at[i];
	news = mem_alloc(sizeof(*news));
	news->spare = s;
	news->worker = worker;
	list_init(&news->soon.link);
	s->at = mem_resize(s->at, s->n + 1, sizeof(struct spare_news *));
	s->at[s->n++] = news;
	return news;
}

void spare_tell(struct reclaimable *s, const struct staged *staged)
{
	struct known_worker *worker;
	struct spare_news *news;
	size_t i;

	for (i = 0; i < staged->workers.n; i++) {
		worker = workers_get(s->workers, staged->workers.at[i]);
		if (!worker || !worker->live)
			continue;
		news = news_of(s, worker);
		if (news->n == DRAFTS_MAX) {
			news->all = true;
			continue;
		}
		if (news->n == news->room) {
			news->room = news->room ? 2 * news->room : 64;
			news->drafts = mem_resize(news->drafts, news->room,
						  sizeof(*news->drafts));
		}
		news->drafts[news->n++] = staged->draft;
		tell_after(news, 0);
	}
}

void spare_tell_all(struct reclaimable *s)
{
	struct spare_news *news;
	size_t i;

	for (i = 0; i < s->workers->n; i++) {
		news = news_of(s, s->workers->at[i]);
		news->all = true;
		tell_after(news, 0);
	}
}

void spare_init(struct reclaimable *s, struct workers *workers)
{
	*s = (struct reclaimable){ .workers = workers };
}

void spare_stop(struct reclaimable *s)
{
	size_t i;

	s->stopped = true;
	for (i = 0; i < s->n; i++)
		loop_timer_stop(&s->at[i]->soon);
}

bool spare_idle(const struct reclaimable *s)
{
	return !s->calls;
}

void spare_close(struct reclaimable *s)
{
	size_t i;

	for (i = 0; i < s->n; i++) {
		free(s->at[i]->drafts);
		free(s->at[i]);
	}
	free(s->at);
}
