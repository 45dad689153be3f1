/*
 * Detects a dead or unreachable server for an RPC client.
 *
 * While calls are in flight, a timer checks whether anything has been received.
 * A silent server is pinged, and its connection is closed after 15 seconds. The
 * owner can be notified much sooner with rpc_client_watch().  A connection
 * that is silent because a host has changed its IP address is closed at once.
 * A long poll counts as a call only once it is overdue, so an idle process
 * sends no pings.
 */
#include "rpc/client_private.h"

#include <errno.h>

#include "runtime/loop/timeout.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

#define KEEPALIVE_MS 5000
/* Silent ticks before the connection is closed. */
#define SILENT_TICKS (3 * (int)timeout_scale())
/* After this much silence, check whether an IP address has changed. */
#define MOVED_MS 600
/* After this much, reconnect to a master whose host is gone.  Its address may
 * be that of a load balancer, which now leads to another host. */
#define MASTER_GONE_MS timeout_scaled(2000)

/* The shorter tick of a client that uses rpc_client_watch(). */
#define WATCH_MS   300
#define GONE_TICKS (SILENT_TICKS * KEEPALIVE_MS / WATCH_MS)

static void on_keepalive(struct timer *t);

static unsigned times_heard(const struct rpc_client *c)
{
	unsigned i, sum = 0;

	for (i = 0; i < c->n_lanes; i++)
		sum += c->lanes[i]->conn.heard;
	return sum;
}

static uint64_t tick_ms(const struct rpc_client *c)
{
	return c->watch ? WATCH_MS : KEEPALIVE_MS;
}

void rpc_keepalive_start(struct rpc_client *c)
{
	c->keeping = true;
	c->heard = times_heard(c);
	loop_timer_stop(&c->keepalive);
	loop_timer_start(c->loop, &c->keepalive, tick_ms(c), on_keepalive);
}

static void set_unreachable(struct rpc_client *c, bool away)
{
	if (c->away == away)
		return;
	c->away = away;
	unreachable_remove(c->listed);
	c->listed = away && !c->closed && c->expected_role == RPC_WORKER
			    ? unreachable_add(c->address)
			    : NULL;
	c->watch(c->watch_owner, away);
}

void rpc_keepalive_reset(struct rpc_client *c)
{
	c->silent = 0;
	if (c->away)
		set_unreachable(c, false);
}

static void close_silent(struct rpc_client *c)
{
	c->silent = 0;
	log_warn("peer is not responding, closing the connection",
		 "address=%s silent_ms=%d", c->address,
		 SILENT_TICKS * KEEPALIVE_MS);
	conn_close(&c->first.conn, -ECONNRESET, "no response for %d ms",
		   SILENT_TICKS * KEEPALIVE_MS);
}

/* Whether anything was received since the last tick.  A slow handshake counts
 * as silence only for a watched client; otherwise its own timeout applies. */
static bool has_received(const struct rpc_client *c)
{
	if (!c->first.ready)
		return !c->watch;
	return times_heard(c) != c->heard;
}

/* All clients share a master, and their pings add to its backlog when it
 * is slow.  So the interval between them doubles. */
static bool is_ping_due(const struct rpc_client *c)
{
	return c->silent && (c->expected_role != RPC_MASTER ||
			     (c->silent & (c->silent - 1)) == 0);
}

static void watched_tick(struct rpc_client *c)
{
	if (c->silent == c->away_ticks)
		set_unreachable(c, true);
	if (c->closed)
		return;
	if (!c->first.connected)
		rpc_client_connect(c);
	else if (c->silent >= GONE_TICKS && c->first.ready)
		close_silent(c);
	else if (c->first.ready && is_ping_due(c))
		conn_send_bare(&c->first.conn, FRAME_PING, 0);
}

/* One connection may fail while the others work, so each is checked. */
static void lane_tick(struct rpc_client *c, struct rpc_lane *lane)
{
	if (!lane->ready || !lane->calls || lane->heard != lane->conn.heard)
		lane->silent_ms = 0;
	else
		lane->silent_ms += tick_ms(c);
	lane->heard = lane->conn.heard;
	if (lane->silent_ms >= (uint64_t)SILENT_TICKS * KEEPALIVE_MS)
		close_silent(c);
	else if (lane->silent_ms)
		conn_send_bare(&lane->conn, FRAME_PING, 0);
}

/* The time until silence means that a reply is late.  UINT64_MAX: no call is in
 * flight. */
static uint64_t ms_until_reply_is_due(const struct rpc_client *c)
{
	const uint64_t now_ms = loop_now_ms(c->loop);
	uint64_t soonest_ms = UINT64_MAX;

	for (struct list *l = c->pending.next; l != &c->pending; l = l->next) {
		const struct rpc_pending *p =
			list_entry(l, struct rpc_pending, link);
		const uint64_t due_ms = p->sent_ms + p->held_ms + tick_ms(c);

		if (!p->held_ms || !c->first.ready || due_ms <= now_ms)
			return 0;
		if (due_ms - now_ms < soonest_ms)
			soonest_ms = due_ms - now_ms;
	}
	return soonest_ms;
}

/* Runs while calls are in flight.  Pings a silent peer, and closes the
 * connection if it stays silent.  Silence is counted in ticks and not in time,
 * so that a process that was suspended first reads the data that has arrived.
 */
static void on_keepalive(struct timer *t)
{
	struct rpc_client *c = container_of(t, struct rpc_client, keepalive);
	const uint64_t due_in_ms = c->away ? 0 : ms_until_reply_is_due(c);
	bool received = has_received(c);
	unsigned i;

	c->keeping = false;
	if (due_in_ms == UINT64_MAX)
		return;
	if (due_in_ms) {
		c->heard = times_heard(c);
		c->silent = 0;
		loop_timer_start(c->loop, t, due_in_ms, on_keepalive);
		return;
	}
	rpc_keepalive_start(c);
	c->refs++; /* a callback may close it */
	for (i = 0; c->n_lanes > 1 && i < c->n_lanes; i++)
		lane_tick(c, c->lanes[i]);
	if (received)
		rpc_keepalive_reset(c);
	else
		c->silent++;
	if (c->first.connected && (uint64_t)c->silent * tick_ms(c) >= MOVED_MS)
		conn_close_if_moved(&c->first.conn);
	if (c->first.connected && c->watch && c->expected_role == RPC_MASTER &&
	    (uint64_t)c->silent * WATCH_MS >= MASTER_GONE_MS)
		conn_close_if_unacknowledged(&c->first.conn);
	if (c->watch)
		watched_tick(c);
	else if (c->silent == SILENT_TICKS)
		close_silent(c);
	else if (c->silent)
		conn_send_bare(&c->first.conn, FRAME_PING, 0);
	rpc_client_unref(c);
}

void rpc_client_watch(struct rpc_client *c, uint64_t silent_ms,
		      void (*fn)(void *owner, bool away), void *owner)
{
	c->away_ticks = (int)((silent_ms + WATCH_MS - 1) / WATCH_MS);
	c->watch = fn;
	c->watch_owner = owner;
}

void rpc_client_doubt(struct rpc_client *c)
{
	if (!c->keeping)
		rpc_keepalive_start(c);
	set_unreachable(c, true); /* the callback may close the client */
}

uint64_t rpc_client_heard_ms(const struct rpc_client *c)
{
	uint64_t last = 0;
	unsigned i;

	for (i = 0; i < c->n_lanes; i++)
		if (c->lanes[i]->connected && c->lanes[i]->conn.heard_ms > last)
			last = c->lanes[i]->conn.heard_ms;
	return last;
}

bool rpc_client_is_acknowledged(struct rpc_client *c)
{
	const struct transport_ops *ops = c->loop->transport->ops;

	return c->first.connected && c->first.conn.phase != CONN_CLOSED &&
	       ops->is_acknowledged &&
	       ops->is_acknowledged(c->first.conn.connection);
}

void rpc_client_ping(struct rpc_client *c)
{
	if (!c->first.connected)
		rpc_client_connect(c);
	else if (c->first.ready)
		conn_send_bare(&c->first.conn, FRAME_PING, 0);
}
