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
 * Guesses and expected ranges first need their mount's options.  The guesses of
 * each mount have their own FIFO, with its own limit on requests.  They
 * follow the storage's window, and leave half of the bytes to other calls.
 *
 * Failures: an error of the master or the storage goes only to the caller.  It
 * may ignore the error, since the actual read tries again.
 */

#include "worker/readahead/prefetch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "worker/readahead/state.h"

/* A call prefetches at most this much.  Read-ahead fetches the rest. */
#define MAX_CALL_BYTES (UINT64_C(16) << 20)

/* Calls with fetches in flight, in one lane. */
enum { MAX_FETCHING = 128, GUESSES_MIN = 64, GUESSES_MAX = 256 };

/* One `fetch_ahead` call. */
struct prefetch_call {
	struct fetcher *fetcher;
	struct rpc_call *call;
	uint64_t id, len, epoch;
	uint64_t stream_at, window; /* from the request */
	uint64_t expected_at, expected_len;
	bool is_guess;
	struct list link; /* in prefetch.checking, its lane or prefetch.begun */
	struct prefetch_lane *lane; /* NULL while it is being checked */
	unsigned max_fetching;      /* in its lane, for it to start */
	struct file *file;          /* NULL until it is checked or starts */
	bool has_begun;             /* counted in prefetch.bytes */
	bool fetching;              /* counted in lane->fetching */
	uint64_t at;       /* All bytes before this offset have arrived. */
	bool uncached;     /* Some of them are not in the store. */
	bool fetched_some; /* Some bytes had to be fetched. */

	/* One member for each thing that the call can wait for. */
	struct file_wait info;
	struct mount_wait mount;
	struct peer_set_wait set;
	struct fetch_wait fetched;
};

static void begin_waiting(struct fetcher *fetcher);

static void prefetch_call_fetched(struct prefetch_call *a)
{
	if (a->fetching) {
		a->lane->fetching--;
		a->fetcher->readahead->prefetch.fetching--;
	}
	a->fetching = false;
}

/* Frees the call after its reply. */
static void prefetch_call_end(struct prefetch_call *a)
{
	struct fetcher *fetcher = a->fetcher;

	list_remove(&a->link);
	prefetch_call_fetched(a);
	if (a->has_begun) {
		fetcher->ahead.prefetch_bytes -= a->len;
		a->file->ahead--;
		fetches_trim(fetcher);
	}
	if (a->file)
		file_put(a->file);
	if (a->lane)
		a->lane->calls--;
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

static void prefetch_call_guess(struct prefetch_call *a)
{
	const struct fetch_options o = { .preload = true };
	struct file *f = a->file;
	uint64_t at = readahead_first_missing(f, 0, a->len);

	if (at < a->len)
		metric_add(METRIC_guessed_files, 1);
	while (at < a->len)
		at = readahead_first_missing(
			f, fetch_start(f, at, a->len, &o)->end, a->len);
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
		a->fetcher->ahead.prefetch_bytes -= a->len - f->length;
		a->len = f->length;
	}
	a->fetched_some =
		store_present(a->fetcher->store, f->id, 0, a->len) < a->len;
	if (a->is_guess)
		prefetch_call_guess(a);
	fetch_missing(a->file, 0, a->len,
		      (struct fetch_options){ .listed = true }, false);
	prefetch_call_step(a);
}

static void on_set(struct peer_set_wait *wait, int, const struct err *)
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
	struct prefetch_queue *p = &a->fetcher->readahead->prefetch;

	list_remove(&a->link);
	list_push_back(&p->begun, &a->link);
	a->fetcher->ahead.prefetch_bytes += a->len;
	p->fetching++;
	a->lane->fetching++;
	a->fetching = a->has_begun = true;
	if (!a->file)
		a->file = file_get(a->fetcher, a->id);
	a->file->ahead++;
	a->info.done = on_info;
	if (file_await_info(a->file, &a->info))
		on_info(&a->info, 0, NULL);
}

static bool prefetch_call_may_begin(const struct prefetch_call *a)
{
	const uint64_t bytes = a->fetcher->ahead.prefetch_bytes;
	const uint64_t max = a->fetcher->ahead.prefetch_max;
	const struct prefetch_lane *lane = a->lane;

	if (lane->fetching >= a->max_fetching)
		return false;
	if (!a->is_guess)
		return !bytes || bytes + a->len <= max;
	return (!bytes || bytes + a->len <= max / 2) &&
	       (lane->fetching *
				most(a->len, STORAGE_WINDOW_MIN / GUESSES_MIN) <
			STORAGE_WINDOW_MIN ||
		storage_window_has_room(fetches_window(a->file)));
}

/* Returns whether it has started the lane's first call. */
static bool lane_begin_next(const struct prefetch_lane *lane)
{
	struct prefetch_call *a =
		list_entry(lane->waiting.next, struct prefetch_call, link);

	if (list_empty(&lane->waiting) || !prefetch_call_may_begin(a))
		return false;
	prefetch_call_begin(a);
	return true;
}

/* Starts waiting calls within the limits.  The lanes take turns. */
static void begin_waiting(struct fetcher *fetcher)
{
	struct prefetch_queue *p = &fetcher->readahead->prefetch;
	struct prefetch_lane *lane;
	struct list turns, *l;

	if (p->starting)
		return;
	p->starting = true;
	list_take(&turns, &p->lanes);
	while ((l = list_pop_front(&turns))) {
		lane = list_entry(l, struct prefetch_lane, link);
		if (!lane->calls)
			free(lane);
		else
			list_push_back(
				lane_begin_next(lane) ? &turns : &p->lanes, l);
	}
	p->starting = false;
}

static void prefetch_call_queue(struct prefetch_call *a, uint32_t mount,
				unsigned max_fetching)
{
	struct list *lanes = &a->fetcher->readahead->prefetch.lanes;

	for (struct list *l = lanes->next; l != lanes; l = l->next)
		if (list_entry(l, struct prefetch_lane, link)->mount == mount)
			a->lane = list_entry(l, struct prefetch_lane, link);
	if (!a->lane) {
		a->lane = mem_alloc(sizeof(*a->lane));
		a->lane->mount = mount;
		list_init(&a->lane->waiting);
		list_push_front(lanes, &a->lane->link);
	}
	a->lane->calls++;
	a->max_fetching = max_fetching;
	list_remove(&a->link);
	list_push_back(&a->lane->waiting, &a->link);
	begin_waiting(a->fetcher);
}

/* ---- checking guesses ---- */

/* Returns this worker's part of a limit for the whole cluster. */
static unsigned share_of(const struct fetcher *fetcher, unsigned limit)
{
	const struct worker_set *live = &fetcher->cluster->set.live;

	for (unsigned i = 0; i < live->n; i++)
		if (live->workers[i].id == fetcher->env->id)
			return limit / live->n + (i < limit % live->n);
	return 0;
}

/* The requests for an expected range are not counted, so a limit forbids it. */
static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err)
{
	struct prefetch_call *a =
		container_of(wait, struct prefetch_call, mount);
	unsigned requests = GUESSES_MAX;
	bool is_forbidden;

	if (code) {
		prefetch_call_fail(a, code, err);
		return;
	}
	is_forbidden =
		m->no_preload || (m->background_requests && !a->is_guess);
	if (m->background_requests)
		requests = (unsigned)least(
			requests, share_of(a->fetcher, m->background_requests));
	mount_put(m);
	if (is_forbidden)
		prefetch_call_fail(a, -EPERM, NULL);
	else if (!requests)
		prefetch_call_answer(a, false);
	else if (a->is_guess)
		prefetch_call_queue(a, a->file->mount, requests);
	else
		prefetch_call_queue(a, 0, MAX_FETCHING);
}

static void on_info_to_check(struct file_wait *wait, int code,
			     const struct err *err)
{
	struct prefetch_call *a =
		container_of(wait, struct prefetch_call, info);

	a->mount.done = on_mount;
	if (code)
		prefetch_call_fail(a, code, err);
	else
		mount_get(a->fetcher->mounts, &a->mount, a->file->mount);
}

static void prefetch_call_check(struct prefetch_call *a)
{
	list_push_back(&a->fetcher->readahead->prefetch.checking, &a->link);
	a->file = file_get(a->fetcher, a->id);
	a->info.done = on_info_to_check;
	if (file_await_info(a->file, &a->info))
		on_info_to_check(&a->info, 0, NULL);
}

/* ---- the call ---- */

static void prefetch_call_stop_waiting(struct prefetch_call *a)
{
	list_remove(&a->info.link);
	list_remove(&a->mount.link);
	list_remove(&a->set.link);
	list_remove(&a->fetched.link);
}

static void on_cancel(void *owner)
{
	prefetch_call_stop_waiting(owner);
	prefetch_call_fail(owner, -ECANCELED, NULL);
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
	if (a->len > fetcher->ahead.prefetch_max)
		a->len = fetcher->ahead.prefetch_max;
	a->epoch = req->epoch;
	a->stream_at = req->stream_at;
	a->window = req->window;
	a->expected_at = req->expected_at;
	a->expected_len = req->expected_len;
	a->is_guess = req->is_guess;
	list_init(&a->link);
	list_init(&a->info.link);
	list_init(&a->mount.link);
	list_init(&a->set.link);
	list_init(&a->fetched.link);
	env_hold(fetcher->env);
	rpc_call_on_cancel(call, on_cancel, a);
	if (a->is_guess || a->expected_len)
		prefetch_call_check(a);
	else
		prefetch_call_queue(a, 0, MAX_FETCHING);
}

void prefetch_open(struct fetcher *fetcher)
{
	list_init(&fetcher->readahead->prefetch.lanes);
	list_init(&fetcher->readahead->prefetch.checking);
	list_init(&fetcher->readahead->prefetch.begun);
	fetcher->ahead.prefetch_max = fetcher->budget->limits.max_ahead;
}

/* Ends the calls as a cancellation would, but with a normal reply. */
static void stop_all(struct list *calls)
{
	struct prefetch_call *a;

	while (!list_empty(calls)) {
		a = list_entry(calls->next, struct prefetch_call, link);
		prefetch_call_stop_waiting(a);
		prefetch_call_answer(a, false);
	}
}

void prefetch_stop(struct fetcher *fetcher)
{
	struct prefetch_queue *p = &fetcher->readahead->prefetch;
	struct prefetch_lane *lane;
	struct list *l;

	p->starting = true; /* prevents further starts */
	stop_all(&p->checking);
	stop_all(&p->begun);
	while ((l = list_pop_front(&p->lanes))) {
		lane = list_entry(l, struct prefetch_lane, link);
		stop_all(&lane->waiting);
		free(lane);
	}
}
