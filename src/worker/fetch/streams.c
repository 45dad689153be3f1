/*
 * Fetches ahead of sequential readers, with a window that adapts to their
 * speed.
 *
 * The window is the distance by which a stream fetches ahead.  Each time the
 * reader has consumed one window, it is set to the bytes that the reader
 * consumes in GAIN times the duration of the quickest fetch.  The window grows
 * while it is the bottleneck.  Once the network, the storage or the reader is,
 * it settles at GAIN times the bandwidth-delay product; more would only cost
 * memory.
 *
 * When the window reaches a block of another worker, that worker is asked to
 * start its own stream.
 *
 * Failures are ignored here: the reader finds the range missing and fetches it
 * again.
 */

#include "worker/fetch/streams.h"

#include <stdlib.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

#define FIRST_WINDOW (4 * FETCH_UNIT)
/* Some fetches take this many times as long as the quickest. */
#define GAIN 3

/* How long the quickest duration stays valid.  Later fetches may use another
 * source. */
#define QUICKEST_MS 2000

/* Reads arrive out of order.  A read belongs to a stream if it is at most
 * OVERTAKES times its size ahead, or at most LAG bytes behind. */
#define OVERTAKES 8
#define LAG       (4 * FETCH_UNIT)

/* Idle timeouts of a stream.  The longer one applies if the stream holds bytes
 * that would have to be fetched again. */
#define IDLE_MS          1000
#define IDLE_UNCACHED_MS 10000

struct readahead_stream {
	struct file *file;
	struct list link;    /* in streams.all */
	struct list of_file; /* in file->streams */

	/* Offsets.  The reader has advanced from `begun` to `reached`.  All
	 * missing bytes before `asked` have been requested. */
	uint64_t begun, reached, asked;
	bool trusted; /* The stream may use its whole window from the start. */

	uint64_t window;
	uint64_t sized_at, sized_ms; /* offset and time of the last resize */

	struct list holds; /* ordered by offset */
	uint64_t read_ms;
	struct timer idle;
};

struct stream_hold {
	struct list link;
	struct fetch *fetch;
};

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* ---- held buffers ---- */

static struct fetch *held_fetch(const struct list *link)
{
	return list_entry(link, struct stream_hold, link)->fetch;
}

static void stream_hold(struct readahead_stream *s, struct fetch *fetch)
{
	struct stream_hold *h = mem_alloc(sizeof(*h));

	fetch_get(fetch);
	h->fetch = fetch;
	list_push_back(&s->holds, &h->link);
	s->file->fetcher->streams.held_bytes += fetch->len;
}

static void stream_release_before(struct readahead_stream *s, uint64_t offset)
{
	struct fetch *fetch;

	while (!list_empty(&s->holds)) {
		fetch = held_fetch(s->holds.next);
		if (fetch->end > offset)
			break;
		free(list_entry(list_pop_front(&s->holds), struct stream_hold,
				link));
		s->file->fetcher->streams.held_bytes -= fetch->len;
		fetch_put(fetch);
	}
}

struct fetch *streams_find_fetch(const struct fetcher *fetcher, uint64_t file,
				 uint64_t at)
{
	const struct list *l, *h, *holds;
	const struct file *f;
	struct fetch *fetch;

	f = fetcher->streams.held_bytes ? map_get(&fetcher->files.by_id, file)
					: NULL;
	if (!f)
		return NULL;
	for (l = f->streams.next; l != &f->streams; l = l->next) {
		holds = &list_entry(l, struct readahead_stream, of_file)->holds;
		for (h = holds->next; h != holds; h = h->next) {
			fetch = held_fetch(h);
			if (fetch->complete && at >= fetch->offset &&
			    at < fetch->end)
				return fetch;
		}
	}
	return NULL;
}

/* ---- starting and ending ---- */

static void stream_end(struct readahead_stream *s)
{
	loop_timer_stop(&s->idle);
	list_remove(&s->link);
	list_remove(&s->of_file);
	s->file->fetcher->streams.n--;
	stream_release_before(s, UINT64_MAX);
	file_put(s->file);
	free(s);
}

static bool stream_holds_uncached(const struct readahead_stream *s)
{
	const struct file *f = s->file;
	const struct list *h;

	for (h = s->holds.next; h != &s->holds; h = h->next)
		if (!store_present(f->fetcher->store, f->id,
				   held_fetch(h)->offset, 1))
			return true;
	return false;
}

static void on_idle(struct timer *t)
{
	struct readahead_stream *s =
		container_of(t, struct readahead_stream, idle);
	struct loop *loop = s->file->fetcher->loop;

	if (s->file->dropped ||
	    loop_now_ms(loop) - s->read_ms >=
		    (stream_holds_uncached(s) ? IDLE_UNCACHED_MS : IDLE_MS))
		stream_end(s);
	else
		loop_timer_start(loop, t, IDLE_MS, on_idle);
}

static struct readahead_stream *stream_new(struct file *f, uint64_t begun,
					   uint64_t at)
{
	struct readahead_stream *s = mem_alloc(sizeof(*s));
	struct fetcher *fetcher = f->fetcher;

	s->file = file_get(fetcher, f->id);
	s->begun = begun;
	s->reached = s->asked = s->sized_at = at;
	s->window = FIRST_WINDOW;
	s->read_ms = s->sized_ms = loop_now_ms(fetcher->loop);
	list_init(&s->holds);
	list_push_back(&f->streams, &s->of_file);
	list_push_back(&fetcher->streams.all, &s->link);
	fetcher->streams.n++;
	loop_timer_start(fetcher->loop, &s->idle, IDLE_MS, on_idle);
	return s;
}

void streams_stop(struct fetcher *fetcher)
{
	struct list *l;

	while ((l = list_pop_front(&fetcher->streams.all)))
		stream_end(list_entry(l, struct readahead_stream, link));
}

/* ---- fetching ---- */

static void on_home_notified(struct cluster_call *call, int code ATTR_UNUSED,
			     const void *reply ATTR_UNUSED)
{
	free(call);
}

static void stream_notify_home(const struct readahead_stream *s)
{
	struct cluster *cluster = s->file->fetcher->cluster;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = peer_set_home(&cluster->set,
					readahead_block(s->file, s->asked)),
		.once = true,
		.answer_ms = IDLE_UNCACHED_MS,
	};
	const struct fetch_ahead_request req = {
		.id = s->file->id,
		.epoch = cluster->set.live.epoch,
		.stream_at = s->asked,
		.window = s->window,
	};

	cluster_send(cluster, mem_alloc(sizeof(struct cluster_call)), &how,
		     RPC_WORKER_METHOD(fetch_ahead), &req, on_home_notified);
}

/* Requests the next range.  Returns false if the memory limit forbids it. */
static bool stream_fetch_next(struct readahead_stream *s)
{
	struct file *f = s->file;
	struct fetcher *fetcher = f->fetcher;
	const uint64_t end = readahead_part_end(f, s->asked);
	struct fetch *fetch;

	s->asked +=
		store_present(fetcher->store, f->id, s->asked, end - s->asked);
	if (s->asked >= end)
		return true;
	if (fetcher->streams.held_bytes + FETCH_UNIT >
	    readahead_budget(fetcher))
		return false;
	fetch = fetch_find(f, s->asked);
	if (!fetch)
		fetch = streams_find_fetch(fetcher, f->id, s->asked);
	if (!fetch && !readahead_may_start(f))
		return false;
	if (!fetch)
		fetch = fetch_start(f, s->asked, end, 0);
	stream_hold(s, fetch);
	s->asked = fetch->end;
	return true;
}

/* Requests the parts that begin before `until`, for a reader at `offset`. */
static void stream_fetch(struct readahead_stream *s, uint64_t offset,
			 uint64_t until)
{
	const struct file *f = s->file;
	const struct block_id here = readahead_block(f, offset);
	struct block_id block;
	bool is_broadcast;

	while (s->asked < least(until, f->length)) {
		block = readahead_block(f, s->asked);
		is_broadcast = block.index == here.index &&
			       f->length >= BROADCAST_MIN_BYTES;
		if (is_broadcast || env_is_home(f->fetcher->env, block, 0)) {
			if (!stream_fetch_next(s))
				return;
		} else if (env_is_home(f->fetcher->env, here, 0)) {
			stream_notify_home(s);
			s->asked = (block.index + UINT64_C(1)) *
				   f->fetcher->env->block_size;
		} else {
			return;
		}
	}
}

/*
 * Returns how much of its window a stream may use now.  The reader may stop at
 * any time, so this is proportional to what it has read.  A reader that began
 * at the start of the file is more likely to continue.  A chain broadcast still
 * starts slowly, since each further range delays the first at every hop.
 */
static uint64_t stream_reach(const struct readahead_stream *s)
{
	const struct fetcher *fetcher = s->file->fetcher;
	const uint64_t share = readahead_budget(fetcher) / fetcher->streams.n;
	const bool eager =
		!s->begun &&
		env_is_home(fetcher->env, readahead_block(s->file, 0), 0);
	const uint64_t earned = (s->reached - s->begun) * (eager ? 4 : 1);
	const uint64_t reach =
		least(s->window, share - least(share, FETCH_UNIT));

	return s->trusted ? reach : least(reach, earned);
}

void streams_note_arrival(const struct fetch *fetch)
{
	struct file *f = fetch->file;
	const uint64_t now_ms = loop_now_ms(f->fetcher->loop);
	const uint64_t took_ms = now_ms - fetch->started_ms + 1;

	if (fetch->len < readahead_part_size(f) / 2 ||
	    (now_ms < f->quickest_until_ms && took_ms > f->quickest_ms))
		return;
	f->quickest_ms = took_ms;
	f->quickest_until_ms = now_ms + QUICKEST_MS;
}

static void stream_size_window(struct readahead_stream *s)
{
	const uint64_t bytes = s->reached - s->sized_at;
	const uint64_t ms = s->read_ms - s->sized_ms + 1;

	if (bytes < s->window)
		return;
	s->window =
		least(GAIN * s->file->quickest_ms * (bytes / ms),
		      least(2 * s->window, readahead_budget(s->file->fetcher)));
	if (s->window < FIRST_WINDOW)
		s->window = FIRST_WINDOW;
	s->sized_at = s->reached;
	s->sized_ms = s->read_ms;
}

static void stream_advance(struct readahead_stream *s, uint64_t offset,
			   size_t len)
{
	s->read_ms = loop_now_ms(s->file->fetcher->loop);
	if (s->reached < offset + len)
		s->reached = offset + len;
	if (s->asked < offset)
		s->asked = offset;
	stream_release_before(s, offset);
	stream_size_window(s);
	stream_fetch(s, offset, s->reached + stream_reach(s));
	if (s->reached >= s->file->length)
		stream_end(s);
}

static struct readahead_stream *stream_find(const struct file *f,
					    uint64_t offset, size_t len)
{
	const uint64_t lead = least(OVERTAKES * len, LAG);
	struct readahead_stream *s, *found = NULL;
	struct list *l;

	for (l = f->streams.next; l != &f->streams; l = l->next) {
		s = list_entry(l, struct readahead_stream, of_file);
		if (offset < s->begun || offset > s->reached + lead ||
		    offset + LAG < s->reached)
			continue;
		if (!found || s->begun > found->begun)
			found = s;
	}
	return found;
}

bool streams_advance(struct file *f, uint64_t offset, size_t len)
{
	struct readahead_stream *s = stream_find(f, offset, len);

	if (!s)
		return false;
	stream_advance(s, offset, len);
	return true;
}

static bool is_cached_ahead(const struct file *f, uint64_t offset)
{
	const uint64_t len = least(FIRST_WINDOW, f->length - offset);

	return store_present(f->fetcher->store, f->id, offset, len) == len;
}

void streams_start(struct file *f, uint64_t begun, uint64_t offset, size_t len)
{
	struct readahead_stream *s;

	if (readahead_part_end(f, offset) == f->length ||
	    is_cached_ahead(f, offset))
		return;
	s = stream_new(f, begun, offset);
	s->trusted = weights_is_tensor_read(f, len);
	stream_advance(s, offset, len);
}

void streams_expect(struct file *f, uint64_t offset, uint64_t window)
{
	struct fetcher *fetcher = f->fetcher;
	struct readahead_stream *s;

	if (fetcher->env->stopping || f->dropped || offset >= f->length ||
	    !env_is_home(fetcher->env, readahead_block(f, offset), 0) ||
	    stream_find(f, offset, 0) || is_cached_ahead(f, offset))
		return;
	s = stream_new(f, offset, offset);
	s->trusted = true;
	s->window = least(window, readahead_budget(fetcher));
	stream_fetch(s, offset,
		     offset + least(stream_reach(s), fetcher->env->block_size));
}
