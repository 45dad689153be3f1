/* Computes the leader's lease from the followers' acknowledgements, and queues
 * calls while it is expired (leader_lease.h). */
#include "master/quorum/leader_lease.h"

#include <stdlib.h>

#include "base/mem.h"

/* Shorter than any follower's election timeout, to allow for clock drift. */
#define FOLLOWED_MS (JOURNAL_ELECTION_MIN_MS * 9 / 10)
#define POLL_MS     50
#define MEMBERS_MAX 64
#define ALWAYS      (UINT64_MAX / 2)

struct lease_waiter {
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

/* Returns the latest time at or after which a majority of the voters followed
 * this master.  A single master is always its own majority. */
static uint64_t followed_ms(const struct roster *r)
{
	const uint64_t term = journal_term(r->journal);
	uint64_t at[MEMBERS_MAX];
	struct journal_member member;
	unsigned i, n = 0;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (!journal_member(r->journal, i, &member))
			break;
		if (member.votes)
			at[n++] = member.self
					  ? ALWAYS
					  : peers_followed_ms(r->peers,
							      member.id, term);
	}
	qsort(at, n, sizeof(*at), later_first);
	return n ? at[n / 2] : 0;
}

/* Whether no other master can have been leader before `since_ms`, the arrival
 * time of a call. */
static bool is_valid(const struct leader_lease *l, uint64_t since_ms)
{
	const uint64_t now_ms = loop_clock_us(l->loop) / 1000;

	if (l->followed_ms > since_ms)
		return true;
	/* The target of a leadership transfer skips the election timeout. */
	return !journal_has_started_transfer(l->roster->journal) &&
	       now_ms < l->followed_ms + FOLLOWED_MS;
}

static void on_poll(struct timer *t)
{
	leader_lease_update(container_of(t, struct leader_lease, poll));
}

void leader_lease_init(struct leader_lease *l)
{
	list_init(&l->waiting);
	list_init(&l->poll.link);
}

void leader_lease_admit(struct leader_lease *l, struct rpc_call *call,
			const void *req, rpc_handler handler)
{
	const uint64_t now_ms = loop_clock_us(l->loop) / 1000;
	struct lease_waiter *w;

	if (!l->leads(l->owner) || is_valid(l, now_ms)) {
		l->dispatch(l->owner, call, req, handler);
		return;
	}
	w = mem_alloc(sizeof(*w));
	*w = (struct lease_waiter){
		.call = call,
		.req = req,
		.handler = handler,
		.since_ms = now_ms,
	};
	list_push_back(&l->waiting, &w->link);
	if (list_empty(&l->poll.link))
		loop_timer_start(l->loop, &l->poll, 0, on_poll);
}

void leader_lease_update(struct leader_lease *l)
{
	struct list all, *link;
	struct lease_waiter *w;

	l->followed_ms = l->leads(l->owner) ? followed_ms(l->roster) : 0;
	list_take(&all, &l->waiting);
	while ((link = list_pop_front(&all))) {
		w = list_entry(link, struct lease_waiter, link);
		if (l->leads(l->owner) && !is_valid(l, w->since_ms)) {
			list_push_back(&l->waiting, link);
			continue;
		}
		l->dispatch(l->owner, w->call, w->req, w->handler);
		free(w);
	}
	loop_timer_stop(&l->poll);
	if (!list_empty(&l->waiting))
		loop_timer_start(l->loop, &l->poll, POLL_MS, on_poll);
}
