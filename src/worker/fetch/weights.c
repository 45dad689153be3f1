/*
 * Implements weights.h: detects the loading of model weights, and fetches the
 * whole file in parallel.
 */

#include "worker/fetch/weights.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* A sweep starts after JUMPS seeks, once 1/SHARE of the file has been read.
 * Copying one tensor causes up to three seeks, as memcpy() touches both ends
 * first. */
#define JUMPS 4
#define SHARE 64

#define TENSOR_PARTS 4 /* parts fetched at once at the reader's position */

#define PAUSE_MS 2000 /* This long without a read resets the pattern. */

/* Number of fetches in flight.  It shrinks while fetches take SLOW times as
 * long as the quickest, since the fetch that the reader waits for would be as
 * slow. */
#define LANES_MIN   4
#define LANES_FIRST 8
#define LANES       32
#define SLOW        2

/* Fetches the missing ranges of a file, starting at the last read and wrapping
 * around. */
struct weights_sweep {
	struct file *file;
	uint64_t at;
	uint64_t left;        /* bytes still to examine */
	unsigned busy, width; /* lanes in use, and their limit */

	/* Each lane waits until one fetch has been written to the store. */
	struct sweep_lane {
		struct weights_sweep *sweep;
		struct fetch *fetch; /* NULL: the lane is free */
		struct fetch_wait wait;
	} lanes[LANES];
};

static void on_fetched(struct fetch_wait *wait, int code,
		       const struct err *err);

bool weights_is_tensor_read(const struct file *f, size_t len)
{
	static const char *const endings[] = {
		".safetensors", ".gguf", ".pt", ".pth", ".ckpt",
	};
	const char *ending = len < STORE_PAGE ? NULL : strrchr(f->path, '.');
	size_t i;

	for (i = 0; ending && i < ARRAY_SIZE(endings); i++)
		if (strcmp(ending, endings[i]) == 0)
			return true;
	return false;
}

static bool has_paused(const struct file *f)
{
	return loop_now_ms(f->fetcher->loop) >= f->weights.end_ms + PAUSE_MS;
}

/* Starts fetching the next missing range.  Returns NULL if there is none. */
static struct fetch *sweep_next(struct weights_sweep *s)
{
	struct file *f = s->file;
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
				fetch = started = fetch_start(f, s->at, end, 0);
			n = fetch->end - s->at;
		}
		s->at = (s->at + n) % f->length;
		s->left -= n < s->left ? n : s->left;
		/* Whatever is missing after a full pass was evicted, and would
		 * be again. */
		f->weights.refused |= !s->left;
	}
	return started;
}

/* Fills the free lanes, and ends the sweep if all stay free. */
static void sweep_step(struct weights_sweep *s)
{
	struct file *f = s->file;
	struct sweep_lane *lane;

	if (f->weights.refused || f->dropped || f->fetcher->env->stopping ||
	    has_paused(f))
		s->left = 0;
	for (lane = s->lanes; lane < s->lanes + LANES && s->busy < s->width;
	     lane++) {
		if (lane->fetch)
			continue;
		/* Leave the rest of the budget to the fetches that readers wait
		 * for. */
		if (s->busy * FETCH_UNIT >= readahead_budget(f->fetcher) / 2 ||
		    !readahead_may_start(f))
			break;
		lane->fetch = sweep_next(s);
		if (!lane->fetch)
			break;
		lane->sweep = s;
		lane->wait.ahead = true;
		lane->wait.done = on_fetched;
		fetch_wait(lane->fetch, &lane->wait, UINT64_MAX);
		s->busy++;
	}
	if (s->busy)
		return;
	f->weights.sweep = NULL;
	f->weights.bytes = 0;
	file_put(f);
	free(s);
}

static void on_fetched(struct fetch_wait *wait, int code,
		       const struct err *err ATTR_UNUSED)
{
	struct sweep_lane *lane = container_of(wait, struct sweep_lane, wait);
	struct weights_sweep *s = lane->sweep;
	struct file *f = s->file;

	if (code ||
	    !store_present(f->fetcher->store, f->id, lane->fetch->offset, 1))
		f->weights.refused = true;
	if (loop_now_ms(f->fetcher->loop) - lane->fetch->started_ms >
	    SLOW * f->quickest_ms)
		s->width -= s->width > LANES_MIN;
	else
		s->width += s->width < LANES;
	lane->fetch = NULL;
	s->busy--;
	sweep_step(s);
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

/* Fetches the tensor that is being read, without waiting for a lane. */
static void fetch_tensor(struct file *f, uint64_t offset)
{
	const uint64_t part = readahead_part_size(f);
	uint64_t at = offset / part * part;
	unsigned i;

	for (i = 0; i < TENSOR_PARTS && at < f->length; i++) {
		if (!readahead_may_start(f) ||
		    !env_is_home(f->fetcher->env, readahead_block(f, at), 0))
			return;
		fetch_missing(f, at, at + part, 0, false);
		if (f->weights.backwards && !at)
			return;
		at = f->weights.backwards ? at - part : at + part;
	}
}

static void sweep_start(struct file *f, uint64_t offset)
{
	struct weights_sweep *s = mem_alloc(sizeof(*s));

	s->file = file_get(f->fetcher, f->id);
	s->at = offset / STORE_PAGE * STORE_PAGE;
	s->left = f->length;
	s->width = LANES_FIRST;
	f->weights.sweep = s;
	sweep_step(s);
}

void weights_note_read(struct file *f, uint64_t offset, size_t len)
{
	struct weights *seen = &f->weights;
	bool jumped, backwards, moved;

	if (!weights_is_tensor_read(f, len) ||
	    !env_is_home(f->fetcher->env, readahead_block(f, offset), 0))
		return;
	if (has_paused(f))
		*seen = (struct weights){ .sweep = seen->sweep };
	jumped = offset > seen->end + FETCH_UNIT ||
		 offset + len + FETCH_UNIT < seen->start;
	backwards = offset + len == seen->start;
	moved = backwards != seen->backwards ||
		readahead_part_end(f, offset) !=
			readahead_part_end(f, seen->start);
	seen->jumps += jumped && seen->jumps < JUMPS;
	seen->bytes += len;
	seen->backwards = backwards;
	seen->start = offset;
	seen->end = offset + len;
	seen->end_ms = loop_now_ms(f->fetcher->loop);

	if (moved && (backwards || seen->sweep))
		fetch_tensor(f, offset);
	if (!seen->sweep && !seen->refused && seen->jumps == JUMPS &&
	    seen->bytes >= f->length / SHARE && may_fit(f))
		sweep_start(f, offset);
}
