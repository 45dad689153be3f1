/*
 * Serves the `fetch_ahead` call, which prefetches bytes that a client will read
 * soon.
 *
 * Calls start in FIFO order, within a limit on their total bytes.  Missing
 * ranges are fetched as for a read, and the reply is sent when all are cached.
 * If the store rejects a range, the call stays open and keeps the range in
 * memory, where other reads do not displace it (fetches.c).  The caller cancels
 * the call to release it, so a caller that disconnects leaks nothing.
 *
 * Failures: an error of the master or the storage goes only to the caller.  It
 * may ignore the error, since the actual read tries again.
 */

#include "worker/fetch/prefetch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* A call prefetches at most this much.  Read-ahead fetches the rest. */
#define MAX_CALL_BYTES (UINT64_C(16) << 20)

enum { MAX_FETCHING = 128 }; /* calls */

/* One `fetch_ahead` call. */
struct prefetch_call {
	struct fetcher *fetcher;
	struct rpc_call *call;
	uint64_t id, len, epoch;
	uint64_t stream_at, window; /* from the request */
	uint64_t expected_at, expected_len;
	struct list link;  /* in prefetch.waiting or prefetch.begun */
	struct file *file; /* NULL until the call starts */
	bool fetching;     /* counted in prefetch.fetching */
	uint64_t at;       /* All bytes before this offset have arrived. */
	bool uncached;     /* Some of them are not in the store. */
	bool fetched_some; /* Some bytes had to be fetched. */

	/* One member for each thing that the call can wait for. */
	struct file_wait info;
	struct peer_set_wait set;
	struct fetch_wait fetched;
};

static void begin_waiting(struct fetcher *fetcher);

static void prefetch_call_fetched(struct prefetch_call *a)
{
	if (a->fetching)
		a->fetcher->prefetch.fetching--;
	a->fetching = false;
}

/* Frees the call after its reply. */
static void prefetch_call_end(struct prefetch_call *a)
{
	struct fetcher *fetcher = a->fetcher;

	list_remove(&a->link);
	prefetch_call_fetched(a);
	if (a->file) {
		fetcher->prefetch.bytes -= a->len;
		a->file->ahead--;
		fetches_trim(fetcher);
		file_put(a->file);
	}
	free(a);
	begin_waiting(fetcher);
	env_release(fetcher->env);
}

static void prefetch_call_fail(struct prefetch_call *a, int code,
			       const struct err *err)
{
	struct err room;

	if (err && err->msg[0])
		rpc_fail_err(a->call, code,
			     fetch_error_for(a->call, code, err, &room));
	else
		rpc_fail(a->call, code, "prefetch: %s", err_text(code));
	prefetch_call_end(a);
}

static void prefetch_call_answer(struct prefetch_call *a, bool cached)
{
	const struct fetch_ahead_reply reply = {
		.cached = cached,
		.fetched = a->fetched_some,
	};

	rpc_reply(a->call, &reply);
	prefetch_call_end(a);
}

static void prefetch_call_step(struct prefetch_call *a);

static void on_fetched(struct fetch_wait *wait, int code, const struct err *err)
{
	struct prefetch_call *a =
		container_of(wait, struct prefetch_call, fetched);

	if (code)
		prefetch_call_fail(a, code, err);
	else
		prefetch_call_step(a);
}

/* Advances over the bytes that have arrived, and waits for the next. */
static void prefetch_call_step(struct prefetch_call *a)
{
	struct file *f = a->file;
	struct fetch *fetch;

	while (a->at < a->len) {
		a->at += store_present(a->fetcher->store, f->id, a->at,
				       a->len - a->at);
		if (a->at >= a->len)
			break;
		fetch = fetch_find(f, a->at);
		if (!fetch) { /* dropped, or already evicted */
			prefetch_call_answer(a, false);
			return;
		}
		if (fetch->state != FETCH_KEPT) {
			a->fetched.ahead = true;
			a->fetched.done = on_fetched;
			fetch_wait(fetch, &a->fetched, UINT64_MAX);
			return;
		}
		a->uncached = true;
		a->at = fetch->end;
	}
	if (!a->uncached) {
		prefetch_call_answer(a, true);
		return;
	}
	prefetch_call_fetched(a);
	begin_waiting(a->fetcher);
}

/* Runs once the file's info and the set of workers are known. */
static void prefetch_call_fetch(struct prefetch_call *a)
{
	const struct file *f = a->file;

	if (a->window)
		readahead_expect(a->file, a->stream_at, a->window);
	if (a->expected_len)
		sweep_expect(a->file, a->expected_at, a->expected_len);
	if (a->len > f->length) {
		a->fetcher->prefetch.bytes -= a->len - f->length;
		a->len = f->length;
	}
	a->fetched_some =
		store_present(a->fetcher->store, f->id, 0, a->len) < a->len;
	fetch_missing(a->file, 0, a->len, 0, false);
	prefetch_call_step(a);
}

static void on_set(struct peer_set_wait *wait, int code ATTR_UNUSED,
		   const struct err *err ATTR_UNUSED)
{
	prefetch_call_fetch(container_of(wait, struct prefetch_call, set));
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	struct prefetch_call *a =
		container_of(wait, struct prefetch_call, info);

	if (code) {
		prefetch_call_fail(a, code, err);
		return;
	}
	a->set.done = on_set;
	if (env_wait_for_epoch(a->fetcher->env, &a->set, a->epoch))
		prefetch_call_fetch(a);
}

static void prefetch_call_begin(struct prefetch_call *a)
{
	struct prefetch_queue *p = &a->fetcher->prefetch;

	list_remove(&a->link);
	list_push_back(&p->begun, &a->link);
	p->bytes += a->len;
	p->fetching++;
	a->fetching = true;
	a->file = file_get(a->fetcher, a->id);
	a->file->ahead++;
	a->info.done = on_info;
	if (file_await_info(a->file, &a->info))
		on_info(&a->info, 0, NULL);
}

/* Starts waiting calls in FIFO order, within the limits. */
static void begin_waiting(struct fetcher *fetcher)
{
	struct prefetch_queue *p = &fetcher->prefetch;
	struct prefetch_call *a;

	if (p->starting)
		return;
	p->starting = true;
	while (!list_empty(&p->waiting) && p->fetching < MAX_FETCHING) {
		a = list_entry(p->waiting.next, struct prefetch_call, link);
		if (p->bytes && p->bytes + a->len > p->max_bytes)
			break;
		prefetch_call_begin(a);
	}
	p->starting = false;
}

static void on_cancel(void *owner)
{
	struct prefetch_call *a = owner;

	list_remove(&a->info.link);
	list_remove(&a->set.link);
	list_remove(&a->fetched.link);
	prefetch_call_fail(a, -ECANCELED, NULL);
}

static void prefetch_promote(struct file *f, uint64_t at, uint32_t len)
{
	if (!f)
		return;
	for (struct list *l = f->fetches.next; l != &f->fetches; l = l->next) {
		struct fetch *fetch = list_entry(l, struct fetch, link);

		if (at < fetch->end && fetch->offset < at + len)
			fetch_promote(fetch);
	}
}

void serve_fetch_ahead(struct fetcher *fetcher, struct rpc_call *call,
		       const struct fetch_ahead_request *req)
{
	const struct fetch_ahead_reply none = { 0 };
	struct prefetch_call *a;

	if (req->awaited_len)
		prefetch_promote(file_find(fetcher, req->id), req->awaited_at,
				 req->awaited_len);
	if (req->awaited_len || fetcher->env->stopping) {
		rpc_reply(call, &none);
		return;
	}
	a = mem_alloc(sizeof(*a));
	a->fetcher = fetcher;
	a->call = call;
	a->id = req->id;
	a->len = req->len < MAX_CALL_BYTES ? req->len : MAX_CALL_BYTES;
	if (a->len > fetcher->prefetch.max_bytes)
		a->len = fetcher->prefetch.max_bytes;
	a->epoch = req->epoch;
	a->stream_at = req->stream_at;
	a->window = req->window;
	a->expected_at = req->expected_at;
	a->expected_len = req->expected_len;
	list_init(&a->info.link);
	list_init(&a->set.link);
	list_init(&a->fetched.link);
	list_push_back(&fetcher->prefetch.waiting, &a->link);
	env_hold(fetcher->env);
	rpc_call_on_cancel(call, on_cancel, a);
	begin_waiting(fetcher);
}

void prefetch_open(struct fetcher *fetcher)
{
	list_init(&fetcher->prefetch.waiting);
	list_init(&fetcher->prefetch.begun);
	fetcher->prefetch.max_bytes = fetcher->budget->limits.max_ahead;
}

/* Ends the calls as a cancellation would, but with a normal reply. */
static void stop_all(struct list *calls)
{
	struct prefetch_call *a;

	while (!list_empty(calls)) {
		a = list_entry(calls->next, struct prefetch_call, link);
		list_remove(&a->info.link);
		list_remove(&a->set.link);
		list_remove(&a->fetched.link);
		prefetch_call_answer(a, false);
	}
}

void prefetch_stop(struct fetcher *fetcher)
{
	fetcher->prefetch.starting = true; /* prevents further starts */
	stop_all(&fetcher->prefetch.waiting);
	stop_all(&fetcher->prefetch.begun);
}
