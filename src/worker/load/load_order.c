/*
 * Serves the calls `load_files`, `preload_files`, `load` and `copy`.  The last
 * two are batches of one file, of which `copy` wants one block.
 *
 * The call first waits until this worker knows the caller's set of workers.
 * For a job, the store then confirms that the cached files are still on disk.
 * All its files then start at once (load.c), or in lanes for `preload_files`.
 * The reply is sent when the last has ended, and the index has them all.
 *
 * Failures: a cancellation fails the whole call, and so does an outdated epoch,
 * except in `preload_files`.  Any other error is the result of one file.
 */
#include "worker/load/load_order.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define REPLICAS_MAX 16 /* the limit of placement_order() */

/* A longer pause between the calls of a job begins a new struct load_run. */
#define LOAD_GAP_MS   10000
#define INDEX_POLL_MS 2

void loads_init(struct loads *loads, struct worker_env *env,
		struct fetcher *fetcher, uint64_t max_fetching,
		void (*loaded)(void *owner, uint64_t file, bool is_hot),
		void *owner)
{
	loads->env = env;
	loads->loop = env->loop;
	loads->store = env->store;
	loads->cluster = env->cluster;
	loads->fetcher = fetcher;
	loads->max_fetching = max_fetching;
	loads->loaded = loaded;
	loads->owner = owner;
	throttle_open(loads);
	first_reads_open(loads);
}

static struct load_run *load_run_of(struct loads *loads, uint64_t job)
{
	return &loads->runs[job ? 1 + job % (LOAD_RUNS - 1) : 0];
}

uint64_t load_begin(struct loads *loads, uint64_t job)
{
	struct load_run *run = load_run_of(loads, job);
	const bool has_paused =
		!run->calls &&
		loop_now_ms(loads->loop) > run->ended_ms + LOAD_GAP_MS;

	if (!run->began_ms || run->job != job || has_paused)
		run->began_ms = store_now_ms(loads->store);
	run->job = job;
	run->calls++;
	loads->calls++;
	return run->began_ms;
}

void load_end(struct loads *loads, uint64_t job)
{
	struct load_run *run = load_run_of(loads, job);

	assert(run->calls > 0);
	run->calls--;
	loads->calls--;
	run->ended_ms = loop_now_ms(loads->loop);
}

/* Which blocks belong here. */

static int compare_ids(const void *a, const void *b)
{
	const uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

/* The call keeps this set.  A worker that joins later is not asked for its
 * blocks, so nobody would load them. */
static void order_choose_workers(struct load_order *o)
{
	const struct worker_set *live = &o->loads->cluster->set.live;
	uint32_t *ids;

	if (!o->ids.n) {
		o->n_chosen = live->n;
		o->chosen =
			mem_copy(live->workers, live->n * sizeof(*o->chosen));
		return;
	}
	ids = mem_copy(o->ids.at, o->ids.n * sizeof(*ids));
	qsort(ids, o->ids.n, sizeof(*ids), compare_ids);
	o->chosen = mem_array(live->n + 1, sizeof(*o->chosen));
	for (unsigned i = 0; i < live->n; i++)
		if (bsearch(&live->workers[i].id, ids, o->ids.n, sizeof(*ids),
			    compare_ids))
			o->chosen[o->n_chosen++] = live->workers[i];
	free(ids);
}

bool load_order_wants(const struct load_order *o, struct block_id block,
		      unsigned copies, uint32_t *first)
{
	const struct worker_set *live = &o->loads->cluster->set.live;
	const uint32_t self = o->loads->env->id;
	const struct worker_set chosen = { .epoch = live->epoch,
					   .workers = o->chosen,
					   .n = o->n_chosen };
	uint32_t order[REPLICAS_MAX];
	unsigned i, n;

	*first = o->from;
	if (o->kind == LOAD_BLOCK)
		return block.index == o->block;
	if (!self || !(o->ids.n ? live->n : chosen.n))
		return true; /* as far as is known */
	copies = copies < 1 ? 1 : copies < REPLICAS_MAX ? copies : REPLICAS_MAX;
	n = placement_spread(&chosen, block, order, copies);
	for (i = 0; i < n && order[i] != self; i++)
		;
	if (i)
		*first = order[0];
	return i < n;
}

/* The end of the block that contains `at`. */
static uint64_t block_end(const struct loads *loads, uint64_t length,
			  uint64_t at)
{
	const uint64_t size = loads->env->block_size;

	return size && length - at > size - at % size ? at + size - at % size
						      : length;
}

uint64_t load_order_next_missing(const struct load_order *o,
				 const struct load_item *item, uint64_t length,
				 uint64_t at)
{
	const uint64_t size = o->loads->env->block_size;
	struct block_id block = { .file = item->file.id };
	uint32_t first;

	while (at < length) {
		const uint64_t end = block_end(o->loads, length, at);

		block.index = size ? (uint32_t)(at / size) : 0;
		at += store_present(o->loads->store, block.file, at, end - at);
		if (at < end &&
		    load_order_wants(o, block, item->copies, &first))
			break;
		at = end;
	}
	return at;
}

uint64_t load_order_share(const struct load_order *o,
			  const struct load_item *item, uint64_t length)
{
	struct block_id block = { .file = item->file.id };
	uint64_t bytes = 0;
	uint32_t first;

	for (uint64_t at = 0, end; at < length; at = end, block.index++) {
		end = block_end(o->loads, length, at);
		if (load_order_wants(o, block, item->copies, &first))
			bytes += end - at;
	}
	return bytes;
}

static uint32_t count_whole_blocks(const struct loads *loads, uint64_t file,
				   uint64_t length)
{
	uint32_t n = 0;

	for (uint64_t at = 0, end; at < length; at = end) {
		end = block_end(loads, length, at);
		n += store_present(loads->store, file, at, end - at) ==
		     end - at;
	}
	return n;
}

/* The reply. */

static void order_free(struct load_order *o, size_t n_results)
{
	struct loads *loads = o->loads;

	for (size_t i = 0; i < n_results; i++)
		free((char *)(uintptr_t)o->results[i].message.ptr);
	free(o->results);
	free(o->fetched);
	free(o->chosen);
	if (o->kind == LOAD_LIST)
		free((void *)(uintptr_t)o->items.at);
	free(o);
	env_release(loads->env);
}

static void order_reply_counts(const struct load_order *o)
{
	struct preload_files_reply reply = { .begun = (uint32_t)o->begun };

	for (size_t i = 0; i < o->begun; i++) {
		reply.fetched += o->fetched[i] > 0;
		reply.bytes += o->fetched[i];
		if (o->results[i].error)
			reply.failed++;
		else if (!o->results[i].complete && o->fetched[i])
			reply.wasted++;
		else if (!o->results[i].complete)
			reply.refused++;
	}
	rpc_reply(o->call, &reply);
}

static void order_answer(struct load_order *o)
{
	const struct load_result *r = o->results;

	if (o->kind == LOAD_LIST)
		order_reply_counts(o);
	else if (o->kind == LOAD_BATCH)
		rpc_reply(o->call, &(struct load_files_reply){
					   { r, o->items.n },
					   { o->fetched, o->preload.n } });
	else if (r->error)
		rpc_fail(o->call, -(int)r->error, "%s", r->message.ptr);
	else if (o->kind == LOAD_BLOCK &&
		 o->block * o->loads->env->block_size >= o->length)
		rpc_fail(o->call, -EINVAL, "copy: the file has no such block");
	else if (o->kind == LOAD_BLOCK)
		rpc_reply(o->call,
			  &(struct copy_reply){ .fetched = o->fetched[0],
						.complete = r->complete });
	else
		rpc_reply(o->call,
			  &(struct load_reply){ .bytes = o->length,
						.fetched = o->fetched[0],
						.complete = r->complete,
						.full = r->full });
	order_free(o, o->items.n);
}

/* A job expects the loaded files in the next block report. */
static void order_answer_once_indexed(struct timer *t)
{
	struct load_order *o = container_of(t, struct load_order, timer);

	for (size_t i = 0; i < o->begun; i++)
		if (!store_is_indexed(o->loads->store,
				      o->items.at[i].file.id)) {
			loop_timer_start(o->loads->loop, t, INDEX_POLL_MS,
					 order_answer_once_indexed);
			return;
		}
	order_answer(o);
}

static void order_begin_items(struct timer *t);

static bool order_may_begin_item(const struct load_order *o)
{
	return o->begun < o->items.n &&
	       (o->kind != LOAD_LIST ||
		(o->unfinished < o->lanes &&
		 loop_now_ms(o->loads->loop) < o->begin_until_ms));
}

/* A file ends inside the callbacks of other modules, so the next one begins
 * later. */
static void order_continue(struct load_order *o)
{
	if (o->is_beginning || !list_empty(&o->timer.link))
		return;
	if (order_may_begin_item(o))
		loop_timer_start(o->loads->loop, &o->timer, 0,
				 order_begin_items);
	else if (!o->unfinished)
		order_answer_once_indexed(&o->timer);
}

void load_order_finish(struct load_order *o, const struct load_item *item,
		       const struct file_loaded *loaded)
{
	struct load_result *r = &o->results[item - o->items.at];

	r->error = (uint32_t)-loaded->code;
	r->complete = loaded->complete;
	r->full = loaded->full;
	if (loaded->err && loaded->err->msg[0])
		r->message.ptr = mem_str(loaded->err->msg);
	else if (loaded->code)
		r->message.ptr = mem_printf("load: %s", err_text(loaded->code));
	r->message.len = r->message.ptr ? strlen(r->message.ptr) : 0;
	if (loaded->complete && !o->preload.n)
		r->blocks = count_whole_blocks(o->loads, item->file.id,
					       loaded->length);
	o->length = loaded->length;
	o->fetched[item - o->items.at] = loaded->fetched;
	if (loaded->code || (loaded->fetched && !loaded->complete))
		o->begin_until_ms = 0;
	o->unfinished--;
	order_continue(o);
}

/* The request. */

/* The master's description is as good as a reply to `file`, unless a policy has
 * changed while the call waited for the set of workers. */
static void order_take_info(const struct load_order *o,
			    const struct load_item *item, struct file *f)
{
	const uint64_t known_epoch = f->has_info ? f->epoch : 0;

	/* A caller that could name a path could have any object cached as this
	 * file. */
	if (!rpc_call_peer(o->call)->has_key || !item->file.length ||
	    o->rule_changes != o->loads->fetcher->files.rule_changes)
		return;
	file_take_info(f, &item->file, o->epoch);
	if (!f->has_info || f->asking || known_epoch >= o->epoch ||
	    o->epoch != o->loads->cluster->set.live.epoch)
		return;
	f->epoch = o->epoch;
	for (f->n_holders = 0;
	     f->n_holders < item->holders.n && f->n_holders < FILE_HOLDERS;
	     f->n_holders++)
		f->holders[f->n_holders] = (struct file_holder){
			.worker = item->holders.at[f->n_holders],
		};
}

static void order_start_item(struct load_order *o, const struct load_item *item)
{
	struct file_loaded checked = { .length = item->file.length };
	struct file *f;

	if (!item->check || o->preload.n) {
		f = file_get(o->loads->fetcher, item->file.id);
		order_take_info(o, item, f);
		file_load_start(o, item, f,
				o->preload.n ? o->preload.at[item - o->items.at]
					     : 0);
		return;
	}
	if (checked.length > FILE_BYTES_MAX)
		checked.code = -EFBIG;
	else
		checked.complete =
			load_order_next_missing(o, item, checked.length, 0) ==
			checked.length;
	load_order_finish(o, item, &checked);
}

static void order_begin_items(struct timer *t)
{
	struct load_order *o = container_of(t, struct load_order, timer);

	o->is_beginning = true;
	while (order_may_begin_item(o)) {
		o->unfinished++;
		order_start_item(o, &o->items.at[o->begun++]);
	}
	o->is_beginning = false;
	order_continue(o);
}

/* With another set of workers than the caller's, this worker would load or
 * check other blocks than the caller expects. */
static void order_start(struct load_order *o)
{
	const uint64_t ours = o->loads->cluster->set.live.epoch;
	const bool is_batch = o->kind == LOAD_BATCH;

	if (o->epoch && o->kind != LOAD_LIST &&
	    (o->epoch < ours || (is_batch && o->epoch != ours))) {
		rpc_fail(o->call, ERR_WRONG_EPOCH,
			 "the set of workers has changed: its epoch is %" PRIu64
			 ", not %" PRIu64,
			 ours, o->epoch);
		order_free(o, 0);
		return;
	}
	order_choose_workers(o);
	order_begin_items(&o->timer);
}

static void on_order_cancel(void *owner)
{
	struct load_order *o = owner;

	o->is_cancelled = true;
	if (o->confirm.files)
		return;
	list_remove(&o->set.link);
	loop_timer_stop(&o->timer);
	o->is_beginning = true; /* so that no file answers the call */
	while (!list_empty(&o->files))
		file_load_cancel_first(o);
	rpc_fail(o->call, -ECANCELED, "load: %s", err_text(-ECANCELED));
	order_free(o, o->items.n);
}

static void on_order_confirmed(struct store_confirm *c)
{
	struct load_order *o = container_of(c, struct load_order, confirm);

	free(c->files);
	c->files = nullptr;
	if (o->is_cancelled)
		on_order_cancel(o);
	else
		order_start(o);
}

/* A job must not count files that another program has just removed. */
static void order_confirm(struct load_order *o)
{
	struct store_confirm *c = &o->confirm;

	if (o->job && !o->preload.n) {
		c->files = mem_array(o->items.n + 1, sizeof(*c->files));
		for (; c->n < o->items.n; c->n++)
			c->files[c->n] = o->items.at[c->n].file.id;
	}
	if (store_confirm(o->loads->store, c, on_order_confirmed))
		on_order_confirmed(c);
}

static void on_order_set(struct peer_set_wait *wait, int, const struct err *)
{
	order_confirm(container_of(wait, struct load_order, set));
}

static void order_begin(struct load_order *o, struct loads *loads,
			struct rpc_call *call)
{
	o->loads = loads;
	o->call = call;
	o->results = mem_array(o->items.n + 1, sizeof(*o->results));
	o->fetched = mem_array(o->items.n + 1, sizeof(*o->fetched));
	o->rule_changes = loads->fetcher->files.rule_changes;
	if (!o->requests_per_file ||
	    o->requests_per_file > LOAD_REQUESTS_PER_FILE)
		o->requests_per_file = LOAD_REQUESTS_PER_FILE;
	o->set.done = on_order_set;
	list_init(&o->set.link);
	list_init(&o->timer.link);
	list_init(&o->files);
	env_hold(loads->env);
	rpc_call_on_cancel(call, on_order_cancel, o);
	if (env_wait_for_epoch(loads->env, &o->set, o->epoch))
		order_confirm(o);
}

void serve_load_files(struct loads *loads, struct rpc_call *call,
		      const struct load_files_request *req)
{
	struct load_order *o;

	if (req->preload.n && req->preload.n != req->files.n) {
		rpc_fail(
			call, -EINVAL,
			"load_files: a preload needs one offset for each file");
		return;
	}
	o = mem_alloc(sizeof(*o));
	o->kind = LOAD_BATCH;
	o->items = req->files;
	o->preload = req->preload;
	o->epoch = req->epoch;
	o->ids = req->workers;
	o->job = req->job;
	o->bandwidth = req->bandwidth;
	o->requests_per_file = req->requests_per_file;
	order_begin(o, loads, call);
}

void serve_preload_files(struct loads *loads, struct rpc_call *call,
			 const struct preload_files_request *req)
{
	static const uint64_t offsets[PRELOAD_FILES_MAX];
	struct load_item *items;
	struct load_order *o;

	if (!req->files.n || req->files.n > PRELOAD_FILES_MAX) {
		rpc_fail(call, -EINVAL,
			 "preload_files: a call has 1 to %d files",
			 PRELOAD_FILES_MAX);
		return;
	}
	items = mem_array(req->files.n, sizeof(*items));
	for (size_t i = 0; i < req->files.n; i++)
		items[i].file.id = req->files.at[i];
	o = mem_alloc(sizeof(*o));
	o->kind = LOAD_LIST;
	o->items = (schema_load_item_array){ items, req->files.n };
	o->preload = (schema_u64_array){ offsets, req->files.n };
	o->epoch = req->epoch;
	o->lanes = req->lanes;
	o->begin_until_ms = loop_now_ms(loads->loop) + req->begin_ms;
	order_begin(o, loads, call);
}

void serve_load(struct loads *loads, struct rpc_call *call,
		const struct load_request *req)
{
	struct load_order *o = mem_alloc(sizeof(*o));

	o->kind = LOAD_FILE;
	if (req->file.id == req->id)
		o->only.file = req->file;
	o->only.file.id = req->id;
	o->only.copies = req->copies;
	o->items = (schema_load_item_array){ &o->only, 1 };
	o->epoch = req->epoch;
	o->ids = req->workers;
	o->job = req->job;
	o->bandwidth = req->bandwidth;
	order_begin(o, loads, call);
}

void serve_load_block(struct loads *loads, struct rpc_call *call,
		      const struct copy_request *req)
{
	struct load_order *o = mem_alloc(sizeof(*o));

	o->kind = LOAD_BLOCK;
	o->only.file.id = req->id;
	o->items = (schema_load_item_array){ &o->only, 1 };
	o->block = req->block;
	o->from = req->from;
	order_begin(o, loads, call);
}
