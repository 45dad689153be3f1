/*
 * Implements peer_pools.h.
 *
 * The key's owner names the holders of the block.  Each of them in turn sends
 * the pages that it has at both ends of the gap.
 *
 * Failures: a worker that fails, times out or becomes unreachable is skipped.
 * The storage supplies the rest.  One slow member delays each owner in turn, so
 * slow lookups have a budget.  An owner goes on listing after we have given up.
 */

#include "worker/fetch/sources/peer_pools.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/amount.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "worker/fetch/fetcher.h"

/* It is longer than an owner waits for listings. */
#define CALL_MS timeout_scaled(5000)
/* An answer serves the block's further ranges for this long, because all blocks
 * of a large file have the same owner. */
#define REUSE_MS 1000
/* A longer lookup would distort the measurements of the storage. */
#define PROMPT_MS 50
/* Lookups may exceed BRIEF_MS by WAIT_MS in all, and then by this part of the
 * time. */
#define BRIEF_MS  timeout_scaled(100)
#define WAIT_MS   timeout_scaled(4000)
#define WAIT_PART 20

/* The steps, in order. */
static void peer_pools_on_found(struct rpc_pending *p, int code,
				const void *reply);
static void peer_pools_read_next(struct fetch *fetch);
static void peer_pools_on_read(struct rpc_pending *p, int code,
			       const void *reply);

static struct pools *peer_pools_of(const struct fetch *fetch)
{
	return fetch->file->fetcher->o.pools;
}

static struct pool_holders *peer_pools_recent(struct pools *pools, uint32_t tag)
{
	return &pools->recent[tag % ARRAY_SIZE(pools->recent)];
}

/* Sets up the call.  Returns NULL if the worker is not to be asked. */
static struct rpc_client *peer_pools_prepare(struct fetch *fetch,
					     uint32_t worker)
{
	const struct pools *pools = peer_pools_of(fetch);
	struct peer *peer = pools_peer(pools, worker);

	if (!peer || fetch->cancelled || worker == fetch->instead_of)
		return NULL;
	source_call_begin(fetch, worker);
	fetch->call.pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(pools->env->loop) + CALL_MS,
	};
	return peer_rpc(peer);
}

/* Parallel waits count once. */
static void peer_pools_note_wait(struct pools *pools, uint64_t sent_ms)
{
	const uint64_t now_ms = loop_now_ms(pools->env->loop);
	const uint64_t since_ms = most(sent_ms + BRIEF_MS, pools->waited_ms);

	if (now_ms <= since_ms)
		return;
	pools->forgotten_ms = most(pools->forgotten_ms, now_ms) +
			      WAIT_PART * (now_ms - since_ms);
	pools->waited_ms = now_ms;
}

static void peer_pools_start(struct fetch *fetch)
{
	struct pools *pools = peer_pools_of(fetch);
	const struct pool_find_request req = {
		.prefix = pool_key_prefix(fetch->key),
		.tag = pool_tag(fetch->key, fetch_block(fetch).index),
		.epoch = pools->env->cluster->set.live.epoch,
	};
	const struct pool_holders *recent = peer_pools_recent(pools, req.tag);
	const uint64_t now_ms = loop_now_ms(pools->env->loop);
	struct rpc_client *owner = NULL;

	assert(pool_key_is_set(fetch->key));
	fetch->peer_pools =
		(struct peer_pools_search){ .holders.tag = req.tag };
	if (recent->tag == req.tag && now_ms < recent->until_ms)
		fetch->peer_pools.holders = *recent;
	else if (pools->n_used_peers)
		owner = peer_pools_prepare(fetch,
					   pools_owner(pools, req.prefix));
	if (owner && pools->forgotten_ms > now_ms + WAIT_PART * WAIT_MS) {
		fetch->peer_pools.is_brief = true;
		fetch->call.pending.deadline_ms = now_ms + BRIEF_MS;
	}
	if (owner)
		rpc_call(owner, RPC_WORKER_METHOD(pool_find),
			 &fetch->call.pending, &req, peer_pools_on_found);
	else
		peer_pools_read_next(fetch);
}

static void peer_pools_on_found(struct rpc_pending *p, int code,
				const void *reply)
{
	struct fetch *fetch = source_call_end(p);
	struct pool_holders *h = &fetch->peer_pools.holders;
	struct pools *pools = peer_pools_of(fetch);
	const struct pool_find_reply *r = reply;

	fetch->is_untimed |=
		loop_now_ms(pools->env->loop) > p->sent_ms + PROMPT_MS;
	if (!fetch->peer_pools.is_brief)
		peer_pools_note_wait(pools, p->sent_ms);
	if (code) {
		if (code != -ETIMEDOUT || !fetch->peer_pools.is_brief)
			pools_note_failure(pools, fetch->call.worker, p, code);
		fetch->report->missed(fetch, NULL);
		return;
	}
	for (size_t i = 0; i < least(r->workers.n, POOL_HOLDERS); i++)
		if (r->workers.at[i] != pools->env->id)
			h->workers[h->n++] = r->workers.at[i];
	h->until_ms = loop_now_ms(pools->env->loop) + REUSE_MS;
	if (fetch->len < fetch->file->length)
		*peer_pools_recent(pools, h->tag) = *h;
	peer_pools_read_next(fetch);
}

static void peer_pools_read_next(struct fetch *fetch)
{
	struct peer_pools_search *s = &fetch->peer_pools;
	const struct pool_read_request req = {
		.key_high = fetch->key.high,
		.key_low = fetch->key.low,
		.size = fetch->file->length,
		.offset = fetch->offset + fetch->kept,
		.len = (uint32_t)fetch_gap(fetch),
		.server_time = fetch->file->server_time,
	};
	struct rpc_client *holder = NULL;

	assert(req.len && req.len <= POOL_READ_MAX);
	while (!holder && s->next < s->holders.n)
		holder = peer_pools_prepare(fetch,
					    s->holders.workers[s->next++]);
	if (!holder) {
		fetch->report->missed(fetch, NULL);
		return;
	}
	fetch->call.pending.data = fetch->buf + fetch->kept;
	fetch->call.pending.data_len = req.len;
	fetch->call.pending.lane =
		(uint32_t)(req.key_low + req.offset / FETCH_UNIT);
	rpc_call(holder, RPC_WORKER_METHOD(pool_read), &fetch->call.pending,
		 &req, peer_pools_on_read);
}

/* Narrows the gap by the bytes that have arrived at its start. */
static void peer_pools_take_ends(struct fetch *fetch, size_t head, size_t tail)
{
	char *gap = fetch->buf + fetch->kept;

	memmove(gap + fetch_gap(fetch) - tail, gap + head, tail);
	fetch->kept += head;
	fetch->kept_tail += tail;
	if (head)
		fetch->report->progress(fetch, fetch->kept);
}

static void peer_pools_on_read(struct rpc_pending *p, int code,
			       const void *reply)
{
	struct fetch *fetch = source_call_end(p);
	const struct pool_read_reply *r = reply;

	fetch->is_untimed |= code || p->data_got;
	if (code || r->tail > p->data_got) {
		pools_note_failure(peer_pools_of(fetch), fetch->call.worker, p,
				   code);
		peer_pools_read_next(fetch);
		return;
	}
	metric_add(METRIC_pool_read_bytes, p->data_got);
	fetch->source = SOURCE_PEER;
	if (p->data_got == fetch_gap(fetch)) {
		fetch->report->arrived(fetch);
		return;
	}
	peer_pools_take_ends(fetch, p->data_got - r->tail, r->tail);
	peer_pools_read_next(fetch);
}

const struct source source_peer_pools = {
	.choose = pool_source_has_missed,
	.start = peer_pools_start,
	.cancel = source_call_cancel,
	.is_tried_once = true,
};

void peer_pools_take_key(struct fetch *fetch, const struct read_reply *reply)
{
	if (fetch->file->fetcher->env->pool)
		fetch->key =
			(struct pool_key){ reply->key_high, reply->key_low };
}
