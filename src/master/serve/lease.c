#include "master/serve/lease.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/state.h"

/* Less than the election timeout, as clocks do not run alike. */
#define FOLLOWED_MS (JOURNAL_ELECTION_MS * 9 / 10)
#define LOOK_MS     50
#define MEMBERS_MAX 64
#define ALWAYS      (UINT64_MAX / 2)

struct waiting {
	struct list link;
	struct rpc_call *call;
	const void *req;
	rpc_handler handler;
	uint64_t since_ms;
};

static int later_first(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? 1 : x > y ? -1 : 0;
}

/* Most members followed us at that time, or later; those that do not vote do
 * not count, and alone we always do. */
static uint64_t followed_ms(const struct master *m)
{
	const uint64_t term = journal_term(m->journal);
	uint64_t at[MEMBERS_MAX];
	struct journal_member member;
	unsigned i, n = 0;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (!journal_member(m->journal, i, &member))
			break;
		if (member.votes)
			at[n++] = member.self
					  ? ALWAYS
					  : peers_followed_ms(m->peers,
							      member.id, term);
	}
	qsort(at, n, sizeof(*at), later_first);
	return n ? at[n / 2] : 0;
}

/* Whether nobody else can have led before `since_ms`, when a call came. */
static bool holds(const struct lease *l, uint64_t since_ms)
{
	const uint64_t now_ms = loop_clock_us(l->m->o.loop) / 1000;

	if (l->followed_ms > since_ms)
		return true;
	/* Who was told to lead need not wait for the election timeout. */
	return !journal_has_named_heir(l->m->journal) &&
	       now_ms < l->followed_ms + FOLLOWED_MS;
}

static void on_look(struct timer *t)
{
	lease_look(container_of(t, struct lease, look));
}

void lease_init(struct lease *l, struct master *m)
{
	*l = (struct lease){ .m = m };
	list_init(&l->waiting);
	list_init(&l->look.link);
}

void lease_answer(struct lease *l, struct rpc_call *call, const void *req,
		  rpc_handler handler)
{
	struct master *m = l->m;
	const uint64_t now_ms = loop_clock_us(m->o.loop) / 1000;
	struct waiting *w;

	if (!m->term || m->stopped) {
		master_refuse(m, call);
		return;
	}
	if (holds(l, now_ms)) {
		term_answer(m->term, call, req, handler);
		return;
	}
	w = mem_alloc(sizeof(*w));
	*w = (struct waiting){
		.call = call,
		.req = req,
		.handler = handler,
		.since_ms = now_ms,
	};
	list_push_back(&l->waiting, &w->link);
	if (list_empty(&l->look.link))
		loop_timer_start(m->o.loop, &l->look, 0, on_look);
}

void lease_look(struct lease *l)
{
	struct master *m = l->m;
	struct list all, *link;
	struct waiting *w;

	l->followed_ms = m->term ? followed_ms(m) : 0;
	list_take(&all, &l->waiting);
	while ((link = list_pop_front(&all))) {
		w = list_entry(link, struct waiting, link);
		if (m->term && !m->stopped && !holds(l, w->since_ms)) {
			list_push_back(&l->waiting, link);
			continue;
		}
		if (m->term && !m->stopped)
			term_answer(m->term, w->call, w->req, w->handler);
		else
			master_refuse(m, w->call);
		free(w);
	}
	loop_timer_stop(&l->look);
	if (!list_empty(&l->waiting))
		loop_timer_start(m->o.loop, &l->look, LOOK_MS, on_look);
}
