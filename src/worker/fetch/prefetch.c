/*
 * Answers the call `fetch_ahead`: bytes that somebody will read soon are here
 * when he does.
 *
 * When all goes well: calls begin in the order in which they came, as far as
 * there is room for their bytes.  The ranges that are missing are fetched like
 * those of a read.  If they are in the store then, the call is answered.  What
 * the store does not take stays in memory, with the fetches that brought it,
 * for as long as the caller does not cancel the call: it is not pushed out by
 * what others read (fetches.c).  So whoever goes, and however he goes, leaves
 * nothing behind.
 *
 * What can fail: the master or under-storage, whose error is told to nobody but
 * the caller, who may ignore it: the read that comes tries for itself.
 */

#include "worker/fetch/prefetch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

#define MAX_ONE (UINT64_C(16) << 20) /* then reading in order fetches more */

enum { MAX_FETCHING = 128 }; /* calls */

/* One call of fetch_ahead. */
struct ahead {
	struct fetcher *fetcher;
	struct rpc_call *call;
	uint64_t id, len, epoch;
	uint64_t stream_at, window; /* as the request has them */
	struct list link;           /* in prefetch.waiting or prefetch.begun */
	struct file *file;          /* NULL: its turn has not come */
	bool fetching;              /* it counts in prefetch.fetching */
	uint64_t at;                /* what is before this has come */
	bool uncached;              /* some of that is not in the store */
	bool fetched_some;          /* some of it was not there */

	/* One for each thing that it waits for. */
	struct file_wait info;
	struct peer_set_wait set;
	struct fetch_wait fetched;
};

static void begin_waiting(struct fetcher *fetcher);

static void fetching_over(struct ahead *a)
{
	if (a->fetching)
		a->fetcher->prefetch.fetching--;
	a->fetching = false;
}

/* After its answer. */
static void ahead_end(struct ahead *a)
{
	struct fetcher *fetcher = a->fetcher;

	list_remove(&a->link);
	fetching_over(a);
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

static void ahead_fail(struct ahead *a, int code, const struct err *err)
{
	if (err && err->msg[0])
		rpc_fail_err(a->call, code, err);
	else
		rpc_fail(a->call, code, "fetch ahead: %s", err_text(code));
	ahead_end(a);
}

static void ahead_answer(struct ahead *a, bool cached)
{
	const struct fetch_ahead_reply reply = {
		.cached = cached,
		.fetched = a->fetched_some,
	};

	rpc_reply(a->call, &reply);
	ahead_end(a);
}

static void ahead_step(struct ahead *a);

static void on_fetched(struct fetch_wait *wait, int code, const struct err *err)
{
	struct ahead *a = container_of(wait, struct ahead, fetched);

	if (code)
		ahead_fail(a, code, err);
	else
		ahead_step(a);
}

/* Goes over what was asked for, up to what has not come yet. */
static void ahead_step(struct ahead *a)
{
	struct file *f = a->file;
	struct fetch *fetch;

	while (a->at < a->len) {
		a->at += store_present(a->fetcher->store, f->id, a->at,
				       a->len - a->at);
		if (a->at >= a->len)
			break;
		fetch = fetch_find(f, a->at);
		if (!fetch) { /* it was dropped, or evicted again */
			ahead_answer(a, false);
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
		ahead_answer(a, true);
		return;
	}
	fetching_over(a);
	begin_waiting(a->fetcher);
}

/* The file and the workers are known. */
static void ahead_fetch(struct ahead *a)
{
	const struct file *f = a->file;

	if (a->window)
		streams_expect(a->file, a->stream_at, a->window);
	if (a->len > f->length) {
		a->fetcher->prefetch.bytes -= a->len - f->length;
		a->len = f->length;
	}
	a->fetched_some =
		store_present(a->fetcher->store, f->id, 0, a->len) < a->len;
	fetch_missing(a->file, 0, a->len, 0, false);
	ahead_step(a);
}

static void on_set(struct peer_set_wait *wait, int code ATTR_UNUSED,
		   const struct err *err ATTR_UNUSED)
{
	ahead_fetch(container_of(wait, struct ahead, set));
}

static void on_info(struct file_wait *wait, int code, const struct err *err)
{
	struct ahead *a = container_of(wait, struct ahead, info);

	if (code) {
		ahead_fail(a, code, err);
		return;
	}
	a->set.done = on_set;
	if (env_wait_for_epoch(a->fetcher->env, &a->set, a->epoch))
		ahead_fetch(a);
}

static void ahead_begin(struct ahead *a)
{
	struct prefetch *p = &a->fetcher->prefetch;

	list_remove(&a->link);
	list_push_back(&p->begun, &a->link);
	p->bytes += a->len;
	p->fetching++;
	a->fetching = true;
	a->file = file_get(a->fetcher, a->id);
	a->file->ahead++;
	a->info.done = on_info;
	if (file_ask_info(a->file, &a->info))
		on_info(&a->info, 0, NULL);
}

/* In the order in which they came, as far as there is room. */
static void begin_waiting(struct fetcher *fetcher)
{
	struct prefetch *p = &fetcher->prefetch;
	struct ahead *a;

	if (p->starting)
		return;
	p->starting = true;
	while (!list_empty(&p->waiting) && p->fetching < MAX_FETCHING) {
		a = list_entry(p->waiting.next, struct ahead, link);
		if (p->bytes && p->bytes + a->len > p->max_bytes)
			break;
		ahead_begin(a);
	}
	p->starting = false;
}

static void on_cancel(void *owner)
{
	struct ahead *a = owner;

	list_remove(&a->info.link);
	list_remove(&a->set.link);
	list_remove(&a->fetched.link);
	ahead_fail(a, -ECANCELED, NULL);
}

void serve_fetch_ahead(struct fetcher *fetcher, struct rpc_call *call,
		       const struct fetch_ahead_request *req)
{
	const struct fetch_ahead_reply none = { 0 };
	struct ahead *a;

	if (fetcher->env->stopping) {
		rpc_reply(call, &none);
		return;
	}
	a = mem_alloc(sizeof(*a));
	a->fetcher = fetcher;
	a->call = call;
	a->id = req->id;
	a->len = req->len < MAX_ONE ? req->len : MAX_ONE;
	if (a->len > fetcher->prefetch.max_bytes)
		a->len = fetcher->prefetch.max_bytes;
	a->epoch = req->epoch;
	a->stream_at = req->stream_at;
	a->window = req->window;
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

/* The calls end as if they had been cancelled, but with an answer. */
static void stop_all(struct list *calls)
{
	struct ahead *a;

	while (!list_empty(calls)) {
		a = list_entry(calls->next, struct ahead, link);
		list_remove(&a->info.link);
		list_remove(&a->set.link);
		list_remove(&a->fetched.link);
		ahead_answer(a, false);
	}
}

void prefetch_stop(struct fetcher *fetcher)
{
	fetcher->prefetch.starting = true; /* none begins any more */
	stop_all(&fetcher->prefetch.waiting);
	stop_all(&fetcher->prefetch.begun);
}
