/*
 * Implements sweep.h: fetches a whole file in parallel.
 *
 * A sweep ends after 2 s or 512 MiB without a read, which bounds the waste if
 * the program wants only a few tensors.
 */

#include "worker/readahead/sweep.h"

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "worker/readahead/state.h"

#define READER_PARTS 4 /* parts fetched at once at the reader's position */

#define PAUSE_MS 2000 /* This long without a read ends a sweep. */

/* So does fetching this much since the last read, which bounds the waste on a
 * fast path.  The next read starts another sweep. */
#define UNREAD_MAX (UINT64_C(512) << 20)

/* So many fetches do not wait for the storage's window: at the start of a
 * sweep, and later. */
#define LANES_FIRST 8
#define LANES_MIN   4

/* Sweeps leave this much of the budget, or half, to the fetches of readers. */
#define READERS_BYTES (16 * FETCH_UNIT)

/* Fetches the missing ranges of a file, starting at the last read and wrapping
 * around. */
struct sweep {
	struct file *file;
	uint64_t at;
	uint64_t left; /* bytes still to examine */
	unsigned busy; /* lanes */
	uint64_t read_ms,
		unread; /* the last read, and the bytes requested since */
};

/* Waits until one fetch has been written to the store. */
struct sweep_lane {
	struct sweep *sweep;
	struct fetch *fetch;
	struct fetch_wait wait;
};

static void on_fetched(struct fetch_wait *wait, int code,
		       const struct err *err);

static bool has_paused(const struct file *f)
{
	return loop_now_ms(f->fetcher->loop) >= f->sweep.read_ms + PAUSE_MS;
}

/* Starts fetching the next missing range.  Returns NULL if there is none. */
static struct fetch *sweep_next(struct sweep *s)
{
	struct file *f = s->file;
	const struct fetch_options o = { .listed = f->sweep.is_guess };
	struct fetch *fetch, *started = NULL;
	uint64_t end, n;

	while (s->left && !started) {
		end = readahead_part_end(f, s->at);
		n = end - s->at;
		if (env_is_home(f->fetcher->env, readahead_block(f, s->at), 0))
			n = store_present(f->fetcher->store, f->id, s->at, n);
		if (!n) {
			fetch = fetch_find(f, s->at);
			if (!fetch)
				fetch = started =
					fetch_start(f, s->at, end, &o);
			n = fetch->end - s->at;
		}
		s->at = (s->at + n) % f->length;
		s->left -= n < s->left ? n : s->left;
		/* Whatever is missing after a full pass was evicted, and would
		 * be again. */
		f->sweep.refused |= !s->left && !f->sweep.is_guess;
	}
	return started;
}

/* The fetches that are under way need space too. */
static bool has_spare_space(const struct file *f)
{
	const struct fetches *all = &f->fetcher->fetches;

	return store_preload_room(f->fetcher->store, &f->rules) >=
	       all->shares.bytes + all->filling + 2 * FETCH_UNIT;
}

/* While the store refuses ranges, further lanes would only be wasted. */
static bool sweep_may_widen(const struct sweep *s, unsigned lanes)
{
	const struct file *f = s->file;
	const uint64_t budget = readahead_budget(f->fetcher);

	if (s->unread >= UNREAD_MAX ||
	    s->busy * FETCH_UNIT >= budget - least(READERS_BYTES, budget / 2) ||
	    !readahead_may_start(f) ||
	    (f->sweep.is_guess && !has_spare_space(f)))
		return false;
	return s->busy < (f->sweep.is_guess ? 1 : lanes) ||
	       (!f->fetcher->ahead.refusing &&
		storage_window_has_room(fetches_window(f)));
}

/* Starts fetches up to the storage's window, or else up to `lanes`.  Ends the
 * sweep if it has none left. */
static void sweep_step(struct sweep *s, unsigned lanes)
{
	struct file *f = s->file;
	struct sweep_lane *lane;
	struct fetch *fetch;

	if (f->sweep.refused || f->dropped || f->fetcher->env->stopping ||
	    has_paused(f))
		s->left = 0;
	if (s->read_ms != f->sweep.read_ms)
		s->unread = 0;
	s->read_ms = f->sweep.read_ms;
	while (sweep_may_widen(s, lanes) && (fetch = sweep_next(s))) {
		s->unread += fetch->end - fetch->offset;
		lane = mem_alloc(sizeof(*lane));
		lane->sweep = s;
		lane->fetch = fetch;
		lane->wait.ahead = true;
		lane->wait.done = on_fetched;
		fetch_wait(fetch, &lane->wait, UINT64_MAX);
		s->busy++;
	}
	if (s->busy)
		return;
	f->sweep.running = NULL;
	f->sweep.is_guess = false;
	file_put(f);
	free(s);
}

static void on_fetched(struct fetch_wait *wait, int code, const struct err *)
{
	struct sweep_lane *lane = container_of(wait, struct sweep_lane, wait);
	struct sweep *s = lane->sweep;
	struct file *f = s->file;

	if (code ||
	    !store_present(f->fetcher->store, f->id, lane->fetch->offset, 1))
		f->sweep.refused = true;
	free(lane);
	s->busy--;
	sweep_step(s, LANES_MIN);
}

/* A file that is too large for the cache would evict its own first parts. */
static bool may_fit(const struct file *f)
{
	const uint64_t workers = f->fetcher->cluster->set.live.n;
	struct store_totals totals;

	store_totals(f->fetcher->store, &totals);
	return !f->rules.never &&
	       (!f->rules.quota || f->length < f->rules.quota) &&
	       f->length / (workers ? workers : 1) < totals.capacity;
}

/* Fetches the parts that the reader needs next, without waiting for a lane. */
static void fetch_near_reader(struct file *f, uint64_t offset, bool backward)
{
	const uint64_t part = readahead_part_size(f);
	uint64_t at = offset / part * part;
	unsigned i;

	for (i = 0; i < READER_PARTS && at < f->length; i++) {
		if (!readahead_may_start(f) ||
		    !env_is_home(f->fetcher->env, readahead_block(f, at), 0))
			return;
		fetch_missing(f, at, at + part, (struct fetch_options){ 0 },
			      false);
		if (backward && !at)
			return;
		at = backward ? at - part : at + part;
	}
}

static struct sweep *sweep_new(struct file *f)
{
	struct sweep *s = mem_alloc(sizeof(*s));

	s->file = file_get(f->fetcher, f->id);
	f->sweep.running = s;
	return s;
}

/* Takes over the lanes of a guess. */
static void sweep_start(struct file *f, uint64_t offset)
{
	struct sweep *s = f->sweep.running ? f->sweep.running : sweep_new(f);

	f->sweep.is_guess = false;
	s->at = offset / STORE_PAGE * STORE_PAGE;
	s->left = f->length;
	sweep_step(s, LANES_FIRST);
}

bool sweep_note_read(struct file *f)
{
	const bool paused = has_paused(f);

	f->sweep.refused &= !paused;
	f->sweep.read_ms = loop_now_ms(f->fetcher->loop);
	return paused;
}

bool sweep_follow(struct file *f, uint64_t offset, bool backward)
{
	if (!env_is_home(f->fetcher->env, readahead_block(f, offset), 0))
		return false;
	if (f->sweep.running && !f->sweep.is_guess)
		fetch_near_reader(f, offset, backward);
	else if (!f->sweep.refused && may_fit(f))
		sweep_start(f, offset);
	return f->sweep.running && !f->sweep.is_guess;
}

void sweep_expect(struct file *f, uint64_t offset, uint64_t len)
{
	struct sweep *s = f->sweep.running;

	if (offset >= f->length || (s && !f->sweep.is_guess))
		return;
	if (sweep_note_read(f))
		access_pattern_note_pause(readahead_pattern(f));
	if (!s)
		s = sweep_new(f);
	if (!s->left)
		s->at = offset / STORE_PAGE * STORE_PAGE;
	f->sweep.is_guess = true;
	/* Hosts that load the same model are at different offsets. */
	s->left = most(s->left,
		       excess(offset + least(len, f->length - offset), s->at));
	sweep_step(s, LANES_MIN);
}
