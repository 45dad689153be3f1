/*
 * Implements env.h: the worker's clock, the count of operations that shutdown
 * must wait for, and the check of which blocks hashing assigns to this worker.
 */

#include "worker/common/env.h"

#include <assert.h>
#include <errno.h>

#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"

/* How long a request waits for a newer set of workers. */
#define EPOCH_TIMEOUT_MS timeout_scaled(1000)

uint64_t env_wall_ms(const struct worker_env *env)
{
	return env->wall_ms ? env->wall_ms() : clock_wall_ms();
}

void env_hold(struct worker_env *env)
{
	env->busy++;
}

void env_release(struct worker_env *env)
{
	assert(env->busy > 0);
	if (--env->busy == 0 && env->drained)
		env->idle(env);
}

bool env_is_home(const struct worker_env *env, struct block_id block,
		 uint32_t instead_of)
{
	const struct peer_set *set = &env->cluster->set;
	const uint32_t self = env->id;
	uint32_t order[2], home;

	if (!self)
		return true;
	home = peer_set_home(set, block);
	if (!home || home == self)
		return true;
	return home == instead_of &&
	       placement_order(&set->live, block, order, 2) == 2 &&
	       order[1] == self;
}

bool env_is_lasting_home(const struct worker_env *env, struct block_id block)
{
	const uint32_t home = peer_set_lasting_home(&env->cluster->set, block);

	return !env->id || !home || home == env->id;
}

void env_note_epoch(struct worker_env *env, uint64_t epoch)
{
	/* The set is of no use before we know our own id in it. */
	if (epoch > env->cluster->set.live.epoch && env->id)
		cluster_refresh(env->cluster);
}

bool env_wait_for_epoch(struct worker_env *env, struct peer_set_wait *wait,
			uint64_t epoch)
{
	if (epoch <= env->cluster->set.live.epoch || env->cluster->stopped)
		return true;
	peer_set_wait(&env->cluster->set, wait, EPOCH_TIMEOUT_MS);
	env_note_epoch(env, epoch);
	return false;
}

int env_master_error(struct cluster_call *call, int code)
{
	if (!code || call->heard || code == -ECANCELED)
		return code;
	return err_set(&call->err, -ESHUTDOWN,
		       "the worker cannot reach any master: %s", call->err.msg);
}
