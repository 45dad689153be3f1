/* Keeps a process's worker set up to date, and redirects its calls when a
 * worker becomes unreachable or the leader changes. */

#include "cluster/cluster.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cluster/agent.h"
#include "cluster/worker_table.h"
#include "security/login.h"

#define LOG_MODULE "client" /* the name in `admin log-level` */
#include "runtime/report/log.h"

#define RECHECK_MS    1000
#define IDLE_RECHECKS 10 /* for each refresh while no call waits */

/* ---- the set of workers ---- */

static bool apply_worker_set(struct cluster *c, const struct workers_reply *set)
{
	if (!peer_set_learn(&c->set, set, c->self))
		return false;
	if (c->o.learned)
		c->o.learned(c->o.owner, set);
	return true;
}

static void on_workers(struct cluster_call *call, int code, const void *reply);

/* `epoch` is that of our set, or 0 to get the whole set. */
static void ask_leader(struct cluster *c, uint64_t epoch)
{
	const struct workers_request req = {
		.epoch = epoch,
		.deltas = true,
		.digest = c->set.digest,
	};

	c->refreshing = true;
	cluster_send(c, &c->refresh_call, &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(workers), &req, on_workers);
}

static void on_workers(struct cluster_call *call, int code, const void *reply)
{
	struct cluster *c = call->cluster;
	/* Copied, because a waiter's callback may reuse this call. */
	const struct err err = call->err;

	c->refreshing = false;
	c->refresh_err = err;
	c->refresh_err.code = code;
	if (!code && !apply_worker_set(c, reply))
		ask_leader(c, 0);
	else
		peer_set_end_waits(&c->set, code, &err);
}

void cluster_refresh(struct cluster *c)
{
	if (!c->refreshing && !c->stopped)
		ask_leader(c, c->set.live.workers ? c->set.live.epoch : 0);
}

static void on_known_set(struct cluster_call *call, int code, const void *reply)
{
	const struct known_set_reply *r = reply;
	struct cluster *c = call->cluster;

	c->refreshing = false;
	if (!code && r->epoch > c->set.live.epoch &&
	    apply_worker_set(c, &KNOWN_SET_AS(workers_reply, r)))
		peer_set_end_waits(&c->set, 0, NULL);
	else
		cluster_refresh(c);
}

void cluster_refresh_from(struct cluster *c, uint32_t worker)
{
	const struct known_set_request req = {
		.epoch = c->set.live.epoch,
		.deltas = true,
		.digest = c->set.digest,
	};
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER,
		.worker = worker,
		.once = true,
	};

	if (c->refreshing || c->stopped)
		return;
	c->refreshing = true;
	cluster_send(c, &c->refresh_call, &how, RPC_WORKER_METHOD(known_set),
		     &req, on_known_set);
}

void cluster_note_epoch(const struct cluster_call *call, uint64_t epoch)
{
	if (epoch > call->cluster->set.live.epoch)
		cluster_refresh_from(call->cluster, call->worker);
}

static bool has_calls_for(const struct cluster *c, uint32_t worker)
{
	for (struct list *at = c->calls.next; at != &c->calls; at = at->next)
		if (list_entry(at, struct cluster_call, link)->worker == worker)
			return true;
	return false;
}

/* A call may have found a worker unreachable after it had left the set. */
static void forget_departed(struct cluster *c)
{
	const struct list *peers = &c->set.peers;

	for (struct list *at = peers->next; at != peers; at = at->next) {
		struct peer *p = list_entry(at, struct peer, link);

		if (p->away && !p->live && !has_calls_for(c, p->id))
			peer_forget(p);
	}
}

/* A call that only one worker can serve waits on its silent connection.  The
 * worker may meanwhile have registered another address.  Even an idle process
 * must learn when the worker has left, to stop probing and reporting it. */
static void on_recheck(struct timer *t)
{
	struct cluster *c = container_of(t, struct cluster, recheck);
	const struct cluster_call *call;
	const struct peer *p;
	bool any_away = false, waiting = false;
	struct list *at;

	forget_departed(c);
	for (at = c->set.peers.next; at != &c->set.peers; at = at->next)
		any_away |= list_entry(at, struct peer, link)->away;
	for (at = c->calls.next; at != &c->calls && !waiting; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		p = peer_set_get(&c->set, call->worker);
		waiting = p && p->away && call->wait == CLUSTER_WAIT_ANSWER;
	}
	if (any_away)
		loop_timer_start(c->o.loop, t, RECHECK_MS, on_recheck);
	if (waiting || (any_away && ++c->rechecks % IDLE_RECHECKS == 0))
		cluster_refresh(c);
}

/* A worker has become unreachable, or reachable again. */
static void on_health_changed(struct peer *p)
{
	struct cluster *c = container_of(p->env, struct cluster, env);
	struct peer *other;
	struct list *at;

	if (p->away) {
		log_warn("worker is unreachable",
			 "worker=%" PRIu32 " workers=%u", p->id, c->set.live.n);
		cluster_refresh(c);
		if (list_empty(&c->recheck.link))
			loop_timer_start(c->o.loop, &c->recheck, RECHECK_MS,
					 on_recheck);
		if (c->o.away)
			c->o.away(c->o.owner, p->id);
	} else {
		log_info("worker is reachable again", "worker=%" PRIu32, p->id);
		cluster_retry_now(c, p->id);
	}
	/* Calls that wait for an unreachable worker may have a substitute now.
	 */
	for (at = c->set.peers.next; at != &c->set.peers; at = at->next) {
		other = list_entry(at, struct peer, link);
		if (other->away)
			cluster_move_calls(c, other->id);
	}
}

static void on_leader_found(struct masters *m)
{
	struct cluster *c = container_of(m, struct cluster, masters);

	cluster_follow_leader(c);
	if (c->agent)
		agent_note_leader(c->agent);
	if (c->o.led)
		c->o.led(c->o.owner);
}

bool cluster_is_revoked(const struct cluster *c)
{
	struct err err;

	return c->agent && agent_admit(c->agent, false, &err);
}

/* ---- setup and shutdown ---- */

void cluster_init(struct cluster *c, const struct cluster_options *o)
{
	const struct masters_options masters = {
		.loop = o->loop,
		.identity = o->identity,
		.addresses = o->masters,
		.owner = o->owner,
		.hold = o->hold,
		.release = o->release,
		.led = on_leader_found,
	};

	*c = (struct cluster){ .o = *o, .host = mem_str(o->host) };
	c->env = (struct peer_env){
		.loop = o->loop,
		.identity = o->identity,
		.host = c->host,
		.probes_sockets = o->login && o->login->point,
		.health_changed = on_health_changed,
		.lost = o->lost,
		.notice = o->notice,
		.owner = o->owner,
	};
	masters_init(&c->masters, &masters);
	peer_set_init(&c->set, &c->env);
	cluster_tickets_init(c);
	list_init(&c->calls);
	list_init(&c->recheck.link);
	if (o->login)
		c->agent = agent_new(c, o->login);
}

void cluster_stop(struct cluster *c)
{
	c->stopped = true;
	loop_timer_stop(&c->recheck);
	if (c->agent)
		agent_stop(c->agent);
	cluster_cancel_all(c);
	cluster_tickets_stop(c);
	peer_set_end_waits(&c->set, -ECANCELED, &(struct err){ 0 });
	masters_disconnect(&c->masters);
	peer_set_disconnect(&c->set);
}

void cluster_close(struct cluster *c)
{
	loop_timer_stop(&c->recheck);
	cluster_tickets_close(c);
	if (c->agent)
		agent_free(c->agent);
	peer_set_close(&c->set);
	masters_close(&c->masters);
	free(c->host);
}
