/* Looks up workers in the current set, and chooses the worker to read a block
 * from.  set_update.c changes the set. */

#include "cluster/set.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

#define BLOCK_SIZE (UINT64_C(256) << 20) /* until the master reports it */
#define MAX_ORDER  8                     /* workers tried for a block */

/* After the set changes, a block's previous home worker is still tried for this
 * long.  By then the master knows which worker has which blocks. */
#define BEFORE_MS 60000

/* How long a queue length reported by a worker is trusted. */
#define WAITS_MS 1000

/* Each read needs its block's home several times, and a block is read in many
 * pieces.  So recent results are kept, in a direct-mapped table. */
#define RECENT_BITS 11

struct recent_home {
	uint64_t file;
	uint32_t index, home;
	uint64_t live_version;
};

void peer_set_init(struct peer_set *s, struct peer_env *env)
{
	*s = (struct peer_set){ .env = env, .block_size = BLOCK_SIZE };
	s->recent = mem_array(1 << RECENT_BITS, sizeof(*s->recent));
	list_init(&s->peers);
	map_init(&s->by_id);
	list_init(&s->waiting);
	list_init(&s->wait_timer.link);
}

void peer_set_disconnect(struct peer_set *s)
{
	struct list *link;
	struct peer *p;

	map_close(&s->by_id);
	map_init(&s->by_id);
	s->digest = 0;
	while ((link = list_pop_front(&s->peers))) {
		p = list_entry(link, struct peer, link);
		peer_close(p);
		free(p);
	}
}

void peer_set_close(struct peer_set *s)
{
	peer_set_forget(s);
	replica_hints_close(&s->copies);
	free(s->recent);
	map_close(&s->by_id);
}

/* ---- membership ---- */

struct peer *peer_set_get(const struct peer_set *s, uint32_t id)
{
	return map_get(&s->by_id, id);
}

struct peer *peer_set_get_live(const struct peer_set *s, uint32_t id)
{
	struct peer *p = peer_set_get(s, id);

	return p && p->live ? p : NULL;
}

/* ---- waiting for a new set ---- */

static void on_wait_timer(struct timer *t)
{
	struct peer_set *s = container_of(t, struct peer_set, wait_timer);
	uint64_t now_ms = loop_now_ms(s->env->loop), next_ms = UINT64_MAX;
	struct list late, *at, *next;
	struct peer_set_wait *wait;

	list_init(&late);
	for (at = s->waiting.next; at != &s->waiting; at = next) {
		next = at->next;
		wait = list_entry(at, struct peer_set_wait, link);
		if (wait->until_ms && wait->until_ms <= now_ms) {
			list_remove(at);
			list_push_back(&late, at);
		} else if (wait->until_ms && wait->until_ms < next_ms) {
			next_ms = wait->until_ms;
		}
	}
	if (next_ms != UINT64_MAX)
		loop_timer_start(s->env->loop, t, next_ms - now_ms,
				 on_wait_timer);
	while ((at = list_pop_front(&late))) {
		wait = list_entry(at, struct peer_set_wait, link);
		wait->done(wait, -ETIMEDOUT, NULL);
	}
}

void peer_set_wait(struct peer_set *s, struct peer_set_wait *wait,
		   uint64_t timeout_ms)
{
	uint64_t now_ms = loop_now_ms(s->env->loop);

	list_push_back(&s->waiting, &wait->link);
	wait->until_ms = timeout_ms ? now_ms + timeout_ms : 0;
	if (!timeout_ms || (!list_empty(&s->wait_timer.link) &&
			    s->wait_timer.at_ms <= wait->until_ms))
		return;
	loop_timer_stop(&s->wait_timer);
	loop_timer_start(s->env->loop, &s->wait_timer, timeout_ms,
			 on_wait_timer);
}

void peer_set_end_waits(struct peer_set *s, int code, const struct err *err)
{
	struct list waiting, *link;
	struct peer_set_wait *wait;

	loop_timer_stop(&s->wait_timer);
	list_take(&waiting, &s->waiting);
	while ((link = list_pop_front(&waiting))) {
		wait = list_entry(link, struct peer_set_wait, link);
		wait->done(wait, code, err);
	}
}

/* ---- choosing a worker for a block ---- */

uint32_t peer_set_home(const struct peer_set *s, struct block_id block)
{
	const uint64_t golden = UINT64_C(0x9e3779b97f4a7c15);
	const uint64_t hash = (block.file * golden + block.index) * golden;
	struct recent_home *r = &s->recent[hash >> (64 - RECENT_BITS)];

	if (r->live_version != s->live_version || r->file != block.file ||
	    r->index != block.index)
		*r = (struct recent_home){ block.file, block.index,
					   placement_home(&s->live, block),
					   s->live_version };
	return r->home;
}

uint32_t peer_set_lasting_home(const struct peer_set *s, struct block_id block)
{
	return s->homes.n == s->live.n ? peer_set_home(s, block)
				       : placement_home(&s->homes, block);
}

struct peer *peer_set_choose(const struct peer_set *s, struct block_id block,
			     unsigned unreached, uint32_t *home)
{
	uint32_t order[MAX_ORDER];
	struct peer *p;
	unsigned n, i;

	*home = peer_set_home(s, block);
	p = *home ? peer_set_get(s, *home) : NULL;
	if (!p || !p->away)
		return p;
	n = placement_order(&s->live, block, order, MAX_ORDER);
	for (i = 1; i < n; i++) {
		p = peer_set_get(s, order[i]);
		if (!p->away)
			return p;
	}
	return peer_set_get(s, order[unreached % n]);
}

static unsigned add_peer_to(const struct peer_set *s, uint32_t id,
			    struct peer **out, unsigned n, unsigned max)
{
	struct peer *p = peer_set_get_live(s, id);
	unsigned i;

	for (i = 0; i < n; i++)
		if (out[i] == p)
			return n;
	if (p && !p->away && peer_has_address(p) && n < max)
		out[n++] = p;
	return n;
}

unsigned peer_set_candidates(const struct peer_set *s, struct block_id block,
			     struct peer **out, unsigned max)
{
	const uint64_t now_ms = loop_now_ms(s->env->loop);
	uint32_t ids[REPLICA_HINTS_MAX], order[MAX_ORDER];
	const unsigned n_ids =
		replica_hints_get(&s->copies, block, now_ms, ids);
	const unsigned n_order =
		placement_order(&s->live, block, order, MAX_ORDER);
	unsigned i, n = 0;

	if (n_order)
		n = add_peer_to(s, order[0], out, n, max);
	for (i = 0; i < n_ids; i++)
		n = add_peer_to(s, ids[i], out, n, max);
	for (i = 1; i < n_order; i++)
		n = add_peer_to(s, order[i], out, n, max);
	return n;
}

static bool is_one_of(uint32_t id, const uint32_t *ids, unsigned n)
{
	unsigned i;

	for (i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

struct peer *peer_set_choose_hedge(const struct peer_set *s,
				   struct block_id block, const uint32_t *asked,
				   unsigned n_asked)
{
	struct peer *all[REPLICA_HINTS_MAX];
	unsigned i, n = peer_set_candidates(s, block, all, REPLICA_HINTS_MAX);

	for (i = 0; i < n; i++)
		if (!peer_is_suspect(all[i]) &&
		    !is_one_of(all[i]->id, asked, n_asked))
			return all[i];
	return NULL;
}

/* An estimate of the number of reads queued at the worker. */
static unsigned queue_of(const struct peer_set *s, const struct peer *p)
{
	const bool fresh = loop_now_ms(s->env->loop) < p->waits_ms + WAITS_MS;

	return fresh && p->waits > p->asked ? p->waits : p->asked;
}

/* Removes suspect workers from the array, unless all are suspect. */
static unsigned without_suspects(struct peer **all, unsigned n)
{
	unsigned i, left = 0;

	for (i = 0; i < n; i++)
		if (!peer_is_suspect(all[i]))
			all[left++] = all[i];
	return left ? left : n;
}

struct peer *peer_set_choose_replica(struct peer_set *s, struct block_id block)
{
	const uint64_t now_ms = loop_now_ms(s->env->loop);
	struct peer *all[REPLICA_HINTS_MAX + 1], *a, *b;
	uint32_t ids[REPLICA_HINTS_MAX];
	unsigned n_ids = replica_hints_get(&s->copies, block, now_ms, ids);
	unsigned n, i;

	/* Even if it is suspect: a range that bypasses it would be missing in
	 * the replica.  A hedged read covers the delay. */
	if (s->local && local_files_has(s->local, block.file) &&
	    (a = peer_set_get_near(s)))
		return a;
	if (!n_ids)
		return NULL;
	n = add_peer_to(s, peer_set_home(s, block), all, 0, 1);
	for (i = 0; i < n_ids; i++)
		n = add_peer_to(s, ids[i], all, n, REPLICA_HINTS_MAX + 1);
	n = without_suspects(all, n);
	for (i = 0; i < n; i++)
		if (peer_is_near(all[i]))
			return all[i];
	if (n < 2)
		return n ? all[0] : NULL;
	s->round_robin++;
	a = all[s->round_robin % n];
	b = all[(s->round_robin + 1 + s->round_robin / n % (n - 1)) % n];
	return queue_of(s, b) < queue_of(s, a) ? b : a;
}

void peer_set_record_hints(struct peer_set *s, struct block_id block,
			   uint32_t worker, const schema_u32_array *copies,
			   unsigned waits, bool has)
{
	const uint64_t now_ms = loop_now_ms(s->env->loop);
	struct peer *p = peer_set_get(s, worker);

	if (p) {
		p->waits = waits;
		p->waits_ms = now_ms;
	}
	if (worker == peer_set_home(s, block) ||
	    (copies->n == 1 && copies->at[0] == worker))
		replica_hints_learn(&s->copies, block, copies->at, copies->n,
				    now_ms);
	else if (!has)
		replica_hints_lost(&s->copies, block, worker);
}

uint32_t peer_set_on_host(const struct peer_set *s, const char *address)
{
	const struct peer *p;
	const struct list *at;

	for (at = s->peers.next; at != &s->peers; at = at->next) {
		p = list_entry(at, const struct peer, link);
		if (p->live && !p->away && peer_is_on_host(p, address))
			return p->id;
	}
	return 0;
}

uint32_t peer_set_near(const struct peer_set *s)
{
	const struct peer *p = s->near ? peer_set_get(s, s->near) : NULL;

	return p && peer_is_near(p) ? p->id : 0;
}

struct peer *peer_set_get_near(const struct peer_set *s)
{
	struct peer *p = s->near ? peer_set_get_live(s, s->near) : NULL;

	return p && peer_is_near(p) && !p->away ? p : NULL;
}

uint32_t peer_set_home_before(const struct peer_set *s, struct block_id block)
{
	if (loop_now_ms(s->env->loop) - s->changed_ms >= BEFORE_MS)
		return 0;
	return placement_home(&s->before, block);
}
