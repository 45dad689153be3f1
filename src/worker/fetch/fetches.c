/*
 * Runs fetches: transfers of byte ranges to this worker.  One fetch serves all
 * readers of its range, and the store is written from the same buffer.
 *
 *	QUEUED -> LOCATING <-> READING -> ARRIVED <-> KEPT
 *	any -> ENDED -> ARRIVED
 *
 * A reader that finds a byte neither cached nor in flight starts a fetch.  The
 * fetch is QUEUED until it has its share of the bytes in flight
 * (common/fair_queue.h) and memory (memory.h).  While LOCATING, it asks the
 * master if necessary, and chooses a source (sources.h).  It is READING until
 * that source reports a result.  Each waiter is woken as soon as its bytes have
 * arrived.  The ARRIVED range is written to the store, which ends the fetch.
 * Cancelling a wait does not cancel the fetch.
 *
 * Failures: after a miss the fetch is LOCATING again.  An error goes to all
 * waiters.  A range that the store rejects, or that must not be cached
 * (caching.h), is KEPT in memory for some seconds.  Otherwise a reader of small
 * pieces would fetch it again for each piece.  An ENDED range that a stream
 * still holds is ARRIVED again when it is offered to the store once more.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/backoff.h"
#include "base/mem.h"
#include "base/transition.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "worker/fetch/caching.h"
#include "worker/fetch/fetcher.h"
#include "worker/fetch/relocate.h"
#include "worker/fetch/sources.h"

#define KEEP_MS 10000
/* A write is retried if its space is about to be freed, or if the file is
 * pinned.  The pauses grow from FILL_FIRST_MS to FILL_MS. */
#define FILL_FIRST_MS 4
#define FILL_MS       250
#define FILLS_MAX     25
#define RETRY_MS      100 /* By then the disks may count as hung. */

static void begin_queued(struct fetcher *fetcher);
static void retry_queued(struct fetcher *fetcher, uint64_t delay_ms);
static void fetch_locate(struct fetch *fetch);
static void fetch_arrived(struct fetch *fetch);
static void on_filled(struct store_req *req, ssize_t result);

static const unsigned fetch_transitions[] = {
	[FETCH_QUEUED] = TO(FETCH_LOCATING) | TO(FETCH_ENDED),
	[FETCH_LOCATING] = TO(FETCH_READING) | TO(FETCH_ENDED),
	[FETCH_READING] =
		TO(FETCH_LOCATING) | TO(FETCH_ARRIVED) | TO(FETCH_ENDED),
	[FETCH_ARRIVED] = TO(FETCH_KEPT) | TO(FETCH_ENDED),
	[FETCH_KEPT] = TO(FETCH_ARRIVED) | TO(FETCH_ENDED),
	/* A range that only a stream holds is offered to the store again. */
	[FETCH_ENDED] = TO(FETCH_ARRIVED),
};

static void fetch_set_state(struct fetch *fetch, enum fetch_state to)
{
	ASSERT_TRANSITION(fetch_transitions, fetch->state, to);
	assert(!fetch->call.in_flight);
	assert(fetch->kept <= fetch->got && fetch->got <= fetch->len);
	assert(to == FETCH_ENDED ||
	       fetch->complete == (to == FETCH_ARRIVED || to == FETCH_KEPT));
	fetch->state = to;
	fetch->reading = NULL;
}

/* These bracket the time in which a fetch is neither kept nor ended. */
static void fetches_hold(struct fetcher *fetcher)
{
	fetcher->fetches.started++;
	fetcher->fetches.unfinished++;
	env_hold(fetcher->env);
}

static void fetches_release(struct fetcher *fetcher)
{
	assert(fetcher->fetches.unfinished > 0);
	fetcher->fetches.unfinished--;
	env_release(fetcher->env);
}

/* ---- waiters ---- */

struct fetch *fetch_find(const struct file *f, uint64_t at)
{
	struct fetch *fetch;
	struct list *l;

	for (l = f->fetches.next; l != &f->fetches; l = l->next) {
		fetch = list_entry(l, struct fetch, link);
		if (at >= fetch->offset && at < fetch->end)
			return fetch;
	}
	return NULL;
}

void fetch_put(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	if (fetcher->fetches.short_of_memory)
		retry_queued(fetcher, 0);
	if (--fetch->refs)
		return;
	if (fetch->buf)
		fetcher->budget->held -= buffer_cost(fetch->len);
	buffer_put(fetch->buf, fetch->len);
	file_put(fetch->file);
	free(fetch->storage.path);
	free(fetch->tried.missed);
	free(fetch);
}

bool fetch_send_begin(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const size_t more = fetch->senders ? 0 : buffer_cost(fetch->len);

	if (fetcher->fetches.sending + more > fetcher->budget->max_held / 4)
		return false;
	fetcher->fetches.sending += more;
	fetch->senders++;
	fetch_get(fetch);
	return true;
}

void fetch_send_end(struct fetch *fetch)
{
	if (--fetch->senders == 0)
		fetch->file->fetcher->fetches.sending -=
			buffer_cost(fetch->len);
	fetch_put(fetch);
}

void fetch_promote(struct fetch *fetch)
{
	const bool waits_for_share =
		fetch->state == FETCH_QUEUED && list_empty(&fetch->queue);

	if (!fetch->awaited && waits_for_share)
		shares_promote(&fetch->file->fetcher->fetches.shares,
			       &fetch->share);
	fetch->awaited = true;
}

void fetch_wait(struct fetch *fetch, struct fetch_wait *wait, uint64_t until)
{
	wait->until = until;
	if (!wait->ahead && !wait->background && !wait->unawaited)
		fetch_promote(fetch);
	list_push_back(&fetch->waiting, &wait->link);
}

/* Wakes the waiters whose bytes have arrived, or with `all` every waiter. */
static void fetch_wake(struct fetch *fetch, bool all, int code,
		       const struct err *err)
{
	uint64_t arrived = fetch->offset + fetch->got;
	struct list *l, *next, ready;
	struct fetch_wait *wait;

	list_init(&ready);
	for (l = fetch->waiting.next; l != &fetch->waiting; l = next) {
		next = l->next;
		wait = list_entry(l, struct fetch_wait, link);
		if (!all && wait->until > arrived)
			continue;
		list_remove(l);
		list_push_back(&ready, l);
	}
	fetch_get(fetch);
	while ((l = list_pop_front(&ready))) {
		wait = list_entry(l, struct fetch_wait, link);
		wait->done(wait, code, err);
	}
	fetch_put(fetch);
}

/* ---- ending a fetch ---- */

/* Releases a fetch that has just entered FETCH_ENDED, and wakes its waiters. */
static void fetch_finish(struct fetch *fetch, int code, const struct err *err)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	pool_source_end(fetch);
	list_remove(&fetch->queue);
	list_remove(&fetch->link);
	fetch_wake(fetch, true, code, err);
	fetch_put(fetch);
	fetches_release(fetcher);
}

/* Ends a fetch without keeping its range in memory. */
static void fetch_end(struct fetch *fetch, int code, const struct err *err)
{
	fetch_set_state(fetch, FETCH_ENDED);
	fetch_finish(fetch, code, err);
}

void fetch_forget(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	assert(fetch->state == FETCH_KEPT);
	fetcher->fetches.kept_bytes -= fetch->len;
	loop_timer_stop(&fetch->forget);
	fetch_set_state(fetch, FETCH_ENDED);
	list_remove(&fetch->queue);
	list_remove(&fetch->link);
	fetch_put(fetch);
}

static void on_kept_expired(struct timer *t)
{
	struct fetch *fetch = container_of(t, struct fetch, forget);

	if (fetch->file->ahead)
		loop_timer_start(fetch->file->fetcher->loop, t, KEEP_MS,
				 on_kept_expired);
	else
		fetch_forget(fetch);
}

void fetches_trim(struct fetcher *fetcher)
{
	struct fetches *all = &fetcher->fetches;
	const uint64_t limit = all->max_kept + fetcher->ahead.prefetch_bytes;
	struct list *l, *next;
	struct fetch *fetch;

	for (l = all->kept.next; l != &all->kept && all->kept_bytes > limit;
	     l = next) {
		next = l->next;
		fetch = list_entry(l, struct fetch, queue);
		if (!fetch->file->ahead)
			fetch_forget(fetch);
	}
}

/* The range is not cached: keeps it in memory for the next read, displacing the
 * oldest such range.  Wakes the remaining waiters. */
static void fetch_keep(struct fetch *fetch, enum outcome outcome)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct fetches *all = &fetcher->fetches;

	history_note_file(fetch->file,
			  history_refine(outcome, fetch->fill.refusal), 0);
	if (fetcher->env->stopping) {
		fetch_end(fetch, 0, NULL);
		return;
	}
	fetch_get(fetch);
	pool_source_end(fetch);
	fetch_set_state(fetch, FETCH_KEPT);
	fetch->outcome = outcome;
	fetch->kept_until_ms = loop_now_ms(fetcher->loop) + KEEP_MS;
	fetcher->fetches.hooks->settled(fetch, false);
	list_remove(&fetch->queue);
	list_push_back(&all->kept, &fetch->queue);
	all->kept_bytes += fetch->len;
	loop_timer_start(fetcher->loop, &fetch->forget, KEEP_MS,
			 on_kept_expired);
	fetches_trim(fetcher);
	fetches_release(fetcher);
	fetch_wake(fetch, true, 0, NULL);
	fetch_put(fetch);
}

/* ---- starting a fetch ---- */

static bool is_here(const struct file *f, uint64_t at, bool or_held)
{
	return fetch_find(f, at) ||
	       (or_held && fetch_find_held(f->fetcher, f->id, at)) ||
	       store_present(f->fetcher->store, f->id, at, 1) > 0;
}

/* Chooses whole pages, and for a small file all of them unless `exact` is set.
 * The range never overlaps cached or in-flight bytes, and never crosses a block
 * boundary. */
static void choose_range(const struct file *f, uint64_t at, uint64_t end,
			 bool exact, uint64_t *from, uint64_t *to)
{
	const uint64_t max_len =
		read_limits_max_len(&f->fetcher->mounts->limits, f->mount);
	const bool small = f->length <= least(FETCH_UNIT, max_len) && !exact;
	/* A load fetches again what is only in the memory of a stream. */
	const bool skips_held =
		!small && !fetch_find_held(f->fetcher, f->id, at);
	uint64_t block = f->fetcher->env->block_size, start = 0, stop;

	*from = at / STORE_PAGE * STORE_PAGE;
	stop = least(small ? f->length : end, f->length);
	if (stop - *from > FETCH_UNIT)
		stop = (*from / FETCH_UNIT + 1) * FETCH_UNIT;
	if (stop - *from > max_len)
		stop = *from + max_len;
	if (block) {
		start = *from / block * block;
		stop = least(stop, start + block);
	}
	while (small && *from > start && !is_here(f, *from - 1, false))
		*from -= STORE_PAGE;
	*to = *from + STORE_PAGE;
	while (*to < stop && !is_here(f, *to, skips_held))
		*to += STORE_PAGE;
	*to = least(*to, f->length);
}

static uint64_t fetch_party(uint32_t mount, bool relayed)
{
	return (uint64_t)relayed << 32 | mount;
}

static uint64_t fetch_party_max(struct shares *s, uint64_t party)
{
	struct fetcher *fetcher =
		container_of(s, struct fetcher, fetches.shares);
	const struct mount_traffic *t =
		mount_traffic(fetcher->mounts, (uint32_t)party);

	return most(FETCH_ALLOWANCE, storage_window_size(&t->reads));
}

struct storage_window *fetches_window(const struct file *f)
{
	return &mount_traffic(f->fetcher->mounts, f->mount)->reads;
}

bool fetches_have_room(const struct file *f)
{
	struct shares *s = &f->fetcher->fetches.shares;

	return shares_party_has_room(s, fetch_party(f->mount, false),
				     FETCH_UNIT) &&
	       shares_party_has_room(s, fetch_party(f->mount, true),
				     FETCH_UNIT);
}

/* A relayed fetch waits for another fetch at the block's home.  It has its own
 * share, and leaves space for one fetch of our own.  Otherwise two workers
 * could fill up with fetches that wait for each other. */
static void fetch_queue(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	fetch->started_ms = loop_now_ms(fetcher->loop);
	fetch->share.background = fetch_is_background(fetch);
	fetch->share.leaves = fetch->relayed ? FETCH_UNIT : 0;
	shares_wait(&fetcher->fetches.shares, &fetch->share,
		    fetch_party(fetch->file->mount, fetch->relayed),
		    buffer_cost(fetch->len));
	if (fetch->awaited)
		shares_promote(&fetcher->fetches.shares, &fetch->share);
	begin_queued(fetcher);
	if (fetch->state == FETCH_QUEUED)
		metric_add(METRIC_fetch_waits, 1);
}

static void on_delayed(struct timer *t)
{
	struct fetch *fetch = container_of(t, struct fetch, again);

	list_remove(&fetch->queue);
	fetch_queue(fetch);
}

static struct fetch *fetch_new(struct file *f, uint64_t at, uint64_t end,
			       const struct fetch_options *o)
{
	struct fetch *fetch = mem_alloc(sizeof(*fetch));
	struct fetcher *fetcher = f->fetcher;

	choose_range(f, at, end, o->exact, &fetch->offset, &fetch->end);
	assert(at >= fetch->offset && at < fetch->end);
	fetch->state = FETCH_QUEUED;
	fetch->file = f;
	list_init(&fetch->again.link);
	f->users++;
	fetch->refs = 1;
	fetch->len = (size_t)(fetch->end - fetch->offset);
	fetch->instead_of = o->instead_of;
	fetch->awaited = o->awaited;
	fetch->is_for_miss = o->awaited;
	fetch->background = o->background;
	fetch->preload = o->preload;
	fetch->listed = o->listed;
	if (fetch_is_guess(fetch))
		fetch->fill.purpose = STORE_FOR_PRELOAD;
	fetch->given = o->given;
	assert(!o->given || (fetch->offset == at && fetch->end <= end));
	fetch->relayed =
		!env_is_home(fetcher->env, fetch_block(fetch), o->instead_of);
	fetch->cancelled = fetcher->fetches.stopped;
	list_init(&fetch->waiting);
	list_init(&fetch->queue);
	list_push_back(&f->fetches, &fetch->link);
	fetches_hold(fetcher);
	return fetch;
}

struct fetch *fetch_start(struct file *f, uint64_t at, uint64_t end,
			  const struct fetch_options *o)
{
	struct fetcher *fetcher = f->fetcher;
	struct fetch *fetch = fetch_new(f, at, end, o);
	const uint64_t delay_ms =
		scans_delay_ms(fetcher, &f->rules, fetch->len);

	if (delay_ms && !fetch->cancelled) {
		list_push_back(&fetcher->fetches.delayed, &fetch->queue);
		loop_timer_start(fetcher->loop, &fetch->again, delay_ms,
				 on_delayed);
	} else {
		fetch_queue(fetch);
	}
	return fetch;
}

void fetch_claim(struct fetch *fetch, uint64_t load)
{
	fetch->wants_caching = true;
	if (load)
		fetch->load = load;
}

void fetch_missing(struct file *f, uint64_t at, uint64_t end,
		   struct fetch_options o, bool skip_store)
{
	struct fetch *fetch;

	end = least(end, f->length);
	while (at < end) {
		if (!skip_store)
			at += store_present(f->fetcher->store, f->id, at,
					    end - at);
		if (at >= end)
			break;
		fetch = fetch_find(f, at);
		if (!fetch)
			fetch = fetch_start(f, at, end, &o);
		at = fetch->end;
	}
}

/* The file may have got another mount since the fetch was queued. */
static struct storage_window *fetch_window(const struct fetch *fetch)
{
	return &mount_traffic(fetch->file->fetcher->mounts,
			      (uint32_t)fetch->share.party)
			->reads;
}

/* Starts the queued fetches that fit.  Returns whether others wait for
 * memory. */
static bool begin_admitted(struct fetcher *fetcher)
{
	struct share_wait *share;
	struct fetch *fetch;

	while (!list_empty(&fetcher->fetches.shares.backlogged)) {
		/* After shutdown, fetches start only in order to fail. */
		if (!fetcher->fetches.stopped && !fetch_memory_admits(fetcher))
			return true;
		share = shares_next(&fetcher->fetches.shares);
		if (!share)
			break;
		fetch = container_of(share, struct fetch, share);
		fetch_set_state(fetch, FETCH_LOCATING);
		fetch->buf = buffer_get(fetch->len);
		fetcher->budget->held += buffer_cost(fetch->len);
		list_push_back(&fetcher->fetches.active, &fetch->queue);
		/* It may be set already, for a replica or a load. */
		fetch->wants_caching |= env_is_home(
			fetcher->env, fetch_block(fetch), fetch->instead_of);
		if (!fetch->relayed)
			storage_window_begin(fetch_window(fetch),
					     &fetch->flight, fetch->len,
					     loop_clock_us(fetcher->loop));
		accounting_note_admission(fetch);
		fetch_locate(fetch);
	}
	return false;
}

/* Frees memory for queued fetches by discarding uncached ranges.  This runs
 * from a timer, so that no caller has a pointer to such a range. */
static void on_retry(struct timer *t)
{
	struct fetcher *fetcher =
		container_of(t, struct fetcher, fetches.retry);

	fetcher->fetches.short_of_memory = false;
	while (begin_admitted(fetcher)) {
		fetcher->fetches.hooks->reclaim(fetcher);
		if (!fetch_memory_admits(fetcher)) {
			retry_queued(fetcher, RETRY_MS);
			return;
		}
	}
}

static void retry_queued(struct fetcher *fetcher, uint64_t delay_ms)
{
	fetcher->fetches.short_of_memory = true;
	loop_timer_stop(&fetcher->fetches.retry);
	loop_timer_start(fetcher->loop, &fetcher->fetches.retry, delay_ms,
			 on_retry);
}

static void begin_queued(struct fetcher *fetcher)
{
	if (begin_admitted(fetcher))
		retry_queued(fetcher, 0);
}

/* The fetch is no longer in flight, so others may start. */
static void fetch_land(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	if (!fetch->relayed)
		storage_window_end(fetch_window(fetch), &fetch->flight,
				   fetch->complete && !fetch->is_untimed &&
					   fetch->source == SOURCE_UFS,
				   loop_clock_us(fetcher->loop));
	accounting_note_landing(fetch);
	shares_done(&fetcher->fetches.shares, &fetch->share);
	begin_queued(fetcher);
	fetcher->fetches.hooks->landed(fetcher);
}

/* The state changes first, because landing runs other fetches, which must not
 * cancel or wait for this one's source. */
static void fetch_failed(struct fetch *fetch, int code, const struct err *err)
{
	fetch_set_state(fetch, FETCH_ENDED);
	fetch_land(fetch);
	fetch_finish(fetch, code, err);
}

/* ---- locating and reading ---- */

static void fetch_read(struct fetch *fetch, const struct source *source)
{
	assert(fetch->got == fetch->kept);
	fetch_set_state(fetch, FETCH_READING);
	fetch->reading = source;
	source->start(fetch);
}

static void fetch_progress(struct fetch *fetch, size_t got)
{
	assert(fetch->state == FETCH_READING);
	fetch->got = got;
	accounting_note_progress(fetch);
	fetch_wake(fetch, false, 0, NULL);
}

static void on_info_refreshed(struct file_wait *wait, int code,
			      const struct err *err)
{
	struct fetch *fetch = container_of(wait, struct fetch, lookup);
	const struct relocation r = relocate(fetch, code, err);

	if (r.source)
		fetch_read(fetch, r.source);
	else
		fetch_failed(fetch, r.code, &r.err);
}

/* Without `err`, a cache lacks the bytes, and the next source is tried.  With
 * it, the file may have moved, so the master is asked first. */
static void fetch_missed(struct fetch *fetch, const struct err *err)
{
	const struct source *missed = fetch->reading;

	assert(missed);
	fetch_set_state(fetch, FETCH_LOCATING);
	if (!err) {
		fetch->kept = fetch->got;
		fetch_read(fetch, sources_next(fetch, missed));
		return;
	}
	free(fetch->tried.missed);
	fetch->tried.missed = mem_copy(err, sizeof(*err));
	fetch->tried.misses++;
	fetch->lookup.done = on_info_refreshed;
	file_refresh_info(fetch->file, &fetch->lookup);
}

static const struct source_reports fetch_reports = {
	.progress = fetch_progress,
	.arrived = fetch_arrived,
	.missed = fetch_missed,
	.failed = fetch_failed,
	.release = fetch_put,
};

/* If the lookup has failed, the holders already known are used. */
static void on_holders(struct file_wait *wait, int, const struct err *)
{
	struct fetch *fetch = container_of(wait, struct fetch, lookup);

	fetch_read(fetch, sources_next(fetch, NULL));
}

static void fetch_locate(struct fetch *fetch)
{
	fetch->report = &fetch_reports;
	fetch->lookup.done = on_holders;
	if (file_await_holders(fetch->file, fetch_is_background(fetch),
			       &fetch->lookup))
		on_holders(&fetch->lookup, 0, NULL);
}

/* Makes the fetch fail soon, unless it completes first. */
static void fetch_cancel(struct fetch *fetch)
{
	fetch->cancelled = true;
	if (fetch->reading && fetch->reading->cancel)
		fetch->reading->cancel(fetch);
}

bool fetch_waits_for_peer(const struct fetch *fetch)
{
	if (fetch->state == FETCH_QUEUED)
		return fetch->relayed;
	/* A relay reads the storage, so it waits for none of our fetches. */
	return fetch->call.in_flight && fetch->reading != &source_storage;
}

void fetches_peer_unreachable(struct fetcher *fetcher, uint32_t peer)
{
	struct list *active = &fetcher->fetches.active;
	struct fetch *fetch;

	for (struct list *l = active->next; l != active; l = l->next) {
		fetch = list_entry(l, struct fetch, queue);
		if (fetch->call.worker == peer)
			source_call_cancel(fetch);
	}
}

/* ---- writing to the store ---- */

/* Whether a program has read a range that the store was offered only as a
 * preload, for which it evicts nothing that is in use. */
static bool was_read_after_preload(const struct fetch *fetch)
{
	return fetch->fill.purpose == STORE_FOR_PRELOAD && fetch->use.read_ms;
}

static void fetch_fill(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	if (!fetcher->fetches.filling)
		fetcher->fetches.disk_ms = loop_now_ms(fetcher->loop);
	fetcher->fetches.filling += fetch->len;
	caching_prepare_fill(fetch);
	store_fill(fetcher->store, &fetch->fill, on_filled);
}

static void fetch_arrived(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	enum outcome outcome;

	assert(fetch->state == FETCH_READING);
	fetch->got = fetch->len;
	fetch->complete = true;
	fetch_set_state(fetch, FETCH_ARRIVED);
	accounting_note_progress(fetch);
	accounting_note_arrival(fetch);
	if (fetch->preload && fetch->background)
		metric_add(METRIC_preloaded_bytes, fetch->len);
	fetcher->fetches.hooks->arrived(fetch);
	metric_observe_us(METRIC_fill_us,
			  (loop_now_ms(fetcher->loop) - fetch->started_ms) *
				  1000);
	fetch_land(fetch);
	fetch_wake(fetch, false, 0, NULL);
	fetcher->o.arrived(fetcher->o.owner, fetch);
	outcome = caching_outcome(fetch);
	if (outcome != OUTCOME_CACHED) {
		fetch_keep(fetch, outcome);
		return;
	}
	fetch_fill(fetch);
}

static bool fetch_was_refused(const struct fetch *fetch)
{
	return fetch->outcome == OUTCOME_NOT_ADMITTED ||
	       fetch->outcome == OUTCOME_NO_SPACE;
}

void fetch_offer_again(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	assert(fetch->state == FETCH_KEPT || fetch->state == FETCH_ENDED);
	if (caching_outcome(fetch) != OUTCOME_CACHED)
		return;
	if (fetch->state == FETCH_KEPT) {
		fetcher->fetches.kept_bytes -= fetch->len;
		loop_timer_stop(&fetch->forget);
		list_remove(&fetch->queue);
	} else {
		fetch_get(fetch);
		fetch->load = 0;
		list_push_back(&fetch->file->fetches, &fetch->link);
	}
	list_push_back(&fetcher->fetches.active, &fetch->queue);
	fetches_hold(fetcher);
	fetch_set_state(fetch, FETCH_ARRIVED);
	/* A guess that was only kept has not been counted as refused yet. */
	if (was_read_after_preload(fetch) && !fetch->background)
		fetch->outcome = OUTCOME_NEW;
	fetch->kept_until_ms = 0;
	fetch->was_offered_again = true;
	fetch_fill(fetch);
}

void fetch_note_delivery(struct fetch *fetch, size_t bytes)
{
	const uint64_t passes =
		(fetch->use.bytes + fetch->len - 1) / fetch->len;
	const bool is_reused =
		passes && fetch->use.bytes + bytes > passes * fetch->len;
	/* The store has taken another range since it refused this one. */
	const bool is_admitting = !fetch->was_offered_again &&
				  !fetch->file->fetcher->ahead.refusing;

	fetch->use.bytes += bytes;
	if (fetch->kept_until_ms &&
	    (fetch_is_overdue(fetch) ||
	     ((is_reused || is_admitting || was_read_after_preload(fetch)) &&
	      fetch_was_refused(fetch))))
		fetch_offer_again(fetch);
}

static void on_fill_retry(struct timer *t)
{
	struct fetch *fetch = container_of(t, struct fetch, again);

	store_fill(fetch->file->fetcher->store, &fetch->fill, on_filled);
}

static void on_filled(struct store_req *req, ssize_t result)
{
	struct fetch *fetch = container_of(req, struct fetch, fill);
	const struct file *f = fetch->file;
	struct fetcher *fetcher = f->fetcher;
	const bool lacks_spare_space =
		req->spare_space_only &&
		(result == -ENOSPC || result == ERR_NOT_ADMITTED);
	struct store_totals t;

	if ((result == -ENOSPC || result == ERR_NOT_ADMITTED) &&
	    was_read_after_preload(fetch) && !fetcher->env->stopping) {
		req->purpose = STORE_FOR_READ;
		store_fill(fetcher->store, req, on_filled);
		return;
	}
	if (result == -ENOSPC && (req->space_is_coming || f->rules.pinned) &&
	    !lacks_spare_space && !fetcher->env->stopping &&
	    fetch->fills < FILLS_MAX) {
		loop_timer_start(
			fetcher->loop, &fetch->again,
			backoff_ms(fetch->fills++, FILL_FIRST_MS, FILL_MS),
			on_fill_retry);
		return;
	}
	fetcher->fetches.filling -= fetch->len;
	fetcher->fetches.disk_ms = loop_now_ms(fetcher->loop);
	if (!fetch_was_refused(fetch))
		accounting_note_fill(fetch);
	if (lacks_spare_space) { /* A load may still cache the range. */
		fetch_keep(fetch, OUTCOME_NOT_HOME);
		return;
	}
	if (result == ERR_NOT_ADMITTED) {
		fetch_keep(fetch, OUTCOME_NOT_ADMITTED);
		return;
	}
	if (result < 0) {
		store_totals(fetcher->store, &t);
		fetch_keep(fetch, result == -ENOSPC && !t.dirs_failed
					  ? OUTCOME_NO_SPACE
					  : OUTCOME_DISK);
		return;
	}
	if (f->dropped && !in_use_is_stale(fetcher, f->id))
		store_drop(fetcher->store, f->id);
	else
		history_note_file(f, OUTCOME_CACHED, 0);
	fetcher->fetches.hooks->settled(fetch, true);
	fetcher->o.cached(fetcher->o.owner, fetch_block(fetch),
			  fetch->is_stand_in_copy);
	fetch_end(fetch, 0, NULL);
}

/* ---- setup and shutdown ---- */

void fetches_forget_never_cached(struct fetcher *fetcher)
{
	struct list *l, *next;
	struct fetch *fetch;

	for (l = fetcher->fetches.kept.next; l != &fetcher->fetches.kept;
	     l = next) {
		next = l->next;
		fetch = list_entry(l, struct fetch, queue);
		if (fetch->outcome == OUTCOME_NEVER && !fetch->file->ahead)
			fetch_forget(fetch);
	}
}

void fetches_open(struct fetcher *fetcher, const struct fetch_hooks *hooks)
{
	const struct fetch_limits *o = &fetcher->budget->limits;

	fetcher->fetches.hooks = hooks;
	shares_open(&fetcher->fetches.shares, o->max_fetching);
	fetcher->fetches.shares.party_max = fetch_party_max;
	fetcher->fetches.max_kept = o->max_kept;
	fetcher->fetches.max_filling = o->max_filling;
	list_init(&fetcher->fetches.retry.link);
	list_init(&fetcher->fetches.delayed);
	list_init(&fetcher->fetches.active);
	list_init(&fetcher->fetches.kept);
	map_init(&fetcher->fetches.outages);
}

void fetches_close(struct fetcher *fetcher)
{
	caching_close(fetcher);
	shares_close(&fetcher->fetches.shares);
}

void fetches_stop(struct fetcher *fetcher)
{
	struct fetches *all = &fetcher->fetches;
	struct share_wait *share;
	struct list *l, *next;
	struct err err = { 0 };
	struct fetch *fetch;

	all->stopped = true;
	all->short_of_memory = false;
	loop_timer_stop(&all->retry);
	err_set(&err, -ECANCELED, "the worker is shutting down");
	while (!list_empty(&all->kept))
		fetch_forget(list_entry(all->kept.next, struct fetch, queue));
	while ((l = list_pop_front(&all->delayed))) {
		fetch = list_entry(l, struct fetch, queue);
		loop_timer_stop(&fetch->again);
		fetch_end(fetch, -ECANCELED, &err);
	}
	while ((share = shares_drop(&all->shares)))
		fetch_end(container_of(share, struct fetch, share), -ECANCELED,
			  &err);
	for (l = all->active.next; l != &all->active; l = next) {
		next = l->next;
		fetch_cancel(list_entry(l, struct fetch, queue));
	}
}
