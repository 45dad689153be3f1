/*
 * Caches all blocks of one file that have their home or a requested replica on
 * this worker (load_order.h).
 *
 * After looking up the file if necessary, the loader goes through the
 * file.  It keeps a few fetches in flight, and waits until each is in the
 * store.  With a bandwidth limit it waits for the limiter first (job_limit.h),
 * and keeps only a fraction of a second's bytes in flight.  A job without a
 * limit yields to readers instead (throttle.h).
 * So does a preload, which covers one piece of the file, and reserves space for
 * it first (preload_room.h).
 *
 * Failures: a fetch error becomes the result.  If a fetched range is not
 * cached, the load ends and is reported as incomplete, to a job with the
 * reason.  If the file has just changed, a job gets -EAGAIN instead, so that it
 * waits longer.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/load/load_order.h"

struct file_load {
	struct list link; /* in order->files */
	struct load_order *order;
	const struct load_item *item;
	struct loads *loads;
	struct file *file;
	uint64_t at; /* present up to here, as far as it is ours */
	uint64_t end;
	uint64_t reserved; /* by a preload */
	uint64_t fetched;
	uint64_t began_ms; /* from load_begin(); 0 for a preload */
	bool complete;
	struct job_limit *limit; /* NULL: no limit */
	struct job_limit_wait turn;
	bool yields;
	bool background; /* It belongs to a load job or a preload. */
	struct throttle_slot yielding;
	struct file_wait info;
	struct fetch_wait cached;
};

#if LOAD_REQUEST_BYTES != FETCH_UNIT
#error "the master counts the requests of a file by LOAD_REQUEST_BYTES"
#endif

#define MOMENTS 4 /* a second */

static void load_step(struct file_load *l);
static void load_go_on(struct file_load *l);

static bool is_preload(const struct file_load *l)
{
	return l->order->preload.n > 0;
}

static void loader_end(struct file_load *l, const struct file_loaded *loaded)
{
	struct loads *loads = l->loads;

	list_remove(&l->link);
	if (is_preload(l))
		preload_room_release(loads, l->reserved);
	else
		load_end(loads, l->order->job);
	throttle_release(loads, &l->yielding);
	if (l->limit)
		job_limit_put(&loads->limits, l->limit);
	l->file->replicate_from = 0;
	if (l->order->job && (l->item->copies > 1 || l->order->ids.n))
		store_set_requested(loads->store, l->file->id);
	loads->loaded(loads->owner, l->file->id,
		      l->order->kind == LOAD_BLOCK && loaded->complete);
	file_put(l->file);
	load_order_finish(l->order, l->item, loaded);
	free(l);
}

static void load_fail(struct file_load *l, int code, const struct err *err)
{
	loader_end(l, &(struct file_loaded){ .code = code, .err = err });
}

/* What came last was not cached for want of room. */
static bool load_is_full(const struct file_load *l)
{
	const struct fetch *fetch = fetch_find(l->file, l->at);

	return fetch && fetch->state == FETCH_KEPT &&
	       ((fetch->outcome == OUTCOME_NOT_ADMITTED &&
		 fetch->fill.refusal != STORE_NOT_REFUSED) ||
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
	struct file_loaded loaded = {
		.length = l->file->length,
		.fetched = l->fetched,
		.complete = l->complete,
		.full = !l->complete && load_is_full(l),
	};
	struct err err;

	if (l->complete || !l->order->job) {
		loader_end(l, &loaded);
	} else if (load_is_too_early(l)) {
		err_set(&err, -EAGAIN,
			"%s: changed in the storage within the last 2 s, so it "
			"cannot be cached yet; check that the storage's clock "
			"is not ahead",
			l->file->path);
		load_fail(l, -EAGAIN, &err);
	} else {
		load_explain_refusal(
			l->loads, l->file,
			load_order_share(l->order, l->item, l->file->length),
			l->at, &err);
		loaded.err = &err;
		loader_end(l, &loaded);
	}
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

static uint64_t load_next(const struct file_load *l, uint64_t at)
{
	return load_order_next_missing(l->order, l->item, l->end, at);
}

/* Units that may be under way. */
static unsigned load_units(const struct file_load *l)
{
	const unsigned most = l->order->requests_per_file;
	const uint64_t n =
		l->limit ? l->limit->limiter.rate / MOMENTS / FETCH_UNIT : most;

	if (is_preload(l) || (l->yields && throttle_has_readers(l->loads)))
		return 1;
	return n < 1 ? 1 : n < most ? (unsigned)n : most;
}

static struct fetch *load_fetch(struct file_load *l, uint64_t at)
{
	const uint64_t block = l->loads->env->block_size;
	const struct block_id id = {
		.file = l->file->id,
		.index = block ? (uint32_t)(at / block) : 0,
	};
	const struct fetch_options o = {
		.background = l->background || is_preload(l),
		.preload = is_preload(l),
	};
	struct fetch *fetch;

	load_order_wants(l->order, id, l->item->copies,
			 &l->file->replicate_from);
	if (o.preload)
		first_reads_note_preload(l->loads, l->file, l->end - at);
	fetch = fetch_start(l->file, at, o.preload ? l->end : at + FETCH_UNIT,
			    &o);
	l->fetched += fetch->len;
	if (l->limit)
		job_limit_charge(l->limit, fetch->len);
	return fetch;
}

static void load_ahead(struct file_load *l)
{
	uint64_t at = l->at, size = l->end;
	const unsigned units = load_units(l);
	struct fetch *fetch;
	unsigned n;

	for (n = 0; n < units && at < size; n++) {
		at = load_next(l, at);
		if (at >= size)
			break;
		fetch = fetch_find(l->file, at);
		if (fetch && fetch->state == FETCH_KEPT && !is_preload(l) &&
		    fetch->unsettled) {
			fetch_forget(fetch); /* it may be otherwise by now */
			fetch = NULL;
		}
		if (!fetch)
			fetch = load_fetch(l, at);
		fetch_claim(fetch, l->began_ms);
		at = fetch->end;
		if (fetch->state == FETCH_KEPT && !is_preload(l))
			fetch_offer_again(fetch);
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
	if (l->yields && l->at < l->end) {
		throttle_release(l->loads, &l->yielding);
		l->yielding.mount = l->file->mount;
		l->yielding.bytes = l->end - l->at < FETCH_UNIT ? l->end - l->at
								: FETCH_UNIT;
		if (!throttle_take(l->loads, &l->yielding))
			return;
	}
	/* Who is through need not wait, unless nobody else knows what is owed.
	 */
	if (l->limit && (l->at < l->end || l->limit->users == 1) &&
	    !job_limit_ready(l->limit, &l->turn))
		return;
	load_go_on(l);
}

static bool load_reserve(struct file_load *l)
{
	if (!l->reserved)
		l->reserved = preload_room_reserve(l->loads, &l->file->rules,
						   l->end - l->at);
	return l->reserved > 0;
}

static void load_go_on(struct file_load *l)
{
	struct fetch *fetch;

	if (l->at >= l->end) {
		l->complete = true;
		load_answer(l);
		return;
	}
	if (is_preload(l) && !load_reserve(l)) {
		loader_end(l, &(struct file_loaded){ .fetched = l->fetched,
						     .full = true });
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

/* The file's info is known. */
static void load_first_step(struct file_load *l)
{
	if (l->order->job && !is_preload(l))
		store_note_load(l->loads->store, l->file->id);
	l->end = l->file->length;
	if (is_preload(l) && l->at < l->end && l->end - l->at > FETCH_UNIT)
		l->end = l->at + FETCH_UNIT;
	load_step(l);
}

static void on_load_info(struct file_wait *wait, int code,
			 const struct err *err)
{
	struct file_load *l = container_of(wait, struct file_load, info);

	if (code)
		load_fail(l, code, err);
	else
		load_first_step(l);
}

void file_load_cancel_first(struct load_order *o)
{
	struct file_load *l = list_entry(o->files.next, struct file_load, link);

	list_remove(&l->info.link);
	list_remove(&l->cached.link);
	list_remove(&l->turn.link);
	load_fail(l, -ECANCELED, NULL);
}

void file_load_start(struct load_order *o, const struct load_item *item,
		     struct file *file, uint64_t from)
{
	struct file_load *l = mem_alloc(sizeof(*l));
	struct loads *loads = o->loads;

	l->order = o;
	l->item = item;
	l->loads = loads;
	l->file = file;
	list_push_back(&o->files, &l->link);
	if (o->bandwidth)
		l->limit = job_limit_get(&loads->limits, loads->loop, o->job,
					 o->bandwidth);
	l->background = l->cached.background = o->job || is_preload(l);
	l->yields = l->background && !o->bandwidth;
	l->yielding.begin = on_yielded;
	list_init(&l->yielding.link);
	l->turn.done = on_load_turn;
	list_init(&l->turn.link);
	l->complete = true;
	list_init(&l->info.link);
	list_init(&l->cached.link);
	l->info.done = on_load_info;
	l->at = from;
	if (!is_preload(l))
		l->began_ms = load_begin(loads, o->job);
	if (file_await_info(file, &l->info))
		load_first_step(l);
}
