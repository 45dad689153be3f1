/*
 * Implements peer.h.
 *
 * Up to three peers are asked: the home, the holders that the master names, and
 * for a minute after a change of the workers the previous home.  So a new
 * worker gets its share from its peers.  For large files, see former_homes.h.
 *
 * Failures: any error of a peer is a miss.
 */

#include "worker/fetch/sources/peer.h"

#include <errno.h>

#include "runtime/loop/timeout.h"
#include "worker/fetch/fetcher.h"
#include "worker/fetch/sources/former_homes.h"

#define PEER_MS timeout_scaled(5000)

static void on_peer(struct rpc_pending *p, int code, const void *reply);

struct peer *peer_source_reachable(const struct fetcher *fetcher,
				   const struct fetch *fetch, uint32_t id)
{
	struct peer *p = peer_set_get_live(&fetcher->cluster->set, id);

	if (!p || id == fetcher->env->id || id == fetch->instead_of ||
	    p->away || !peer_has_address(p))
		return NULL;
	return p;
}

/* Returns the peer if this fetch may try it, or else NULL. */
static struct peer *usable_peer(const struct fetcher *fetcher,
				const struct fetch *fetch, uint32_t id)
{
	for (unsigned i = 0; i < fetch->peers.n_asked; i++)
		if (fetch->peers.asked[i] == id)
			return NULL;
	return peer_source_reachable(fetcher, fetch, id);
}

/* Returns the next worker that may have the range, or NULL.  The order is: the
 * source named for a replica, the block's home, the holders that the master
 * lists, the previous home. */
static struct peer *next_peer(const struct fetcher *fetcher,
			      struct fetch *fetch)
{
	const struct peer_set *set = &fetcher->cluster->set;
	const struct block_id block = fetch_block(fetch);
	struct file *f = fetch->file;
	const unsigned more = former_homes_are_needed(f) ? FORMER_HOMES : 0;
	uint32_t former[FORMER_HOMES];
	struct peer *p;
	unsigned i, n;

	if (!fetcher->env->id || fetch->peers.n_asked >= PEERS_ASKED + more)
		return NULL;
	p = usable_peer(fetcher, fetch, f->replicate_from);
	if (!p)
		p = usable_peer(fetcher, fetch, peer_set_home(set, block));
	n = p ? 0 : former_homes_guess(f, block, former);
	for (i = 0; i < n && !p; i++)
		p = usable_peer(fetcher, fetch, former[i]);
	if (n && !p)
		f->former_homes_lack = block.index + 1;
	for (i = 0; i < f->n_holders && !p; i++)
		if (f->holders[i].lacks != block.index + 1)
			p = usable_peer(fetcher, fetch, f->holders[i].worker);
	if (!p)
		p = usable_peer(fetcher, fetch,
				peer_set_home_before(set, block));
	return p;
}

static bool peer_source_choose(struct fetch *fetch)
{
	const struct peer *p = fetch->cancelled
				       ? NULL
				       : next_peer(fetch->file->fetcher, fetch);

	if (p)
		fetch->peers.asked[fetch->peers.n_asked++] = p->id;
	return p != NULL;
}

static void peer_source_start(struct fetch *fetch)
{
	peer_source_read(fetch, fetch->peers.asked[fetch->peers.n_asked - 1],
			 fetch->file->id);
}

void peer_source_read(struct fetch *fetch, uint32_t worker, uint64_t id)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct peer *peer = peer_set_get_live(&fetcher->cluster->set, worker);
	const struct read_request req = {
		.id = id,
		.offset = fetch->offset + fetch->got,
		.len = (uint32_t)(fetch->len - fetch->got),
		.epoch = fetcher->cluster->set.live.epoch,
		.if_present = true,
		.copy_for = id == fetch->file->id ? 0 : fetch->file->id,
	};

	source_call_begin(fetch, worker);
	fetch->source = SOURCE_PEER;
	fetch->call.pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(fetcher->loop) + PEER_MS,
		.data = fetch->buf + fetch->kept,
		.data_len = req.len,
		.lane = (uint32_t)(req.id + req.offset / FETCH_UNIT),
	};
	rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(read), &fetch->call.pending,
		 &req, on_peer);
}

/* Once the search has reached the duplicates, a reply may be about another
 * file.  It then supplies no key, and says nothing about the holders. */
static void on_peer(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = source_call_end(p);
	const struct read_reply *r = reply;
	const uint32_t worker = fetch->call.worker;
	struct file *f = fetch->file;
	struct peer *peer = peer_set_get(&f->fetcher->cluster->set, worker);
	unsigned i;

	if (!code && p->data_got == p->data_len) {
		fetch->needs_storage |= r->source == SOURCE_UFS;
		if (!fetch->duplicates.step && !fetch->kept)
			peer_pools_take_key(fetch, r);
		fetch->report->arrived(fetch);
		return;
	}
	if (p->answered) {
		/* A holder may have only some blocks of the file. */
		for (i = 0; i < f->n_holders && !fetch->duplicates.step; i++)
			if (f->holders[i].worker == worker)
				f->holders[i].lacks =
					fetch_block(fetch).index + 1;
	} else if (peer && code != -ECANCELED && code != -ETIMEDOUT) {
		peer_unreached(peer, p, code);
	}
	fetch->report->missed(fetch, NULL);
}

const struct source source_peer = {
	.choose = peer_source_choose,
	.start = peer_source_start,
	.cancel = source_call_cancel,
};
