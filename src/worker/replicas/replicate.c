/*
 * Serves the `copy` call, with which a block's home worker (the one that
 * hashing assigns to it) asks this worker to store an extra replica, and the
 * `busy` call, which reports our load.
 *
 * After looking up the file, the block is fetched in order, a few ranges at a
 * time, from the worker that the caller names.  The reply is sent when the
 * whole block is in the store.
 *
 * Failures: a fetch error becomes the reply.  If a fetched range is not cached,
 * the call ends and reports the replica as incomplete.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/hot_replicas.h"

enum { COPY_AHEAD = 4 }; /* fetches in flight per call */

/* One `copy` call. */
struct replica_fill {
	struct hot_replicas *replicas;
	struct rpc_call *call;
	struct file *file;
	uint32_t block, from;
	uint64_t at, end; /* the rest of the block */
	uint64_t fetched;
	struct file_wait info;
	struct fetch_wait cached;
};

static void replica_fill_step(struct replica_fill *c);

/* Gets the block's byte range in a file of `length` bytes.  Returns false if
 * there is no such block.  Only block 0 exists until the master has sent the
 * block size. */
static bool block_range(const struct hot_replicas *replicas, uint32_t index,
			uint64_t length, uint64_t *at, uint64_t *end)
{
	const uint64_t size = replicas->env->block_size;

	*at = size * index;
	*end = size && length - *at > size ? *at + size : length;
	return *at < length && (size || !index);
}

bool hot_replicas_has_block(const struct hot_replicas *replicas,
			    struct block_id block)
{
	struct store_file_state st;
	uint64_t at, end;

	return !store_file_state(replicas->store, block.file, &st) &&
	       block_range(replicas, block.index, st.size, &at, &end) &&
	       store_present(replicas->store, block.file, at, end - at) ==
		       end - at;
}

/* ---- replicas held for other workers ---- */

/* Whether a cached block of the file satisfies `test`. */
static bool has_block_where(const struct hot_replicas *replicas, uint64_t file,
			    bool (*test)(const struct worker_env *env,
					 struct block_id block))
{
	struct block_id block = { .file = file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(replicas->store, file, &st))
		return false;
	for (; block_range(replicas, block.index, st.size, &at, &end);
	     block.index++)
		if (store_has_any(replicas->store, file, at, end - at) &&
		    test(replicas->env, block))
			return true;
	return false;
}

bool hot_replicas_has_home_block(const struct hot_replicas *replicas,
				 uint64_t file)
{
	return has_block_where(replicas, file, env_is_lasting_home);
}

/* Returns whether another block of the file is in use here.  The store evicts
 * whole files only. */
static bool has_used_block(const struct hot_replicas *replicas,
			   struct block_id but)
{
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	struct block_id block = { .file = but.file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(replicas->store, but.file, &st))
		return false;
	for (; block_range(replicas, block.index, st.size, &at, &end);
	     block.index++)
		if (block.index != but.index &&
		    heat_uses(&replicas->heat, block, now_ms) >=
			    REPLICAS_HOT / 4)
			return true;
	return false;
}

/* A replica is never pinned, only the home worker's file is.  The home worker
 * may forget this replica, which would then stay forever. */
static void hold_replica(struct hot_replicas *replicas, uint64_t file,
			 enum held_replica as)
{
	if (hot_replicas_has_home_block(replicas, file))
		return;
	map_put(&replicas->kept, file, (void *)(uintptr_t)as);
	if (!in_use_is_stale(replicas->fetcher, file))
		store_set_eviction(replicas->store, file,
				   as == REPLICA_RECLAIMABLE
					   ? STORE_EVICTS_RECLAIMABLE
					   : STORE_EVICTS_UNPINNED);
}

void hot_replicas_note_removed(struct hot_replicas *replicas, uint64_t file)
{
	map_remove(&replicas->kept, file);
}

/* Makes a replica an ordinary cached file. */
static void adopt_replica(struct hot_replicas *replicas, uint64_t file)
{
	map_remove(&replicas->kept, file);
	if (!in_use_is_stale(replicas->fetcher, file))
		store_set_eviction(replicas->store, file,
				   STORE_EVICTS_BY_POLICY);
}

void hot_replicas_note_filled(struct hot_replicas *replicas,
			      struct block_id block, bool is_stand_in_copy)
{
	if (is_stand_in_copy)
		hold_replica(replicas, block.file, REPLICA_RECLAIMABLE);
	else if (map_get(&replicas->kept, block.file) &&
		 env_is_lasting_home(replicas->env, block))
		adopt_replica(replicas, block.file);
}

static bool is_home_for_now(const struct worker_env *env, struct block_id block)
{
	return env_is_home(env, block, 0);
}

void hot_replicas_note_loaded(struct hot_replicas *replicas, uint64_t file)
{
	const struct peer_set *set = &replicas->cluster->set;

	if (set->homes.n > set->live.n &&
	    has_block_where(replicas, file, is_home_for_now))
		hold_replica(replicas, file, REPLICA_LOADED);
}

void hot_replicas_workers_changed(struct hot_replicas *replicas)
{
	struct map *kept = &replicas->kept;
	uint64_t *own = mem_array(kept->used + 1, sizeof(*own));
	struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(kept, &at)))
		if (hot_replicas_has_home_block(replicas, slot->key))
			own[n++] = slot->key;
	while (n > 0)
		adopt_replica(replicas, own[--n]);
	free(own);
}

/* ---- the call ---- */

static void replica_fill_end(struct replica_fill *c, int code,
			     const struct err *err)
{
	struct hot_replicas *replicas = c->replicas;
	const struct block_id block = { c->file->id, c->block };
	const struct copy_reply reply = {
		.fetched = c->fetched,
		.complete = !code && hot_replicas_has_block(replicas, block),
	};

	load_end(replicas->loads);
	c->file->replicate_from = 0;
	if (reply.complete && !env_is_lasting_home(replicas->env, block))
		hold_replica(replicas, block.file, REPLICA_IN_USE);
	if (!code)
		rpc_reply(c->call, &reply);
	else if (err && err->msg[0])
		rpc_fail_err(c->call, code, err);
	else
		rpc_fail(c->call, code, "copy: %s", err_text(code));
	file_put(c->file);
	free(c);
	env_release(replicas->env);
}

static void on_cached(struct fetch_wait *wait, int code, const struct err *err)
{
	struct replica_fill *c =
		container_of(wait, struct replica_fill, cached);

	if (code)
		replica_fill_end(c, code, err);
	else if (!store_present(c->replicas->store, c->file->id, c->at, 1))
		replica_fill_end(c, 0,
				 NULL); /* The store has refused the range. */
	else
		replica_fill_step(c);
}

static void fetch_ahead(struct replica_fill *c)
{
	struct hot_replicas *replicas = c->replicas;
	uint64_t at = c->at;
	struct fetch *fetch;
	unsigned n;

	c->file->replicate_from = c->from;
	for (n = 0; n < COPY_AHEAD; n++) {
		at += store_present(replicas->store, c->file->id, at,
				    c->end - at);
		if (at >= c->end)
			break;
		fetch = fetch_find(c->file, at);
		if (fetch && fetch->state == FETCH_KEPT) {
			/* It was fetched for a reader, and not cached. */
			fetch_forget(fetch);
			fetch = NULL;
		}
		if (!fetch) {
			fetch = fetch_start(c->file, at, c->end, 0);
			c->fetched += fetch->len;
		}
		/* Cache the range, in place of unused files as a load does. */
		fetch->is_home = true;
		fetch->load = replicas->loads->number;
		at = fetch->end;
	}
}

static void replica_fill_step(struct replica_fill *c)
{
	struct fetch *fetch;

	c->at += store_present(c->replicas->store, c->file->id, c->at,
			       c->end - c->at);
	if (c->at >= c->end) {
		replica_fill_end(c, 0, NULL);
		return;
	}
	fetch_ahead(c);
	fetch = fetch_find(c->file, c->at);
	c->cached.done = on_cached;
	fetch_wait(fetch, &c->cached, UINT64_MAX);
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	struct replica_fill *c = container_of(wait, struct replica_fill, info);

	if (!code && !block_range(c->replicas, c->block, c->file->length,
				  &c->at, &c->end))
		code = -EINVAL;
	if (code)
		replica_fill_end(c, code, err);
	else
		replica_fill_step(c);
}

static void on_cancel(void *owner)
{
	struct replica_fill *c = owner;

	list_remove(&c->info.link);
	list_remove(&c->cached.link);
	replica_fill_end(c, -ECANCELED, NULL);
}

void serve_copy(struct hot_replicas *replicas, struct rpc_call *call,
		const struct copy_request *req)
{
	const struct copy_reply none = { 0 };
	struct replica_fill *c;

	if (req->spare) {
		if (map_get(&replicas->kept, req->id) &&
		    !has_used_block(replicas,
				    (struct block_id){ req->id, req->block }))
			hold_replica(replicas, req->id, REPLICA_RECLAIMABLE);
		rpc_reply(call, &none);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->replicas = replicas;
	c->call = call;
	c->block = req->block;
	c->from = req->from;
	c->file = file_get(replicas->fetcher, req->id);
	c->info.done = on_info;
	list_init(&c->info.link);
	list_init(&c->cached.link);
	env_hold(replicas->env);
	load_begin(replicas->loads);
	rpc_call_on_cancel(call, on_cancel, c);
	if (file_await_info(c->file, &c->info))
		on_info(&c->info, 0, NULL);
}

void serve_busy(struct hot_replicas *replicas, struct rpc_call *call,
		const struct busy_request *req)
{
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	uint32_t *uses = mem_array(req->ids.n + 1, sizeof(*uses));
	struct busy_reply reply = { .waits = replicas->reads };
	struct block_id block;
	size_t i;

	for (i = 0; i < req->ids.n && i < req->blocks.n; i++) {
		block = (struct block_id){ req->ids.at[i], req->blocks.at[i] };
		uses[i] = hot_replicas_has_block(replicas, block)
				  ? heat_uses(&replicas->heat, block, now_ms)
				  : LOST_REPLICA;
	}
	reply.uses = (schema_u32_array){ uses, i };
	rpc_reply(call, &reply);
	free(uses);
}
