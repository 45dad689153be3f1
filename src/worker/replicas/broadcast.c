#include "worker/replicas/broadcast.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/broadcast_fetch.h"
#include "worker/replicas/replicator.h"

#define SLOTS       1024  /* a power of two */
#define TOGETHER_MS 2000  /* readers that come so soon after each other */
#define SHARED_MS   10000 /* since they did */
#define SENT_MS     20000 /* since a range was: the worker still has it */

/* Who was sent some of a unit, the last one first.  Each waits for one who was
 * sent all that he wants before, so nobody waits for himself. */
struct passed_unit {
	uint64_t file, index;
	struct passed_range {
		uint64_t from, to, at_ms;
		uint32_t worker;
	} sent[4];
};

struct shared_block {
	struct block_id block;
	uint64_t reader, at_ms; /* the last one */
	uint64_t until_ms;      /* it is read by several */
};

static unsigned slot_of(uint64_t file, uint64_t part)
{
	return (unsigned)((file + part * 31) * UINT64_C(0x9e3779b97f4a7c15) >>
			  32) %
	       SLOTS;
}

void passing_close(struct replicator *replicator)
{
	free(replicator->passing.units);
	free(replicator->passing.blocks);
}

/* ---- the home ---- */

static bool is_long(const struct replicator *replicator, uint64_t file)
{
	const struct file *f = file_find(replicator->fetcher, file);
	struct store_file_state st = { 0 };

	if (f && f->has_info)
		return f->length >= PASSING_LEAST;
	return !store_file_state(replicator->store, file, &st) &&
	       st.size >= PASSING_LEAST;
}

/* Whether several read the block now. */
static bool is_shared(struct replicator *replicator, struct block_id block,
		      uint64_t reader)
{
	const uint64_t now_ms = loop_now_ms(replicator->loop);
	struct shared_block *s;

	if (!replicator->passing.blocks)
		replicator->passing.blocks = mem_array(SLOTS, sizeof(*s));
	s = &replicator->passing.blocks[slot_of(block.file, block.index)];
	if (s->block.file != block.file || s->block.index != block.index)
		*s = (struct shared_block){ .block = block, .reader = reader };
	if (s->reader != reader && now_ms < s->at_ms + TOGETHER_MS)
		s->until_ms = now_ms + SHARED_MS;
	s->reader = reader;
	s->at_ms = now_ms;
	return now_ms < s->until_ms;
}

unsigned passing_copies(struct replicator *replicator, struct block_id block,
			const struct rpc_call *call, uint32_t *out)
{
	const struct peer_set *set = &replicator->cluster->set;
	const struct rpc_peer *peer = rpc_call_peer(call);
	const uint64_t reader = rpc_call_caller(call);
	const uint32_t self = replicator->env->id;
	unsigned n = copies_list(replicator, block, out);

	if (n || !self || set->live.n < 2)
		return n;
	if (placement_home(&set->live, block) != self)
		out[0] = peer->local && is_long(replicator, block.file) ? self
									: 0;
	else if (is_shared(replicator, block, reader) && !peer->local &&
		 is_long(replicator, block.file))
		out[0] = peer_set_beside(set, peer->address);
	else
		return 0;
	return out[0] != 0;
}

static bool is_sent(const struct replicator *replicator,
		    const struct passed_range *r,
		    const struct passed_range *wanted)
{
	const struct peer *peer =
		peer_set_get_live(&replicator->cluster->set, r->worker);

	return peer && !peer->away && r->worker != wanted->worker &&
	       r->from <= wanted->from && r->to >= wanted->to &&
	       wanted->at_ms < r->at_ms + SENT_MS;
}

uint32_t passing_last(struct replicator *replicator, uint64_t file,
		      uint64_t offset, uint32_t len, uint32_t asker)
{
	const struct passed_range wanted = {
		.from = offset,
		.to = offset + len,
		.at_ms = loop_now_ms(replicator->loop),
		.worker = asker,
	};
	const uint64_t index = offset / FETCH_UNIT;
	struct passed_unit *u;
	uint32_t last = 0;
	unsigned i;

	if (!replicator->passing.units)
		replicator->passing.units = mem_array(SLOTS, sizeof(*u));
	u = &replicator->passing.units[slot_of(file, index)];
	if (u->file != file || u->index != index)
		*u = (struct passed_unit){ .file = file, .index = index };
	for (i = 0; i < ARRAY_SIZE(u->sent) && !last; i++)
		if (is_sent(replicator, &u->sent[i], &wanted))
			last = u->sent[i].worker;
	memmove(&u->sent[1], &u->sent[0], sizeof(u->sent) - sizeof(wanted));
	u->sent[0] = wanted;
	return last;
}
