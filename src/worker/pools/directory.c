/*
 * Serves the `pool_find` call from this worker's range of the directory.
 *
 * The directory is filled on demand, in parts that match the subdirectories of
 * a pool.  The first lookup in a part waits until the members have listed it.
 * Each call also names the other parts, which a small pool lists at once.  So a
 * job without misses scans nothing, and no lookup needs the whole of a pool.
 *
 * Other jobs keep changing the pools, so the directory expires.  Its lifetime
 * grows with its cost.
 *
 * Failures: lookups do not wait for a member that is unreachable, or whose
 * calls have taken PATIENCE_MS in all.  Its blocks are added when they arrive.
 * A member that fails a call is called again after a growing pause.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "worker/pools/pools.h"

#define PATIENCE_MS timeout_scaled(3000)

enum {
	POLL_MS = 100,
	/* Calls in flight, except overdue ones.  Each may need a handshake. */
	LISTINGS_MAX = 16,
	RETRY_FIRST_MS = 500,
	RETRY_MAX_MS = 60 * 1000,
	/* The terms of the lifetime. */
	LIFE_MS_PER_MEMBER = 500,
	LIFE_BLOCKS_PER_MS = 5,
	LIFE_PER_WAIT = 20,
};

struct pool_listing {
	struct pool_member *member;
	struct rpc_pending call;
	struct pool_list_request req;
	uint8_t subdirs[POOL_SUBDIRS];
};

struct pool_lookup {
	struct pools *pools;
	struct rpc_call *call;
	const struct pool_find_request *req;
	struct peer_set_wait epoch;
	struct list link;
};

static void directory_advance(struct pools *pools);

/* ---- listing ---- */

static void directory_add(struct pool_member *m, schema_u64_array blocks)
{
	struct pool_directory *d = &m->pools->directory;

	d->blocks += blocks.n;
	for (size_t i = 0; i < blocks.n; i++) {
		const struct holder_entry entry = {
			.tag = (uint32_t)(blocks.at[i] >> 32),
			.pages = (uint16_t)blocks.at[i],
			.holder = m->number,
		};

		holder_table_add(&d->table, entry);
	}
}

static void directory_on_listed(struct rpc_pending *p, int code,
				const void *reply)
{
	struct pool_listing *l = container_of(p, struct pool_listing, call);
	const struct pool_list_reply *r = reply;
	struct pool_member *m = l->member;
	struct pools *pools = m->pools;
	struct pool_directory *d = &pools->directory;
	const uint64_t now_ms = loop_now_ms(pools->env->loop);

	m->spent_ms += now_ms - p->sent_ms;
	d->slowest_ms = most(d->slowest_ms, least(m->spent_ms, PATIENCE_MS));
	if (code || !r->done || r->done > l->req.subdirs.len) {
		m->retry_ms = now_ms + backoff_ms(m->failures++, RETRY_FIRST_MS,
						  RETRY_MAX_MS);
		pools_note_failure(pools, m->id, p, code);
	} else if (l->req.first == d->first && l->req.last == d->last) {
		for (unsigned i = 0; i < r->done; i++)
			m->is_listed[l->subdirs[i]] = true;
		directory_add(m, r->blocks);
		m->failures = 0;
	}
	m->listing = NULL;
	free(l);
	directory_advance(pools);
	env_release(pools->env);
}

/* Gets the member's unlisted parts that lookups have needed, or the others. */
static size_t directory_unlisted(const struct pool_member *m, bool needed,
				 uint8_t *out)
{
	const struct pool_directory *d = &m->pools->directory;
	size_t n = 0;

	for (unsigned i = pool_prefix_subdir(d->first);
	     i <= pool_prefix_subdir(d->last); i++)
		if (!m->is_listed[i] &&
		    (d->parts[i].state != PART_UNUSED) == needed)
			out[n++] = (uint8_t)i;
	return n;
}

static bool directory_may_call(const struct pool_member *m)
{
	return m->is_used && !m->listing &&
	       loop_now_ms(m->pools->env->loop) >= m->retry_ms &&
	       pools_peer(m->pools, m->id);
}

/* The call has no deadline, so a member that hangs is awaited only once. */
static void directory_list(struct pool_member *m)
{
	const struct pool_directory *d = &m->pools->directory;
	uint8_t subdirs[POOL_SUBDIRS];
	size_t n = directory_unlisted(m, true, subdirs);
	struct peer *peer = pools_peer(m->pools, m->id);
	struct pool_listing *l;

	assert(peer && !m->listing);
	if (!n)
		return;
	n += directory_unlisted(m, false, subdirs + n);
	m->listing = l = mem_alloc(sizeof(*l));
	memcpy(l->subdirs, subdirs, n);
	l->member = m;
	l->req = (struct pool_list_request){ d->first,
					     d->last,
					     { l->subdirs, n } };
	env_hold(m->pools->env);
	rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(pool_list), &l->call,
		 &l->req, directory_on_listed);
}

static void directory_list_in_turn(struct pools *pools)
{
	const uint64_t now_ms = loop_now_ms(pools->env->loop);
	struct pool_directory *d = &pools->directory;
	struct pool_member *m;
	unsigned n = 0;

	for (unsigned i = 0; i < pools->n_members; i++) {
		m = pools->members[i];
		n += m->listing &&
		     now_ms < m->listing->call.sent_ms + PATIENCE_MS;
	}
	for (unsigned i = 0; i < pools->n_members && n < LISTINGS_MAX; i++) {
		d->turn = (d->turn + 1) % pools->n_members;
		m = pools->members[d->turn];
		if (directory_may_call(m)) {
			directory_list(m);
			n += m->listing != NULL;
		}
	}
}

static bool directory_awaits(const struct pools *pools, unsigned part)
{
	const uint64_t now_ms = loop_now_ms(pools->env->loop);

	if (now_ms >= pools->directory.parts[part].until_ms)
		return false;
	for (unsigned i = 0; i < pools->n_members; i++) {
		const struct pool_member *m = pools->members[i];

		if (m->is_listed[part] || m->spent_ms >= PATIENCE_MS)
			continue;
		if (directory_may_call(m)) /* It waits for its turn. */
			return true;
		if (m->listing &&
		    m->spent_ms + now_ms <
			    m->listing->call.sent_ms + PATIENCE_MS &&
		    pools_peer(pools, m->id))
			return true;
	}
	return false;
}

/* ---- lookups ---- */

static void directory_answer(struct pool_lookup *l)
{
	struct pools *pools = l->pools;
	struct holder_entry found[POOL_HOLDERS];
	const unsigned n =
		holder_table_find(&pools->directory.table, l->req->tag, found);
	uint32_t workers[POOL_HOLDERS];

	for (unsigned i = 0; i < n; i++)
		workers[i] = pools->known[found[i].holder]->id;
	rpc_reply(l->call, &(struct pool_find_reply){ { workers, n } });
	free(l);
	env_release(pools->env);
}

static void directory_on_poll(struct timer *t)
{
	directory_advance(container_of(t, struct pools, directory.timer));
}

/* Starts the calls that are due, and answers the lookups that need not wait. */
static void directory_advance(struct pools *pools)
{
	struct pool_directory *d = &pools->directory;
	struct list ready, *link;
	bool waits = false;

	if (!d->begun_ms)
		d->begun_ms = loop_now_ms(pools->env->loop);
	directory_list_in_turn(pools);
	list_init(&ready);
	for (unsigned i = 0; i < POOL_SUBDIRS; i++) {
		if (d->parts[i].state != PART_LISTING)
			continue;
		if (directory_awaits(pools, i)) {
			waits = true;
			continue;
		}
		d->parts[i].state = PART_READY;
		while ((link = list_pop_front(&d->parts[i].lookups)))
			list_push_back(&ready, link);
	}
	loop_timer_stop(&d->timer);
	if (waits)
		loop_timer_start(pools->env->loop, &d->timer, POLL_MS,
				 directory_on_poll);
	while ((link = list_pop_front(&ready)))
		directory_answer(list_entry(link, struct pool_lookup, link));
}

/* Makes the next lookup in each part check that all members have listed it. */
static void directory_reopen_parts(struct pool_directory *d)
{
	for (unsigned i = 0; i < POOL_SUBDIRS; i++)
		if (d->parts[i].state == PART_READY)
			d->parts[i].state = PART_UNUSED;
}

static void directory_clear(struct pools *pools)
{
	struct pool_directory *d = &pools->directory;

	holder_table_clear(&d->table);
	directory_reopen_parts(d);
	d->begun_ms = d->blocks = d->slowest_ms = 0;
	for (unsigned i = 0; i < pools->n_known; i++) {
		struct pool_member *m = pools->known[i];

		m->spent_ms = 0;
		memset(m->is_listed, false, sizeof(m->is_listed));
	}
}

void directory_assign(struct pools *pools, uint32_t first, uint32_t last)
{
	struct pool_directory *d = &pools->directory;

	if (d->first == first && d->last == last)
		directory_reopen_parts(d);
	else
		directory_clear(pools);
	d->first = first;
	d->last = last;
	/* Each owner begins with another member. */
	d->turn = (unsigned)((uint64_t)first * pools->n_members >> 32);
}

static void directory_expire(struct pools *pools)
{
	struct pool_directory *d = &pools->directory;
	const uint64_t now_ms = loop_now_ms(pools->env->loop);
	const uint64_t life_ms =
		(uint64_t)pools->n_members * LIFE_MS_PER_MEMBER +
		d->blocks / LIFE_BLOCKS_PER_MS + d->slowest_ms * LIFE_PER_WAIT;

	if (d->begun_ms && now_ms > d->begun_ms + life_ms &&
	    list_empty(&d->timer.link))
		directory_clear(pools);
}

void directory_heartbeat(struct pools *pools)
{
	directory_expire(pools);
	if (pools->directory.begun_ms)
		directory_advance(pools);
}

static void directory_on_epoch(struct peer_set_wait *wait, int,
			       const struct err *)
{
	struct pool_lookup *l = container_of(wait, struct pool_lookup, epoch);
	struct pool_directory *d = &l->pools->directory;
	const uint32_t prefix = l->req->prefix;
	struct directory_part *part = &d->parts[pool_prefix_subdir(prefix)];

	directory_expire(l->pools);
	if (part->state == PART_READY || prefix < d->first ||
	    prefix > d->last) {
		directory_answer(l);
		return;
	}
	list_push_back(&part->lookups, &l->link);
	if (part->state == PART_UNUSED) {
		part->state = PART_LISTING;
		part->until_ms = loop_now_ms(l->pools->env->loop) + PATIENCE_MS;
		directory_advance(l->pools);
	}
}

void serve_pool_find(struct pools *pools, struct rpc_call *call,
		     const struct pool_find_request *req)
{
	struct pool_lookup *l;

	if (!pools_admit(pools, call))
		return;
	l = mem_alloc(sizeof(*l));
	*l = (struct pool_lookup){ pools, call, req,
				   .epoch.done = directory_on_epoch };
	env_hold(pools->env);
	if (env_wait_for_epoch(pools->env, &l->epoch, req->epoch))
		directory_on_epoch(&l->epoch, 0, NULL);
}
