/*
 * Implements broadcast.h: the part of a chain broadcast that runs on the home
 * worker, which hashing assigns to the block.
 *
 * It begins when several clients read a block of a file of 8 MiB or more within
 * 2 s.  Ranges have 4 MiB.  If the predecessor fails, the home sends the rest.
 * Forwarded ranges stay in memory for 10 s.  Only the home caches them.
 *
 * With 16 equal links (tests/sim/broadcast_model.py), the last host takes this
 * many times as long as a single one, if each reads from:
 * - the home: 15
 * - any host that has the range: 2.9
 * - its parent in a binary tree: 2.0
 * - the previous host, in parts of 1 MiB: 1.5
 * - the previous host, in parts of 128 KiB, as here: 1.08
 */

#include "worker/replicas/broadcast.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/sources/broadcast.h"
#include "worker/replicas/replicas.h"

#define SLOTS       1024  /* a power of two */
#define TOGETHER_MS 2000  /* Readers this close in time are concurrent. */
#define SHARED_MS   10000 /* A block then counts as shared for this long. */
#define SENT_MS     20000 /* A worker can forward a range for this long. */

/* The workers that received parts of one FETCH_UNIT, latest first.  A worker
 * waits only for one that requested its whole range earlier, so there is no
 * cycle. */
struct broadcast_unit {
	uint64_t file, index;
	struct broadcast_range {
		uint64_t from, to, at_ms;
		uint32_t worker;
	} sent[4];
};

struct shared_block {
	struct block_id block;
	uint64_t reader, at_ms; /* the last reader, and when it read */
	uint64_t until_ms;      /* The block is shared until then. */
};

static unsigned slot_of(uint64_t file, uint64_t part)
{
	return (unsigned)((file + part * 31) * UINT64_C(0x9e3779b97f4a7c15) >>
			  32) %
	       SLOTS;
}

void broadcasts_close(struct replicas *replicas)
{
	free(replicas->broadcast.units);
	free(replicas->broadcast.blocks);
}

static bool is_large(const struct replicas *replicas, uint64_t file)
{
	const struct file *f = file_find(replicas->fetcher, file);
	struct store_file_state st = { 0 };

	if (f && f->has_info)
		return f->length >= BROADCAST_MIN_BYTES;
	return !store_file_state(replicas->store, file, &st) &&
	       st.size >= BROADCAST_MIN_BYTES;
}

/* Records a read, and returns whether several clients are reading the block. */
static bool is_shared(struct replicas *replicas, struct block_id block,
		      uint64_t reader)
{
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	struct shared_block *s;

	if (!replicas->broadcast.blocks)
		replicas->broadcast.blocks = mem_array(SLOTS, sizeof(*s));
	s = &replicas->broadcast.blocks[slot_of(block.file, block.index)];
	if (s->block.file != block.file || s->block.index != block.index)
		*s = (struct shared_block){ .block = block, .reader = reader };
	if (s->reader != reader && now_ms < s->at_ms + TOGETHER_MS)
		s->until_ms = now_ms + SHARED_MS;
	s->reader = reader;
	s->at_ms = now_ms;
	return now_ms < s->until_ms;
}

/* Returns a live, reachable worker on the client's host, or 0. */
static uint32_t broadcast_worker_beside(const struct peer_set *set,
					const struct rpc_peer *client,
					uint32_t near)
{
	const uint32_t by_address = peer_set_on_host(set, client->address);
	const struct peer *p =
		near && !by_address ? peer_set_get_live(set, near) : NULL;

	return p && !p->away ? near : by_address;
}

unsigned broadcast_recommend_workers(struct replicas *replicas,
				     struct block_id block,
				     const struct rpc_call *call, uint32_t near,
				     uint32_t *out)
{
	const struct peer_set *set = &replicas->cluster->set;
	const struct rpc_peer *peer = rpc_call_peer(call);
	const uint64_t reader = rpc_call_caller(call);
	const uint32_t self = replicas->env->id;
	const bool local = peer->local || near == self;
	unsigned n = hot_replicas_list_replicas(replicas, block, out);

	if (n || !self || set->live.n < 2)
		return n;
	if (peer_set_home(set, block) != self)
		out[0] = local && is_large(replicas, block.file) ? self : 0;
	else if (is_shared(replicas, block, reader) && !local &&
		 is_large(replicas, block.file))
		out[0] = broadcast_worker_beside(set, peer, near);
	else
		return 0;
	return out[0] != 0;
}

static bool is_sent(const struct replicas *replicas,
		    const struct broadcast_range *r,
		    const struct broadcast_range *wanted)
{
	const struct peer *peer =
		peer_set_get_live(&replicas->cluster->set, r->worker);

	return peer && !peer->away && r->worker != wanted->worker &&
	       r->from <= wanted->from && r->to >= wanted->to &&
	       wanted->at_ms < r->at_ms + SENT_MS;
}

uint32_t broadcast_join_chain(struct replicas *replicas, uint64_t file,
			      uint64_t offset, uint32_t len, uint32_t asker)
{
	const struct broadcast_range wanted = {
		.from = offset,
		.to = offset + len,
		.at_ms = loop_now_ms(replicas->loop),
		.worker = asker,
	};
	const uint64_t index = offset / FETCH_UNIT;
	struct broadcast_unit *u;
	uint32_t last = 0;
	unsigned i;

	if (!replicas->broadcast.units)
		replicas->broadcast.units = mem_array(SLOTS, sizeof(*u));
	u = &replicas->broadcast.units[slot_of(file, index)];
	if (u->file != file || u->index != index)
		*u = (struct broadcast_unit){ .file = file, .index = index };
	for (i = 0; i < ARRAY_SIZE(u->sent) && !last; i++)
		if (is_sent(replicas, &u->sent[i], &wanted))
			last = u->sent[i].worker;
	memmove(&u->sent[1], &u->sent[0], sizeof(u->sent) - sizeof(wanted));
	u->sent[0] = wanted;
	return last;
}
