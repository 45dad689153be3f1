/*
 * Answers the call `copy`: one block is kept here though its home is another
 * worker.
 *
 * When all goes well: it is learned what the file is; then the block is fetched
 * in order, a few units at once, from the worker that the caller has named, and
 * the call is answered when all of it is in the store.
 *
 * What can fail: a fetch, whose error is told.  What is fetched and not cached
 * ends it: the copy is not complete.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicator.h"

enum { COPY_AHEAD = 4 }; /* units under way at once */

/* One call of copy. */
struct copier {
	struct replicator *replicator;
	struct rpc_call *call;
	struct file *file;
	uint32_t block, from;
	uint64_t at, end; /* what is left of the block */
	uint64_t fetched;
	struct file_wait info;
	struct fetch_wait cached;
};

static void copier_step(struct copier *c);

/* Where the block lies in a file of that length; false: nowhere.  Until the
 * master has said how large blocks are, there is only the first. */
static bool block_range(const struct replicator *replicator, uint32_t index,
			uint64_t length, uint64_t *at, uint64_t *end)
{
	const uint64_t size = replicator->env->block_size;

	*at = size * index;
	*end = size && length - *at > size ? *at + size : length;
	return *at < length && (size || !index);
}

bool copy_is_here(const struct replicator *replicator, struct block_id block)
{
	struct store_file_state st;
	uint64_t at, end;

	return !store_file_state(replicator->store, block.file, &st) &&
	       block_range(replicator, block.index, st.size, &at, &end) &&
	       store_present(replicator->store, block.file, at, end - at) ==
		       end - at;
}

/* ---- what is kept for others ---- */

bool copies_has_own_block(const struct replicator *replicator, uint64_t file)
{
	struct block_id block = { .file = file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(replicator->store, file, &st))
		return false;
	for (; block_range(replicator, block.index, st.size, &at, &end);
	     block.index++)
		if (env_is_home(replicator->env, block, 0) &&
		    store_has_any(replicator->store, file, at, end - at))
			return true;
	return false;
}

/* Whether another block of the file is used here: they go together only. */
static bool has_used_block(const struct replicator *replicator,
			   struct block_id but)
{
	const uint64_t now_ms = loop_now_ms(replicator->loop);
	struct block_id block = { .file = but.file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(replicator->store, but.file, &st))
		return false;
	for (; block_range(replicator, block.index, st.size, &at, &end);
	     block.index++)
		if (block.index != but.index &&
		    heat_uses(&replicator->heat, block, now_ms) >=
			    REPLICAS_HOT / 4)
			return true;
	return false;
}

/* Of what is pinned only the home's is: who made this copy may forget it. */
static void keep_as(struct replicator *replicator, uint64_t file,
		    enum kept_copy as)
{
	if (copies_has_own_block(replicator, file))
		return;
	map_put(&replicator->kept, file, (void *)(uintptr_t)as);
	if (!in_use_is_stale(replicator->fetcher, file))
		store_set_eviction(replicator->store, file,
				   as == COPY_SPARE ? STORE_EVICTS_SPARE
						    : STORE_EVICTS_UNPINNED);
}

void copies_removed(struct replicator *replicator, uint64_t file)
{
	map_remove(&replicator->kept, file);
}

void copies_set_changed(struct replicator *replicator)
{
	struct map *kept = &replicator->kept;
	uint64_t *own = mem_array(kept->used + 1, sizeof(*own));
	struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(kept, &at)))
		if (copies_has_own_block(replicator, slot->key))
			own[n++] = slot->key;
	while (n > 0) {
		map_remove(kept, own[--n]);
		if (!in_use_is_stale(replicator->fetcher, own[n]))
			store_set_eviction(replicator->store, own[n],
					   STORE_EVICTS_BY_POLICY);
	}
	free(own);
}

/* ---- the call ---- */

static void copier_end(struct copier *c, int code, const struct err *err)
{
	struct replicator *replicator = c->replicator;
	const struct block_id block = { c->file->id, c->block };
	const struct copy_reply reply = {
		.fetched = c->fetched,
		.complete = !code && copy_is_here(replicator, block),
	};

	load_end(replicator->loads);
	c->file->copy_from = 0;
	if (reply.complete && !env_is_home(replicator->env, block, 0))
		keep_as(replicator, block.file, COPY_KEPT);
	if (!code)
		rpc_reply(c->call, &reply);
	else if (err && err->msg[0])
		rpc_fail_err(c->call, code, err);
	else
		rpc_fail(c->call, code, "copy: %s", err_text(code));
	file_put(c->file);
	free(c);
	env_release(replicator->env);
}

static void on_cached(struct fetch_wait *wait, int code, const struct err *err)
{
	struct copier *c = container_of(wait, struct copier, cached);

	if (code)
		copier_end(c, code, err);
	else if (!store_present(c->replicator->store, c->file->id, c->at, 1))
		copier_end(c, 0, NULL); /* it will not be */
	else
		copier_step(c);
}

static void fetch_ahead(struct copier *c)
{
	struct replicator *replicator = c->replicator;
	uint64_t at = c->at;
	struct fetch *fetch;
	unsigned n;

	c->file->copy_from = c->from;
	for (n = 0; n < COPY_AHEAD; n++) {
		at += store_present(replicator->store, c->file->id, at,
				    c->end - at);
		if (at >= c->end)
			break;
		fetch = fetch_find(c->file, at);
		if (fetch && fetch->state == FETCH_KEPT) {
			fetch_forget(fetch); /* it came for a reader */
			fetch = NULL;
		}
		if (!fetch) {
			fetch = fetch_start(c->file, at, c->end, 0);
			c->fetched += fetch->len;
		}
		/* It goes into the store, and in place of what is not wanted.
		 */
		fetch->is_home = true;
		fetch->load = replicator->loads->number;
		at = fetch->end;
	}
}

static void copier_step(struct copier *c)
{
	struct fetch *fetch;

	c->at += store_present(c->replicator->store, c->file->id, c->at,
			       c->end - c->at);
	if (c->at >= c->end) {
		copier_end(c, 0, NULL);
		return;
	}
	fetch_ahead(c);
	fetch = fetch_find(c->file, c->at);
	c->cached.done = on_cached;
	fetch_wait(fetch, &c->cached, UINT64_MAX);
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	struct copier *c = container_of(wait, struct copier, info);

	if (!code && !block_range(c->replicator, c->block, c->file->length,
				  &c->at, &c->end))
		code = -EINVAL;
	if (code)
		copier_end(c, code, err);
	else
		copier_step(c);
}

static void on_cancel(void *owner)
{
	struct copier *c = owner;

	list_remove(&c->info.link);
	list_remove(&c->cached.link);
	copier_end(c, -ECANCELED, NULL);
}

void serve_copy(struct replicator *replicator, struct rpc_call *call,
		const struct copy_request *req)
{
	const struct copy_reply none = { 0 };
	struct copier *c;

	if (req->spare) {
		if (map_get(&replicator->kept, req->id) &&
		    !has_used_block(replicator,
				    (struct block_id){ req->id, req->block }))
			keep_as(replicator, req->id, COPY_SPARE);
		rpc_reply(call, &none);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->replicator = replicator;
	c->call = call;
	c->block = req->block;
	c->from = req->from;
	c->file = file_get(replicator->fetcher, req->id);
	c->info.done = on_info;
	list_init(&c->info.link);
	list_init(&c->cached.link);
	env_hold(replicator->env);
	load_begin(replicator->loads);
	rpc_call_on_cancel(call, on_cancel, c);
	if (file_ask_info(c->file, &c->info))
		on_info(&c->info, 0, NULL);
}

void serve_busy(struct replicator *replicator, struct rpc_call *call,
		const struct busy_request *req)
{
	const uint64_t now_ms = loop_now_ms(replicator->loop);
	uint32_t *uses = mem_array(req->ids.n + 1, sizeof(*uses));
	struct busy_reply reply = { .waits = replicator->reads };
	struct block_id block;
	size_t i;

	for (i = 0; i < req->ids.n && i < req->blocks.n; i++) {
		block = (struct block_id){ req->ids.at[i], req->blocks.at[i] };
		uses[i] = copy_is_here(replicator, block)
				  ? heat_uses(&replicator->heat, block, now_ms)
				  : LOST_COPY;
	}
	reply.uses = (schema_u32_array){ uses, i };
	rpc_reply(call, &reply);
	free(uses);
}
