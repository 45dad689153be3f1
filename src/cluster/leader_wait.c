/* Implements leader_wait.h. */
#include "cluster/leader_wait.h"

#include <assert.h>
#include <inttypes.h>

#include "base/amount.h"
#include "cluster/cluster.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "client" /* the name in `admin log-level` */
#include "runtime/report/log.h"

#define LOG_AFTER_MS 3000 /* An ordinary failover is shorter. */

/* Never 0, which stands for no time. */
static uint64_t leader_wait_now_ms(const struct cluster *c)
{
	return most(loop_now_ms(c->o.loop), 1);
}

/* ---- the outage ---- */

static void outage_note(struct cluster *c, const struct err *why)
{
	struct leader_outage *o = &c->outage;

	c->leaderless_ms = leader_wait_now_ms(c);
	if (!o->since_ms)
		o->since_ms = c->leaderless_ms;
	if (o->logged || c->leaderless_ms - o->since_ms < LOG_AFTER_MS)
		return;
	o->logged = true;
	log_warn("waiting for a leader among the masters",
		 "limit_ms=%" PRIu64 " last=\"%s\"", c->o.leader_wait_ms,
		 why->msg[0] ? why->msg : "no reply");
}

void leader_wait_answered(struct cluster *c)
{
	if (c->outage.logged)
		log_info("the masters have a leader again",
			 "waited_ms=%" PRIu64,
			 leader_wait_now_ms(c) - c->outage.since_ms);
	c->outage = (struct leader_outage){ 0 };
}

bool cluster_awaits_leader(const struct cluster *c, uint64_t began_ms)
{
	return c->leaderless_ms &&
	       leader_wait_now_ms(c) < least(began_ms + c->o.leader_wait_ms,
					     c->leaderless_ms + c->o.wait_ms);
}

/* ---- a call ---- */

/* A call whose worker is unavailable also refreshes the worker set, which shows
 * whether there is a leader. */
static bool call_lacks_leader(const struct cluster_call *call)
{
	return call->how.target == CLUSTER_MASTER ||
	       call->cluster->outage.since_ms;
}

/* A caller that retries right after a timeout does not wait as long again. */
static uint64_t call_latest_end_ms(const struct cluster_call *call)
{
	const struct cluster *c = call->cluster;
	const uint64_t began_ms = call->deadline_ms - call->wait_ms;

	if (c->outage.gave_up_ms &&
	    began_ms < c->outage.gave_up_ms + TIMEOUT_MEMORY_MS)
		return began_ms + SHORT_WAIT_MS;
	return (call->how.began_ms ? call->how.began_ms : began_ms) +
	       c->o.leader_wait_ms;
}

void leader_wait_update(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	struct leader_wait *w = &call->leader_wait;

	if (!c->o.leader_wait_ms || call->how.once || !call_lacks_leader(call))
		return;
	if (call->how.target == CLUSTER_MASTER)
		outage_note(c, &call->err);
	if (!call->deadline_ms) /* It is endless. */
		return;
	if (!w->lacked_ms) {
		w->until_ms = call_latest_end_ms(call);
		metric_add(METRIC_leader_waits, 1);
	}
	w->lacked_ms = leader_wait_now_ms(c);
}

/* The same as leader_wait_deadline_ms(), for a request that stays valid. */
static uint64_t call_end_ms(const struct cluster_call *call)
{
	const struct leader_wait *w = &call->leader_wait;

	assert(call->deadline_ms);
	if (!w->lacked_ms)
		return call->deadline_ms;
	return least(w->until_ms,
		     w->hurried ? call->deadline_ms
				: w->lacked_ms + call->cluster->o.wait_ms);
}

bool leader_wait_outlasts_request(const struct cluster_call *call)
{
	return call->leader_wait.lacked_ms && call->how.valid_until_ms &&
	       call->how.valid_until_ms < call_end_ms(call);
}

uint64_t leader_wait_deadline_ms(const struct cluster_call *call)
{
	return leader_wait_outlasts_request(call) ? call->how.valid_until_ms
						  : call_end_ms(call);
}

/* Only a wait that was not cut short shortens the following ones. */
void leader_wait_timed_out(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	const struct leader_wait *w = &call->leader_wait;
	const uint64_t now_ms = leader_wait_now_ms(c);
	const uint64_t began_ms = call->how.began_ms
					  ? call->how.began_ms
					  : call->deadline_ms - call->wait_ms;

	if (!w->lacked_ms)
		return;
	call->wait_ms = excess(call_end_ms(call), began_ms);
	if (now_ms < w->until_ms || !c->outage.since_ms)
		return;
	if (!c->outage.gave_up_ms)
		c->timeouts[call->how.target].logged = false;
	c->outage.gave_up_ms = now_ms;
}

void leader_wait_stop(struct cluster_call *call)
{
	if (call->leader_wait.lacked_ms)
		metric_add(METRIC_leader_waits, UINT64_MAX); /* subtracts 1 */
	call->leader_wait.lacked_ms = 0;
}

void cluster_hurry(struct cluster_call *call)
{
	call->leader_wait.hurried = true;
}

void cluster_hurry_all(struct cluster *c)
{
	const uint64_t end_ms = leader_wait_now_ms(c) + c->o.wait_ms;
	struct leader_wait *w;

	c->o.leader_wait_ms = least(c->o.leader_wait_ms, c->o.wait_ms);
	for (struct list *l = c->calls.next; l != &c->calls; l = l->next) {
		w = &list_entry(l, struct cluster_call, link)->leader_wait;
		w->until_ms = least(w->until_ms, end_ms);
	}
}
