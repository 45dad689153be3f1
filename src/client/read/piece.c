/*
 * Reads a range of one block from a worker, and sends a hedged read to a second
 * worker if the first is slow.
 *
 * The primary request goes to the worker that serves the block.  That is
 * normally its home worker, which hashing assigns to the block.  Its reply is
 * received directly into the reader's buffer.
 *
 * If no data arrives within the usual latency of such reads
 * (core/policy/latency.h), a hedged request goes to a worker that has a
 * replica, or to the next worker in the block's hash order.  That worker
 * returns only cached data, which is received into a separate buffer.  The
 * first reply wins and the other call is cancelled.  The hedge's data is copied
 * to the reader's buffer only after the primary call has ended.  If the hedge
 * finds nothing cached, the read waits for the primary request without a time
 * limit.
 *
 * If the home worker has been silent since an earlier request
 * (peer_is_suspect()), the hedged request is sent first.
 *
 * The delay before a hedge is at least 10 ms.  It is at most 75 ms, or 300 ms
 * for reads over 128 KiB, or 1.2 s for reads over 1 MiB.
 *
 * The client first pings the slow worker.  It hedges if there is no response,
 * or if it reads up to 128 KiB from the home.  Hedged reads are limited to 1 %
 * of the bytes read, with a burst of 16 MiB.
 */

#include "client/read/piece.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/read/checksums.h"
#include "runtime/report/metrics.h"

/* The delay before a hedged read, for short reads; longer reads scale it. */
#define HEDGE_DEFAULT_MS 50 /* until there are enough latency samples */
#define HEDGE_MIN_MS     10
#define HEDGE_MAX_MS     75
#define PING_WAIT_MS     10  /* the wait for the reply to a ping */
#define RECHECK_MS       100 /* between checks while no hedge can be sent */

/* Read sizes in bytes that separate the three latency classes. */
#define SHORT (128u << 10)
#define LONG  (1u << 20)

#define BUNDLED (512u << 10) /* reads up to this size may share a frame */

/* If the hedge was sent first and takes this long, the primary request is sent
 * even if the hedge budget is exhausted. */
#define HEDGE_ALONE_MS 1000

#define AWAITED_CHECK_MS 50 /* between checks whether a program waits */
#define PROMOTE_AGAIN_MS 1000

struct hedge {
	struct cluster_call call;
	struct read_piece *piece; /* NULL if the primary request has won */
	struct client *client;
	uint64_t sent_ms;
	bool charged; /* duplicates the primary, and is charged to the budget */
	char *buf;
	uint32_t len;
};

static void piece_request(struct read_piece *p);
static void start_hedge_timer(struct read_piece *p);
static void on_hedge_timer(struct timer *t);
static void on_primary_reply(struct cluster_call *call, int code,
			     const void *reply);
static void on_hedge_reply(struct cluster_call *call, int code,
			   const void *reply);

uint32_t piece_len(const struct client *c, uint64_t offset, size_t len)
{
	const uint64_t block_size = c->cluster.set.block_size;
	uint64_t max = block_size - offset % block_size;

	if (max > CLIENT_READ_MAX)
		max = CLIENT_READ_MAX;
	return (uint32_t)(len < max ? len : max);
}

static struct block_id piece_block(const struct read_piece *p)
{
	const uint64_t at = p->offset + p->got;

	return (struct block_id){
		.file = p->file,
		.index = (uint32_t)(at / p->client->cluster.set.block_size),
	};
}

/* The size class of the read: an index into client.latency. */
static unsigned size_class(const struct read_piece *p)
{
	return p->wanted <= SHORT ? 0 : p->wanted <= LONG ? 1 : 2;
}

static uint32_t block_hash(const struct read_piece *p)
{
	const struct block_id b = piece_block(p);

	return (uint32_t)((b.file * 4099 + b.index) *
				  UINT64_C(0x9e3779b97f4a7c15) >>
			  32);
}

static uint32_t *cached_slot(const struct read_piece *p)
{
	struct client *c = p->client;

	return &c->cached_blocks[block_hash(p) % ARRAY_SIZE(c->cached_blocks)];
}

/* Chooses the connection.  A worker's read-ahead depends on the order of reads,
 * so all reads of a block use one connection.  Once the block is cached, reads
 * are spread over all connections. */
static uint32_t piece_lane(const struct read_piece *p)
{
	if (*cached_slot(p) != block_hash(p))
		return block_hash(p);
	p->client->cached_bytes += p->wanted;
	return (uint32_t)(p->client->cached_bytes / LONG);
}

/* ---- completion ---- */

/* No request may be in flight. */
static void piece_end(struct read_piece *p, int code, const struct err *err)
{
	loop_timer_stop(&p->hedge_timer);
	p->done(p, code, err);
}

static void piece_received(struct read_piece *p, size_t bytes)
{
	p->got += bytes;
	if (bytes == p->wanted && p->got < p->len && !p->cancelled)
		piece_request(p);
	else
		piece_end(p, 0, NULL);
}

static void record_reply(struct read_piece *p, struct cluster_call *call,
			 const struct read_reply *reply, uint64_t sent_ms)
{
	static const enum metric reads[] = {
		[SOURCE_LOCAL] = METRIC_reads_local,
		[SOURCE_PEER] = METRIC_reads_peer,
		[SOURCE_UFS] = METRIC_reads_ufs,
	};
	static const enum metric read_bytes[] = {
		[SOURCE_LOCAL] = METRIC_bytes_local,
		[SOURCE_PEER] = METRIC_bytes_peer,
		[SOURCE_UFS] = METRIC_bytes_ufs,
	};
	const size_t bytes = call->pending.data_got;

	latency_count(&p->client->latency[size_class(p)],
		      loop_now_ms(p->client->loop) - sent_ms);
	hedge_budget_earn(&p->client->hedge_budget, bytes);
	cluster_note_epoch(call, reply->epoch);
	p->missed |= reply->source != SOURCE_LOCAL;
	p->unsettled |= reply->unsettled;
	if (reply->hint)
		p->hint = reply->hint;
	if (reply->rest_cached)
		p->cached_to = (piece_block(p).index + UINT64_C(1)) *
			       p->client->cluster.set.block_size;
	*cached_slot(p) = reply->rest_cached ? block_hash(p) : 0;
	if (reply->rest_cached && p->offset >= CLIENT_READ_MAX / 2)
		p->cached_by = call->worker;
	/* A worker that got the block from another worker may be relaying it in
	 * a chain broadcast, so it still counts as a replica. */
	if (call == &p->primary)
		cluster_record_hints(call, &reply->copies, reply->waits,
				     reply->source != SOURCE_UFS);
	if (reply->source >= ARRAY_SIZE(reads))
		return;
	metric_add(reads[reply->source], 1);
	metric_add(read_bytes[reply->source], bytes);
}

/* ---- read-ahead that a program comes to wait for ---- */

static void on_promoted(struct cluster_call *call, int, const void *)
{
	struct client *c = call->how.context;

	free(call);
	client_put(c);
}

/* Polling spares quick reads a call.  The call is repeated, since the worker
 * may not have begun to fetch. */
static void on_promotion_timer(struct timer *t)
{
	struct read_piece *p = container_of(t, struct read_piece, promotion);
	const bool is_due = !*p->unawaited && p->primary.worker &&
			    !p->primary.pending.data_got;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = p->primary.worker,
		.context = p->client,
		.once = true,
	};
	const struct fetch_ahead_request req = {
		.id = p->file,
		.awaited_at = p->offset + p->got,
		.awaited_len = p->wanted,
	};

	loop_timer_start(p->client->loop, t,
			 is_due ? PROMOTE_AGAIN_MS : AWAITED_CHECK_MS,
			 on_promotion_timer);
	if (!is_due)
		return;
	p->client->refs++;
	cluster_send(&p->client->cluster,
		     mem_alloc(sizeof(struct cluster_call)), &how,
		     RPC_WORKER_METHOD(fetch_ahead), &req, on_promoted);
}

/* ---- the primary request ---- */

static void *primary_data(struct rpc_pending *pending)
{
	struct read_piece *p =
		container_of(pending, struct read_piece, primary.pending);

	return p->buffer(p) + p->got;
}

/* A client's first read is split before the block size is known, so the length
 * is limited again here. */
static void prepare_primary(struct cluster_call *call)
{
	struct read_piece *p = container_of(call, struct read_piece, primary);
	struct read_request req = {
		.id = p->file,
		.offset = call->how.offset,
		.epoch = call->epoch,
		.instead_of = call->instead_of,
		.checks = !p->checksum_failed,
		.near = peer_set_near(&p->client->cluster.set),
		.opens = p->opens,
		.speculative = p->intent.speculative,
		.run_span = p->intent.run.span,
		.run_until = p->intent.run.until,
		.run_ends = p->intent.run.ends,
		.unawaited = *p->unawaited,
	};

	loop_timer_stop(&p->promotion);
	if (req.unawaited)
		loop_timer_start(p->client->loop, &p->promotion,
				 AWAITED_CHECK_MS, on_promotion_timer);
	p->wanted = piece_len(p->client, req.offset, p->len - p->got);
	req.len = p->wanted;
	call->pending.get_data = primary_data;
	call->pending.data_len = p->wanted;
	call->pending.lane = piece_lane(p);
	call->pending.bundled = p->wanted <= BUNDLED;
	cluster_encode(call, &req);
	if (req.instead_of)
		metric_add(METRIC_hops, 1);
}

static void send_primary(struct read_piece *p)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_HOME,
		.file = p->file,
		.offset = p->offset + p->got,
		.prepare = prepare_primary,
	};

	p->primary_pending = true;
	p->primary_ms = loop_now_ms(p->client->loop);
	p->primary.pending.data_got = 0;
	cluster_send(&p->client->cluster, &p->primary, &how,
		     RPC_WORKER_METHOD(read), NULL, on_primary_reply);
	start_hedge_timer(p);
}

/* The primary call has ended, and no longer writes to the reader's buffer. */
static void use_hedge_data(struct read_piece *p)
{
	struct hedge *s = p->hedge;
	const size_t bytes = s->call.pending.data_got;

	p->hedge = NULL;
	p->hedge_won = false;
	memcpy(p->buffer(p) + p->got, s->buf, bytes);
	free(s->buf);
	free(s);
	piece_received(p, bytes);
}

static void on_primary_reply(struct cluster_call *call, int code,
			     const void *reply)
{
	struct read_piece *p = container_of(call, struct read_piece, primary);

	p->primary_pending = false;
	loop_timer_stop(&p->promotion);
	if (p->hedge_won) {
		if (call->pending.data_got)
			metric_add(METRIC_second_bytes, p->wanted);
		use_hedge_data(p);
		return;
	}
	if (p->hedge) {
		p->hedge->piece = NULL;
		cluster_cancel(&p->hedge->call);
		p->hedge = NULL;
	}
	if (code) {
		piece_end(p, code, &call->err);
		return;
	}
	p->opens = false;
	if (!checksums_match(call, &((const struct read_reply *)reply)->sums)) {
		p->checksum_failed = true;
		piece_request(p);
		return;
	}
	record_reply(p, call, reply, p->primary_ms);
	piece_received(p, call->pending.data_got);
}

/* ---- the hedged request ---- */

static void note_tried(struct read_piece *p, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < p->n_tried; i++)
		if (p->tried[i] == worker)
			return;
	if (p->n_tried < PIECE_TRIES_MAX)
		p->tried[p->n_tried++] = worker;
}

/* Returns false if no worker is left to try, or the budget is exhausted. */
static bool send_hedge(struct read_piece *p)
{
	struct client *c = p->client;
	struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.file = p->file,
		.offset = p->offset + p->got,
		.once = true,
	};
	const struct read_request req = {
		.id = p->file,
		.offset = how.offset,
		.len = p->wanted,
		.epoch = c->cluster.set.live.epoch,
		.if_present = true,
	};
	struct peer *peer = NULL;
	struct hedge *s;

	if (p->n_tried < PIECE_TRIES_MAX)
		peer = peer_set_choose_hedge(&c->cluster.set, piece_block(p),
					     p->tried, p->n_tried);
	if (!peer || (p->primary_pending &&
		      !hedge_budget_spend(&c->hedge_budget, p->wanted)))
		return false;
	p->tried[p->n_tried++] = peer->id;
	s = p->hedge = mem_alloc(sizeof(*s));
	s->piece = p;
	s->client = c;
	s->sent_ms = loop_now_ms(c->loop);
	s->charged = p->primary_pending;
	s->len = p->wanted;
	s->buf = mem_resize(NULL, s->len, 1);
	how.worker = peer->id;
	how.data = s->buf;
	how.data_len = s->len;
	metric_add(METRIC_second_reads, 1);
	cluster_send(&c->cluster, &s->call, &how, RPC_WORKER_METHOD(read), &req,
		     on_hedge_reply);
	return true;
}

/* The hedge's worker does not have the data cached, or is unreachable. */
static void hedge_failed(struct read_piece *p, int code, const struct err *err)
{
	p->hedge = NULL;
	if (p->cancelled && !p->primary_pending)
		piece_end(p, code, err);
	else if (!p->cancelled && !send_hedge(p) && !p->primary_pending)
		send_primary(p);
}

static void on_hedge_reply(struct cluster_call *call, int code,
			   const void *reply)
{
	struct hedge *s = container_of(call, struct hedge, call);
	struct read_piece *p = s->piece;
	struct err err;

	if (code && call->heard && s->charged)
		hedge_budget_return(&s->client->hedge_budget, s->len);
	if (p && !code) {
		record_reply(p, call, reply, s->sent_ms);
		p->hedge_won = true;
		if (p->primary_pending)
			cluster_cancel(&p->primary);
		else
			use_hedge_data(p);
		return;
	}
	if (call->pending.data_got)
		metric_add(METRIC_second_bytes, s->len);
	err = call->err;
	free(s->buf);
	free(s);
	if (p)
		hedge_failed(p, code, &err);
}

/* ---- detecting a slow read ---- */

static size_t piece_progress(const struct read_piece *p)
{
	return p->primary_pending ? p->primary.pending.data_got
				  : p->hedge->call.pending.data_got;
}

static void start_timer(struct read_piece *p, uint64_t ms)
{
	loop_timer_stop(&p->hedge_timer);
	p->got_at_timer = piece_progress(p);
	loop_timer_start(p->client->loop, &p->hedge_timer, ms, on_hedge_timer);
}

/* Larger reads get a longer delay. */
static void start_hedge_timer(struct read_piece *p)
{
	const unsigned longer = 2 * size_class(p);
	const uint64_t least = HEDGE_MIN_MS, most = HEDGE_MAX_MS << longer;
	uint64_t ms = 1 + latency_p99_ms(&p->client->latency[size_class(p)],
					 HEDGE_DEFAULT_MS << longer);

	p->pinged = false;
	if (p->client->cluster.set.live.n != 1)
		start_timer(p, ms < least ? least : ms > most ? most : ms);
}

/* The hedge was sent in place of the primary request, and is slow too. */
static void send_primary_too(struct read_piece *p)
{
	struct client *c = p->client;
	struct hedge *s = p->hedge;

	s->charged = hedge_budget_spend(&c->hedge_budget, s->len);
	if (s->charged || loop_now_ms(c->loop) >= s->sent_ms + HEDGE_ALONE_MS)
		send_primary(p);
	else
		start_hedge_timer(p);
}

/* Whether to hedge.  If the primary worker responds to pings, it is only busy
 * or waiting for data.  Then only short reads are hedged, and only if that
 * worker is the home worker, since any other may be fetching from its peers. */
static bool should_hedge(const struct read_piece *p, const struct peer *primary)
{
	const struct peer_set *set = &p->client->cluster.set;

	return peer_is_suspect(primary) ||
	       (p->wanted <= SHORT &&
		peer_set_home(set, piece_block(p)) == primary->id);
}

static void on_hedge_timer(struct timer *t)
{
	struct read_piece *p = container_of(t, struct read_piece, hedge_timer);
	struct peer *peer;

	if (piece_progress(p) != p->got_at_timer) {
		start_hedge_timer(p);
		return;
	}
	/* First ping the worker and wait briefly.  If this process was the one
	 * that stalled, the reply is read during that wait. */
	peer = peer_set_get(&p->client->cluster.set, p->primary.worker);
	if (!p->pinged) {
		p->pinged = true;
		if (p->primary_pending && peer)
			peer_suspect(peer, p->primary_ms);
		start_timer(p, PING_WAIT_MS << 2 * size_class(p));
	} else if (!p->primary_pending) {
		send_primary_too(p);
	} else if (peer && !p->hedge) {
		note_tried(p, peer->id);
		if (!should_hedge(p, peer) || !send_hedge(p))
			start_timer(p, RECHECK_MS);
	}
}

/* ---- starting and cancelling ---- */

/* Requests the bytes that are still missing. */
static void piece_request(struct read_piece *p)
{
	const struct peer_set *set = &p->client->cluster.set;
	const struct peer *home;

	home = peer_set_get(set, peer_set_home(set, piece_block(p)));
	p->wanted = piece_len(p->client, p->offset + p->got, p->len - p->got);
	p->n_tried = 0;
	if (home && peer_is_suspect(home)) {
		p->tried[p->n_tried++] = home->id;
		if (send_hedge(p)) {
			start_hedge_timer(p);
			return;
		}
	}
	send_primary(p);
}

void piece_start(struct read_piece *p)
{
	list_init(&p->hedge_timer.link);
	list_init(&p->promotion.link);
	piece_request(p);
}

void piece_cancel(struct read_piece *p)
{
	p->cancelled = true;
	loop_timer_stop(&p->hedge_timer);
	if (p->primary_pending)
		cluster_cancel(&p->primary);
	else if (p->hedge)
		cluster_cancel(&p->hedge->call);
}
