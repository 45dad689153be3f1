/* Implements preload_lists.h. */

#include "master/workers/preload_lists.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"

/* A file in flight takes one of its worker's *slots* for each SLOT_BYTES of its
 * call's mean length.  A call takes only a part of them, so that its slowest
 * file does not leave the worker idle. */
enum {
	SLOTS = PRELOAD_WORKER_REQUESTS,
	SLOT_BYTES = PRELOAD_WORKER_BYTES / SLOTS,
	CALL_SLOTS = SLOTS / (PRELOAD_WORKER_FILES / PRELOAD_FILES_MAX),
};

struct listed_file {
	uint64_t id;
	uint32_t length;
};

/* The unsent files of one worker are `files[first]` up to `files[end]`. */
struct preload_list {
	struct list link; /* in `ready`, or in no list */
	struct preload_lists *lists;
	uint32_t worker;
	size_t slots; /* of its calls */
	struct listed_file *files;
	size_t first, end, capacity;
};

struct list_call {
	struct list link;
	struct preload_list *list;
	struct rpc_pending pending;
	bool is_cancelled;
	size_t slots, n;
	struct listed_file files[];
};

static bool list_may_send(const struct preload_list *l)
{
	return l->first < l->end &&
	       l->slots + least(l->end - l->first, CALL_SLOTS) <= SLOTS;
}

static void list_wake(struct preload_list *l)
{
	if (list_empty(&l->link) && list_may_send(l))
		list_push_back(&l->lists->ready, &l->link);
}

static void list_append(struct preload_list *l, struct listed_file file)
{
	const size_t n = l->end - l->first;

	if (l->end == l->capacity) {
		if (n)
			memmove(l->files, l->files + l->first,
				n * sizeof(file));
		l->first = 0;
		l->end = n;
		l->capacity = 2 * n + CALL_SLOTS;
		l->files = mem_resize(l->files, l->capacity, sizeof(file));
	}
	l->files[l->end++] = file;
	list_wake(l);
}

static void files_end(struct preload_lists *s, const struct listed_file *files,
		      struct preload_outcome o)
{
	for (size_t i = 0; i < o.files; i++)
		o.bytes += files[i].length;
	assert(s->n_files >= o.files);
	s->n_files -= o.files;
	s->done(s, &o);
}

static void list_fail(struct preload_list *l, int code)
{
	const struct preload_outcome o = { l->end - l->first, .code = code };

	list_remove(&l->link);
	l->first = l->end;
	if (o.files)
		files_end(l->lists, l->files + l->end - o.files, o);
}

void preload_lists_add(struct preload_lists *s, uint64_t id, uint32_t length)
{
	const struct worker_set set = workers_set(s->workers);
	const uint32_t home = placement_home(&set, (struct block_id){ id, 0 });
	struct preload_list *l = map_get(&s->by_worker, home);

	if (!l) {
		l = mem_alloc(sizeof(*l));
		l->lists = s;
		l->worker = home;
		list_init(&l->link);
		map_put(&s->by_worker, home, l);
	}
	s->n_files++;
	list_append(l, (struct listed_file){ id, length });
}

/* Gives the files of a lost worker to their new homes. */
static void list_move(struct preload_list *l)
{
	for (; l->first < l->end; l->first++) {
		l->lists->n_files--;
		preload_lists_add(l->lists, l->files[l->first].id,
				  l->files[l->first].length);
	}
}

static bool reply_is_valid(const struct list_call *call,
			   const struct preload_files_reply *r)
{
	return r->begun <= call->n && r->fetched <= r->begun &&
	       (uint64_t)r->refused + r->failed + r->wasted <= r->begun;
}

static void on_list_loaded(struct rpc_pending *pending, int code,
			   const void *reply)
{
	struct list_call *call =
		container_of(pending, struct list_call, pending);
	struct preload_list *l = call->list;
	struct known_worker *k = workers_get(l->lists->workers, l->worker);
	struct preload_outcome o = { .files = call->n, .code = code };

	if (code && k && !pending->answered && !call->is_cancelled)
		peer_unreached(&k->peer, pending, code);
	if (!code && !reply_is_valid(call, reply))
		o.code = ERR_BAD_MESSAGE;
	o.may_have_fetched = o.code != 0;
	if (!o.code)
		o.counts = *(const struct preload_files_reply *)reply;
	if (!o.code && !call->is_cancelled)
		o.files = o.counts.begun;
	for (size_t i = o.files; i < call->n; i++)
		list_append(l, call->files[i]);
	list_remove(&call->link);
	l->slots -= call->slots;
	l->lists->n_calls--;
	list_wake(l);
	files_end(l->lists, call->files, o);
	free(call);
}

/* The files are divided among the calls that may be sent now. */
static void list_send(struct preload_list *l, struct known_worker *k,
		      uint32_t begin_ms)
{
	const size_t all = l->end - l->first;
	const size_t calls = most((SLOTS - l->slots) / CALL_SLOTS, 1);
	const size_t n = least(most((all + calls - 1) / calls, CALL_SLOTS),
			       least(all, PRELOAD_FILES_MAX));
	struct list_call *call =
		mem_alloc(sizeof(*call) + n * sizeof(*call->files));
	uint64_t ids[PRELOAD_FILES_MAX], bytes = 0, file_slots;
	struct preload_files_request req = {
		.files = { ids, n },
		.epoch = l->lists->workers->epoch,
		.begin_ms = begin_ms,
	};

	assert(n);
	for (; call->n < n; call->n++) {
		const struct listed_file file = l->files[l->first++];

		call->files[call->n] = file;
		ids[call->n] = file.id;
		bytes += file.length;
	}
	file_slots = most((bytes / n + SLOT_BYTES - 1) / SLOT_BYTES, 1);
	req.lanes = (uint32_t)least(
		n, most(least(CALL_SLOTS, SLOTS - l->slots) / file_slots, 1));
	call->list = l;
	call->slots = req.lanes * file_slots;
	call->pending.fd = -1;
	list_push_back(&l->lists->calls, &call->link);
	l->slots += call->slots;
	l->lists->n_calls++;
	list_wake(l);
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(preload_files),
		 &call->pending, &req, on_list_loaded);
}

bool preload_lists_send(struct preload_lists *s, uint32_t begin_ms)
{
	struct list *link = list_pop_front(&s->ready);
	struct preload_list *l;
	struct known_worker *k;

	if (!link)
		return false;
	l = list_entry(link, struct preload_list, link);
	k = workers_get(s->workers, l->worker);
	if (!l->worker)
		list_fail(l, ERR_NO_WORKER);
	else if (!k || !k->live)
		list_move(l);
	else if (list_may_send(l)) /* It may have grown since it was woken. */
		list_send(l, k, begin_ms);
	return true;
}

void preload_lists_cancel(struct preload_lists *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->by_worker, &at)))
		list_fail(slot->value, -ECANCELED);
	for (struct list *l = s->calls.next; l != &s->calls; l = l->next) {
		struct list_call *call = list_entry(l, struct list_call, link);

		if (!call->is_cancelled)
			rpc_cancel(&call->pending);
		call->is_cancelled = true;
	}
}

void preload_lists_open(struct preload_lists *s, struct workers *workers)
{
	s->workers = workers;
	map_init(&s->by_worker);
	list_init(&s->ready);
	list_init(&s->calls);
}

void preload_lists_close(struct preload_lists *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	assert(!s->n_files && !s->n_calls);
	while ((slot = map_next(&s->by_worker, &at))) {
		free(((struct preload_list *)slot->value)->files);
		free(slot->value);
	}
	map_close(&s->by_worker);
}
