/*
 * Fetches ahead of readers, with a window that adapts to their speed.
 *
 * A stream's window is its demand: the distance by which it wants to be ahead.
 * How much of that is in flight at once depends on the storage's window
 * (core/policy/storage_window.h), for which the streams take turns.  Only the
 * first STREAM_FIRST_WINDOW bytes ahead of a reader do not wait for it.
 *
 * The window grows while the reader waits for the storage.  Each time the
 * reader has consumed one window, it is set to the bytes that the reader
 * consumes in GAIN times the duration of the quickest fetch.  More would only
 * cost memory.
 *
 * A reader may stop at any time, so the window grows only by as much as it has
 * read.  A *trusted* stream grows faster.  Each mount trusts one stream, and
 * another whenever a file has been read through.  The next file of the same
 * kind is then trusted too, and starts with the window of that one.
 *
 * When the window reaches a block of another worker, that worker is asked to
 * start its own stream.  A wide window passes on its trust that way, and also
 * to further readers of the same bytes.
 *
 * Failures are ignored here: the reader finds the range missing and fetches it
 * again.
 */

#include "worker/readahead/streams.h"

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "worker/readahead/state.h"

/* Some fetches take this many times as long as the quickest. */
#define GAIN 3

/* A trusted window grows by this many bytes for each that is read. */
#define TRUSTED_GROWTH 4

/* An announced window above this size is trusted.  Its stream was trusted too,
 * or its reader has read about as much. */
#define WIDE_WINDOW (8 * STREAM_FIRST_WINDOW)

/* How long the quickest duration stays valid.  Later fetches may use another
 * source. */
#define QUICKEST_MS 2000

/* A read may arrive after reads that are this far ahead of it. */
#define LAG (2 * FETCH_UNIT)

/* An idle stream releases cached ranges after IDLE_MS.  It holds the others for
 * at least HOLD_MS, and unread ones for HOLD_UNREAD_MS unless their memory is
 * needed. */
#define IDLE_MS        1000
#define HOLD_MS        10000
#define HOLD_UNREAD_MS 3600000

/* Time does not tell a slow reader from one that has left.  A stream counts as
 * abandoned once the others have had this many reads each. */
#define ABANDONED_READS 32

/* Long pauses are usual if one stream in this many has returned from one. */
#define RETURNING_SHARE 8

#define NOTIFY_MS 10000

struct readahead_stream {
	struct file *file;
	struct list link;            /* in streams.all */
	struct list of_file;         /* in file->streams */
	struct list blocked;         /* in streams.blocked, or empty */
	struct access_advice advice; /* the latest */
	uint64_t offset;             /* of the latest read */
	/* All missing bytes within this distance of the edge were requested. */
	uint64_t lead;

	uint64_t window;
	uint64_t sized_at, sized_ms; /* span and time at the last resize */
	uint64_t waited_at;          /* span when the reader last waited */
	bool is_trusted;

	struct list holds; /* in the order in which they will be read */
	uint64_t held_bytes;
	uint64_t read_ms, read_at; /* time and streams.reads at the last read */
	uint64_t returns_at;       /* streams.returns at the last read */
	uint64_t paused_at;        /* span at the reader's last pause */
	bool has_paused;
	struct timer idle;
};

struct stream_hold {
	struct list link;
	struct fetch *fetch;
};

static bool stream_is_backward(const struct readahead_stream *s)
{
	return s->advice.kind == ACCESS_BACKWARD;
}

/* Returns how far `to` is beyond `from` in the stream's direction, or 0. */
static uint64_t stream_distance(const struct readahead_stream *s, uint64_t from,
				uint64_t to)
{
	return stream_is_backward(s) ? excess(from, to) : excess(to, from);
}

/* Returns the offset of the byte that is `distance` ahead of the reader. */
static uint64_t stream_offset(const struct readahead_stream *s,
			      uint64_t distance)
{
	return stream_is_backward(s) ? s->advice.edge - distance - 1
				     : s->advice.edge + distance;
}

/* Returns the distance to the far end of the part that is `distance` ahead. */
static uint64_t stream_part_end(const struct readahead_stream *s,
				uint64_t distance)
{
	const uint64_t at = stream_offset(s, distance);

	return distance + (stream_is_backward(s)
				   ? at % readahead_part_size(s->file) + 1
				   : readahead_part_end(s->file, at) - at);
}

static struct readahead_stream *stream_find(const struct file *f, uint64_t run)
{
	struct readahead_stream *s;

	for (struct list *l = f->streams.next; l != &f->streams; l = l->next) {
		s = list_entry(l, struct readahead_stream, of_file);
		if (s->advice.run == run)
			return s;
	}
	return NULL;
}

/* ---- held buffers ---- */

static uint64_t free_memory(const struct fetcher *fetcher)
{
	return excess(fetcher->budget->max_held / 3, fetcher->ahead.held_bytes);
}

/* `s` is NULL for a stream that has yet to start. */
static uint64_t stream_share(const struct fetcher *fetcher,
			     const struct readahead_stream *s)
{
	const uint64_t unused = free_memory(fetcher);

	return (unused + (s ? s->held_bytes : 0)) / 2;
}

uint64_t streams_share(const struct file *f, uint64_t run)
{
	return least(stream_share(f->fetcher, stream_find(f, run)),
		     free_memory(f->fetcher));
}

static void stream_hold(struct readahead_stream *s, struct fetch *fetch)
{
	struct stream_hold *h = mem_alloc(sizeof(*h));

	fetch_get(fetch);
	h->fetch = fetch;
	list_push_back(&s->holds, &h->link);
	s->held_bytes += fetch->len;
	if (fetch->streams++)
		return;
	list_push_back(&s->file->held, &fetch->held);
	s->file->fetcher->ahead.held_bytes += fetch->len;
}

static void stream_release(struct readahead_stream *s, struct stream_hold *h)
{
	struct fetch *fetch = h->fetch;

	list_remove(&h->link);
	free(h);
	s->held_bytes -= fetch->len;
	if (--fetch->streams == 0) {
		list_remove(&fetch->held);
		s->file->fetcher->ahead.held_bytes -= fetch->len;
	}
	fetch_put(fetch);
}

static bool is_cached(const struct fetch *fetch)
{
	return store_present(fetch->file->fetcher->store, fetch->file->id,
			     fetch->offset, 1) > 0;
}

/* Returns whether the buffer has the only copy of bytes that are yet to be
 * read. */
static bool is_awaited(const struct fetch *fetch)
{
	return fetch->use.bytes < fetch->len &&
	       (fetch->complete || fetch->state != FETCH_ENDED) &&
	       !is_cached(fetch);
}

/* Releases the ranges that a reader at `offset` has passed, except those for
 * which a late read may come. */
static void stream_release_passed(struct readahead_stream *s, uint64_t offset)
{
	const uint64_t lag = least(LAG, free_memory(s->file->fetcher) / 2);
	struct stream_hold *h;
	struct list *l, *next;
	uint64_t end;

	for (l = s->holds.next; l != &s->holds; l = next) {
		next = l->next;
		h = list_entry(l, struct stream_hold, link);
		end = stream_is_backward(s) ? h->fetch->offset : h->fetch->end;
		if (stream_distance(s, offset, end))
			break;
		if (stream_distance(s, end, offset) + h->fetch->len > lag ||
		    !is_awaited(h->fetch))
			stream_release(s, h);
	}
}

/* ---- starting and ending ---- */

static void stream_end(struct readahead_stream *s)
{
	struct list *l;

	loop_timer_stop(&s->idle);
	list_remove(&s->link);
	list_remove(&s->of_file);
	list_remove(&s->blocked);
	s->file->fetcher->readahead->streams.n--;
	while ((l = list_pop_front(&s->holds)))
		stream_release(s, list_entry(l, struct stream_hold, link));
	file_put(s->file);
	free(s);
}

static uint64_t stream_idle_ms(const struct readahead_stream *s)
{
	return loop_now_ms(s->file->fetcher->loop) - s->read_ms;
}

static uint64_t hold_ms(const struct fetch *fetch)
{
	if (fetch_is_expired(fetch))
		return 0;
	if (is_awaited(fetch) && !fetch->unsettled)
		return HOLD_UNREAD_MS;
	return is_cached(fetch) ? IDLE_MS : HOLD_MS;
}

static void on_idle(struct timer *t)
{
	struct readahead_stream *s =
		container_of(t, struct readahead_stream, idle);
	const uint64_t idle_ms = stream_idle_ms(s);
	struct stream_hold *h;
	struct list *l, *next;

	for (l = s->holds.next; l != &s->holds; l = next) {
		next = l->next;
		h = list_entry(l, struct stream_hold, link);
		if (idle_ms < hold_ms(h->fetch))
			continue;
		if (is_awaited(h->fetch))
			readahead_note_loss(s->file, s->advice.run);
		stream_release(s, h);
	}
	if (s->file->dropped || (idle_ms >= IDLE_MS && list_empty(&s->holds)))
		stream_end(s);
	else
		loop_timer_start(s->file->fetcher->loop, t,
				 idle_ms < HOLD_MS ? IDLE_MS : HOLD_MS,
				 on_idle);
}

static bool stream_is_from_start(const struct readahead_stream *s)
{
	return !stream_is_backward(s) && s->advice.span == s->advice.edge;
}

/* A program that loads weights may want only the first tensors. */
static bool stream_may_be_trusted(const struct readahead_stream *s)
{
	return stream_is_from_start(s) && s->advice.ahead > s->window &&
	       !access_is_named_like_weights(s->file->path);
}

/* Takes over the window of a similar file that was read through.  Files that
 * follow get less and less of it, unless they are read through as well. */
static void stream_inherit(struct readahead_stream *s)
{
	struct fetcher *fetcher = s->file->fetcher;
	uint64_t *lead = readahead_family_lead(s->file);

	if (!lead || *lead <= s->window || !stream_may_be_trusted(s))
		return;
	s->is_trusted = true;
	s->window = most(s->window,
			 least(*lead, free_memory(fetcher) /
					      fetcher->readahead->streams.n));
	*lead /= 4;
}

/* Hosts that read a file together have a stream each, and any of them may take
 * the lead.  So at the home, a stream that gets ahead of a busy, trusted one
 * inherits its trust and its window. */
static void stream_join(struct readahead_stream *s)
{
	const struct file *f = s->file;
	const struct list *all = &f->streams;
	const struct readahead_stream *other;

	if (stream_is_backward(s) || s->advice.ahead <= s->window)
		return;
	for (struct list *l = all->next; l != all; l = l->next) {
		other = list_entry(l, struct readahead_stream, of_file);
		if (!other->is_trusted || stream_idle_ms(other) >= IDLE_MS ||
		    s->advice.edge < other->advice.edge ||
		    s->advice.edge > other->advice.edge + other->lead ||
		    !env_is_home(f->fetcher->env,
				 readahead_block(f, s->advice.edge), 0))
			continue;
		s->is_trusted = true;
		s->window = most(s->window, other->window);
	}
}

/* Returns NULL if there is nothing to fetch in the first window. */
static struct readahead_stream *stream_new(struct file *f,
					   const struct access_advice *a)
{
	const uint64_t len = least(a->ahead, STREAM_FIRST_WINDOW);
	const uint64_t from = a->edge - (a->kind == ACCESS_BACKWARD ? len : 0);
	struct fetcher *fetcher = f->fetcher;
	struct readahead_stream *s;

	if (!len || store_present(fetcher->store, f->id, from, len) == len)
		return NULL;
	s = mem_alloc(sizeof(*s));
	s->file = file_get(fetcher, f->id);
	s->advice = *a;
	s->sized_at = s->paused_at = s->waited_at = a->span;
	s->window = STREAM_FIRST_WINDOW;
	if (!a->continues && a->ahead > s->window) /* Earlier runs were long. */
		s->window *= 2;
	s->read_ms = s->sized_ms = loop_now_ms(fetcher->loop);
	s->read_at = fetcher->readahead->streams.reads;
	s->returns_at = fetcher->readahead->streams.returns;
	list_init(&s->holds);
	list_init(&s->blocked);
	list_push_back(&f->streams, &s->of_file);
	list_push_back(&fetcher->readahead->streams.all, &s->link);
	fetcher->readahead->streams.n++;
	loop_timer_start(fetcher->loop, &s->idle, IDLE_MS, on_idle);
	return s;
}

static struct readahead_stream *oldest_stream(const struct fetcher *fetcher)
{
	return list_entry(fetcher->readahead->streams.all.next,
			  struct readahead_stream, link);
}

bool streams_end_idle(struct fetcher *fetcher)
{
	struct readahead_stream *s;

	if (!fetcher->readahead->streams.n)
		return false;
	s = oldest_stream(fetcher);
	if (stream_idle_ms(s) < HOLD_MS)
		return false;
	readahead_note_loss(s->file, s->advice.run);
	stream_end(s);
	return true;
}

/* Like streams_end_idle(), but spares a stream whose pause is a usual one. */
static bool streams_end_abandoned(struct fetcher *fetcher)
{
	const struct streams *all = &fetcher->readahead->streams;
	const struct readahead_stream *s;

	if (!all->n)
		return false;
	s = oldest_stream(fetcher);
	if ((all->returns - s->returns_at) * RETURNING_SHARE >= all->n &&
	    stream_idle_ms(s) < 2 * all->pause_ms)
		return false;
	return streams_end_idle(fetcher);
}

/* Releases the cached ranges that one reader has read, and that streams hold
 * for others.  Those readers are slower, or have gone to another worker. */
static void streams_release_overtaken(const struct file *f)
{
	struct readahead_stream *s;
	struct stream_hold *h;
	struct list *at, *next;

	for (struct list *l = f->streams.next; l != &f->streams; l = l->next) {
		s = list_entry(l, struct readahead_stream, of_file);
		for (at = s->holds.next; at != &s->holds; at = next) {
			next = at->next;
			h = list_entry(at, struct stream_hold, link);
			if (h->fetch->use.bytes < h->fetch->len ||
			    !is_cached(h->fetch))
				break;
			stream_release(s, h);
		}
	}
}

/* Takes the memory for a window from abandoned streams.  A fast reader does not
 * wait for ABANDONED_READS. */
static void stream_make_room(const struct readahead_stream *s)
{
	struct fetcher *fetcher = s->file->fetcher;
	const struct streams *all = &fetcher->readahead->streams;
	const bool is_fast =
		s->advice.span > s->paused_at + STREAM_FIRST_WINDOW;
	const uint64_t need = least(s->window, s->advice.ahead);

	if (stream_share(fetcher, s) < need)
		streams_release_overtaken(s->file);
	while (stream_share(fetcher, s) < need &&
	       (is_fast ||
		(all->reads - oldest_stream(fetcher)->read_at) / all->n >
			ABANDONED_READS))
		if (!streams_end_abandoned(fetcher))
			break;
}

/* Ends a stream whose run is over.  If it had no pause, its reader is fast
 * however short the run was, and takes the memory for its next one. */
static void stream_finish(struct readahead_stream *s)
{
	struct fetcher *fetcher = s->file->fetcher;
	const uint64_t len = excess(s->advice.span, s->paused_at);
	const uint64_t need = s->has_paused ? 0 : least(len, s->window);

	stream_end(s);
	while (stream_share(fetcher, NULL) < need &&
	       streams_end_abandoned(fetcher))
		continue;
}

/* A stream's reader may have left, or be slow.  If memory is short, that reader
 * gets the range from the store, and the memory serves further fetches.  In a
 * cache without spare room, those could evict the range before it is read. */
static void streams_release_cached(const struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const struct list *streams = &f->streams;
	struct readahead_stream *s;
	struct stream_hold *h;

	if (!fetch->streams ||
	    free_memory(f->fetcher) >= f->fetcher->ahead.held_bytes ||
	    store_preload_room(f->fetcher->store, &f->rules) <
		    f->fetcher->budget->max_held)
		return;
	for (struct list *l = streams->next; l != streams; l = l->next) {
		s = list_entry(l, struct readahead_stream, of_file);
		for (struct list *at = s->holds.next; at != &s->holds;
		     at = at->next) {
			h = list_entry(at, struct stream_hold, link);
			if (h->fetch == fetch) {
				stream_release(s, h);
				break;
			}
		}
	}
}

void streams_note_outcome(const struct fetch *fetch, bool cached)
{
	struct file *f = fetch->file;
	struct list *l;

	if (!fetch_is_guess(fetch))
		f->fetcher->ahead.refusing = !cached;
	if (cached)
		streams_release_cached(fetch);
	while (cached && fetch->len == f->length &&
	       (l = list_pop_front(&f->streams)))
		stream_end(list_entry(l, struct readahead_stream, of_file));
}

void streams_init(struct fetcher *fetcher)
{
	list_init(&fetcher->readahead->streams.all);
	list_init(&fetcher->readahead->streams.blocked);
	list_init(&fetcher->readahead->streams.resume.link);
}

void streams_stop(struct fetcher *fetcher)
{
	struct list *l;

	loop_timer_stop(&fetcher->readahead->streams.resume);
	while ((l = list_pop_front(&fetcher->readahead->streams.all)))
		stream_end(list_entry(l, struct readahead_stream, link));
}

/* ---- fetching ---- */

static void on_home_notified(struct cluster_call *call, int, const void *)
{
	free(call);
}

/* Leaves the block that the stream has reached to its home. */
static void stream_notify_home(struct readahead_stream *s)
{
	const struct access_advice *a = &s->advice;
	const uint64_t block_size = s->file->fetcher->env->block_size;
	const uint64_t at = stream_offset(s, s->lead);
	struct cluster *cluster = s->file->fetcher->cluster;
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = peer_set_home(&cluster->set,
					readahead_block(s->file, at)),
		.once = true,
		.answer_ms = NOTIFY_MS,
	};
	const struct fetch_ahead_request req = {
		.id = s->file->id,
		.epoch = cluster->set.live.epoch,
		.stream_at = at,
		.window = least(s->window, a->ahead - (a->ends ? s->lead : 0)),
	};

	cluster_send(cluster, mem_alloc(sizeof(struct cluster_call)), &how,
		     RPC_WORKER_METHOD(fetch_ahead), &req, on_home_notified);
	s->lead += block_size - at % block_size;
}

/* Starts a fetch of the next missing bytes, of which there are at most `len`.
 */
static struct fetch *stream_start_fetch(const struct readahead_stream *s,
					uint64_t len)
{
	const uint64_t at = stream_offset(s, s->lead);
	const uint64_t max_len = read_limits_max_len(
		&s->file->fetcher->mounts->limits, s->file->mount);
	const struct fetch_options o = { .exact = true };
	uint64_t from = at / STORE_PAGE * STORE_PAGE;

	if (!stream_is_backward(s))
		return fetch_start(s->file, at, at + len, &o);
	while (from > at + 1 - len && at - from + STORE_PAGE < max_len &&
	       readahead_first_missing(s->file, from - 1, from) < from)
		from -= STORE_PAGE;
	return fetch_start(s->file, from, at + 1, &o);
}

/* Returns whether the next fetch may start now.  If not, the stream continues
 * when another has ended. */
static bool stream_take_turn(struct readahead_stream *s)
{
	const struct file *f = s->file;
	const struct block_id block =
		readahead_block(f, stream_offset(s, s->lead));

	if (readahead_may_start(f) &&
	    (s->lead < STREAM_FIRST_WINDOW ||
	     storage_window_has_room(fetches_window(f)) ||
	     !env_is_home(f->fetcher->env, block, 0)))
		return true;
	if (list_empty(&s->blocked))
		list_push_back(&f->fetcher->readahead->streams.blocked,
			       &s->blocked);
	return false;
}

/* Requests the next range within `reach`.  Returns false if that must wait. */
static bool stream_fetch_next(struct readahead_stream *s, uint64_t reach)
{
	struct file *f = s->file;
	struct fetcher *fetcher = f->fetcher;
	const uint64_t at = stream_offset(s, s->lead);
	const uint64_t part_end = stream_part_end(s, s->lead);
	const uint64_t len = least(part_end, reach) - s->lead;
	const uint64_t cached = store_present(fetcher->store, f->id, at, len);
	const bool is_last = s->advice.ends && reach == s->advice.ahead;
	struct fetch *fetch = fetch_find(f, at);

	if (cached) {
		s->lead += stream_is_backward(s) ? at % STORE_PAGE + 1 : cached;
		return true;
	}
	if (!fetch)
		fetch = fetch_find_held(fetcher, f->id, at);
	if (!fetch) {
		/* While the lead lasts, wait until a larger request is due. */
		if ((reach < part_end && !is_last && s->lead > reach / 4) ||
		    len > free_memory(fetcher) || !stream_take_turn(s))
			return false;
		fetch = stream_start_fetch(s, len);
	} else if (!fetch->streams && !free_memory(fetcher)) {
		return false;
	}
	stream_hold(s, fetch);
	s->lead = stream_distance(s, s->advice.edge,
				  stream_is_backward(s) ? fetch->offset
							: fetch->end);
	return true;
}

/* Requests the advised bytes within the window. */
static void stream_fetch(struct readahead_stream *s)
{
	const struct file *f = s->file;
	const struct block_id here = readahead_block(f, s->offset);
	const bool is_home = env_is_home(f->fetcher->env, here, 0);
	uint64_t reach = s->advice.ahead, window = s->window;
	struct block_id block;
	bool is_broadcast;

	/* A chain broadcast starts slowly, since each further range delays the
	 * first at every hop. */
	if (!is_home)
		window = least(window, s->advice.span);
	if (!s->advice.span) /* The reader has not arrived yet. */
		window = least(window, f->fetcher->env->block_size);
	if (window < reach)
		reach = least(reach, stream_part_end(s, excess(window, 1)));
	reach = least(reach, least(stream_share(f->fetcher, s),
				   readahead_budget(f->fetcher)));
	while (s->lead < reach) {
		block = readahead_block(f, stream_offset(s, s->lead));
		is_broadcast = block.index == here.index &&
			       f->length >= BROADCAST_MIN_BYTES;
		if (is_broadcast || env_is_home(f->fetcher->env, block, 0)) {
			if (!stream_fetch_next(s, reach))
				return;
		} else if (is_home && !stream_is_backward(s) &&
			   f->length > FETCH_UNIT) {
			stream_notify_home(s);
		} else {
			return;
		}
	}
}

/* The streams take turns at being first. */
static void on_room(struct timer *t)
{
	struct streams *all = container_of(t, struct streams, resume);
	struct readahead_stream *s;
	struct list turns, *l;

	list_take(&turns, &all->blocked);
	while ((l = list_pop_front(&turns))) {
		s = list_entry(l, struct readahead_stream, blocked);
		if (!s->file->dropped && stream_idle_ms(s) < IDLE_MS)
			stream_fetch(s);
	}
	if ((l = list_pop_front(&all->blocked)))
		list_push_back(&all->blocked, l);
}

void streams_note_room(struct fetcher *fetcher)
{
	struct streams *all = &fetcher->readahead->streams;

	if (!list_empty(&all->blocked) && list_empty(&all->resume.link))
		loop_timer_start(fetcher->loop, &all->resume, 0, on_room);
}

void streams_note_arrival(const struct fetch *fetch)
{
	struct file *f = fetch->file;
	const uint64_t now_ms = loop_now_ms(f->fetcher->loop);
	const uint64_t took_ms = now_ms - fetch->started_ms + 1;

	if (fetch->is_untimed || fetch->len < readahead_part_size(f) / 2 ||
	    (now_ms < f->quickest_until_ms && took_ms > f->quickest_ms))
		return;
	f->quickest_ms = took_ms;
	f->quickest_until_ms = now_ms + QUICKEST_MS;
}

static void stream_size_window(struct readahead_stream *s)
{
	const uint64_t bytes = excess(s->advice.span, s->sized_at);
	const uint64_t ms = s->read_ms - s->sized_ms + 1;

	if (bytes < s->window)
		return;
	s->window =
		least(GAIN * s->file->quickest_ms * (bytes / ms),
		      least(2 * s->window, readahead_budget(s->file->fetcher)));
	if (s->window < STREAM_FIRST_WINDOW)
		s->window = STREAM_FIRST_WINDOW;
	s->sized_at = s->advice.span;
	s->sized_ms = s->read_ms;
}

static void stream_seek_trust(struct readahead_stream *s)
{
	const struct file *f = s->file;
	struct mount_traffic *t = mount_traffic(f->fetcher->mounts, f->mount);

	if (s->is_trusted || t->trust_is_spent || !stream_may_be_trusted(s))
		return;
	s->is_trusted = t->trust_is_spent = true;
}

/* Widens the window if the read waits for the storage, as another did less than
 * two windows ago. */
static void stream_note_wait(struct readahead_stream *s,
			     const struct readahead_read *read)
{
	const struct fetch *fetch = fetch_find(s->file, read->end - 1);
	const uint64_t span = s->advice.span;
	const uint64_t bytes = excess(span, s->waited_at);
	uint64_t window;

	if (!fetch || fetch->complete || fetch->relayed)
		return;
	s->waited_at = span;
	if (bytes > 2 * s->window)
		return;
	stream_seek_trust(s);
	window = s->is_trusted
			 ? s->window + TRUSTED_GROWTH * bytes
			 : least(s->window + bytes, span + STREAM_FIRST_WINDOW);
	s->window = most(s->window,
			 least(window, readahead_budget(s->file->fetcher)));
}

/* The last reads of a file are not seen here once it is cached, and neither are
 * those of another worker's block.  So a file counts as read through as soon as
 * a stream without trust would have requested its end. */
static void stream_note_progress(struct readahead_stream *s)
{
	const struct file *f = s->file;
	const struct fetcher *fetcher = f->fetcher;
	const uint64_t span = s->advice.span;
	const uint64_t end =
		fetcher->cluster->set.live.n > 1
			? least(f->length, fetcher->env->block_size)
			: f->length;
	uint64_t *lead;

	if (!stream_is_from_start(s) || span < end / 4 ||
	    2 * span + 2 * STREAM_FIRST_WINDOW < end)
		return;
	lead = readahead_family_lead(f);
	if (lead)
		*lead = s->window;
	if (s->window > 2 * STREAM_FIRST_WINDOW)
		mount_traffic(fetcher->mounts, f->mount)->trust_is_spent =
			false;
}

/* Applies the advice for a new read.  Reads may be reported out of order. */
static void stream_advance(struct readahead_stream *s,
			   const struct access_advice *a)
{
	struct fetcher *fetcher = s->file->fetcher;

	if (stream_idle_ms(s) >= IDLE_MS) {
		s->paused_at = a->span;
		s->has_paused = true;
	}
	if (stream_idle_ms(s) >= HOLD_MS) {
		fetcher->readahead->streams.returns++;
		fetcher->readahead->streams.pause_ms = stream_idle_ms(s);
	}
	s->returns_at = fetcher->readahead->streams.returns;
	s->read_ms = loop_now_ms(fetcher->loop);
	s->read_at = ++fetcher->readahead->streams.reads;
	list_remove(&s->link);
	list_push_back(&fetcher->readahead->streams.all, &s->link);
	if (stream_distance(s, a->edge, s->advice.edge))
		return;
	s->lead = excess(s->lead, stream_distance(s, s->advice.edge, a->edge));
	s->advice = *a;
	if (!s->is_trusted)
		stream_inherit(s);
	if (!s->is_trusted)
		stream_join(s);
	stream_size_window(s);
	stream_note_progress(s);
	stream_make_room(s);
}

void streams_follow(struct file *f, const struct readahead_read *read,
		    bool served)
{
	const struct access_advice *a = &read->advice;
	const bool backward = a->kind == ACCESS_BACKWARD;
	struct readahead_stream *s = stream_find(f, a->run);

	if (!read->followed) {
		if (s && backward != stream_is_backward(s)) {
			stream_end(s);
			s = NULL;
		}
		if (!s)
			s = stream_new(f, a);
		if (s)
			stream_advance(s, a);
	}
	if (!s)
		return;
	stream_release_passed(s, served == backward ? read->offset : read->end);
	if (!served)
		stream_note_wait(s, read);
	s->offset = read->offset;
	stream_fetch(s);
	if (served && a->ends && !a->ahead && !s->advice.ahead &&
	    s->lead < STORE_PAGE)
		stream_finish(s);
}

bool streams_are_near(const struct file *f, uint64_t offset)
{
	const struct access_advice *a;

	for (struct list *l = f->streams.next; l != &f->streams; l = l->next) {
		a = &list_entry(l, struct readahead_stream, of_file)->advice;
		if (a->kind != ACCESS_BACKWARD && offset <= a->edge &&
		    a->edge - offset <= least(a->span, STREAM_FIRST_WINDOW))
			return true;
	}
	return false;
}

void streams_expect(struct file *f, const struct access_advice *advice,
		    uint64_t window)
{
	struct readahead_stream *s = stream_new(f, advice);

	if (!s)
		return;
	if (window > s->window)
		s->window = least(window, readahead_budget(f->fetcher));
	s->is_trusted =
		window > WIDE_WINDOW && !access_is_named_like_weights(f->path);
	s->offset = advice->edge;
	stream_fetch(s);
}
