/*
 * Submits the files of a preload's second walk, in pieces of one request each.
 *
 * It waits whenever the credit is spent, the window is full, or the reads have
 * stopped.  A piece is charged in full, and the bytes that its worker did not
 * have to fetch are refunded.
 *
 * Pieces are submitted in *rounds*, each a range of the walk, so that a call to
 * a worker carries many.  Small files go to preload_lists.h.  The load
 * dispatcher takes the pieces of large files.  It takes all pieces if the mount
 * limits its requests.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "master/workers/preload_state.h"

enum {
	/* A round waits until it can submit an eighth of the window, or of the
	 * pieces so far if those are fewer.  It waits at most ROUND_WORKER_MS
	 * for each worker. */
	ROUND_PART = 8,
	ROUND_WORKER_MS = 5,
	ROUND_MAX_MS = QUIET_MS / 2,

	/* For each worker.  A full one refuses its pieces at no cost, and long
	 * before the others have fetched theirs. */
	REFUSALS_MAX = 4 * PRELOAD_WORKER_FILES,
};

static bool preload_find_file(struct preload *l)
{
	const struct workers *workers = l->preloader->workers;
	uint32_t holders[LOAD_HOLDERS];
	struct inode_view v;
	const int rv = preload_next_entry(l, &v);

	if (!rv)
		l->state = PRELOAD_FINISHING;
	if (rv != 1 || !preload_wants(l, &v) ||
	    !preload_resembles(l->node, v.length))
		return rv != -EAGAIN;
	for (unsigned n = workers_holders(workers, v.id, holders, LOAD_HOLDERS);
	     n; n--)
		if (holders_is_complete(&workers->o.reports->holders, v.id,
					holders[n - 1]))
			return true;
	l->next = (struct file_load){
		.id = v.id,
		.length = v.length,
		.mount = v.mount,
		.copies = 1,
		.action = LOAD_PRELOAD,
	};
	return true;
}

static bool next_is_listed(const struct preload *l)
{
	return l->next.length <= l->listed_max;
}

/* The most pieces like the next one that may be unfinished.  A mount's limit on
 * requests makes the window smaller, so that it takes no longer to drain. */
static uint64_t preload_window(const struct preload *l, uint64_t request_limit)
{
	const uint64_t workers = l->preloader->workers->n_live;

	if (next_is_listed(l))
		return workers * PRELOAD_WORKER_FILES;
	return least(workers * PRELOAD_WORKER_REQUESTS,
		     request_limit ? 8 * request_limit : UINT64_MAX);
}

static uint64_t window_bytes(const struct preload *l)
{
	return l->preloader->workers->n_live * PRELOAD_WORKER_BYTES;
}

/* Whether the credit and the window allow `n` pieces like the next one. */
static bool preload_may_submit(struct preload *l, uint64_t window, uint64_t n)
{
	const uint64_t bytes = load_bytes(&l->next);

	if (l->spent + n * bytes > preload_credit(l->node) ||
	    l->spent_requests + n * preload_requests(bytes, l->next.length) >
		    l->node->request_credit)
		return false;
	if (next_is_listed(l))
		return l->lists.n_files + n <= window;
	return l->stream.n_files + n <= window &&
	       l->in_flight + n * bytes <= window_bytes(l) &&
	       load_stream_has_room(&l->stream);
}

static void on_round_due(struct timer *t)
{
	preload_wake(container_of(t, struct preload, timer));
}

/* Returns true if the next round waits.  The preload is woken when it is due.
 */
static bool round_waits(struct preload *l, uint64_t window)
{
	struct loop *loop = l->preloader->loop;
	const uint64_t now_ms = loop_now_ms(loop);
	const uint64_t pieces =
		least(least(window, window_bytes(l) / load_bytes(&l->next)),
		      l->spent_requests / preload_requests(1, 1));

	if (now_ms >= l->round_due_ms ||
	    preload_may_submit(l, window, pieces / ROUND_PART))
		return false;
	if (list_empty(&l->timer.link))
		loop_timer_start(loop, &l->timer, l->round_due_ms - now_ms,
				 on_round_due);
	return true;
}

static void round_begin(struct preload *l)
{
	const struct preloader *p = l->preloader;

	l->is_in_round = true;
	l->round_due_ms = loop_now_ms(p->loop) +
			  least((uint64_t)p->workers->n_live * ROUND_WORKER_MS,
				ROUND_MAX_MS);
}

/* Returns false if no round was in progress. */
static bool round_end(struct preload *l)
{
	const bool was_in_round = l->is_in_round;

	l->is_in_round = false;
	return was_in_round;
}

static bool preload_submit_next(struct preload *l, unsigned request_limit)
{
	uint64_t bytes, window;

	if (l->next.offset == l->next.length)
		return preload_find_file(l);
	window = preload_window(l, request_limit);
	if ((!l->is_in_round && round_waits(l, window)) ||
	    !preload_may_submit(l, window, 1))
		return false;
	if (!l->is_in_round)
		round_begin(l);
	bytes = load_bytes(&l->next);
	l->spent += bytes;
	l->spent_requests += preload_requests(bytes, l->next.length);
	if (next_is_listed(l)) {
		preload_lists_add(&l->lists, l->next.id, (uint32_t)bytes);
	} else {
		l->in_flight += bytes;
		load_stream_submit(&l->stream,
				   mem_copy(&l->next, sizeof(l->next)));
	}
	l->next.offset += bytes;
	return true;
}

bool preload_feed_step(struct preload *l, unsigned request_limit)
{
	const uint64_t left_ms = preload_readers_left_ms(l);

	if (loop_now_ms(l->preloader->loop) >= l->round_due_ms)
		round_end(l);
	if (left_ms && !l->is_in_round &&
	    preload_lists_send(&l->lists, (uint32_t)left_ms))
		return true;
	return (left_ms && l->state == PRELOAD_LOADING &&
		preload_submit_next(l, request_limit)) ||
	       round_end(l);
}

/* Each success cancels a failure, and bytes that were fetched in vain weigh
 * more. */
static void preload_count(struct preload *l,
			  const struct preload_files_reply *r)
{
	const unsigned cached = r->begun - r->refused - r->failed - r->wasted;

	l->fetched += r->bytes;
	l->failures += r->failed + r->wasted * (FAILURES_MAX / 8);
	l->failures -= (unsigned)least(l->failures, cached);
	l->refusals = cached ? 0 : l->refusals + r->refused;
	if (l->refusals > l->preloader->workers->n_live * REFUSALS_MAX)
		l->failures = FAILURES_MAX;
	preload_wake(l);
}

static void on_piece_done(struct load_stream *s, struct file_load *piece,
			  const struct load_outcome *o)
{
	struct preload *l = container_of(s, struct preload, stream);
	const uint64_t bytes = load_bytes(piece);
	const bool is_taken_back = l->state == PRELOAD_PAUSED && o->code;
	const struct preload_files_reply counts = {
		.begun = !is_taken_back,
		.bytes = o->fetched,
		.refused = !o->complete && !o->code && !o->fetched,
		.failed = o->code && !is_taken_back,
		.wasted = !o->complete && !o->code && o->fetched,
	};

	l->in_flight -= bytes;
	if ((!o->code || is_taken_back) && o->fetched < bytes) {
		l->spent -= bytes - o->fetched;
		l->spent_requests -=
			preload_requests(bytes - o->fetched, piece->length);
	}
	free(piece);
	preload_count(l, &counts);
}

/* A failed or cancelled call is not refunded, since it may have fetched most of
 * its files.  It counts as only a few failures, so that one lost worker does
 * not end the preload. */
static void on_files_done(struct preload_lists *s,
			  const struct preload_outcome *o)
{
	struct preload *l = container_of(s, struct preload, lists);
	struct preload_files_reply counts = o->counts;

	if (!o->may_have_fetched) {
		l->spent -= o->bytes - least(o->bytes, counts.bytes);
		l->spent_requests -=
			(o->files -
			 least(o->files, counts.fetched + counts.failed)) *
			preload_requests(1, 1);
	} else if (l->state != PRELOAD_PAUSED) {
		counts.begun = counts.failed =
			(uint32_t)least(o->files, FAILURES_MAX / 8);
	}
	preload_count(l, &counts);
}

void preload_feed_open(struct preload *l)
{
	l->next = (struct file_load){ 0 };
	l->stream = (struct load_stream){ .done = on_piece_done };
	load_stream_open(&l->stream, l->preloader->dispatcher);
	l->lists = (struct preload_lists){ .done = on_files_done };
	preload_lists_open(&l->lists, l->preloader->workers);
}

void preload_feed_close(struct preload *l)
{
	load_stream_close(&l->stream);
	preload_lists_close(&l->lists);
}

void preload_feed_cancel(struct preload *l)
{
	load_stream_cancel(&l->stream);
	preload_lists_cancel(&l->lists);
}

uint64_t preload_feed_unfinished(const struct preload *l)
{
	return l->stream.n_files + l->lists.n_files;
}
