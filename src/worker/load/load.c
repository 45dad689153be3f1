/*
 * Serves the `load` call: caches all blocks of a file that have their home or a
 * requested replica on this worker.
 *
 * After looking up the file and the set of workers, the loader goes through the
 * file.  It keeps a few fetches in flight, and waits until each is in the
 * store.  With a bandwidth limit it waits for the limiter first (job_limit.h),
 * and keeps only a fraction of a second's bytes in flight.  A job without a
 * limit yields to readers instead (throttle.h).
 *
 * Failures: a fetch error becomes the reply.  If a fetched range is not cached,
 * the load ends and is reported as incomplete.  If the reason is that the file
 * has just changed, a job gets -EAGAIN instead, so that it waits longer.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/load/loads.h"

/* One call of load. */
struct file_load {
	struct loads *loads;
	struct rpc_call *call;
	struct file *file;
	uint64_t at; /* present up to here, as far as it is ours */
	uint64_t fetched, epoch;
	unsigned copies; /* that there shall be of each block, one at least */
	bool complete;
	/* Who takes part, if not all do: their ids as they came, and those of
	 * them that there are. */
	uint32_t *ids;
	size_t n_ids;
	struct placement_worker *chosen;
	unsigned n_chosen;
	struct job_limit *limit; /* NULL: no limit */
	struct job_limit_wait turn;
	bool yields;
	bool background; /* It belongs to a load job. */
	struct throttle_slot yielding;
	struct file_wait info;
	struct peer_set_wait set;
	struct fetch_wait cached;
};

enum { LOAD_AHEAD = 4 }; /* units under way at once */

#define MOMENTS 4 /* a second */

/* Calls that come less than this after each other are one load. */
#define LOAD_GAP_MS 10000

static void load_step(struct file_load *l);
static void load_go_on(struct file_load *l);

void load_begin(struct loads *loads)
{
	if (!loads->calls &&
	    (!loads->number ||
	     loop_now_ms(loads->loop) > loads->ended_ms + LOAD_GAP_MS))
		loads->number++;
	loads->calls++;
}

void load_end(struct loads *loads)
{
	loads->calls--;
	loads->ended_ms = loop_now_ms(loads->loop);
}

static void loader_end(struct file_load *l)
{
	struct loads *loads = l->loads;

	load_end(loads);
	throttle_release(loads, &l->yielding);
	if (l->limit)
		job_limit_put(&loads->limits, l->limit);
	if (l->file) {
		l->file->replicate_from = 0;
		file_put(l->file);
	}
	free(l->ids);
	free(l->chosen);
	free(l);
	env_release(loads->env);
}

static void load_fail(struct file_load *l, int code, const struct err *err)
{
	if (err && err->msg[0])
		rpc_fail_err(l->call, code, err);
	else
		rpc_fail(l->call, code, "load: %s", err_text(code));
	loader_end(l);
}

/* What came last was not cached for want of room. */
static bool load_is_full(const struct file_load *l)
{
	const struct fetch *fetch = fetch_find(l->file, l->at);

	return fetch && fetch->state == FETCH_KEPT &&
	       (fetch->outcome == OUTCOME_NOT_ADMITTED ||
		fetch->outcome == OUTCOME_NO_SPACE);
}

static bool load_is_too_early(const struct file_load *l)
{
	const struct fetch *fetch = fetch_find(l->file, l->at);

	return fetch && fetch->state == FETCH_KEPT &&
	       fetch->outcome == OUTCOME_UNSETTLED;
}

static void load_answer(struct file_load *l)
{
	const struct load_reply reply = {
		.bytes = l->file->length,
		.fetched = l->fetched,
		.complete = l->complete,
		.full = !l->complete && load_is_full(l),
	};

	if (!l->complete && l->background && load_is_too_early(l))
		rpc_fail(l->call, -EAGAIN,
			 "%s: changed in the storage within the last 2 s, so "
			 "it cannot be cached yet; load it again later, or "
			 "check that the storage's clock is not ahead",
			 l->file->path);
	else
		rpc_reply(l->call, &reply);
	loader_end(l);
}

static void on_cached(struct fetch_wait *wait, int code, const struct err *err)
{
	struct file_load *l = container_of(wait, struct file_load, cached);

	if (code) {
		load_fail(l, code, err);
		return;
	}
	/* A range that has come and is not there will not be. */
	l->complete = store_present(l->loads->store, l->file->id, l->at, 1) > 0;
	if (l->complete)
		load_step(l);
	else
		load_answer(l);
}

/* Whether we are to have the block.  If so, *first is who has it before us, or
 * 0. */
static bool is_ours(const struct file_load *l, struct block_id block,
		    uint32_t *first)
{
	const struct worker_set *live = &l->loads->cluster->set.live;
	const uint32_t self = l->loads->env->id;
	const struct worker_set chosen = { live->epoch, l->chosen,
					   l->n_chosen };
	uint32_t order[16];
	unsigned i, n;

	*first = 0;
	if (!self || !live->n)
		return true; /* as far as is known */
	n = placement_order(l->n_ids ? &chosen : live, block, order,
			    l->copies < ARRAY_SIZE(order) ? l->copies
							  : ARRAY_SIZE(order));
	for (i = 0; i < n && order[i] != self; i++)
		;
	if (i)
		*first = order[0];
	return i < n;
}

/* The next byte from `at` on that is ours to cache and not there. */
static uint64_t load_next(const struct file_load *l, uint64_t at)
{
	const uint64_t size = l->file->length,
		       block = l->loads->env->block_size;
	struct block_id id = { .file = l->file->id };
	uint32_t first;
	uint64_t end;

	while (at < size) {
		id.index = block ? (uint32_t)(at / block) : 0;
		end = block && size - at > block - at % block
			      ? at + block - at % block
			      : size;
		if (is_ours(l, id, &first))
			at += store_present(l->loads->store, id.file, at,
					    end - at);
		else
			at = end;
		if (at < end)
			break;
	}
	return at;
}

/* Units that may be under way. */
static unsigned load_units(const struct file_load *l)
{
	const uint64_t n =
		l->limit ? l->limit->limiter.rate / MOMENTS / FETCH_UNIT
			 : LOAD_AHEAD;

	if (l->yields && throttle_has_readers(l->loads))
		return 1;
	return n < 1 ? 1 : n < LOAD_AHEAD ? (unsigned)n : LOAD_AHEAD;
}

static struct fetch *load_fetch(struct file_load *l, uint64_t at)
{
	const uint64_t block = l->loads->env->block_size;
	const struct block_id id = {
		.file = l->file->id,
		.index = block ? (uint32_t)(at / block) : 0,
	};
	struct fetch *fetch;

	is_ours(l, id, &l->file->replicate_from);
	fetch = l->background
			? fetch_start_background(l->file, at, at + FETCH_UNIT)
			: fetch_start(l->file, at, at + FETCH_UNIT, 0);
	l->fetched += fetch->len;
	if (l->limit)
		job_limit_charge(l->limit, fetch->len);
	return fetch;
}

static void load_ahead(struct file_load *l)
{
	uint64_t at = l->at, size = l->file->length;
	const unsigned units = load_units(l);
	struct fetch *fetch;
	unsigned n;

	for (n = 0; n < units && at < size; n++) {
		at = load_next(l, at);
		if (at >= size)
			break;
		fetch = fetch_find(l->file, at);
		if (fetch && fetch->state == FETCH_KEPT &&
		    (fetch->unsettled || fetch->outcome == OUTCOME_DISK_SLOW ||
		     fetch->outcome == OUTCOME_UNPERSISTED ||
		     fetch->outcome == OUTCOME_NOT_HOME)) {
			fetch_forget(fetch); /* it may be otherwise by now */
			fetch = NULL;
		}
		if (!fetch)
			fetch = load_fetch(l, at);
		fetch->load = l->loads->number;
		fetch->is_home = true; /* a copy is kept as well */
		at = fetch->end;
	}
}

/* A reader may have fetched meanwhile what was missing. */
static void load_after_wait(struct file_load *l)
{
	l->at = load_next(l, l->at);
	load_go_on(l);
}

static void on_load_turn(struct job_limit_wait *wait)
{
	load_after_wait(container_of(wait, struct file_load, turn));
}

static void on_yielded(struct throttle_slot *turn)
{
	load_after_wait(container_of(turn, struct file_load, yielding));
}

static void load_step(struct file_load *l)
{
	l->at = load_next(l, l->at);
	if (l->yields && l->at < l->file->length) {
		throttle_release(l->loads, &l->yielding);
		l->yielding.mount = l->file->mount;
		l->yielding.bytes = l->file->length - l->at < FETCH_UNIT
					    ? l->file->length - l->at
					    : FETCH_UNIT;
		if (!throttle_take(l->loads, &l->yielding))
			return;
	}
	/* Who is through need not wait, unless nobody else knows what is owed.
	 */
	if (l->limit && (l->at < l->file->length || l->limit->users == 1) &&
	    !job_limit_ready(l->limit, &l->turn))
		return;
	load_go_on(l);
}

static void load_go_on(struct file_load *l)
{
	struct fetch *fetch;

	if (l->at >= l->file->length) {
		l->complete = true;
		load_answer(l);
		return;
	}
	load_ahead(l);
	fetch = fetch_find(l->file, l->at);
	if (!fetch) {
		load_fail(l, -EIO, NULL);
	} else if (fetch->state == FETCH_KEPT) {
		l->complete = false; /* it could not be cached just now */
		load_answer(l);
	} else {
		l->cached.done = on_cached;
		fetch_wait(fetch, &l->cached, UINT64_MAX);
	}
}

/* Those of the ids that there are. */
static void load_choose(struct file_load *l)
{
	const struct worker_set *live = &l->loads->cluster->set.live;
	unsigned i;
	size_t k;

	if (!l->n_ids)
		return;
	l->chosen = mem_array(live->n + 1, sizeof(*l->chosen));
	for (i = 0; i < live->n; i++)
		for (k = 0; k < l->n_ids; k++)
			if (live->workers[i].id == l->ids[k])
				l->chosen[l->n_chosen++] = live->workers[i];
}

/* The file and the set are known: we know what is ours. */
static void load_start(struct file_load *l)
{
	const uint64_t ours = l->loads->cluster->set.live.epoch;
	struct err err;

	if (l->epoch && l->epoch < ours)
		load_fail(l,
			  err_set(&err, ERR_WRONG_EPOCH,
				  "the set of workers has changed: its epoch "
				  "is %" PRIu64 ", not %" PRIu64,
				  ours, l->epoch),
			  &err);
	else {
		load_choose(l);
		load_step(l);
	}
}

static void on_load_set(struct peer_set_wait *wait, int code ATTR_UNUSED,
			const struct err *err ATTR_UNUSED)
{
	load_start(container_of(wait, struct file_load, set));
}

static void on_load_info(struct file_wait *wait, int code,
			 const struct err *err)
{
	struct file_load *l = container_of(wait, struct file_load, info);

	if (code)
		load_fail(l, code, err);
	else if (env_wait_for_epoch(l->loads->env, &l->set, l->epoch))
		load_start(l);
}

static void on_load_cancel(void *owner)
{
	struct file_load *l = owner;

	list_remove(&l->info.link);
	list_remove(&l->set.link);
	list_remove(&l->cached.link);
	list_remove(&l->turn.link);
	load_fail(l, -ECANCELED, NULL);
}

void serve_load(struct loads *loads, struct rpc_call *call,
		const struct load_request *req)
{
	struct file_load *l = mem_alloc(sizeof(*l));

	l->loads = loads;
	l->call = call;
	l->epoch = req->epoch;
	l->copies = req->copies ? req->copies : 1;
	l->n_ids = req->workers.n;
	l->ids = mem_copy(req->workers.at, l->n_ids * sizeof(*l->ids));
	if (req->bandwidth)
		l->limit = job_limit_get(&loads->limits, loads->loop, req->job,
					 req->bandwidth);
	l->background = l->cached.background = req->job != 0;
	l->yields = req->job && !req->bandwidth;
	l->yielding.begin = on_yielded;
	list_init(&l->yielding.link);
	l->turn.done = on_load_turn;
	list_init(&l->turn.link);
	l->complete = true;
	l->set.done = on_load_set;
	list_init(&l->set.link);
	list_init(&l->info.link);
	list_init(&l->cached.link);
	l->file = file_get(loads->fetcher, req->id);
	/* Who could name a path could have any object cached as this file. */
	if (rpc_call_peer(call)->has_key)
		file_take_info(l->file, &req->file, req->epoch);
	l->info.done = on_load_info;
	env_hold(loads->env);
	load_begin(loads);
	rpc_call_on_cancel(call, on_load_cancel, l);
	if (file_await_info(l->file, &l->info))
		on_load_info(&l->info, 0, NULL);
}

void loads_init(struct loads *loads, struct worker_env *env,
		struct fetcher *fetcher, uint64_t max_fetching)
{
	loads->env = env;
	loads->loop = env->loop;
	loads->store = env->store;
	loads->cluster = env->cluster;
	loads->fetcher = fetcher;
	loads->max_fetching = max_fetching;
	throttle_open(loads);
}
