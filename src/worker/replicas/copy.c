/*
 * Writes local replicas, and directs reads to them.
 *
 * A range that this worker relays to a client is written to the replica from
 * the fetch's buffer.  Blocks whose home is here are not relayed, so they are
 * copied within the store: passthrough needs the whole file in one place.
 *
 * Failures: a range that cannot be written is left out.  The next pass over the
 * file relays it again.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/replicas.h"

#define OWN_COPY_BYTES (UINT64_C(1) << 20) /* per step */

/* Returns whether ranges of the file may be written to its replica now. */
static bool copy_is_wanted(const struct replicas *replicas,
			   const struct file *f)
{
	return f->copies_locally && !f->dropped && !f->replaced &&
	       !replicas->env->stopping &&
	       local_replicas_allowed(replicas, f->rules.never,
				      f->rules.max_replicas);
}

static void copy_write(struct replicas *replicas, const struct file *f,
		       struct store_req *req, store_done_fn done)
{
	req->loop = replicas->loop;
	req->file = store_replica_id(f->id);
	req->mount = f->mount;
	req->place = f->place;
	req->file_size = f->length;
	req->rules = (struct store_rules){ .group = f->rules.group,
					   .quota = f->rules.quota };
	store_fill(replicas->store, req, done);
}

/* A revocation may have missed the range that was just written. */
static void copy_written(struct replicas *replicas, const struct file *f)
{
	if (!f->copies_locally)
		store_drop(replicas->store, store_replica_id(f->id));
	replicas->check_due |= f->copy_revocations != replicas->revocations;
}

/* ---- blocks that are cached here ---- */

struct own_copy {
	struct list link;
	struct replicas *replicas;
	struct file *file;
	uint64_t at;
	struct store_req req;
	char *buf;
};

static void own_copy_continue(struct replicas *replicas);

static void on_own_written(struct store_req *req, ssize_t n)
{
	struct own_copy *c = container_of(req, struct own_copy, req);

	c->at = n < 0 ? c->file->length : c->at + req->len;
	copy_written(c->replicas, c->file);
	own_copy_continue(c->replicas);
}

static void on_own_read(struct store_req *req, ssize_t n)
{
	struct own_copy *c = container_of(req, struct own_copy, req);

	if (n == (ssize_t)req->len)
		copy_write(c->replicas, c->file, req, on_own_written);
	else
		on_own_written(req, -1);
}

/* Starts reading the next range that only the ordinary cached file has.
 * Returns false if there is none. */
static bool own_copy_read(struct own_copy *c)
{
	const struct worker_env *env = c->replicas->env;
	const struct file *f = c->file;
	uint64_t len = 0;

	while (c->at < f->length && copy_is_wanted(c->replicas, f)) {
		c->at += store_present(env->store, store_replica_id(f->id),
				       c->at, f->length);
		len = store_present(env->store, f->id, c->at, OWN_COPY_BYTES);
		if (len)
			break;
		c->at = (c->at / env->block_size + 1) * env->block_size;
	}
	if (!len)
		return false;
	if (!c->buf)
		c->buf = mem_resize(NULL, OWN_COPY_BYTES, 1);
	c->req = (struct store_req){
		.loop = env->loop,
		.file = f->id,
		.offset = c->at,
		.buf = c->buf,
		.len = len,
	};
	store_read(env->store, &c->req, on_own_read);
	return true;
}

static void own_copy_continue(struct replicas *replicas)
{
	struct own_copy *c;

	while (!list_empty(&replicas->own_copies)) {
		c = list_entry(replicas->own_copies.next, struct own_copy,
			       link);
		if (own_copy_read(c))
			return;
		list_pop_front(&replicas->own_copies);
		c->file->copies_own_blocks = false;
		file_put(c->file);
		free(c->buf);
		free(c);
	}
	env_release(replicas->env);
}

static void own_copy_start(struct replicas *replicas, struct file *f)
{
	const bool idle = list_empty(&replicas->own_copies);
	struct store_file_state st;
	struct own_copy *c;

	if (f->copies_own_blocks || !f->has_info ||
	    !replicas->env->block_size || !copy_is_wanted(replicas, f) ||
	    store_file_state(replicas->store, f->id, &st))
		return;
	f->copies_own_blocks = true;
	c = mem_alloc(sizeof(*c));
	c->replicas = replicas;
	c->file = file_get(replicas->fetcher, f->id);
	list_push_back(&replicas->own_copies, &c->link);
	if (!idle)
		return;
	env_hold(replicas->env);
	own_copy_continue(replicas);
}

/* ---- relayed ranges ---- */

struct relayed_range {
	struct replicas *replicas;
	struct fetch *fetch;
	struct store_req req;
	bool is_first; /* The replica did not exist. */
};

static void on_relayed_written(struct store_req *req, ssize_t n)
{
	struct relayed_range *r = container_of(req, struct relayed_range, req);
	struct replicas *replicas = r->replicas;
	struct fetch *fetch = r->fetch;
	struct file *f = fetch->file;

	replicas->filling -= fetch->len;
	copy_written(replicas, f);
	if (n >= 0 && r->is_first)
		own_copy_start(replicas, f);
	/* Parts of a larger file stay in memory for a chain broadcast. */
	if (n >= 0 && fetch->state == FETCH_KEPT && fetch->len == f->length)
		fetch_forget(fetch);
	fetch_put(fetch);
	free(r);
	env_release(replicas->env);
}

void local_replicas_note_fetched(struct replicas *replicas, struct fetch *fetch)
{
	const struct file *f = fetch->file;
	struct store_file_state st;
	struct relayed_range *r;

	/* A slow disk must leave buffers for the primary copies. */
	if (fetch->wants_caching || fetch->unsettled ||
	    !copy_is_wanted(replicas, f) ||
	    replicas->filling + fetch->len >
		    replicas->fetcher->fetches.max_filling / 2)
		return;
	r = mem_alloc(sizeof(*r));
	r->replicas = replicas;
	r->fetch = fetch;
	r->is_first = store_file_state(replicas->store, store_replica_id(f->id),
				       &st) != 0;
	if (f->shares_copy)
		r->req.key = pool_source_key(fetch);
	r->req.server_time = f->server_time;
	r->req.offset = fetch->offset;
	r->req.buf = fetch->buf;
	r->req.len = fetch->len;
	replicas->filling += fetch->len;
	fetch_get(fetch);
	env_hold(replicas->env);
	copy_write(replicas, f, &r->req, on_relayed_written);
}

/* A replica stays out of the pool if this worker also caches blocks of the
 * file. Both would be one inode, so evicting the replica would free nothing. */
static bool copy_may_be_shared(const struct worker_env *env,
			       const struct file *f)
{
	struct block_id block = { .file = f->id };
	struct store_file_state st;

	if (!env->pool || !env->block_size || !f->has_info ||
	    !store_file_state(env->store, f->id, &st))
		return false;
	for (; block.index * env->block_size < f->length; block.index++)
		if (env_is_home(env, block, 0))
			return false;
	return true;
}

void local_replicas_start_copy(struct replicas *replicas, struct file *f,
			       uint64_t revocations)
{
	const bool was_copying = f->copies_locally;
	struct store_file_state st;
	struct fetch *fetch;

	if (!was_copying)
		f->shares_copy = copy_may_be_shared(replicas->env, f);
	f->copies_locally = true;
	f->copy_revocations = revocations;
	if (!store_file_state(replicas->store, store_replica_id(f->id), &st))
		own_copy_start(replicas, f);
	/* Ranges that are still in memory will not be fetched again. */
	for (struct list *at = f->fetches.next;
	     !was_copying && at != &f->fetches; at = at->next) {
		fetch = list_entry(at, struct fetch, link);
		if (fetch->state == FETCH_KEPT)
			local_replicas_note_fetched(replicas, fetch);
	}
}

/* ---- reads ---- */

uint64_t local_replicas_find(const struct replicas *replicas, uint64_t file,
			     uint64_t offset, uint64_t len)
{
	const struct worker_env *env = replicas->env;
	const uint64_t replica = store_replica_id(file);
	struct store_file_state st;
	struct block_id block = { .file = file };

	if (!replicas->local_enabled || !env->block_size ||
	    store_file_state(env->store, replica, &st) || offset >= st.size)
		return 0;
	if (len > st.size - offset)
		len = st.size - offset;
	block.index = (uint32_t)(offset / env->block_size);
	/* A home must notice that its primary copy is missing. */
	if (store_present(env->store, replica, offset, len) < len ||
	    env_is_home(env, block, 0))
		return 0;
	return len;
}

void local_replicas_redirect(struct replicas *replicas,
			     struct read_request *req)
{
	const uint64_t len =
		local_replicas_find(replicas, req->id, req->offset, req->len);

	/* Read-ahead continues only while its reader takes what it fetched. */
	if (!len || req->asker ||
	    fetch_find_held(replicas->fetcher, req->id, req->offset))
		return;
	req->id = store_replica_id(req->id);
	req->len = (uint32_t)len;
}
