#include "worker/replicas/broadcast.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/sources.h"
#include "worker/state.h"

/* Of one range that is asked for at a time: small, since who is last in line
 * waits for one from each before him. */
#define PART (UINT64_C(128) << 10)

#define FOLLOW_MS 10000 /* for a part from a worker that may wait itself */
#define HOME_MS   30000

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

void passing_close(struct worker *w)
{
	free(w->passing.units);
	free(w->passing.blocks);
}

/* ---- the home ---- */

static bool is_long(const struct worker *w, uint64_t file)
{
	const struct file *f = map_get(&w->files.by_id, file);
	struct store_file_state st = { 0 };

	if (f && f->has_info)
		return f->length >= PASSING_LEAST;
	return !store_file_state(w->store, file, &st) &&
	       st.size >= PASSING_LEAST;
}

/* Whether several read the block now. */
static bool is_shared(struct worker *w, struct block_id block, uint64_t reader)
{
	const uint64_t now_ms = loop_now_ms(w->loop);
	struct shared_block *s;

	if (!w->passing.blocks)
		w->passing.blocks = mem_array(SLOTS, sizeof(*s));
	s = &w->passing.blocks[slot_of(block.file, block.index)];
	if (s->block.file != block.file || s->block.index != block.index)
		*s = (struct shared_block){ .block = block, .reader = reader };
	if (s->reader != reader && now_ms < s->at_ms + TOGETHER_MS)
		s->until_ms = now_ms + SHARED_MS;
	s->reader = reader;
	s->at_ms = now_ms;
	return now_ms < s->until_ms;
}

unsigned passing_copies(struct worker *w, struct block_id block,
			const struct rpc_call *call, uint32_t *out)
{
	const struct peer_set *set = &w->cluster.set;
	const struct rpc_peer *peer = rpc_call_peer(call);
	const uint64_t reader = rpc_call_caller(call);
	const uint32_t self = w->control.id;
	unsigned n = copies_list(w, block, out);

	if (n || !self || set->live.n < 2)
		return n;
	if (placement_home(&set->live, block) != self)
		out[0] = peer->local && is_long(w, block.file) ? self : 0;
	else if (is_shared(w, block, reader) && !peer->local &&
		 is_long(w, block.file))
		out[0] = peer_set_beside(set, peer->address);
	else
		return 0;
	return out[0] != 0;
}

static bool is_sent(const struct worker *w, const struct passed_range *r,
		    const struct passed_range *wanted)
{
	const struct peer *peer = peer_set_get_live(&w->cluster.set, r->worker);

	return peer && !peer->away && r->worker != wanted->worker &&
	       r->from <= wanted->from && r->to >= wanted->to &&
	       wanted->at_ms < r->at_ms + SENT_MS;
}

uint32_t passing_last(struct worker *w, uint64_t file, uint64_t offset,
		      uint32_t len, uint32_t asker)
{
	const struct passed_range wanted = {
		.from = offset,
		.to = offset + len,
		.at_ms = loop_now_ms(w->loop),
		.worker = asker,
	};
	const uint64_t index = offset / FETCH_UNIT;
	struct passed_unit *u;
	uint32_t last = 0;
	unsigned i;

	if (!w->passing.units)
		w->passing.units = mem_array(SLOTS, sizeof(*u));
	u = &w->passing.units[slot_of(file, index)];
	if (u->file != file || u->index != index)
		*u = (struct passed_unit){ .file = file, .index = index };
	for (i = 0; i < ARRAY_SIZE(u->sent) && !last; i++)
		if (is_sent(w, &u->sent[i], &wanted))
			last = u->sent[i].worker;
	memmove(&u->sent[1], &u->sent[0], sizeof(u->sent) - sizeof(wanted));
	u->sent[0] = wanted;
	return last;
}

/* ---- who passes on ---- */

static void on_part(struct rpc_pending *p, int code, const void *reply);

/* The next bytes of the range; false: that worker is not there. */
static bool ask_part(struct fetch *fetch, uint32_t worker,
		     enum passing_step step)
{
	struct worker *w = fetch->file->w;
	struct peer *peer = peer_set_get_live(&w->cluster.set, worker);
	const size_t left = fetch->len - fetch->got;
	const struct read_request req = {
		.id = fetch->file->id,
		.offset = fetch->offset + fetch->got,
		.len = (uint32_t)(left < PART ? left : PART),
		.epoch = w->cluster.set.live.epoch,
		.peer = true,
		.asker = step == PASSING_ASKS ? w->control.id : 0,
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
		.deadline_ms = loop_now_ms(w->loop) +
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
	struct worker *w = fetch->file->w;
	const uint32_t home =
		placement_home(&w->cluster.set.live, fetch_block(fetch));

	if (fetch->passing != PASSING_NOT_ASKED || fetch->is_home ||
	    fetch->instead_of || !w->control.id || home == w->control.id ||
	    fetch->file->length < PASSING_LEAST)
		return false;
	return ask_part(fetch, home, PASSING_ASKS);
}

static void on_part(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = container_of(p, struct fetch, peer);
	const struct worker *w = fetch->file->w;
	const enum passing_step step = fetch->passing;
	const struct read_reply *r = reply;
	const uint32_t home =
		placement_home(&w->cluster.set.live, fetch_block(fetch));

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
