/*
 * Drops the blocks that rebalancing has copied to their homes.  Otherwise they
 * would stay, while the only copies of older files were evicted.
 *
 * A file without a block of this worker is dropped whole.  From other files,
 * one run of blocks is cut at a time.  Hot replicas stay, and so do the copies
 * that a load has asked for.
 *
 * Failures: nothing is cut from a file that may have been granted, or that is
 * still being read after a few attempts.  The call fails if the set of workers
 * is not the caller's.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicas.h"

#define BUSY_MS      50
#define FILE_RETRIES 10
#define CALL_RETRIES 200

struct moved_drop {
	struct replicas *replicas;
	struct rpc_call *call;
	const struct drop_request *req;
	size_t file;     /* the index in `req->moved` */
	uint64_t offset; /* in that file */
	unsigned file_retries, call_retries;
	struct peer_set_wait set;
	struct store_req cut;
	struct timer retry;
};

static void moved_continue(struct moved_drop *m);

/* A restarting home has a stand-in, which may be this worker. */
static bool has_moved(const struct worker_env *env, uint64_t file, uint64_t at)
{
	const struct block_id block = { file,
					(uint32_t)(at / env->block_size) };

	return !env_is_lasting_home(env, block) && !env_is_home(env, block, 0);
}

static void moved_next_file(struct moved_drop *m)
{
	m->file++;
	m->offset = 0;
	m->file_retries = 0;
}

static void on_moved_retry(struct timer *t)
{
	moved_continue(container_of(t, struct moved_drop, retry));
}

static void on_cut(struct store_req *req, ssize_t result)
{
	struct moved_drop *m = container_of(req, struct moved_drop, cut);

	if (result == -EBUSY && m->file_retries++ < FILE_RETRIES &&
	    m->call_retries++ < CALL_RETRIES) {
		loop_timer_start(req->loop, &m->retry, BUSY_MS, on_moved_retry);
		return;
	}
	m->offset = req->offset + req->len;
	if (result)
		moved_next_file(m);
	moved_continue(m);
}

/* Finds the next run of moved blocks of which some bytes are here. */
static bool moved_find_run(struct moved_drop *m, uint64_t file, uint64_t size)
{
	const struct worker_env *env = m->replicas->env;
	uint64_t end;

	for (uint64_t at = m->offset; at < size; at = end + env->block_size) {
		for (end = at; end < size && has_moved(env, file, end);)
			end += env->block_size;
		m->cut = (struct store_req){
			.loop = env->loop,
			.file = file,
			.offset = at,
			.len = (end < size ? end : size) - at,
		};
		if (end > at && store_has_any(env->store, file, at, m->cut.len))
			return true;
	}
	return false;
}

/* Returns false if it has to wait for the store. */
static bool moved_drop_file(struct moved_drop *m, uint64_t file)
{
	struct replicas *replicas = m->replicas;
	struct store_file_state st;

	if (store_file_state(replicas->store, file, &st) || st.requested ||
	    st.role == STORE_HOT_REPLICA ||
	    in_use_is_stale(replicas->fetcher, file) ||
	    !moved_find_run(m, file, st.size))
		return true;
	if (m->cut.len == st.size) {
		store_drop(replicas->store, file);
		return true;
	}
	store_drop_range(replicas->store, &m->cut, on_cut);
	return false;
}

static void moved_continue(struct moved_drop *m)
{
	struct worker_env *env = m->replicas->env;
	const bool is_current = env->block_size && !env->stopping &&
				env->cluster->set.live.epoch == m->req->epoch;

	for (; is_current && m->file < m->req->moved.n; moved_next_file(m))
		if (!moved_drop_file(m, m->req->moved.at[m->file]))
			return;
	if (is_current)
		rpc_reply(m->call, &(struct drop_reply){ 0 });
	else
		rpc_fail(m->call, ERR_WRONG_EPOCH,
			 "the set of workers has changed");
	free(m);
	env_release(env);
}

static void on_moved_set(struct peer_set_wait *wait, int, const struct err *)
{
	moved_continue(container_of(wait, struct moved_drop, set));
}

void serve_drop_moved(struct replicas *replicas, struct rpc_call *call,
		      const struct drop_request *req)
{
	struct moved_drop *m = mem_alloc(sizeof(*m));

	m->replicas = replicas;
	m->call = call;
	m->req = req;
	m->set.done = on_moved_set;
	list_init(&m->set.link);
	list_init(&m->retry.link);
	env_hold(replicas->env);
	if (env_wait_for_epoch(replicas->env, &m->set, req->epoch))
		moved_continue(m);
}
