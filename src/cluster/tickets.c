/*
 * Collects, attaches and fetches a client's tickets.
 *
 * A call is sent with the tickets that the table has, even if some are missing.
 * If the worker refuses it, it waits for the leader's `tickets` call.  One such
 * call is in flight at a time, for all calls that were refused before it.
 *
 * The leader cannot issue a ticket for a file that no longer exists.  So the
 * periodic reports of open files keep their tickets in the table, and the
 * replies to those reports renew them when the ticket key is rotated.
 *
 * A client keeps tickets in a table of a million entries for a mountpoint, and
 * 65,536 for other programs.  Those of open files are evicted last.  A
 * mountpoint's table survives a restart of the fuse process, and a snapshot of
 * `-o dataset` stores the tickets of all its files.
 */

#include "cluster/tickets.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cluster/cluster.h"
#include "runtime/report/metrics.h"
#include "security/ticket_needs.h"

/* How long a ticket is preferred to those that were merely listed. */
enum {
	KEEP_LISTED_S = 0,
	KEEP_USED_S = 30,  /* until the file is reported as open */
	KEEP_HELD_S = 600, /* the file is open */
};

enum {
	BATCH_MAX = 1000,   /* tickets in one call to the leader */
	CALL_NEEDS_MAX = 2, /* tickets of a call that can be refused */
};

static uint32_t tickets_time(const struct cluster *c, uint32_t after_s)
{
	return (uint32_t)(loop_now_ms(c->o.loop) / 1000) + after_s;
}

uint64_t cluster_tickets_keep(struct cluster *c, uint64_t id, uint64_t saved)
{
	const struct ticket ticket = { id, TICKET_READ, saved, false };
	const uint32_t until_s = tickets_time(c, KEEP_USED_S);
	const uint64_t mac =
		ticket_table_get(c->tickets.table, TICKET_READ, id, until_s);

	if (!mac)
		ticket_table_add(c->tickets.table, &ticket, until_s);
	return mac ? mac : saved;
}

/* ---- attaching ---- */

static void tickets_look_up(const struct cluster *c,
			    const struct ticket_needs *needs, uint64_t *macs)
{
	const struct ticket_group *g = needs->groups;
	uint32_t until_s;

	for (; g < needs->groups + TICKET_GROUPS; g++) {
		until_s = tickets_time(c, g->held ? KEEP_HELD_S : KEEP_USED_S);
		for (size_t i = 0; i < g->ids.n; i++)
			*macs++ = ticket_table_get(c->tickets.table, g->right,
						   g->ids.at[i], until_s);
	}
}

void cluster_tickets_encode(const struct cluster_call *call,
			    const void *request, msgpack_packer *out)
{
	const struct rpc_method *method = call->method;
	uint64_t few[CALL_NEEDS_MAX], *macs = few;
	union ticketed_request copy;
	struct ticket_needs needs;
	schema_u64_array tickets;

	if (call->how.target == CLUSTER_MASTER ||
	    call->how.target == CLUSTER_FOLLOWER ||
	    ticket_table_is_unused(call->cluster->tickets.table) ||
	    !ticket_needs_of(method->number, request, &needs)) {
		method->encode_request(request, out);
		return;
	}
	if (needs.n > ARRAY_SIZE(few))
		macs = mem_array(needs.n, sizeof(*macs));
	tickets_look_up(call->cluster, &needs, macs);
	tickets = (schema_u64_array){ macs, needs.n };
	memcpy(&copy, request, method->request_size);
	memcpy((char *)&copy +
		       ((const char *)needs.shown - (const char *)request),
	       &tickets, sizeof(tickets));
	method->encode_request(&copy, out);
	if (macs != few)
		free(macs);
}

/* ---- refused calls ---- */

/* The request of a refused call, as it was sent. */
struct refused_request {
	void *encoded; /* a copy, so that the call can be encoded again */
	msgpack_zone zone;
	union ticketed_request request;
	struct ticket_needs needs;
};

static void refused_open(struct refused_request *r,
			 const struct cluster_call *call)
{
	const struct rpc_method *method = call->method;
	struct err err;

	r->encoded = mem_copy(call->request, call->request_len);
	if (!msgpack_zone_init(&r->zone, 256))
		abort();
	/* A call that has no tickets, or very many, is never refused by a
	 * correct worker. */
	if (method->request_size > sizeof(r->request) ||
	    method->decode_request(&r->request, r->encoded, call->request_len,
				   &r->zone, &err) ||
	    !ticket_needs_of(method->number, &r->request, &r->needs) ||
	    r->needs.n > CALL_NEEDS_MAX)
		r->needs.n = 0;
}

static void refused_close(struct refused_request *r)
{
	msgpack_zone_destroy(&r->zone);
	free(r->encoded);
}

/* Encodes the call again if the table has a ticket that it did not show. */
static bool refused_update(const struct refused_request *r,
			   struct cluster_call *call)
{
	struct ticket need;
	uint64_t mac;

	for (size_t i = 0; i < r->needs.n; i++) {
		need = ticket_needs_get(&r->needs, i);
		mac = ticket_table_get(call->cluster->tickets.table, need.right,
				       need.id, 0);
		if (mac && mac != need.mac) {
			cluster_encode(call, &r->request);
			return true;
		}
	}
	return false;
}

static const struct ticket *tickets_find(const struct ticket *all, size_t n,
					 const struct ticket *need)
{
	for (size_t i = 0; i < n; i++)
		if (all[i].id == need->id && all[i].right == need->right)
			return &all[i];
	return NULL;
}

/* Explains why the leader's reply does not help the call. */
static int refused_explain(const struct refused_request *r,
			   const schema_ticket_array *given, struct err *err)
{
	const struct ticket *answer;
	struct ticket need;

	for (size_t i = 0; i < r->needs.n; i++) {
		need = ticket_needs_get(&r->needs, i);
		answer = tickets_find(given->at, given->n, &need);
		if (answer && answer->denied)
			return err_set(
				err, -EACCES, "no permission to %s the file",
				need.right == TICKET_READ ? "read" : "write");
		if (!answer || !answer->mac)
			return err_set(err, -ESTALE,
				       "the file was removed or replaced, or "
				       "is outside the credential's paths");
	}
	return err_set(err, ERR_NO_TICKET,
		       "the worker does not accept the leader's ticket: check "
		       "that it can reach the leader");
}

/* ---- fetching ---- */

static void tickets_on_batch_due(struct timer *timer);

static void tickets_schedule(struct cluster *c)
{
	struct cluster_tickets *t = &c->tickets;

	if (!t->fetching && !c->stopped && list_empty(&t->next_batch.link) &&
	    (t->n_wanted || !list_empty(&t->waiting)))
		loop_timer_start(c->o.loop, &t->next_batch, 0,
				 tickets_on_batch_due);
}

static void tickets_want(struct cluster_tickets *t, const struct ticket *need)
{
	assert(t->n_wanted < BATCH_MAX);
	if (!t->wanted)
		t->wanted = mem_array(BATCH_MAX, sizeof(*t->wanted));
	if (!tickets_find(t->wanted, t->n_wanted, need))
		t->wanted[t->n_wanted++] =
			(struct ticket){ .id = need->id, .right = need->right };
}

static void tickets_on_fetched(struct cluster_call *fetch, int code,
			       const void *reply)
{
	struct cluster *c = fetch->cluster;
	const struct tickets_reply *given = reply;
	struct refused_request r;
	struct cluster_call *call;
	struct list *link;
	struct err err;
	int rv;

	while ((link = list_pop_front(&c->tickets.asked))) {
		call = list_entry(link, struct cluster_call, set_wait.link);
		err = fetch->err;
		refused_open(&r, call);
		if (refused_update(&r, call))
			rv = 0;
		else if (code)
			rv = code;
		else
			rv = refused_explain(&r, &given->tickets, &err);
		refused_close(&r);
		call->heard = !code;
		call->set_wait.done(&call->set_wait, rv, &err);
	}
	c->tickets.fetching = false;
	tickets_schedule(c);
}

/* Adds the call's needs to the batch, unless its tickets have arrived since it
 * was sent.  It can then be retried without a leader. */
static void tickets_add_to_batch(struct cluster_call *call)
{
	struct cluster_tickets *t = &call->cluster->tickets;
	struct refused_request r;
	struct ticket need;
	bool updated;

	refused_open(&r, call);
	updated = refused_update(&r, call);
	for (size_t i = 0; !updated && i < r.needs.n; i++) {
		need = ticket_needs_get(&r.needs, i);
		tickets_want(t, &need);
	}
	refused_close(&r);
	if (updated)
		call->set_wait.done(&call->set_wait, 0, NULL);
	else
		list_push_back(&t->asked, &call->set_wait.link);
}

static void tickets_send_batch(struct cluster *c)
{
	struct cluster_tickets *t = &c->tickets;
	struct tickets_request req;
	struct list *link;

	while (t->n_wanted + CALL_NEEDS_MAX <= BATCH_MAX &&
	       (link = list_pop_front(&t->waiting)))
		tickets_add_to_batch(
			list_entry(link, struct cluster_call, set_wait.link));
	if (!t->n_wanted && list_empty(&t->asked))
		return;
	req = (struct tickets_request){ { t->wanted, t->n_wanted } };
	metric_add(METRIC_tickets_fetched, t->n_wanted);
	t->n_wanted = 0;
	t->fetching = true;
	cluster_send(c, &t->fetch, &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(tickets), &req, tickets_on_fetched);
}

/* A retried call may end at once, and its callback may close the cluster. */
static void tickets_on_batch_due(struct timer *timer)
{
	struct cluster *c =
		container_of(timer, struct cluster, tickets.next_batch);

	c->o.hold(c->o.owner);
	tickets_send_batch(c);
	c->o.release(c->o.owner);
}

void cluster_tickets_wait(struct cluster_call *call)
{
	list_push_back(&call->cluster->tickets.waiting, &call->set_wait.link);
	tickets_schedule(call->cluster);
}

/* ---- collecting ---- */

static void collect_attr(struct cluster *c, const struct attr *a,
			 uint32_t keep_s)
{
	if (a->ticket)
		ticket_table_add(c->tickets.table,
				 &(struct ticket){ a->id, TICKET_READ,
						   a->ticket, false },
				 tickets_time(c, keep_s));
}

static void collect_entries(struct cluster *c, const schema_dirent_array *all)
{
	for (size_t i = 0; i < all->n; i++)
		collect_attr(c, &all->at[i].attr, KEEP_LISTED_S);
}

/* `a` may be NULL. */
static void collect_change(struct cluster *c, const struct attr *a,
			   const struct applied *applied)
{
	if (a)
		collect_attr(c, a, KEEP_USED_S);
	for (size_t i = 0; i < applied->attrs.n; i++)
		collect_attr(c, &applied->attrs.at[i], KEEP_LISTED_S);
}

static void collect_plan(struct cluster *c, const struct attr *a,
			 const struct write_plan *plan)
{
	const struct ticket ticket = { a->ino ? a->ino : a->id, TICKET_WRITE,
				       plan->ticket, false };

	collect_attr(c, a, KEEP_USED_S);
	ticket_table_add(c->tickets.table, &ticket,
			 tickets_time(c, KEEP_USED_S));
}

static void collect_fetched(struct cluster *c, const schema_ticket_array *all)
{
	for (size_t i = 0; i < all->n; i++)
		ticket_table_add(c->tickets.table, &all->at[i],
				 tickets_time(c, KEEP_USED_S));
}

/* A worker has renewed or refused tickets in a report of open files.  Half of
 * a batch is left for calls; the next report brings up the rest again. */
static void collect_reported(struct cluster *c, const schema_ticket_array *all)
{
	if (!all->n)
		return;
	collect_fetched(c, all);
	for (size_t i = 0; i < all->n; i++)
		if (!all->at[i].mac && c->tickets.n_wanted < BATCH_MAX / 2)
			tickets_want(&c->tickets, &all->at[i]);
	tickets_schedule(c);
}

#define REPLY(name) ((const struct name##_reply *)reply)

static void collect_from_master(struct cluster *c, unsigned call,
				const void *reply)
{
	switch (call) {
	case MASTER_CALL_lookup:
		collect_entries(c, &REPLY(lookup)->next);
		collect_attr(c, &REPLY(lookup)->attr, KEEP_LISTED_S);
		break;
	case MASTER_CALL_getattr:
		collect_attr(c, &REPLY(getattr)->attr, KEEP_LISTED_S);
		break;
	case MASTER_CALL_stat:
		collect_attr(c, &REPLY(stat)->attr, KEEP_LISTED_S);
		break;
	case MASTER_CALL_list:
		collect_entries(c, &REPLY(list)->entries);
		break;
	case MASTER_CALL_page:
		collect_entries(c, &REPLY(page)->entries);
		break;
	case MASTER_CALL_create:
		collect_change(c, NULL, &REPLY(create)->applied);
		collect_plan(c, &REPLY(create)->attr, &REPLY(create)->plan);
		break;
	case MASTER_CALL_plan_write:
		collect_plan(c, &REPLY(plan_write)->attr,
			     &REPLY(plan_write)->plan);
		break;
	case MASTER_CALL_commit:
		collect_change(c, &REPLY(commit)->attr,
			       &REPLY(commit)->applied);
		break;
	case MASTER_CALL_link:
		collect_change(c, &REPLY(link)->attr, &REPLY(link)->applied);
		break;
	case MASTER_CALL_set_attr:
		collect_change(c, &REPLY(set_attr)->attr,
			       &REPLY(set_attr)->applied);
		break;
	case MASTER_CALL_set_xattr:
		collect_change(c, &REPLY(set_xattr)->attr,
			       &REPLY(set_xattr)->applied);
		break;
	case MASTER_CALL_rename:
	case MASTER_CALL_rename_if:
		collect_change(c, NULL, &REPLY(rename)->applied);
		break;
	case MASTER_CALL_tickets:
		collect_fetched(c, &REPLY(tickets)->tickets);
		break;
	default:
		break;
	}
}

void cluster_tickets_collect(const struct cluster_call *call, const void *reply)
{
	const unsigned number = call->method->number;

	if (call->how.target == CLUSTER_MASTER ||
	    call->how.target == CLUSTER_FOLLOWER)
		collect_from_master(call->cluster, number, reply);
	else if (number == WORKER_CALL_release)
		collect_reported(call->cluster, &REPLY(release)->tickets);
	else if (number == WORKER_CALL_stale)
		collect_reported(call->cluster, &REPLY(stale)->tickets);
}

/* ---- setup and shutdown ---- */

void cluster_tickets_init(struct cluster *c)
{
	c->tickets.table = ticket_table_new();
	list_init(&c->tickets.waiting);
	list_init(&c->tickets.asked);
	list_init(&c->tickets.next_batch.link);
}

void cluster_tickets_stop(struct cluster *c)
{
	loop_timer_stop(&c->tickets.next_batch);
}

void cluster_tickets_close(struct cluster *c)
{
	cluster_tickets_stop(c);
	ticket_table_put(c->tickets.table);
	free(c->tickets.wanted);
}
