/*
 * Fetches a range from the previous worker in a chain broadcast.  If that
 * worker fails, the home worker, which hashing assigns to the block, is asked,
 * and then the usual sources.
 */

#include "worker/fetch/sources/broadcast.h"

#include <assert.h>
#include <errno.h>

#include "base/hub_options.h"
#include "runtime/loop/timeout.h"
#include "ufs/driver.h"
#include "worker/fetch/fetcher.h"

/* Bytes per request.  It is small because each hop of the chain adds the
 * transfer time of one part. */
#define PART (UINT64_C(128) << 10)

/* Timeout for a worker that may itself be waiting. */
#define PEER_TIMEOUT_MS timeout_scaled(10000)
#define HOME_TIMEOUT_MS timeout_scaled(30000)

static void on_part(struct rpc_pending *p, int code, const void *reply);

static uint32_t home_of(const struct fetch *fetch)
{
	return peer_set_home(&fetch->file->fetcher->cluster->set,
			     fetch_block(fetch));
}

/* Returns NULL if the worker is not to be asked. */
static struct peer *available_peer(const struct fetch *fetch, uint32_t worker)
{
	struct peer *peer =
		peer_set_get_live(&fetch->file->fetcher->cluster->set, worker);

	if (!peer || peer->away || !peer_has_address(peer) || fetch->cancelled)
		return NULL;
	return peer;
}

/* Requests the next part of the range.  Returns false if the worker is
 * unavailable. */
static bool request_part(struct fetch *fetch, uint32_t worker,
			 enum broadcast_state state)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct peer *peer = available_peer(fetch, worker);
	const size_t left = fetch->len - fetch->got;
	const struct read_request req = {
		.id = fetch->file->id,
		.offset = fetch->offset + fetch->got,
		.len = (uint32_t)(left < PART ? left : PART),
		.epoch = fetcher->cluster->set.live.epoch,
		.if_present = true,
		.asker = state == BROADCAST_LOCATING ? fetcher->env->id : 0,
		.range = (uint32_t)left,
		.sent = state != BROADCAST_LOCATING,
	};

	if (!peer)
		return false;
	fetch->broadcast.state = state;
	source_call_begin(fetch, worker);
	fetch->source = SOURCE_PEER;
	fetch->call.pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(fetcher->loop) +
			       (state == BROADCAST_FROM_PEER ? PEER_TIMEOUT_MS
							     : HOME_TIMEOUT_MS),
		.data = fetch->buf + fetch->got,
		.data_len = req.len,
	};
	rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(read), &fetch->call.pending,
		 &req, on_part);
	return true;
}

static bool broadcast_source_choose(struct fetch *fetch)
{
	const uint32_t self = fetch->file->fetcher->env->id;
	const uint32_t home = home_of(fetch);

	return fetch->broadcast.state == BROADCAST_NOT_TRIED &&
	       !fetch->wants_caching && !fetch->instead_of && self &&
	       home != self && fetch->file->length >= BROADCAST_MIN_BYTES &&
	       available_peer(fetch, home);
}

static void broadcast_source_start(struct fetch *fetch)
{
	request_part(fetch, home_of(fetch), BROADCAST_LOCATING);
	assert(fetch->call.in_flight); /* The home is available. */
}

static void leave_chain(struct fetch *fetch)
{
	fetch->broadcast.state = BROADCAST_OVER;
	fetch->key = (struct pool_key){ 0 };
	fetch->report->missed(fetch, NULL);
}

/* The home is silent.  If it may be waiting out a rate limit, stay with it, or
 * every worker in the chain would download the range. */
static void on_mount(struct mount_wait *wait, struct open_mount *m, int,
		     const struct err *)
{
	struct fetch *fetch =
		container_of(wait, struct fetch, broadcast.mount_wait);
	const bool may_be_held = m && m->ufs->ops == &ufs_hub &&
				 loop_now_ms(fetch->file->fetcher->loop) <
					 fetch->started_ms + HUB_MAX_HELD_MS;

	if (m)
		mount_put(m);
	if (!may_be_held ||
	    !request_part(fetch, fetch->call.worker, BROADCAST_FROM_HOME))
		leave_chain(fetch);
}

static void on_part(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = source_call_end(p);
	const struct fetcher *fetcher = fetch->file->fetcher;
	const enum broadcast_state state = fetch->broadcast.state;
	const struct read_reply *r = reply;
	const uint32_t home = home_of(fetch);

	fetch->unsettled |= !code && r->unsettled;
	fetch->needs_storage |= !code && r->source == SOURCE_UFS;
	if (!code && p->data_got == p->data_len) {
		/* The range has a key only if all of its parts have one. */
		if (!fetch->got || pool_key_is_set(fetch->key))
			peer_pools_take_key(fetch, r);
		if (fetch->got + p->data_got == fetch->len) {
			fetch->report->arrived(fetch);
			return;
		}
		fetch->report->progress(fetch, fetch->got + p->data_got);
		if (request_part(fetch, fetch->call.worker,
				 state == BROADCAST_LOCATING
					 ? BROADCAST_FROM_HOME
					 : state))
			return;
	}
	if (!code && state == BROADCAST_LOCATING && r->ask) {
		if (request_part(fetch, r->ask, BROADCAST_FROM_PEER) ||
		    request_part(fetch, home, BROADCAST_FROM_HOME))
			return;
	} else if (state == BROADCAST_FROM_PEER &&
		   request_part(fetch, home, BROADCAST_FROM_HOME)) {
		return;
	} else if (code == -ETIMEDOUT && !p->answered &&
		   fetch->call.worker == home && !fetch->file->staged.draft) {
		fetch->broadcast.mount_wait.done = on_mount;
		mount_get(fetcher->mounts, &fetch->broadcast.mount_wait,
			  fetch->file->mount);
		return;
	}
	leave_chain(fetch);
}

const struct source source_broadcast = {
	.choose = broadcast_source_choose,
	.start = broadcast_source_start,
	.cancel = source_call_cancel,
};
