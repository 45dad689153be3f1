/* Implements plan.h. */
#include "csi/mountpoints/plan.h"

#include "base/backoff.h"

#define RETRY_FIRST_MS    50
#define RETRY_UNSERVED_MS 2000
/* Each failed takeover pauses a mountpoint that works. */
#define RETRY_SERVED_MS 30000

static bool plan_should_serve(const struct plan_node *n,
			      const struct plan_mountpoint *m)
{
	if (n->is_driver)
		return !n->leaving || m->phase == PLAN_STOPPING || !m->served;
	return n->peer == PLAN_PEER_NONE || n->peer_leaving ||
	       m->unserved_ms >= PLAN_UNSERVED_MS;
}

static bool plan_may_start(const struct plan_node *n,
			   const struct plan_mountpoint *m)
{
	const uint64_t most_ms =
		m->served ? RETRY_SERVED_MS : RETRY_UNSERVED_MS;

	if (m->served && n->starting >= PLAN_TAKEOVERS)
		return false;
	return m->failures == 0 ||
	       m->idle_ms >=
		       backoff_ms(m->failures - 1, RETRY_FIRST_MS, most_ms);
}

enum plan_action plan_next(const struct plan_node *n,
			   const struct plan_mountpoint *m)
{
	const bool stopping = m->phase == PLAN_STOPPING;
	const enum plan_action lost = stopping ? PLAN_REMOVE : PLAN_REMOVE_LOST;

	if (m->phase == PLAN_UNMOUNTED && n->peer != PLAN_PEER_PENDING)
		return PLAN_REMOVE;
	if (m->phase != PLAN_ACTIVE && !stopping)
		return PLAN_WAIT;
	if (stopping && m->overdue)
		return PLAN_REMOVE;
	if (stopping && m->server == PLAN_SERVER_READY)
		return PLAN_TERMINATE;
	/* A server commits and exits by itself when its connection breaks. */
	if (m->server != PLAN_SERVER_NONE)
		return PLAN_WAIT;
	if (m->broken)
		return lost;
	/* A takeover brings the descriptors too, even from a frozen peer. */
	if (!m->holds && !m->served)
		return n->peer == PLAN_PEER_PENDING ? PLAN_WAIT : lost;
	if (!m->fits)
		return stopping ? PLAN_REMOVE : PLAN_WAIT;
	return plan_should_serve(n, m) && plan_may_start(n, m) ? PLAN_START
							       : PLAN_WAIT;
}

/* If both are leaving, the driver goes first.  Kubernetes starts its successor
 * only then, and that one releases the standby. */
bool plan_may_exit(const struct plan_node *n, const struct plan_mountpoint *m)
{
	const bool serves = m->server != PLAN_SERVER_NONE;

	if (m->phase == PLAN_REMOVING)
		return !serves && m->failures > 0;
	if (m->phase != PLAN_ACTIVE)
		return m->phase == PLAN_UNMOUNTED;
	if (!m->holds && !serves)
		return true;
	if (!m->peer_holds)
		return false;
	if (!n->is_driver)
		return !serves && !n->peer_leaving;
	return n->peer_stays &&
	       (!serves || !n->peer_fits || n->stalled_ms >= PLAN_HANDOVER_MS);
}
