/*
 * Serves the `fill` call: caches bytes that a job's gateway has read from the
 * storage (wire/objects.h).  They count as a read that has missed the cache.
 * The bytes of a guess become a fetch instead, which keeps them in
 * memory if the store has no space to spare.
 *
 * Failures: bytes that cannot be cached are declined, and a later read fetches
 * them.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "store/cache/sharing.h"
#include "worker/state.h"

/* A write is retried for about a second if its space is about to be freed. */
enum { RETRY_FIRST_MS = 4, RETRY_MS = 250, RETRIES_MAX = 10 };

/* NOLINTNEXTLINE(misc-redundant-expression): they are defined apart. */
static_assert(FILL_PAGE == STORE_PAGE, "the bytes go to the store unchanged");

struct fill_call {
	struct worker *w;
	struct rpc_call *call;
	const struct fill_request *req;
	struct file *file;
	struct file_wait info;
	struct mount_wait mount;
	struct store_req store;
	struct fetch_wait guess;
	struct timer retry;
	unsigned retries;
};

static struct block_id fill_block(const struct fill_call *c)
{
	const uint64_t size = c->w->env.block_size;

	return (struct block_id){
		.file = c->req->id,
		.index = size ? (uint32_t)(c->req->offset / size) : 0,
	};
}

static void fill_end(struct fill_call *c, int code, bool cached)
{
	if (code)
		rpc_fail_err(c->call, code, NULL);
	else
		rpc_reply(c->call, &(struct fill_reply){ cached });
	file_put(c->file);
	env_release(&c->w->env);
	free(c);
}

/* The warning about a cache that is too small must count these bytes too. */
static void fill_count_overflow(const struct fill_call *c)
{
	const struct fetch fetch = {
		.file = c->file,
		.offset = c->store.offset,
		.end = c->store.offset + c->store.len,
		.len = c->store.len,
		.source = SOURCE_UFS,
		.fill = c->store,
	};

	accounting_note_fill(&fetch);
}

static void fill_write(struct timer *t);

static void fill_on_written(struct store_req *req, ssize_t result)
{
	struct fill_call *c = container_of(req, struct fill_call, store);
	struct fetcher *fetcher = &c->w->fetcher;
	const enum outcome refused = result == ERR_NOT_ADMITTED
					     ? OUTCOME_NOT_ADMITTED
				     : result == -ENOSPC ? OUTCOME_NO_SPACE
							 : OUTCOME_DISK;

	if (result == -ENOSPC && req->space_is_coming && !c->w->env.stopping &&
	    c->retries < RETRIES_MAX) {
		loop_timer_start(
			fetcher->loop, &c->retry,
			backoff_ms(c->retries++, RETRY_FIRST_MS, RETRY_MS),
			fill_write);
		return;
	}
	fill_count_overflow(c);
	if (result < 0) {
		history_note_file(c->file,
				  history_refine(refused, req->refusal), 0);
	} else if (c->file->dropped && !in_use_is_stale(fetcher, req->file)) {
		store_drop(fetcher->store, req->file);
	} else {
		history_note_file(c->file, OUTCOME_CACHED, 0);
		fetcher->o.cached(fetcher->o.owner, fill_block(c), false);
	}
	fill_end(c, 0, result >= 0);
}

static void fill_write(struct timer *t)
{
	struct fill_call *c = container_of(t, struct fill_call, retry);

	store_fill(c->w->env.store, &c->store, fill_on_written);
}

static void fill_on_guess_settled(struct fetch_wait *wait, int code,
				  const struct err *)
{
	struct fill_call *c = container_of(wait, struct fill_call, guess);
	const struct store_req *s = &c->store;

	fill_end(c, code,
		 store_present(c->w->env.store, s->file, s->offset, s->len) >=
			 s->len);
}

static void fill_begin(struct fill_call *c)
{
	const uint64_t at = c->req->offset;
	const struct fetch_options o = {
		.exact = true,
		.preload = true,
		.given = c->req->bytes.ptr,
	};
	struct fetch *fetch;

	if (!c->req->is_guess) {
		fill_write(&c->retry);
	} else if (fetch_find(c->file, at) ||
		   store_present(c->w->env.store, c->file->id, at, 1)) {
		fill_on_guess_settled(&c->guess, 0, NULL);
	} else {
		fetch = fetch_start(c->file, at, at + c->req->bytes.len, &o);
		fetch->key = c->store.key;
		c->guess.ahead = true;
		c->guess.done = fill_on_guess_settled;
		fetch_wait(fetch, &c->guess, UINT64_MAX);
	}
}

/* The gateway has compared the version of its response with the file's. */
static void fill_on_mount(struct mount_wait *wait, struct open_mount *m, int,
			  const struct err *)
{
	struct fill_call *c = container_of(wait, struct fill_call, mount);
	const struct file *f = c->file;

	if (m && !f->staged.draft && !f->changing && !f->replaced &&
	    !f->dropped)
		c->store.key =
			mount_pool_key(m, f->path, &f->version, f->length);
	if (m)
		mount_put(m);
	fill_begin(c);
}

static void fill_count(const struct fill_call *c)
{
	const struct fill_request *req = c->req;
	struct mount_counts *counts = &c->w->env.mount_counts;

	metric_add(METRIC_fetched_bytes, req->bytes.len);
	mount_counts_add(counts, c->file->mount, MOUNT_FETCHED_BYTES,
			 req->bytes.len);
	if (req->is_guess) {
		metric_add(METRIC_fetched_ahead, req->bytes.len);
		return;
	}
	if (req->opens)
		reads_count_open(&c->w->reads, req->id);
	use_note(&c->w->reads, &(struct use){ USE_READ, req->id, req->offset,
					      req->bytes.len });
	accounting_note_served(c->call, req->bytes.len);
	mount_counts_add_read(counts, c->file->mount, true, req->bytes.len);
}

static bool fill_fits(const struct fill_request *req, uint64_t length)
{
	const uint64_t len = req->bytes.len;

	return len && req->offset % FILL_BYTES + len <= FILL_BYTES &&
	       req->offset % FILL_PAGE == 0 && req->offset < length &&
	       len <= length - req->offset &&
	       (len % FILL_PAGE == 0 || len == length - req->offset);
}

static void fill_on_info(struct file_wait *wait, int code, const struct err *)
{
	struct fill_call *c = container_of(wait, struct fill_call, info);
	const struct worker_env *env = &c->w->env;
	const struct file *f = c->file;

	if (code || !fill_fits(c->req, f->length)) {
		fill_end(c, code ? code : -EINVAL, false);
		return;
	}
	fill_count(c);
	if (f->dropped || f->rules.never || env->stopping ||
	    !env_is_lasting_home(env, fill_block(c))) {
		fill_end(c, 0, false);
		return;
	}
	c->store = (struct store_req){
		.loop = c->w->fetcher.loop,
		.file = f->id,
		.mount = f->mount,
		.place = f->place,
		.file_size = f->length,
		.server_time = f->server_time,
		.offset = c->req->offset,
		.buf = (void *)(uintptr_t)c->req->bytes.ptr,
		.len = c->req->bytes.len,
		.purpose = STORE_FOR_READ,
		.rules = f->rules,
	};
	c->mount.done = fill_on_mount;
	if (store_pool(env->store) >= 0)
		mount_get(&c->w->mounts, &c->mount, f->mount);
	else
		fill_begin(c);
}

void serve_fill(void *role, struct rpc_call *call, const void *request)
{
	struct fill_call *c = mem_alloc(sizeof(*c));

	c->w = role;
	c->call = call;
	c->req = request;
	c->file = file_get(&c->w->fetcher, c->req->id);
	c->info.done = fill_on_info;
	env_hold(&c->w->env);
	if (file_await_info(c->file, &c->info))
		fill_on_info(&c->info, 0, NULL);
}
