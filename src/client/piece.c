/*
 * Reads a range of one block from a worker, and sends a hedged read to a second
 * worker if the first is slow.
 *
 * The primary request goes to the worker that serves the block.  Its reply is
 * received directly into the reader's buffer.
 *
 * If no data arrives within the usual latency of such reads
 * (core/policy/latency.h), a hedged request goes to a worker that has a
 * replica, or that would replace the home worker.  That worker returns only
 * cached data, which is received into a separate buffer.  The first reply wins
 * and the other call is cancelled.  The hedge's data is copied to the reader's
 * buffer only after the primary call has ended.  If the hedge finds nothing
 * cached, the read waits for the primary request without a time limit.
 *
 * If the home worker has been silent since an earlier request (peer_is_mute()),
 * the hedged request is sent first.
 */
#include "client/piece.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/checksums.h"
#include "client/internal.h"
#include "runtime/metrics.h"

/* The delay before a hedged read, for short reads; longer reads scale it. */
#define UNKNOWN_MS 50 /* until there are enough latency samples */
#define LATE_LEAST 10
#define LATE_MOST  75
#define LOOK_MS    10  /* the wait for the reply to a ping */
#define AGAIN_MS   100 /* between checks while no hedge can be sent */

/* Read sizes in bytes that separate the three latency classes. */
#define SHORT (128u << 10)
#define LONG  (1u << 20)

#define BUNDLED (512u << 10) /* reads up to this size may share a frame */

/* If the hedge was sent first and takes this long, the primary request is sent
 * even if the hedge budget is exhausted. */
#define SECOND_ALONE_MS 1000

struct second {
	struct cluster_call call;
	struct piece *piece; /* NULL if the primary request has won */
	struct client *client;
	uint64_t asked_ms;
	bool beside; /* duplicates the primary, and is charged to the budget */
	char *buf;
	uint32_t len;
};

static void piece_ask(struct piece *p);
static void start_late(struct piece *p);
static void on_late(struct timer *t);
static void on_first(struct cluster_call *call, int code, const void *reply);
static void on_second(struct cluster_call *call, int code, const void *reply);

uint32_t piece_len(const struct client *c, uint64_t offset, size_t len)
{
	const uint64_t block_size = c->cluster.set.block_size;
	uint64_t max = block_size - offset % block_size;

	if (max > CLIENT_READ_MAX)
		max = CLIENT_READ_MAX;
	return (uint32_t)(len < max ? len : max);
}

static struct block_id piece_block(const struct piece *p)
{
	const uint64_t at = p->offset + p->got;

	return (struct block_id){
		.file = p->file,
		.index = (uint32_t)(at / p->client->cluster.set.block_size),
	};
}

/* The size class of the read: an index into client.latency. */
static unsigned piece_kind(const struct piece *p)
{
	return p->wanted <= SHORT ? 0 : p->wanted <= LONG ? 1 : 2;
}

static uint32_t block_hash(const struct piece *p)
{
	const struct block_id b = piece_block(p);

	return (uint32_t)((b.file * 4099 + b.index) *
				  UINT64_C(0x9e3779b97f4a7c15) >>
			  32);
}

static uint32_t *cached_slot(const struct piece *p)
{
	struct client *c = p->client;

	return &c->cached_blocks[block_hash(p) % ARRAY_SIZE(c->cached_blocks)];
}

/* Chooses the connection.  A worker's read-ahead depends on the order of reads,
 * so all reads of a block use one connection.  Once the block is cached, reads
 * are spread over all connections. */
static uint32_t piece_lane(const struct piece *p)
{
	if (*cached_slot(p) != block_hash(p))
		return block_hash(p);
	p->client->cached_bytes += p->wanted;
	return (uint32_t)(p->client->cached_bytes / CLIENT_READ_MAX);
}

/* ---- completion ---- */

/* No request may be in flight. */
static void piece_end(struct piece *p, int code, const struct err *err)
{
	loop_timer_stop(&p->late);
	p->done(p, code, err);
}

static void piece_came(struct piece *p, size_t bytes)
{
	p->got += bytes;
	if (bytes == p->wanted && p->got < p->len && !p->cancelled)
		piece_ask(p);
	else
		piece_end(p, 0, NULL);
}

static void count_answer(struct piece *p, struct cluster_call *call,
			 const struct read_reply *reply, uint64_t asked_ms)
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

	latency_count(&p->client->latency[piece_kind(p)],
		      loop_now_ms(p->client->loop) - asked_ms);
	hedge_budget_earn(&p->client->hedge_budget, bytes);
	*cached_slot(p) = reply->rest_cached ? block_hash(p) : 0;
	if (reply->rest_cached && p->offset >= CLIENT_READ_MAX / 2)
		p->cached_by = call->worker;
	/* A worker that got the block from another worker may be relaying it in
	 * a chain broadcast, so it still counts as a replica. */
	if (call == &p->first)
		cluster_told(call, &reply->copies, reply->waits,
			     reply->source != SOURCE_UFS);
	if (reply->source >= ARRAY_SIZE(reads))
		return;
	metric_add(reads[reply->source], 1);
	metric_add(read_bytes[reply->source], bytes);
}

/* ---- the primary request ---- */

/* A client's first read is split before the block size is known, so the length
 * is limited again here. */
static void prepare_first(struct cluster_call *call)
{
	struct piece *p = container_of(call, struct piece, first);
	struct read_request req = {
		.id = p->file,
		.offset = call->how.offset,
		.epoch = call->epoch,
		.instead_of = call->instead_of,
		.checks = !p->came_wrong,
	};

	p->wanted = piece_len(p->client, req.offset, p->len - p->got);
	req.len = p->wanted;
	call->pending.data = p->buf + p->got;
	call->pending.data_len = p->wanted;
	call->pending.lane = piece_lane(p);
	call->pending.bundled = p->wanted <= BUNDLED;
	cluster_encode(call, &req);
	if (req.instead_of)
		metric_add(METRIC_hops, 1);
}

static void ask_first(struct piece *p)
{
	const struct cluster_how how = {
		.target = CLUSTER_HOME,
		.file = p->file,
		.offset = p->offset + p->got,
		.prepare = prepare_first,
	};

	p->first_asked = true;
	p->first_ms = loop_now_ms(p->client->loop);
	p->first.pending.data_got = 0;
	cluster_ask(&p->client->cluster, &p->first, &how,
		    RPC_WORKER_METHOD(read), NULL, on_first);
	start_late(p);
}

/* The primary call has ended, and no longer writes to the reader's buffer. */
static void take_second(struct piece *p)
{
	struct second *s = p->second;
	const size_t bytes = s->call.pending.data_got;

	p->second = NULL;
	p->second_won = false;
	memcpy(p->buf + p->got, s->buf, bytes);
	free(s->buf);
	free(s);
	piece_came(p, bytes);
}

static void on_first(struct cluster_call *call, int code, const void *reply)
{
	struct piece *p = container_of(call, struct piece, first);

	p->first_asked = false;
	if (p->second_won) {
		if (call->pending.data_got)
			metric_add(METRIC_second_bytes, p->wanted);
		take_second(p);
		return;
	}
	if (p->second) {
		p->second->piece = NULL;
		cluster_cancel(&p->second->call);
		p->second = NULL;
	}
	if (code) {
		piece_end(p, code, &call->err);
		return;
	}
	if (!sums_agree(call, &((const struct read_reply *)reply)->sums)) {
		p->came_wrong = true;
		piece_ask(p);
		return;
	}
	count_answer(p, call, reply, p->first_ms);
	piece_came(p, call->pending.data_got);
}

/* ---- the hedged request ---- */

static void note_asked(struct piece *p, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < p->n_asked; i++)
		if (p->asked[i] == worker)
			return;
	if (p->n_asked < PIECE_ASKED)
		p->asked[p->n_asked++] = worker;
}

/* Returns false if no worker is left to try, or the budget is exhausted. */
static bool ask_second(struct piece *p)
{
	struct client *c = p->client;
	struct cluster_how how = {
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
		.peer = true,
	};
	struct peer *peer = NULL;
	struct second *s;

	if (p->n_asked < PIECE_ASKED)
		peer = peer_set_choose_hedge(&c->cluster.set, piece_block(p),
					     p->asked, p->n_asked);
	if (!peer || (p->first_asked &&
		      !hedge_budget_spend(&c->hedge_budget, p->wanted)))
		return false;
	p->asked[p->n_asked++] = peer->id;
	s = p->second = mem_alloc(sizeof(*s));
	s->piece = p;
	s->client = c;
	s->asked_ms = loop_now_ms(c->loop);
	s->beside = p->first_asked;
	s->len = p->wanted;
	s->buf = mem_resize(NULL, s->len, 1);
	how.worker = peer->id;
	how.data = s->buf;
	how.data_len = s->len;
	metric_add(METRIC_second_reads, 1);
	cluster_ask(&c->cluster, &s->call, &how, RPC_WORKER_METHOD(read), &req,
		    on_second);
	return true;
}

/* The hedge's worker does not have the data cached, or is unreachable. */
static void second_failed(struct piece *p, int code, const struct err *err)
{
	p->second = NULL;
	if (p->cancelled && !p->first_asked)
		piece_end(p, code, err);
	else if (!p->cancelled && !ask_second(p) && !p->first_asked)
		ask_first(p);
}

static void on_second(struct cluster_call *call, int code, const void *reply)
{
	struct second *s = container_of(call, struct second, call);
	struct piece *p = s->piece;
	struct err err;

	if (code && call->heard && s->beside)
		hedge_budget_return(&s->client->hedge_budget, s->len);
	if (p && !code) {
		count_answer(p, call, reply, s->asked_ms);
		p->second_won = true;
		if (p->first_asked)
			cluster_cancel(&p->first);
		else
			take_second(p);
		return;
	}
	if (call->pending.data_got)
		metric_add(METRIC_second_bytes, s->len);
	err = call->err;
	free(s->buf);
	free(s);
	if (p)
		second_failed(p, code, &err);
}

/* ---- detecting a slow read ---- */

static size_t piece_progress(const struct piece *p)
{
	return p->first_asked ? p->first.pending.data_got
			      : p->second->call.pending.data_got;
}

static void start_timer(struct piece *p, uint64_t ms)
{
	loop_timer_stop(&p->late);
	p->late_got = piece_progress(p);
	loop_timer_start(p->client->loop, &p->late, ms, on_late);
}

/* Larger reads get a longer delay. */
static void start_late(struct piece *p)
{
	const unsigned longer = 2 * piece_kind(p);
	const uint64_t least = LATE_LEAST, most = LATE_MOST << longer;
	uint64_t ms = 1 + latency_usual_ms(&p->client->latency[piece_kind(p)],
					   UNKNOWN_MS << longer);

	p->looked = false;
	if (p->client->cluster.set.live.n != 1)
		start_timer(p, ms < least ? least : ms > most ? most : ms);
}

/* The hedge was sent in place of the primary request, and is slow too. */
static void ask_first_beside(struct piece *p)
{
	struct client *c = p->client;
	struct second *s = p->second;

	s->beside = hedge_budget_spend(&c->hedge_budget, s->len);
	if (s->beside || loop_now_ms(c->loop) >= s->asked_ms + SECOND_ALONE_MS)
		ask_first(p);
	else
		start_late(p);
}

/* Whether to hedge.  If the primary worker responds to pings, it is only busy
 * or waiting for data.  Then only short reads are hedged, and only if that
 * worker is the home worker, since any other may be fetching from its peers. */
static bool is_worth_it(const struct piece *p, const struct peer *first)
{
	const struct worker_set *live = &p->client->cluster.set.live;

	return peer_is_mute(first) ||
	       (p->wanted <= SHORT &&
		placement_home(live, piece_block(p)) == first->id);
}

static void on_late(struct timer *t)
{
	struct piece *p = container_of(t, struct piece, late);
	struct peer *peer;

	if (piece_progress(p) != p->late_got) {
		start_late(p);
		return;
	}
	/* First ping the worker and wait briefly.  If this process was the one
	 * that stalled, the reply is read during that wait. */
	peer = peer_set_get(&p->client->cluster.set, p->first.worker);
	if (!p->looked) {
		p->looked = true;
		if (p->first_asked && peer)
			peer_doubt(peer, p->first_ms);
		start_timer(p, LOOK_MS << 2 * piece_kind(p));
	} else if (!p->first_asked) {
		ask_first_beside(p);
	} else if (peer && !p->second) {
		note_asked(p, peer->id);
		if (!is_worth_it(p, peer) || !ask_second(p))
			start_timer(p, AGAIN_MS);
	}
}

/* ---- starting and cancelling ---- */

/* Requests the bytes that are still missing. */
static void piece_ask(struct piece *p)
{
	const struct peer_set *set = &p->client->cluster.set;
	const struct peer *home;

	home = peer_set_get(set, placement_home(&set->live, piece_block(p)));
	p->wanted = piece_len(p->client, p->offset + p->got, p->len - p->got);
	p->n_asked = 0;
	if (home && peer_is_mute(home)) {
		p->asked[p->n_asked++] = home->id;
		if (ask_second(p)) {
			start_late(p);
			return;
		}
	}
	ask_first(p);
}

void piece_start(struct piece *p)
{
	list_init(&p->late.link);
	piece_ask(p);
}

void piece_cancel(struct piece *p)
{
	p->cancelled = true;
	loop_timer_stop(&p->late);
	if (p->first_asked)
		cluster_cancel(&p->first);
	else if (p->second)
		cluster_cancel(&p->second->call);
}
