/*
 * Queues files for workers, and decides when to send them (load_dispatcher.h).
 *
 * A file has one part for each worker that should have some of its blocks.
 * Parts wait in a queue for each stream, worker and mount.  A queue is sent as
 * soon as it has a full batch.  A shorter one waits until a loop iteration
 * passes in which no file is submitted or expected, so batches fill up exactly
 * when the leader is busy.
 *
 * Calls are sent and their results are handled only in load_turn(), which takes
 * a bounded number of parts in each loop iteration.  No step visits all workers
 * or all queues.
 *
 * When the worker set changes, nothing is done at once.  A part of an older
 * epoch is checked when it reaches the head of its queue, and its file is
 * placed again only if its workers have changed.
 */
#include "base/amount.h"
#include "master/workers/load_queue.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define TURN_PARTS 1024
#define CALL_COST  8 /* a call is as much work as this many parts */
/* The longest wait for a full batch.  Filling one for each worker takes longer
 * in a larger cluster. */
#define FLUSH_MS(workers) (100 + (workers) / 2)
#define BATCH_BYTES       (UINT64_C(32) << 20)
/* A window is at least this many calls, so that the slowest file of one does
 * not leave the worker idle. */
#define WINDOW_CALLS 4
/* A queue of this length keeps its worker busy until it is refilled. */
#define QUEUE_LONG 256
/* The files of all streams may exceed what keeps the workers busy by this many,
 * which is how far a slow worker can fall behind before it delays others. */
#define BACKLOG_FILES (256u << 10)

static void load_turn(struct task *t);

static uint64_t at_least_one(uint64_t n)
{
	return n ? n : 1;
}

struct namespace *load_tree(const struct load_dispatcher *d)
{
	return d->workers->o.tree(d->workers->o.owner);
}

uint64_t load_block_size(const struct load_dispatcher *d)
{
	struct namespace_totals t;

	namespace_totals(load_tree(d), &t);
	return t.block_size;
}

struct worker_set load_stream_targets(struct load_stream *s,
				      schema_u32_array *ids)
{
	schema_u32_array unused;

	return s->targets ? *s->targets(s, ids ? ids : &unused)
			  : workers_set(s->dispatcher->workers);
}

static bool is_cancelled(const struct load_stream *s)
{
	return s->cancelled || s->dispatcher->stopped;
}

static void post_turn(struct load_dispatcher *d)
{
	if (d->turn_posted)
		return;
	d->turn_posted = true;
	loop_post(d->workers->o.loop, &d->turn, load_turn);
}

/* Queues. */

static struct load_worker *get_worker(struct load_dispatcher *d, uint32_t id)
{
	struct load_worker *w = map_get(&d->by_worker, id);

	if (!w) {
		w = mem_alloc(sizeof(*w));
		map_put(&d->by_worker, id, w);
	}
	return w;
}

static uint64_t queue_key(uint32_t mount, uint32_t worker)
{
	return (uint64_t)mount << 32 | worker;
}

static struct load_queue *queue_get(struct load_stream *s, uint32_t mount,
				    uint32_t worker)
{
	struct load_dispatcher *d = s->dispatcher;
	struct load_queue *q = map_get(&s->queues, queue_key(mount, worker));

	if (q)
		return q;
	q = mem_alloc(sizeof(*q));
	list_init(&q->link);
	list_init(&q->parts);
	list_init(&q->calls);
	q->stream = s;
	q->mount = mount;
	q->worker_id = worker;
	q->worker = get_worker(d, worker);
	q->worker->n_queues++;
	q->storage = map_get(&d->by_mount, mount);
	if (!q->storage) {
		q->storage = mem_alloc(sizeof(*q->storage));
		list_init(&q->storage->waiting);
		map_put(&d->by_mount, mount, q->storage);
	}
	q->storage->n_queues++;
	map_put(&s->queues, queue_key(mount, worker), q);
	return q;
}

static void queue_free(struct load_queue *q)
{
	list_remove(&q->link);
	map_remove(&q->stream->queues, queue_key(q->mount, q->worker_id));
	q->worker->n_queues--;
	if (--q->storage->n_queues == 0)
		free(map_remove(&q->stream->dispatcher->by_mount, q->mount));
	free(q);
}

static void queue_set_length(struct load_queue *q, size_t n)
{
	q->stream->n_long -= q->n_parts >= QUEUE_LONG;
	q->stream->n_long += n >= QUEUE_LONG;
	q->n_parts = n;
}

static struct load_part *queue_pop(struct load_queue *q)
{
	queue_set_length(q, q->n_parts - 1);
	return list_entry(list_pop_front(&q->parts), struct load_part, link);
}

static void queue_make_ready(struct load_queue *q)
{
	if (q->state == QUEUE_READY)
		return;
	list_remove(&q->link);
	list_push_back(&q->stream->dispatcher->ready, &q->link);
	q->state = QUEUE_READY;
	post_turn(q->stream->dispatcher);
}

static unsigned room_in(unsigned limit, unsigned used)
{
	return used < limit ? limit - used : 0;
}

static unsigned queue_window(const struct load_queue *q)
{
	return (unsigned)at_least_one(LOAD_WINDOW / q->worker->n_queues);
}

/* Otherwise each small call would be replaced by another small one for ever. */
static bool queue_awaits_room(const struct load_queue *q)
{
	const unsigned window = queue_window(q);

	return !is_cancelled(q->stream) &&
	       room_in(window, q->requests) <
		       least(LOAD_BATCH, window / WINDOW_CALLS);
}

/* The queue has got parts, or room for more calls. */
static void queue_wake(struct load_queue *q)
{
	struct load_dispatcher *d = q->stream->dispatcher;

	if (q->state == QUEUE_WAITING || queue_awaits_room(q))
		return;
	if (q->n_parts >= LOAD_BATCH || is_cancelled(q->stream)) {
		queue_make_ready(q);
	} else if (q->state == QUEUE_IDLE) {
		q->flush_ms = loop_now_ms(d->workers->o.loop) +
			      FLUSH_MS(d->workers->n_live);
		list_push_back(&d->filling, &q->link);
		q->state = QUEUE_FILLING;
		post_turn(d);
	}
}

/* The first waiting queue sends what the limit allows, and wakes the next. */
static void storage_wake(struct load_storage *storage)
{
	if (!list_empty(&storage->waiting))
		queue_make_ready(list_entry(storage->waiting.next,
					    struct load_queue, link));
}

/* Files. */

bool load_fetches(const struct file_load *file)
{
	return file->action == LOAD_FETCH || file->action == LOAD_PRELOAD;
}

uint64_t load_bytes(const struct file_load *file)
{
	return file->action == LOAD_PRELOAD
		       ? least(file->length - file->offset, LOAD_REQUEST_BYTES)
		       : file->length;
}

/* Lists in scratch->homes the workers that should have a block of the file, and
 * returns their number. */
static unsigned find_homes(struct load_stream *s, const struct file_load *file)
{
	struct load_dispatcher *d = s->dispatcher;
	struct load_scratch *scratch = d->scratch;
	const struct worker_set set = load_stream_targets(s, NULL);
	const uint64_t size = load_block_size(d);
	const uint64_t end = file->offset + load_bytes(file);
	struct block_id block = {
		.file = file->id,
		.index = size ? (uint32_t)(file->offset / size) : 0,
	};
	uint32_t order[LOAD_REPLICAS_MAX];
	unsigned n = 0;

	if (scratch->homes_capacity <= set.n) {
		scratch->homes_capacity = 2 * (size_t)set.n + 1;
		scratch->homes =
			mem_resize(scratch->homes, scratch->homes_capacity,
				   sizeof(*scratch->homes));
	}
	scratch->mark++;
	do {
		const unsigned found =
			placement_spread(&set, block, order, file->copies);

		for (unsigned i = 0; i < found; i++) {
			struct load_worker *w = get_worker(d, order[i]);

			if (w->mark != scratch->mark)
				scratch->homes[n++] = order[i];
			w->mark = scratch->mark;
		}
	} while (size && ++block.index * size < end && n < set.n);
	return n;
}

/* Without any worker, the file gets a part for worker 0, which fails when its
 * turn comes. */
static void file_place(struct load_stream *s, struct file_load *file)
{
	struct load_dispatcher *d = s->dispatcher;
	const unsigned n = is_cancelled(s) ? 0 : find_homes(s, file);

	file->n_parts = file->unanswered = (uint32_t)at_least_one(n);
	file->parts = mem_array(file->n_parts, sizeof(*file->parts));
	file->complete = true;
	file->full = false;
	file->err = NULL;
	for (unsigned i = 0; i < file->n_parts; i++) {
		struct load_part *part = &file->parts[i];
		struct load_queue *q;

		part->file = file;
		part->epoch = d->workers->epoch;
		part->worker = n ? d->scratch->homes[i] : 0;
		q = queue_get(s, file->mount, part->worker);
		list_push_back(&q->parts, &part->link);
		queue_set_length(q, q->n_parts + 1);
		queue_wake(q);
	}
}

static bool file_has_failed(const struct file_load *file)
{
	return file->err && file->err->code;
}

/* Whether the file's parts are still those that the current epoch gives it. */
static bool file_is_placed(struct load_stream *s, struct load_part *asking)
{
	struct load_dispatcher *d = s->dispatcher;
	struct file_load *file = asking->file;
	unsigned i;

	if (asking->epoch == d->workers->epoch)
		return true;
	if (file_has_failed(file) || find_homes(s, file) != file->n_parts)
		return false;
	for (i = 0; i < file->n_parts; i++)
		if (get_worker(d, file->parts[i].worker)->mark !=
		    d->scratch->mark)
			return false;
	/* A worker that has replied may have got further blocks. */
	if (file->unanswered < file->n_parts)
		return false;
	for (i = 0; i < file->n_parts; i++)
		file->parts[i].epoch = d->workers->epoch;
	return true;
}

static void file_finish(struct load_stream *s, struct file_load *file)
{
	struct err *err = file->err;
	const struct load_outcome outcome = {
		.code = err ? err->code : 0,
		.message = err ? err->msg : "",
		.complete = file->complete,
		.full = file->full,
		.fetched = file->fetched,
	};
	const bool moved = outcome.code == ERR_WRONG_EPOCH &&
			   file->is_outdated && !is_cancelled(s);

	free(file->parts);
	file->is_outdated = false;
	if (moved) {
		file_place(s, file);
	} else {
		if (--s->n_files == 0) {
			list_remove(&s->link);
			s->dispatcher->n_streams--;
		}
		s->done(s, file, &outcome);
	}
	free(err);
}

static void part_finish(struct load_stream *s, struct load_part *part,
			const struct part_result *result)
{
	struct file_load *file = part->file;

	if (result->code ? !file_has_failed(file)
			 : result->message.len && !file->err) {
		if (!file->err)
			file->err = mem_alloc(sizeof(*file->err));
		if (result->message.len)
			err_set(file->err, result->code, "%.*s",
				(int)result->message.len, result->message.ptr);
		else
			err_set(file->err, result->code, "%s",
				err_text(result->code));
	}
	if (!result->code && result->complete && s->cached)
		s->cached(s, file, part->worker, result->blocks);
	file->complete &= !result->code && result->complete;
	file->full |= result->full;
	file->fetched += result->fetched;
	if (--file->unanswered == 0)
		file_finish(s, file);
}

/* Sending. */

/* What the queue may send in its next call. */
struct allowance {
	unsigned requests;
	unsigned storage_requests;
	unsigned requests_per_file;
	uint64_t bytes;
	unsigned storage_limit;
	bool storage_is_full; /* other queues have taken what is missing */
};

static struct allowance queue_allowance(const struct load_queue *q)
{
	const struct load_dispatcher *d = q->stream->dispatcher;
	const unsigned limit = d->storage_limit(d->owner, q->mount);
	unsigned share = queue_window(q);
	struct allowance a = {
		.requests = (unsigned)least(room_in(share, q->requests),
					    LOAD_WINDOW / WINDOW_CALLS),
		.storage_requests = UINT_MAX,
		.requests_per_file = LOAD_REQUESTS_PER_FILE,
		.bytes = BATCH_BYTES,
		.storage_limit = limit,
	};
	unsigned own, left;

	if (q->stream->bandwidth) /* keeps the job's progress smooth */
		a.bytes = least(a.bytes, q->stream->bandwidth / WINDOW_CALLS);
	if (!limit)
		return a;
	share = (limit + q->storage->n_queues - 1) / q->storage->n_queues;
	own = room_in(share, q->storage_requests);
	left = room_in(limit, q->storage->requests);
	a.storage_is_full = own && !left;
	own = (unsigned)least(own, left);
	a.requests_per_file =
		(unsigned)least(at_least_one(own), LOAD_REQUESTS_PER_FILE);
	a.storage_requests =
		(unsigned)least(own, at_least_one(share / WINDOW_CALLS) +
					     a.requests_per_file - 1);
	return a;
}

static unsigned requests_of(const struct file_load *file,
			    const struct allowance *a)
{
	const uint64_t n = (load_bytes(file) + LOAD_REQUEST_BYTES - 1) /
			   LOAD_REQUEST_BYTES;

	return file->action == LOAD_CHECK
		       ? 1
		       : (unsigned)least(at_least_one(n), a->requests_per_file);
}

/* Returns 0 if the part can be sent, and has then described it. */
static int part_prepare(struct load_queue *q, struct load_part *part,
			unsigned index, bool *needs_storage)
{
	if (is_cancelled(q->stream))
		return -ECANCELED;
	if (!file_is_placed(q->stream, part)) {
		part->file->is_outdated = true;
		return ERR_WRONG_EPOCH;
	}
	if (!part->worker)
		return ERR_NO_WORKER;
	return load_describe(q->stream->dispatcher, part->file, index,
			     needs_storage);
}

/* Moves parts from the head of the queue into the call.  Returns the error of
 * the part that is then at the head, if that cannot be sent. */
static int call_fill(struct load_call *call, const struct allowance *a)
{
	struct load_queue *q = call->queue;
	const struct file_load *first = NULL;
	uint64_t bytes = 0;

	while (q->n_parts && call->n_parts < LOAD_BATCH &&
	       call->requests < a->requests) {
		struct load_part *part =
			list_entry(q->parts.next, struct load_part, link);
		const struct file_load *file = part->file;
		const unsigned requests = requests_of(file, a);
		bool needs_storage = false;
		int rv;

		bytes += load_fetches(file) ? load_bytes(file) : 0;
		if (first &&
		    (bytes > a->bytes || file->action != first->action ||
		     file->action == LOAD_VERIFY))
			break;
		rv = part_prepare(q, part, call->n_parts, &needs_storage);
		if (rv)
			return rv;
		if (needs_storage &&
		    call->storage_requests + requests > a->storage_requests)
			break;
		list_push_back(&call->parts, &queue_pop(q)->link);
		call->n_parts++;
		call->requests += requests;
		call->storage_requests += needs_storage ? requests : 0;
		first = first ? first : file;
	}
	return 0;
}

static void queue_send(struct load_queue *q, struct load_call *filled)
{
	struct load_call *call = mem_copy(filled, sizeof(*call));

	list_take(&call->parts, &filled->parts);
	list_push_back(&q->calls, &call->link);
	q->requests += call->requests;
	q->storage_requests += call->storage_requests;
	q->storage->requests += call->storage_requests;
	load_call_send(call);
	if (q->n_parts < QUEUE_LONG && q->stream->hungry)
		q->stream->hungry(q->stream);
}

static unsigned queue_cancel_calls(struct load_queue *q)
{
	unsigned n = 0;

	if (q->calls_cancelled)
		return 0;
	q->calls_cancelled = true;
	for (struct list *l = q->calls.next; l != &q->calls; l = l->next) {
		struct load_call *call = list_entry(l, struct load_call, link);

		n += call->n_parts;
		if (!call->results)
			rpc_cancel(&call->pending);
	}
	return n;
}

/* Sends one call, or fails one part.  Returns the work done, in parts. */
static unsigned queue_step(struct load_queue *q)
{
	struct allowance a = queue_allowance(q);
	struct load_call call = { .queue = q,
				  .requests_per_file = a.requests_per_file };
	const bool cancelled = is_cancelled(q->stream);
	unsigned n = cancelled ? queue_cancel_calls(q) : 0;
	struct part_result failure = { 0 };

	a.requests += cancelled; /* so that its parts are looked at */
	list_init(&call.parts);
	failure.code = call_fill(&call, &a);
	if (call.n_parts)
		queue_send(q, &call);
	if (failure.code)
		part_finish(q->stream, queue_pop(q), &failure);
	if (call.n_parts || failure.code) {
		if (q->n_parts && q->n_parts < LOAD_BATCH &&
		    call.n_parts == LOAD_BATCH)
			queue_wake(q);
		else if (q->n_parts)
			queue_make_ready(q);
	} else if (q->n_parts && a.requests && a.storage_is_full) {
		list_push_back(&q->storage->waiting, &q->link);
		q->state = QUEUE_WAITING;
	}
	if (!a.storage_limit || q->storage->requests < a.storage_limit)
		storage_wake(q->storage);
	if (!q->n_parts && list_empty(&q->calls))
		queue_free(q);
	return n + (call.n_parts ? call.n_parts + CALL_COST : 1);
}

/* Replies. */

/* A queue that the storage's limit holds back goes before this one. */
static void call_free(struct load_call *call)
{
	struct load_queue *q = call->queue;

	list_remove(&call->link);
	q->requests -= call->requests;
	q->storage_requests -= call->storage_requests;
	q->storage->requests -= call->storage_requests;
	free(call->results);
	free(call);
	storage_wake(q->storage);
	if (q->n_parts)
		queue_wake(q);
	else if (list_empty(&q->calls))
		queue_free(q);
}

void load_call_finish(struct load_call *call, const struct part_result *results)
{
	struct load_dispatcher *d = call->queue->stream->dispatcher;
	size_t size = call->n_parts * sizeof(*results);
	char *text;

	for (unsigned i = 0; i < call->n_parts; i++)
		size += results[i].message.len;
	call->results = mem_alloc(size);
	text = (char *)(call->results + call->n_parts);
	for (unsigned i = 0; i < call->n_parts; i++) {
		const schema_str message = results[i].message;

		call->results[i] = results[i];
		if (message.len)
			call->results[i].message.ptr =
				memcpy(text, message.ptr, message.len);
		text += message.len;
	}
	list_push_back(&d->answered, &call->answered_link);
	post_turn(d);
}

/* Frees an answered call.  Returns the work done, in parts. */
static unsigned call_end(struct load_call *call)
{
	struct load_stream *s = call->queue->stream;
	const bool is_outdated = call->epoch != s->dispatcher->workers->epoch;
	const struct part_result *result = call->results;
	const unsigned work = call->n_parts + 1;
	struct list *link;

	while ((link = list_pop_front(&call->parts))) {
		struct load_part *part =
			list_entry(link, struct load_part, link);

		part->file->is_outdated |= is_outdated;
		part_finish(s, part, result++);
	}
	call_free(call);
	return work;
}

/* One loop iteration. */

static void flush_filling(struct load_dispatcher *d)
{
	const uint64_t now = loop_now_ms(d->workers->o.loop);

	while (!list_empty(&d->filling)) {
		struct load_queue *q =
			list_entry(d->filling.next, struct load_queue, link);

		if (d->expects_files && now < q->flush_ms)
			break;
		queue_make_ready(q);
	}
	d->expects_files = false;
}

static void load_turn(struct task *t)
{
	struct load_dispatcher *d =
		container_of(t, struct load_dispatcher, turn);
	struct list *link;

	for (unsigned n = 0;
	     n < TURN_PARTS && (link = list_pop_front(&d->answered));)
		n += call_end(
			list_entry(link, struct load_call, answered_link));
	flush_filling(d);
	for (unsigned n = 0;
	     n < TURN_PARTS && (link = list_pop_front(&d->ready));) {
		struct load_queue *q =
			list_entry(link, struct load_queue, link);

		q->state = QUEUE_IDLE;
		n += queue_step(q);
	}
	d->turn_posted = false;
	if (!list_empty(&d->answered) || !list_empty(&d->ready) ||
	    !list_empty(&d->filling))
		post_turn(d);
}

/* Streams. */

void load_stream_open(struct load_stream *s, struct load_dispatcher *d)
{
	s->dispatcher = d;
	list_init(&s->link);
	map_init(&s->queues);
}

void load_stream_close(struct load_stream *s)
{
	assert(!s->n_files && !s->queues.used);
	map_close(&s->queues);
}

/* At its memory limit, a stream waits until there is room for a batch for each
 * worker.  Otherwise the fast workers would get their files one at a time. */
bool load_stream_has_room(struct load_stream *s)
{
	const struct load_dispatcher *d = s->dispatcher;
	const uint64_t n_workers = at_least_one(load_stream_targets(s, NULL).n);
	const uint64_t limit =
		(BACKLOG_FILES + n_workers * (LOAD_WINDOW + QUEUE_LONG)) /
		at_least_one(d->n_streams);

	if (s->n_files >= limit)
		s->draining = true;
	else if (s->n_files + least(n_workers * LOAD_BATCH, limit / 4) <= limit)
		s->draining = false;
	return !s->n_files || (!s->draining && s->n_long < n_workers);
}

void load_stream_submit(struct load_stream *s, struct file_load *file)
{
	struct load_dispatcher *d = s->dispatcher;

	assert(file->copies >= 1 && file->copies <= LOAD_REPLICAS_MAX);
	if (s->n_files++ == 0) {
		list_push_back(&d->streams, &s->link);
		d->n_streams++;
	}
	d->submitted++;
	d->expects_files = true;
	file->fetched = 0;
	file->is_outdated = false;
	file_place(s, file);
}

void load_stream_expect_files(struct load_stream *s)
{
	s->dispatcher->expects_files = true;
}

void load_stream_cancel(struct load_stream *s)
{
	struct map_slot *slot;
	size_t at = 0;

	s->cancelled = true;
	while ((slot = map_next(&s->queues, &at)))
		queue_make_ready(slot->value);
}

/* The dispatcher. */

void load_dispatcher_init(struct load_dispatcher *d, struct workers *workers,
			  struct duplicates *duplicates,
			  unsigned (*storage_limit)(void *owner,
						    uint32_t mount),
			  void *owner)
{
	*d = (struct load_dispatcher){
		.workers = workers,
		.duplicates = duplicates,
		.storage_limit = storage_limit,
		.owner = owner,
		.scratch = mem_alloc(sizeof(*d->scratch)),
	};
	map_init(&d->by_worker);
	map_init(&d->by_mount);
	list_init(&d->ready);
	list_init(&d->filling);
	list_init(&d->answered);
	list_init(&d->streams);
}

void load_dispatcher_stop(struct load_dispatcher *d)
{
	d->stopped = true;
	for (struct list *l = d->streams.next; l != &d->streams; l = l->next)
		load_stream_cancel(list_entry(l, struct load_stream, link));
}

bool load_dispatcher_idle(const struct load_dispatcher *d)
{
	return !d->n_streams && !d->turn_posted;
}

void load_dispatcher_close(struct load_dispatcher *d)
{
	struct map_slot *slot;
	size_t at = 0;

	assert(load_dispatcher_idle(d) && !d->by_mount.used);
	while ((slot = map_next(&d->by_worker, &at)))
		free(slot->value);
	map_close(&d->by_worker);
	map_close(&d->by_mount);
	free(d->scratch->homes);
	free(d->scratch);
}
