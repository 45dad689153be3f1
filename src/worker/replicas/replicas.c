/*
 * Assigns the roles of cached files, and serves the calls with which a home
 * worker manages its hot replicas here.
 *
 * One rule applies to all roles: a file is a primary copy if one of its cached
 * blocks has its home here.  So a pin applies only at the current homes, and
 * changes to the set of workers leave no pinned files behind.
 */

#include "worker/replicas/replicas.h"

#include <stdlib.h>

#include "base/mem.h"

void replicas_init(struct replicas *replicas, struct worker_env *env,
		   struct fetcher *fetcher, struct loads *loads, bool local)
{
	replicas->env = env;
	replicas->loop = env->loop;
	replicas->store = env->store;
	replicas->cluster = env->cluster;
	replicas->fetcher = fetcher;
	replicas->loads = loads;
	replicas->local_enabled = local;
	replicas->credit = CREDIT_MAX;
	replicas->check_due = true;
	list_init(&replicas->checks);
	list_init(&replicas->plans);
	list_init(&replicas->tick.link);
	list_init(&replicas->own_copies);
	map_init(&replicas->by_block);
}

void replicas_close(struct replicas *replicas)
{
	hot_replicas_forget(replicas);
	map_close(&replicas->by_block);
	sightings_close(&replicas->sightings);
	broadcasts_close(replicas);
}

/* ---- cached blocks ---- */

/* Gets the block's byte range in a file of `length` bytes.  Returns false if
 * there is no such block.  Only block 0 exists until the master has sent the
 * block size. */
static bool block_range(const struct replicas *replicas, uint32_t index,
			uint64_t length, uint64_t *at, uint64_t *end)
{
	const uint64_t size = replicas->env->block_size;

	*at = size * index;
	*end = size && length - *at > size ? *at + size : length;
	return *at < length && (size || !index);
}

bool replicas_has_block(const struct replicas *replicas, struct block_id block)
{
	struct store_file_state st;
	uint64_t at, end;

	return !store_file_state(replicas->store, block.file, &st) &&
	       block_range(replicas, block.index, st.size, &at, &end) &&
	       store_present(replicas->store, block.file, at, end - at) ==
		       end - at;
}

/* Whether a cached block of the file satisfies `test`. */
static bool has_block_where(const struct replicas *replicas, uint64_t file,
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

/* Returns whether another block of the file is in use here.  The store evicts
 * whole files only. */
static bool has_used_block(const struct replicas *replicas, struct block_id but)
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

/* ---- roles ---- */

/* A file that is not cached counts as a primary copy. */
static enum store_role role_of(const struct replicas *replicas, uint64_t file)
{
	struct store_file_state st;

	return store_file_state(replicas->store, file, &st) ? STORE_PRIMARY
							    : st.role;
}

static void assign_role(struct replicas *replicas, uint64_t file,
			enum store_role role)
{
	if (has_block_where(replicas, file, env_is_lasting_home))
		role = STORE_PRIMARY;
	store_set_role(replicas->store, file, role);
}

void replicas_update_role(struct replicas *replicas, uint64_t file)
{
	const enum store_role role = role_of(replicas, file);

	/* A stale version has no current home, and stays for its readers. */
	if (!in_use_is_stale(replicas->fetcher, file))
		assign_role(replicas, file,
			    role == STORE_PRIMARY ? STORE_FORMER_PRIMARY
						  : role);
}

void replicas_note_filled(struct replicas *replicas, struct block_id block,
			  bool is_stand_in_copy)
{
	if (is_stand_in_copy)
		assign_role(replicas, block.file, STORE_SPARE_REPLICA);
	else if (role_of(replicas, block.file) != STORE_PRIMARY &&
		 env_is_lasting_home(replicas->env, block))
		store_set_role(replicas->store, block.file, STORE_PRIMARY);
}

static bool is_home_for_now(const struct worker_env *env, struct block_id block)
{
	return env_is_home(env, block, 0);
}

void replicas_note_loaded(struct replicas *replicas, uint64_t file, bool is_hot)
{
	const struct peer_set *set = &replicas->cluster->set;

	if (is_hot)
		assign_role(replicas, file, STORE_HOT_REPLICA);
	else if (set->homes.n > set->live.n &&
		 has_block_where(replicas, file, is_home_for_now))
		assign_role(replicas, file, STORE_LOADED_REPLICA);
}

/* ---- calls from a home ---- */

void serve_copy(struct replicas *replicas, struct rpc_call *call,
		const struct copy_request *req)
{
	const struct block_id block = { req->id, req->block };
	const enum store_role role = role_of(replicas, req->id);

	if (req->spare) {
		if (role == STORE_HOT_REPLICA &&
		    !has_used_block(replicas, block))
			assign_role(replicas, req->id, STORE_SPARE_REPLICA);
		rpc_reply(call, &(struct copy_reply){ 0 });
	} else if (role != STORE_SPARE_REPLICA &&
		   replicas_has_block(replicas, block)) {
		/* It keeps its role: a policy may require this copy. */
		rpc_reply(call, &(struct copy_reply){ .complete = true });
	} else {
		serve_load_block(replicas->loads, call, req);
	}
}

void serve_busy(struct replicas *replicas, struct rpc_call *call,
		const struct busy_request *req)
{
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	uint32_t *uses = mem_array(req->ids.n + 1, sizeof(*uses));
	struct busy_reply reply = { .waits = replicas->reads };
	struct block_id block;
	size_t i;

	for (i = 0; i < req->ids.n && i < req->blocks.n; i++) {
		block = (struct block_id){ req->ids.at[i], req->blocks.at[i] };
		uses[i] = replicas_has_block(replicas, block)
				  ? heat_uses(&replicas->heat, block, now_ms)
				  : LOST_REPLICA;
	}
	reply.uses = (schema_u32_array){ uses, i };
	rpc_reply(call, &reply);
	free(uses);
}
