/*
 * Tracks the members of pools.h.
 *
 * The set of workers says whose pool another job has used.  Only those pools
 * are searched, so a job on fresh nodes makes no call at all.
 */

#include "worker/pools/pools.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "store/cache/sharing.h"

enum {
	THREADS = 4,
	/* A member that lets a call time out is avoided for longer each time.
	 */
	AVOID_FIRST_MS = 60 * 1000,
	AVOID_MAX_MS = 3600 * 1000,
};

void pools_init(struct pools *pools, struct worker_env *env,
		struct budget *budget, uint64_t memory)
{
	const int pool = store_pool(env->store);

	pools->env = env;
	pools->budget = budget;
	pools->directory.table.max_bytes = memory;
	map_init(&pools->by_id);
	list_init(&pools->directory.timer.link);
	for (unsigned i = 0; i < POOL_SUBDIRS; i++)
		list_init(&pools->directory.parts[i].lookups);
	if (pool >= 0)
		env->pool = pool_note_user(pool) ? WORKER_POOL_NEW
						 : WORKER_POOL_USED;
}

void pools_close(struct pools *pools)
{
	if (pools->threads)
		workpool_close(pools->threads);
	for (unsigned i = 0; i < pools->n_known; i++) {
		assert(!pools->known[i]->listing);
		free(pools->known[i]);
	}
	free(pools->known);
	free(pools->members);
	map_close(&pools->by_id);
	holder_table_clear(&pools->directory.table);
}

struct workpool *pools_threads(struct pools *pools)
{
	if (!pools->threads && workpool_new(&pools->threads, "pool", THREADS))
		pools->threads = NULL;
	return pools->threads;
}

bool pools_admit(const struct pools *pools, struct rpc_call *call)
{
	if (!pools->env->pool)
		rpc_fail(call, -EOPNOTSUPP,
			 "this worker shares no files with other jobs");
	else if (rpc_call_peer(call)->role != RPC_WORKER)
		rpc_fail(call, -EACCES,
			 "only the job's workers may use the pool");
	else
		return true;
	return false;
}

/* ---- this worker's pool ---- */

static ssize_t pools_check(struct task *t)
{
	const struct pools *pools = container_of(t, struct pools, check);

	return pool_had_second_user(store_pool(pools->env->store));
}

static void pools_on_checked(struct task *t)
{
	struct pools *pools = container_of(t, struct pools, check);

	pools->is_checking = false;
	if (t->status > 0)
		pools->env->pool = WORKER_POOL_USED;
	env_release(pools->env);
}

void pools_heartbeat(struct pools *pools)
{
	struct worker_env *env = pools->env;

	directory_heartbeat(pools);
	if (env->pool != WORKER_POOL_NEW || env->stopping ||
	    pools->n_members < 2 || pools->is_checking || !pools_threads(pools))
		return;
	pools->is_checking = true;
	env_hold(env);
	workpool_submit(pools->threads, env->loop, &pools->check, pools_check,
			pools_on_checked);
}

/* ---- members ---- */

static void pools_add_member(struct pools *pools, const struct peer *peer)
{
	struct pool_member *m = map_get(&pools->by_id, peer->id);

	if (!m) {
		m = mem_alloc(sizeof(*m));
		m->pools = pools;
		m->id = peer->id;
		m->number = (uint16_t)pools->n_known;
		pools->known = mem_resize(pools->known, pools->n_known + 1,
					  sizeof(struct pool_member *));
		pools->known[pools->n_known++] = m;
		map_put(&pools->by_id, m->id, m);
	}
	m->is_used = peer->pool == WORKER_POOL_USED;
	pools->n_used_peers += m->is_used && m->id != pools->env->cluster->self;
	pools->members[pools->n_members++] = m;
}

static int pools_compare_members(const void *a, const void *b)
{
	const struct pool_member *const *x = a, *const *y = b;

	return ((*x)->id > (*y)->id) - ((*x)->id < (*y)->id);
}

uint32_t pools_owner(const struct pools *pools, uint32_t prefix)
{
	assert(pools->n_members);
	return pools->members[(uint64_t)prefix * pools->n_members >> 32]->id;
}

/* The inverse of pools_owner(). */
static uint64_t pools_first_prefix(const struct pools *pools, uint64_t member)
{
	return ((member << 32) + pools->n_members - 1) / pools->n_members;
}

void pools_workers_changed(struct pools *pools)
{
	const struct cluster *cluster = pools->env->cluster;
	const struct worker_set *live = &cluster->set.live;
	const struct peer *peer;

	if (!pools->env->pool)
		return;
	pools->members = mem_resize(pools->members, live->n + 1,
				    sizeof(struct pool_member *));
	pools->n_members = pools->n_used_peers = 0;
	for (unsigned i = 0; i < live->n; i++) {
		peer = peer_set_get(&cluster->set, live->workers[i].id);
		if (peer->pool)
			pools_add_member(pools, peer);
	}
	qsort(pools->members, pools->n_members, sizeof(struct pool_member *),
	      pools_compare_members);
	for (unsigned i = 0; i < pools->n_members; i++)
		if (pools->members[i]->id == cluster->self)
			directory_assign(
				pools, (uint32_t)pools_first_prefix(pools, i),
				(uint32_t)(pools_first_prefix(pools, i + 1) -
					   1));
}

struct peer *pools_peer(const struct pools *pools, uint32_t worker)
{
	const struct worker_env *env = pools->env;
	const struct pool_member *m = map_get(&pools->by_id, worker);
	struct peer *peer = peer_set_get_live(&env->cluster->set, worker);

	if (!m || !peer || peer->away || !peer_has_address(peer) ||
	    env->stopping || loop_now_ms(env->loop) < m->avoided_until_ms)
		return NULL;
	return peer;
}

void pools_note_failure(struct pools *pools, uint32_t worker,
			const struct rpc_pending *call, int code)
{
	struct pool_member *m = map_get(&pools->by_id, worker);
	struct peer *peer = pools_peer(pools, worker);

	if (peer && code == -ETIMEDOUT)
		m->avoided_until_ms =
			loop_now_ms(pools->env->loop) +
			backoff_ms(m->timeouts++, AVOID_FIRST_MS, AVOID_MAX_MS);
	else if (peer && !call->answered && code != -ECANCELED)
		peer_unreached(peer, call, code);
}
