/*
 * Fetches a range from the previous worker in a chain broadcast.  If that
 * worker fails, the home worker is asked, and then the usual sources.
 */

#include "worker/fetch/broadcast_fetch.h"

#include "worker/fetch/fetcher.h"
#include "worker/fetch/sources.h"

/* Of one range that is asked for at a time: small, since who is last in line
 * waits for one from each before him. */
#define PART (UINT64_C(128) << 10)

#define FOLLOW_MS 10000 /* for a part from a worker that may wait itself */
#define HOME_MS   30000

static void on_part(struct rpc_pending *p, int code, const void *reply);

/* The next bytes of the range; false: that worker is not there. */
static bool ask_part(struct fetch *fetch, uint32_t worker,
		     enum passing_step step)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct peer *peer = peer_set_get_live(&fetcher->cluster->set, worker);
	const size_t left = fetch->len - fetch->got;
	const struct read_request req = {
		.id = fetch->file->id,
		.offset = fetch->offset + fetch->got,
		.len = (uint32_t)(left < PART ? left : PART),
		.epoch = fetcher->cluster->set.live.epoch,
		.peer = true,
		.asker = step == PASSING_ASKS ? fetcher->env->id : 0,
		.range = (uint32_t)left,
		.sent = step != PASSING_ASKS,
	};

	if (!peer || peer->away || !peer_has_address(peer) || fetch->cancelled)
		return false;
	fetch->passing = step;
	fetch->asking = worker;
	fetch->state = FETCH_FROM_PEER;
	fetch->source = SOURCE_PEER;
	fetch->peer = (struct rpc_pending){
		.deadline_ms = loop_now_ms(fetcher->loop) +
			       (step == PASSING_FOLLOWS ? FOLLOW_MS : HOME_MS),
		.data = fetch->buf + fetch->got,
		.data_len = req.len,
	};
	rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(read), &fetch->peer, &req,
		 on_part);
	return true;
}

bool passing_ask(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const uint32_t home =
		placement_home(&fetcher->cluster->set.live, fetch_block(fetch));

	if (fetch->passing != PASSING_NOT_ASKED || fetch->is_home ||
	    fetch->instead_of || !fetcher->env->id ||
	    home == fetcher->env->id || fetch->file->length < PASSING_LEAST)
		return false;
	return ask_part(fetch, home, PASSING_ASKS);
}

static void on_part(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = container_of(p, struct fetch, peer);
	const struct fetcher *fetcher = fetch->file->fetcher;
	const enum passing_step step = fetch->passing;
	const struct read_reply *r = reply;
	const uint32_t home =
		placement_home(&fetcher->cluster->set.live, fetch_block(fetch));

	fetch->state = FETCH_LOCATING;
	fetch->unsettled |= !code && r->unsettled;
	if (!code && p->data_got == p->data_len) {
		if (fetch->got + p->data_got == fetch->len) {
			fetch_arrived(fetch);
			return;
		}
		fetch_progress(fetch, fetch->got + p->data_got);
		if (ask_part(fetch, fetch->asking,
			     step == PASSING_ASKS ? PASSING_FROM_HOME : step))
			return;
	}
	if (!code && step == PASSING_ASKS && r->ask) {
		if (ask_part(fetch, r->ask, PASSING_FOLLOWS) ||
		    ask_part(fetch, home, PASSING_FROM_HOME))
			return;
	} else if (step == PASSING_FOLLOWS &&
		   ask_part(fetch, home, PASSING_FROM_HOME)) {
		return;
	}
	fetch->passing = PASSING_OVER;
	source_go_on(fetch);
}
