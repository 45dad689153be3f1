#include "worker/heartbeat/report_targets.h"

#include <stdlib.h>

#include "base/mem.h"
#include "worker/heartbeat/heartbeat.h"

#define SILENCE_MS 3000 /* then it is told that there is nothing new */
#define ANSWER_MS  5000

void listeners_init(struct listeners *l)
{
	*l = (struct listeners){ 0 };
	list_init(&l->all);
}

static void forget(struct listener *l)
{
	list_remove(&l->link);
	news_close(&l->news);
	free(l);
}

void listeners_close(struct listeners *l)
{
	while (!list_empty(&l->all))
		forget(list_entry(l->all.next, struct listener, link));
}

static struct listener *get(struct heartbeat *hb, uint64_t master)
{
	struct listeners *all = &hb->listeners;
	struct listener *l;
	struct list *at;

	for (at = all->all.next; at != &all->all; at = at->next) {
		l = list_entry(at, struct listener, link);
		if (l->master == master)
			return l;
	}
	l = mem_alloc(sizeof(*l));
	l->master = master;
	l->away = true;
	l->hb = hb;
	news_init(&l->news);
	list_push_back(&all->all, &l->link);
	return l;
}

void listeners_lead(struct heartbeat *hb, uint64_t master, uint64_t heard)
{
	struct listener *l = get(hb, master);

	if (l->asked)
		rpc_cancel(&l->call);
	news_go_on(&l->news, heard);
	hb->listeners.leader = l;
}

void listeners_add(struct listeners *l, uint64_t file, enum store_change what)
{
	struct list *at;

	for (at = l->all.next; at != &l->all; at = at->next)
		news_add(&list_entry(at, struct listener, link)->news, file,
			 what);
}

/* ---- who does not lead ---- */

static void tell(struct listener *l);

static void on_told(struct rpc_pending *p, int code, const void *reply)
{
	struct listener *l = container_of(p, struct listener, call);
	const struct holds_reply *r = reply;
	struct heartbeat *hb = l->hb;

	l->asked = false;
	l->away = code != 0;
	news_answered(&l->news, !code && !r->report);
	if (code) {
		/* That would be in memory for long, unless it leads now. */
		if (news_lists(&l->news) && l != hb->listeners.leader)
			news_go_on(&l->news, 0);
	} else if (r->report) {
		news_go_on(&l->news, 0);
		l->next_ms = 0;
	} else if (news_count(&l->news) && !hb->stopped &&
		   l != hb->listeners.leader) {
		tell(l); /* it did not fit in one report */
	}
	env_release(hb->env);
}

/* A list of all takes memory: one master after the other gets it. */
static bool may_list(const struct listeners *all)
{
	const struct list *at;

	for (at = all->all.next; at != &all->all; at = at->next)
		if (news_lists(&list_entry(at, struct listener, link)->news))
			return false;
	return true;
}

/* One that is away is asked whether it is back before all is listed for it. */
static void tell(struct listener *l)
{
	struct heartbeat *hb = l->hb;
	struct rpc_client *rpc =
		masters_member(&hb->cluster->masters, l->master);
	struct holds_request req = { .worker = hb->env->id, .life = hb->life };
	uint64_t *ids;

	if (!rpc || !hb->env->id ||
	    (l->news.all_due && !l->away && !may_list(&hb->listeners)))
		return;
	if (!l->away)
		news_list_all(&l->news, hb->store);
	ids = news_report(&l->news, &req);
	l->asked = true;
	l->next_ms = loop_now_ms(hb->loop) + SILENCE_MS;
	l->call = (struct rpc_pending){
		.deadline_ms = loop_now_ms(hb->loop) + ANSWER_MS, .fd = -1
	};
	env_hold(hb->env);
	rpc_call(rpc, RPC_MASTER_METHOD(holds), &l->call, &req, on_told);
	free(ids);
}

/* One that is a master no more is forgotten. */
static void forget_past(struct heartbeat *hb)
{
	struct listeners *all = &hb->listeners;
	struct listener *l;
	struct list *at, *next;

	for (at = all->all.next; at != &all->all; at = next) {
		next = at->next;
		l = list_entry(at, struct listener, link);
		if (!l->asked && l != all->leader &&
		    !masters_member(&hb->cluster->masters, l->master))
			forget(l);
	}
}

void listeners_tell(struct heartbeat *hb)
{
	const struct masters *m = &hb->cluster->masters;
	uint64_t now_ms = loop_now_ms(hb->loop);
	struct listener *l;
	unsigned i;

	forget_past(hb);
	for (i = 0; i < m->n; i++) {
		if (!m->at[i]->id)
			continue;
		l = get(hb, m->at[i]->id);
		if (l == hb->listeners.leader || l->asked ||
		    ((l->away || !news_count(&l->news)) && l->next_ms > now_ms))
			continue;
		tell(l);
	}
}
