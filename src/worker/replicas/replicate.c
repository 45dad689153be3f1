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
#include "worker/state.h"

enum { COPY_AHEAD = 4 }; /* units under way at once */

/* One call of copy. */
struct copier {
	struct worker *w;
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
static bool block_range(const struct worker *w, uint32_t index, uint64_t length,
			uint64_t *at, uint64_t *end)
{
	const uint64_t size = w->control.block_size;

	*at = size * index;
	*end = size && length - *at > size ? *at + size : length;
	return *at < length && (size || !index);
}

bool copy_is_here(const struct worker *w, struct block_id block)
{
	struct store_file_state st;
	uint64_t at, end;

	return !store_file_state(w->store, block.file, &st) &&
	       block_range(w, block.index, st.size, &at, &end) &&
	       store_present(w->store, block.file, at, end - at) == end - at;
}

/* ---- what is kept for others ---- */

bool copies_has_own_block(const struct worker *w, uint64_t file)
{
	struct block_id block = { .file = file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(w->store, file, &st))
		return false;
	for (; block_range(w, block.index, st.size, &at, &end); block.index++)
		if (control_keeps(w, block, 0) &&
		    store_has_any(w->store, file, at, end - at))
			return true;
	return false;
}

/* Whether another block of the file is used here: they go together only. */
static bool has_used_block(const struct worker *w, struct block_id but)
{
	const uint64_t now_ms = loop_now_ms(w->loop);
	struct block_id block = { .file = but.file };
	struct store_file_state st;
	uint64_t at, end;

	if (store_file_state(w->store, but.file, &st))
		return false;
	for (; block_range(w, block.index, st.size, &at, &end); block.index++)
		if (block.index != but.index &&
		    heat_uses(&w->copies.heat, block, now_ms) >=
			    REPLICAS_HOT / 4)
			return true;
	return false;
}

/* Of what is pinned only the home's is: who made this copy may forget it. */
static void keep_as(struct worker *w, uint64_t file, enum kept_copy as)
{
	if (copies_has_own_block(w, file))
		return;
	map_put(&w->copies.kept, file, (void *)(uintptr_t)as);
	if (!in_use_is_stale(w, file))
		store_set_eviction(w->store, file,
				   as == COPY_SPARE ? STORE_EVICTS_SPARE
						    : STORE_EVICTS_UNPINNED);
}

void copies_removed(struct worker *w, uint64_t file)
{
	map_remove(&w->copies.kept, file);
}

void copies_set_changed(struct worker *w)
{
	struct map *kept = &w->copies.kept;
	uint64_t *own = mem_array(kept->used + 1, sizeof(*own));
	struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(kept, &at)))
		if (copies_has_own_block(w, slot->key))
			own[n++] = slot->key;
	while (n > 0) {
		map_remove(kept, own[--n]);
		if (!in_use_is_stale(w, own[n]))
			store_set_eviction(w->store, own[n],
					   STORE_EVICTS_BY_POLICY);
	}
	free(own);
}

/* ---- the call ---- */

static void copier_end(struct copier *c, int code, const struct err *err)
{
	struct worker *w = c->w;
	const struct block_id block = { c->file->id, c->block };
	const struct copy_reply reply = {
		.fetched = c->fetched,
		.complete = !code && copy_is_here(w, block),
	};

	load_end(w);
	c->file->copy_from = 0;
	if (reply.complete && !control_keeps(w, block, 0))
		keep_as(w, block.file, COPY_KEPT);
	if (!code)
		rpc_reply(c->call, &reply);
	else if (err && err->msg[0])
		rpc_fail_err(c->call, code, err);
	else
		rpc_fail(c->call, code, "copy: %s", err_text(code));
	file_put(c->file);
	free(c);
	worker_end(w);
}

static void on_cached(struct fetch_wait *wait, int code, const struct err *err)
{
	struct copier *c = container_of(wait, struct copier, cached);

	if (code)
		copier_end(c, code, err);
	else if (!store_present(c->w->store, c->file->id, c->at, 1))
		copier_end(c, 0, NULL); /* it will not be */
	else
		copier_step(c);
}

static void fetch_ahead(struct copier *c)
{
	struct worker *w = c->w;
	uint64_t at = c->at;
	struct fetch *fetch;
	unsigned n;

	c->file->copy_from = c->from;
	for (n = 0; n < COPY_AHEAD; n++) {
		at += store_present(w->store, c->file->id, at, c->end - at);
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
		fetch->load = w->load.number;
		at = fetch->end;
	}
}

static void copier_step(struct copier *c)
{
	struct fetch *fetch;

	c->at += store_present(c->w->store, c->file->id, c->at, c->end - c->at);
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

	if (!code &&
	    !block_range(c->w, c->block, c->file->length, &c->at, &c->end))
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

void serve_copy(void *role, struct rpc_call *call, const void *request)
{
	const struct copy_request *req = request;
	const struct copy_reply none = { 0 };
	struct worker *w = role;
	struct copier *c;

	if (req->spare) {
		if (map_get(&w->copies.kept, req->id) &&
		    !has_used_block(w,
				    (struct block_id){ req->id, req->block }))
			keep_as(w, req->id, COPY_SPARE);
		rpc_reply(call, &none);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->w = w;
	c->call = call;
	c->block = req->block;
	c->from = req->from;
	c->file = file_get(w, req->id);
	c->info.done = on_info;
	list_init(&c->info.link);
	list_init(&c->cached.link);
	worker_begin(w);
	load_begin(w);
	rpc_call_on_cancel(call, on_cancel, c);
	if (file_ask_info(c->file, &c->info))
		on_info(&c->info, 0, NULL);
}

void serve_busy(void *role, struct rpc_call *call, const void *request)
{
	const struct busy_request *req = request;
	struct worker *w = role;
	const uint64_t now_ms = loop_now_ms(w->loop);
	uint32_t *uses = mem_array(req->ids.n + 1, sizeof(*uses));
	struct busy_reply reply = { .waits = w->copies.reads };
	struct block_id block;
	size_t i;

	for (i = 0; i < req->ids.n && i < req->blocks.n; i++) {
		block = (struct block_id){ req->ids.at[i], req->blocks.at[i] };
		uses[i] = copy_is_here(w, block)
				  ? heat_uses(&w->copies.heat, block, now_ms)
				  : LOST_COPY;
	}
	reply.uses = (schema_u32_array){ uses, i };
	rpc_reply(call, &reply);
	free(uses);
}
