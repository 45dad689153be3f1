/* Implements report_targets.h: block reports to the follower masters. */

#include "worker/heartbeat/report_targets.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "worker/heartbeat/heartbeat.h"

#define IDLE_REPORT_MS 3000 /* interval of empty reports */
#define ANSWER_MS      timeout_scaled(5000)

void report_targets_init(struct report_targets *l)
{
	*l = (struct report_targets){ 0 };
	list_init(&l->all);
}

static void forget(struct report_target *l)
{
	list_remove(&l->link);
	block_report_close(&l->changes);
	block_lists_close(&l->lists);
	free(l);
}

void report_targets_close(struct report_targets *l)
{
	while (!list_empty(&l->all))
		forget(list_entry(l->all.next, struct report_target, link));
}

static struct report_target *get(struct heartbeat *hb, uint64_t master)
{
	struct report_targets *all = &hb->targets;
	struct report_target *l;
	struct list *at;

	for (at = all->all.next; at != &all->all; at = at->next) {
		l = list_entry(at, struct report_target, link);
		if (l->master == master)
			return l;
	}
	l = mem_alloc(sizeof(*l));
	l->master = master;
	l->unreachable = true;
	l->hb = hb;
	block_report_init(&l->changes);
	list_push_back(&all->all, &l->link);
	return l;
}

void report_targets_set_leader(struct heartbeat *hb, uint64_t master,
			       uint64_t heard)
{
	struct report_target *l = get(hb, master);

	if (l->asked)
		rpc_cancel(&l->call);
	block_report_resume(&l->changes, heard);
	hb->targets.leader = l;
}

void report_targets_add_change(struct report_targets *l, uint64_t file,
			       enum store_change what)
{
	struct list *at;

	for (at = l->all.next; at != &l->all; at = at->next)
		block_report_add(
			&list_entry(at, struct report_target, link)->changes,
			file, what);
}

bool report_targets_are_behind(const struct report_targets *all)
{
	for (const struct list *at = all->all.next; at != &all->all;
	     at = at->next) {
		const struct report_target *l =
			list_entry(at, struct report_target, link);

		if ((l == all->leader || !l->unreachable) &&
		    (l->changes.full_list_due || l->lists.due.used ||
		     block_report_count(&l->changes)))
			return true;
	}
	return !all->leader;
}

/* ---- followers ---- */

static void send_report(struct report_target *l);

static void on_report_reply(struct rpc_pending *p, int code, const void *reply)
{
	struct report_target *l = container_of(p, struct report_target, call);
	const struct holds_reply *r = reply;
	struct heartbeat *hb = l->hb;

	l->asked = false;
	l->unreachable = code != 0;
	block_report_answered(&l->changes, !code && !r->report);
	block_lists_answered(&l->lists, !code && !r->report);
	if (code) {
		/* Do not keep a full list in memory for an unreachable
		 * follower. */
		if (block_report_has_full_list(&l->changes) &&
		    l != hb->targets.leader)
			block_report_resume(&l->changes, 0);
	} else if (r->report) {
		block_report_resume(&l->changes, 0);
		l->next_ms = 0;
	} else if (block_report_count(&l->changes) && !hb->stopped &&
		   l != hb->targets.leader) {
		send_report(l); /* The changes did not fit into one report. */
	}
	env_release(hb->env);
}

/* A full list takes much memory, so only one master gets one at a time. */
static bool may_build_full_list(const struct report_targets *all)
{
	const struct list *at;

	for (at = all->all.next; at != &all->all; at = at->next)
		if (block_report_has_full_list(
			    &list_entry(at, struct report_target, link)
				     ->changes))
			return false;
	return true;
}

/* Names this worker by its host and its first TCP address. */
static void add_name(const struct heartbeat *hb, struct holds_request *req)
{
	char *const *address = hb->o.addresses;

	while (*address && strncmp(*address, "unix:", 5) == 0)
		address++;
	req->host = (schema_str){ hb->o.host, strlen(hb->o.host) };
	if (*address)
		req->address = (schema_str){ *address, strlen(*address) };
}

/* An unreachable follower is probed before a full list is built for it. */
static void send_report(struct report_target *l)
{
	struct heartbeat *hb = l->hb;
	struct rpc_client *rpc =
		masters_member(&hb->cluster->masters, l->master);
	struct holds_request req = { .worker = hb->env->id, .life = hb->life };
	uint64_t *ids;

	if (!rpc || !hb->env->id ||
	    (l->changes.full_list_due && !l->unreachable &&
	     !may_build_full_list(&hb->targets)))
		return;
	if (!l->unreachable)
		block_report_build_full_list(&l->changes, hb->store);
	ids = block_report_next(&l->changes, &req);
	req.blocks = block_lists_next(&l->lists, hb->store, &req.added);
	add_name(hb, &req);
	l->asked = true;
	l->next_ms = loop_now_ms(hb->loop) + IDLE_REPORT_MS;
	l->call = (struct rpc_pending){
		.deadline_ms = loop_now_ms(hb->loop) + ANSWER_MS, .fd = -1
	};
	env_hold(hb->env);
	rpc_call(rpc, RPC_MASTER_METHOD(holds), &l->call, &req,
		 on_report_reply);
	free(ids);
}

/* Forgets masters that have left the quorum. */
static void forget_removed(struct heartbeat *hb)
{
	struct report_targets *all = &hb->targets;
	struct report_target *l;
	struct list *at, *next;

	for (at = all->all.next; at != &all->all; at = next) {
		next = at->next;
		l = list_entry(at, struct report_target, link);
		if (!l->asked && l != all->leader &&
		    !masters_member(&hb->cluster->masters, l->master))
			forget(l);
	}
}

void report_targets_send(struct heartbeat *hb)
{
	const struct masters *m = &hb->cluster->masters;
	uint64_t now_ms = loop_now_ms(hb->loop);
	struct report_target *l;
	unsigned i;

	forget_removed(hb);
	for (i = 0; i < m->n; i++) {
		if (!m->at[i]->id)
			continue;
		l = get(hb, m->at[i]->id);
		if (l == hb->targets.leader || l->asked ||
		    ((l->unreachable || !block_report_count(&l->changes)) &&
		     l->next_ms > now_ms))
			continue;
		send_report(l);
	}
}
