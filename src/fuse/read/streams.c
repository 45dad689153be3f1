/*
 * Implements streams.h.
 *
 * A file's window doubles whenever a reader has to wait for a chunk that was
 * requested ahead of it.  It stays near GAIN times the bandwidth-delay product,
 * since more would only queue up before other reads.
 *
 * Cached ranges are striped over loops and connections.  The others are
 * requested in order, and less far ahead, because the worker has to fetch a
 * requested range whatever its budget.
 *
 * The worker fetches the predicted run within its window and memory, and adds
 * nothing but sweeps.  It predicts only for callers that do not, and for a run
 * of which the caller has seen at most half.  Long READs of an uncached block
 * whose home is on the same host get no chunks.
 */

#include "fuse/read/streams.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/crc32c.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/policy/access_pattern.h"
#include "runtime/memory/buffer.h"

#define CHUNK_MAX  (8 * STREAM_PAGE)
#define LONG_READ  (4 * STREAM_PAGE)
#define WINDOW_MIN (2 * CHUNK_MAX)
#define WINDOW_MAX (32 * CHUNK_MAX)
#define FOOTER     (STREAM_PAGE / 2) /* what programs read to find a footer */
/* A read may arrive after reads that are this far ahead of it. */
#define LAG (4 * CHUNK_MAX)

enum {
	GAIN = 4,
	UNCACHED_SHARE = 8, /* The window is at most this part of such a run. */
	STREAMS_MAX = 2048,
	DEPTH_MAX = 16,     /* of the names that are hashed */
	IDLE_MS = 10000,    /* frees a chunk */
	FORGET_MS = 120000, /* frees a stream, which remembers such losses */
	SWEEP_MS = 1000,
	UNSETTLED_MS = 200, /* from the arrival of such a head to its read */
	HEAD_GUESSES = 16,  /* see read_streams.head_guesses */
	PAUSE_MS = 1000,    /* without read-ahead, after a chunk has failed */
};

struct read_streams {
	struct loop *loop;
	struct loops *loops;
	uint64_t memory, held; /* bytes: the limit, and those of all chunks */
	uint64_t clock;        /* the bytes of all reads so far */
	struct map by_id;
	struct list streams, chunks; /* least recently used first */
	struct timer sweep;          /* runs while there are streams */
	/* The opens that have started read-ahead since a program last read such
	 * a file.  They are limited, as a program may read nothing. */
	unsigned head_guesses;
	/* Large files count as alike by their directory and suffix, and small
	 * ones by their size. */
	struct access_history by_name[251], by_size[32];
};

/* One version of a file. */
struct read_stream {
	struct read_streams *all;
	struct list link;
	uint64_t id, length;
	struct access_pattern pattern;
	struct map pages; /* the chunk of each page */
	struct list chunks;
	uint64_t window, window_max, longest_read;
	uint64_t quickest_ms;            /* of a chunk */
	uint64_t cached_from, cached_to; /* according to the latest reply */
	uint64_t used_ms, paused_until_ms;
	uint64_t head_at;     /* see stream_read_head() */
	bool is_head_guessed; /* counted in head_guesses, and not read yet */
	bool is_weights;
};

enum chunk_state { CHUNK_READING, CHUNK_CANCELLED, CHUNK_READY, CHUNK_FAILED };

struct stream_chunk {
	struct read_streams *all;
	struct read_stream *stream; /* NULL once new reads cannot find it */
	struct list link, of_stream;
	enum chunk_state state;
	unsigned refs; /* the stream, and each read */
	uint64_t run, offset, end;
	uint64_t unread;    /* bytes */
	uint64_t cached_to; /* as in struct client_read, as far as is known */
	uint64_t began_at, used_at; /* values of all->clock */
	uint64_t began_ms, ended_ms, used_ms;
	bool is_head;        /* stream_read_head() has started it. */
	uint64_t distance;   /* from the reader to its far end, when it began */
	struct list waiting; /* struct stream_read */
	struct loops_read remote; /* has the buffer */
};

/* ---- chunks ---- */

static struct stream_chunk *chunk_at(const struct read_stream *s, uint64_t at)
{
	return map_get(&s->pages, at / STREAM_PAGE);
}

static void chunk_put(struct stream_chunk *c)
{
	assert(c->refs && c->state != CHUNK_CANCELLED);
	if (--c->refs > 0)
		return;
	if (c->state == CHUNK_READING) {
		c->state = CHUNK_CANCELLED;
		loops_cancel(&c->remote);
		return;
	}
	c->all->held -= buffer_cost(c->remote.read.len);
	buffer_put(c->remote.read.buf, c->remote.read.len);
	free(c);
}

/* Reads that have the chunk keep it. */
static void chunk_drop(struct stream_chunk *c)
{
	for (uint64_t at = c->offset; at < c->end; at += STREAM_PAGE)
		map_remove(&c->stream->pages, at / STREAM_PAGE);
	list_remove(&c->link);
	list_remove(&c->of_stream);
	c->stream = NULL;
	chunk_put(c);
}

static void chunk_touch(struct stream_chunk *c)
{
	c->used_at = c->all->clock;
	c->used_ms = c->stream->used_ms;
	list_remove(&c->link);
	list_push_back(&c->all->chunks, &c->link);
}

/* Drops idle chunks.  Until `wanted` bytes are free, it also drops those that
 * were not used while others read as much as the whole memory. */
static void chunks_reclaim(struct read_streams *all, uint64_t wanted)
{
	struct list *l, *next;
	struct stream_chunk *c;

	for (l = all->chunks.next; l != &all->chunks; l = next) {
		next = l->next;
		c = list_entry(l, struct stream_chunk, link);
		if (loop_now_ms(all->loop) < c->used_ms + IDLE_MS &&
		    (all->held + wanted <= all->memory ||
		     all->clock <= c->used_at + all->memory))
			break;
		access_pattern_note_loss(&c->stream->pattern, c->run);
		chunk_drop(c);
	}
}

/* ---- reads that have chunks ---- */

void stream_read_end(struct stream_read *r)
{
	list_remove(&r->link);
	while (r->n_parts)
		chunk_put(r->chunks[--r->n_parts]);
}

/* Fills in the parts, or queues the read at the first chunk in flight. */
static enum stream_result stream_read_poll(struct stream_read *r)
{
	struct stream_chunk *c;
	uint64_t at = r->offset;

	for (unsigned i = 0; i < r->n_parts; i++) {
		c = r->chunks[i];
		if (c->state == CHUNK_READING) {
			list_push_back(&c->waiting, &r->link);
			return STREAM_PENDING;
		}
		if (c->state != CHUNK_READY) {
			stream_read_end(r);
			return STREAM_DECLINED;
		}
		assert(c->offset <= at && at < c->end);
		r->missed |= c->remote.read.missed;
		r->hint = c->remote.read.hint;
		r->parts[i] = (struct iovec){
			(char *)c->remote.read.buf + (at - c->offset),
			least(c->end, r->offset + r->len) - at,
		};
		at += r->parts[i].iov_len;
	}
	assert(at == r->offset + r->len);
	return STREAM_READY;
}

/* Counts the bytes as read even if some are missing, since the caller then gets
 * all of them elsewhere. */
static enum stream_result stream_read_attach(struct read_stream *s,
					     struct stream_read *r)
{
	const uint64_t end = r->offset + r->len;
	uint64_t at = r->offset, found = 0, len;
	struct stream_chunk *c;

	for (; at < end && r->n_parts < STREAM_PARTS; at += len) {
		c = chunk_at(s, at);
		len = c ? least(c->end, end) - at
			: STREAM_PAGE - at % STREAM_PAGE;
		if (!c)
			continue;
		if (c->state == CHUNK_READING && list_empty(&c->waiting) &&
		    c->began_at < s->all->clock)
			s->window = least(2 * s->window, WINDOW_MAX);
		c->remote.read.unawaited = false;
		found += len;
		r->chunks[r->n_parts++] = c;
		c->refs++;
		c->unread = excess(c->unread, len);
		if (c->unread)
			chunk_touch(c);
		else
			chunk_drop(c);
	}
	if (found == r->len)
		return stream_read_poll(r);
	stream_read_end(r);
	return STREAM_DECLINED;
}

/* ---- requesting chunks ---- */

void read_streams_note_reply(struct read_streams *all,
			     const struct client_read *read)
{
	struct read_stream *s = map_get(&all->by_id, read->id);
	const uint64_t from = read->offset, to = read->cached_to;
	struct stream_chunk *c;

	if (!s)
		return;
	s->cached_from = from;
	s->cached_to = to;
	for (struct list *l = s->chunks.next; l != &s->chunks; l = l->next) {
		c = list_entry(l, struct stream_chunk, of_stream);
		if (c->offset >= from && c->offset < to)
			c->cached_to = to;
	}
}

/* A near chunk has not queued behind many others.  If it is slow, the file now
 * comes from a more distant worker. */
static void stream_note_latency(struct read_stream *s,
				const struct stream_chunk *c)
{
	const uint64_t took_ms = loop_now_ms(s->all->loop) - c->began_ms + 1;

	if (took_ms < s->quickest_ms ||
	    c->distance <= WINDOW_MIN + CHUNK_MAX + STREAM_PAGE)
		s->quickest_ms = took_ms;
	s->window_max =
		most(GAIN * c->distance * s->quickest_ms / took_ms, WINDOW_MIN);
}

/* Unsettled bytes may change without a new version, so they are not kept,
 * except for the read that directly follows an open. */
static void chunk_on_read(struct loops_read *remote, ssize_t n)
{
	struct stream_chunk *c =
		container_of(remote, struct stream_chunk, remote);
	struct read_stream *s = map_get(&c->all->by_id, remote->read.id);
	const bool ok = n == (ssize_t)remote->read.len &&
			(!remote->read.unsettled || c->is_head);
	enum stream_result result;
	struct stream_read *r;
	struct list *l;

	if (ok && s)
		stream_note_latency(s, c);
	if (ok)
		read_streams_note_reply(c->all, &remote->read);
	else if (s && c->state != CHUNK_CANCELLED)
		s->paused_until_ms = loop_now_ms(c->all->loop) + PAUSE_MS;
	c->state = ok ? CHUNK_READY : CHUNK_FAILED;
	c->ended_ms = loop_now_ms(c->all->loop);
	c->refs++;
	if (!ok && c->stream)
		chunk_drop(c);
	while ((l = list_pop_front(&c->waiting))) {
		r = list_entry(l, struct stream_read, link);
		r->code = n < 0 ? (int)n : 0;
		result = stream_read_poll(r);
		if (n == -ETIMEDOUT) {
			assert(result == STREAM_DECLINED);
			result = STREAM_TIMED_OUT;
			r->missed = true;
			r->err = &remote->read.err;
		}
		if (result != STREAM_PENDING)
			r->done(r, result);
	}
	chunk_put(c);
}

/* On any loop. */
static void *chunk_get_buffer(struct client_read *read)
{
	return buffer_get(read->len);
}

/* A pass over a read and the bytes ahead of it, in the run's direction. */
struct stream_plan {
	struct read_stream *stream;
	const struct stream_read *read;
	struct access_advice advice;
	bool backward, is_head;
	uint64_t lead;      /* The bytes up to this distance have chunks. */
	uint64_t cached_to; /* the greatest of those chunks */
};

/* Returns the offset of the first byte beyond the lead. */
static uint64_t plan_next(const struct stream_plan *p)
{
	return p->backward ? p->read->offset + p->read->len - p->lead - 1
			   : p->read->offset + p->lead;
}

/* Returns the distance to the far end of a range. */
static uint64_t plan_distance(const struct stream_plan *p, uint64_t from,
			      uint64_t to)
{
	return p->backward ? excess(p->read->offset + p->read->len, from)
			   : excess(to, p->read->offset);
}

static bool plan_is_cached(const struct stream_plan *p)
{
	return !p->backward && plan_next(p) < p->cached_to;
}

/* Drops the chunks of the run that its reader has skipped. */
static void plan_drop_passed(const struct stream_plan *p)
{
	const struct list *chunks = &p->stream->chunks;
	const uint64_t at = p->read->offset;
	struct list *l, *next;
	struct stream_chunk *c;

	for (l = chunks->next; l != chunks; l = next) {
		next = l->next;
		c = list_entry(l, struct stream_chunk, of_stream);
		if (c->run == p->advice.run &&
		    (p->backward ? c->offset > at + LAG : c->end + LAG < at))
			chunk_drop(c);
	}
}

static struct read_intent plan_intent(const struct stream_plan *p,
				      uint64_t from, uint64_t to)
{
	const uint64_t lead = excess(plan_distance(p, from, to), p->read->len);
	struct read_intent intent = { .run = p->advice.prediction };

	intent.run.span = most(intent.run.span + lead, to - from);
	if (!p->backward &&
	    (!intent.run.ends || to < intent.run.until || p->is_head))
		intent.speculative =
			excess(to + p->read->excess, p->advice.edge);
	return intent;
}

static struct stream_chunk *chunk_start(const struct stream_plan *p,
					uint64_t from, uint64_t to)
{
	struct stream_chunk *c = mem_alloc(sizeof(*c));
	struct read_stream *s = p->stream;

	c->all = s->all;
	c->stream = s;
	c->refs = 1;
	c->is_head = p->is_head;
	c->run = p->advice.run;
	c->offset = from;
	c->end = to;
	c->distance = plan_distance(p, from, to);
	c->unread = c->distance - p->lead;
	c->began_ms = s->used_ms;
	c->cached_to = p->cached_to;
	c->began_at = s->all->clock;
	list_init(&c->link);
	list_init(&c->waiting);
	list_push_back(&s->chunks, &c->of_stream);
	for (uint64_t at = from; at < to; at += STREAM_PAGE)
		map_put(&s->pages, at / STREAM_PAGE, c);
	s->all->held += buffer_cost(to - from);
	c->remote.read = (struct client_read){
		.id = s->id,
		.length = s->length,
		.offset = from,
		.len = to - from,
		.get_buffer = chunk_get_buffer,
		.opens = p->read->opens && !p->lead,
		.intent = plan_intent(p, from, to),
		.unawaited = p->lead >= p->read->len && !plan_is_cached(p),
	};
	c->remote.striped = plan_is_cached(p);
	c->remote.done = chunk_on_read;
	loops_read(s->all->loops, &c->remote);
	return c;
}

/* Returns the distance up to which the window and the memory allow chunks. */
static uint64_t plan_limit(const struct stream_plan *p)
{
	struct read_streams *all = p->stream->all;
	const struct access_advice *a = &p->advice;
	uint64_t window = least(p->stream->window, p->stream->window_max);
	const uint64_t uncached = most(a->span / UNCACHED_SHARE, WINDOW_MIN);

	if (!plan_is_cached(p))
		window = least(window, uncached);
	/* The worker can keep the next tensors until they are read.  Chunks
	 * would be dropped, and requested again. */
	if (p->stream->is_weights && a->span < a->edge)
		window = least(window, a->span / 2);
	plan_drop_passed(p);
	chunks_reclaim(all, p->lead + 2 * CHUNK_MAX);
	/* Rounding adds up to a page at each end of a chunk. */
	return least(
		p->read->len + window,
		excess(all->memory - all->held + p->lead, 4 * STREAM_PAGE) / 2);
}

/* Requests the next chunk within the distance `advised`, if one is due. */
static struct stream_chunk *plan_extend(const struct stream_plan *p,
					uint64_t advised)
{
	const struct read_stream *s = p->stream;
	const uint64_t reach = least(advised, plan_limit(p));
	const bool is_last = p->advice.ends && reach == advised;
	uint64_t from = plan_next(p) / STREAM_PAGE * STREAM_PAGE;
	uint64_t to = from + STREAM_PAGE;

	if (reach <= p->lead || reach < p->read->len)
		return NULL;
	while (p->backward
		       ? from % CHUNK_MAX && !chunk_at(s, from - 1)
		       : to % CHUNK_MAX && to < s->length && !chunk_at(s, to)) {
		if (plan_distance(p, from, to) >= reach) {
			/* While the lead lasts, wait for a larger request. */
			if (!is_last && p->lead > (p->read->len + reach) / 2)
				return NULL;
			break;
		}
		if (p->backward)
			from -= STREAM_PAGE;
		else
			to += STREAM_PAGE;
	}
	return chunk_start(p, from, least(to, s->length));
}

/* The kernel keeps two READs in flight.  If they are long, that is enough for a
 * worker on this host, and their buffers stay in the CPU's cache.  The first
 * READ of a long record may be only its header.  If it started chunks, the long
 * READs after it would wait for bytes beyond their own end. */
static bool plan_needs_no_chunks(const struct stream_plan *p)
{
	const struct access_advice *a = &p->advice;
	const struct stream_read *r = p->read;

	return r->paged && !plan_is_cached(p) &&
	       (r->len >= LONG_READ ||
		(a->kind == ACCESS_RANDOM && a->ahead >= LONG_READ)) &&
	       r->is_near(r);
}

/* Returns how many bytes beyond the run's edge are worth requesting. */
static uint64_t plan_ahead(const struct stream_plan *p)
{
	const struct access_advice *a = &p->advice;
	const struct stream_read *r = p->read;

	if (plan_needs_no_chunks(p))
		return 0;
	/* The gaps would be most of what crosses the network. */
	if (a->kind == ACCESS_GAPS && r->len < STREAM_PAGE / 2)
		return 0;
	/* The kernel may split a program's long read into reads of this size.
	 * The worker fetches a file of up to ACCESS_UNIT whole in any case. */
	if (!r->offset && r->len >= STREAM_PAGE && !p->backward &&
	    r->length <= ACCESS_UNIT)
		return most(a->ahead,
			    excess(least(r->length, CHUNK_MAX), a->edge));
	return a->ahead;
}

static void plan_run(struct stream_plan *p)
{
	const uint64_t ahead = plan_ahead(p), edge = p->advice.edge;
	const uint64_t advised = p->read->len + ahead;
	struct stream_chunk *c;

	/* The bytes after a late read have been read already. */
	if (plan_distance(p, edge, edge) != p->read->len ||
	    (!ahead && !chunk_at(p->stream, plan_next(p))))
		return;
	while (p->lead < advised) {
		c = chunk_at(p->stream, plan_next(p));
		if (!c)
			c = plan_extend(p, advised);
		if (!c)
			break;
		chunk_touch(c);
		p->lead = plan_distance(p, c->offset, c->end);
		p->cached_to = most(p->cached_to, c->cached_to);
	}
	assert(p->stream->all->held <= p->stream->all->memory);
}

/* ---- streams ---- */

static void stream_free(struct read_stream *s)
{
	struct list *l;

	map_remove(&s->all->by_id, s->id);
	list_remove(&s->link);
	while ((l = list_pop_front(&s->chunks)))
		chunk_drop(list_entry(l, struct stream_chunk, of_stream));
	access_pattern_close(&s->pattern);
	map_close(&s->pages);
	free(s);
}

/* Frees idle streams, and the oldest ones beyond the number `kept`. */
static void streams_trim(struct read_streams *all, size_t kept)
{
	struct list *l, *next;
	struct read_stream *s;

	for (l = all->streams.next; l != &all->streams; l = next) {
		next = l->next;
		s = list_entry(l, struct read_stream, link);
		if (all->by_id.used <= kept &&
		    loop_now_ms(all->loop) < s->used_ms + FORGET_MS)
			break;
		stream_free(s);
	}
}

static void streams_on_sweep(struct timer *t)
{
	struct read_streams *all = container_of(t, struct read_streams, sweep);

	chunks_reclaim(all, 0);
	streams_trim(all, STREAMS_MAX);
	if (all->by_id.used)
		loop_timer_start(all->loop, t, SWEEP_MS, streams_on_sweep);
}

/* Hashes the path of a directory, as far as its names are known. */
static uint64_t stream_hash_directory(struct stream_read *r, uint64_t dir)
{
	uint32_t hash = 0;
	char *name;

	for (unsigned i = 0;
	     i < DEPTH_MAX && dir && (name = r->copy_name(r, &dir)); i++) {
		hash = access_hash_directory(hash, name, strlen(name) + 1);
		free(name);
	}
	return hash + dir;
}

static void stream_init_pattern(struct read_stream *s, struct stream_read *r)
{
	struct read_streams *all = s->all;
	struct access_history *history =
		&all->by_size[__builtin_clzll(r->length) / 2];
	uint64_t key = 0;
	char *name = r->length > ACCESS_UNIT ? r->copy_name(r, &key) : NULL;
	const char *suffix = name ? strrchr(name, '.') : NULL;

	if (name) {
		key = stream_hash_directory(r, key) +
		      (suffix ? crc32c(0, suffix, strlen(suffix)) : 0);
		history = &all->by_name[key % ARRAY_SIZE(all->by_name)];
		access_history_set_key(history, key);
	}
	access_pattern_init(&s->pattern, history, name ? name : "", r->length,
			    0);
	s->is_weights = name && access_is_named_like_weights(name);
	if (name && access_is_named_like_footer_first(name))
		s->head_at = (r->length - FOOTER) / STREAM_PAGE * STREAM_PAGE;
	free(name);
}

static struct read_stream *stream_new(struct read_streams *all,
				      struct stream_read *r)
{
	struct read_stream *s = mem_alloc(sizeof(*s));

	read_streams_forget(all, r->id);
	streams_trim(all, STREAMS_MAX - 1);
	s->all = all;
	s->id = r->id;
	s->length = r->length;
	s->window = WINDOW_MIN;
	s->window_max = GAIN * WINDOW_MIN;
	s->quickest_ms = UINT64_MAX;
	stream_init_pattern(s, r);
	map_init(&s->pages);
	list_init(&s->chunks);
	list_init(&s->link);
	map_put(&all->by_id, r->id, s);
	if (list_empty(&all->sweep.link))
		loop_timer_start(all->loop, &all->sweep, SWEEP_MS,
				 streams_on_sweep);
	return s;
}

static struct read_stream *stream_for(struct read_streams *all,
				      struct stream_read *r)
{
	struct read_stream *s = map_get(&all->by_id, r->id);
	struct stream_chunk *head = s ? chunk_at(s, s->head_at) : NULL;

	if (head && head->state == CHUNK_READY && head->remote.read.unsettled &&
	    loop_now_ms(all->loop) >= head->ended_ms + UNSETTLED_MS)
		chunk_drop(head);
	/* An open has to reach the worker. */
	if (!s || s->length != r->length || r->opens)
		s = stream_new(all, r);
	s->used_ms = loop_now_ms(all->loop);
	list_remove(&s->link);
	list_push_back(&all->streams, &s->link);
	list_init(&r->link);
	return s;
}

/* Returns the run that the first read would predict.  Without a precedent,
 * weights are expected to be mapped, and a page fault with the large window
 * fetches a unit. */
static struct read_prediction stream_predict_head(const struct read_stream *s,
						  const struct stream_read *r)
{
	if (r->offset)
		return (struct read_prediction){ 0 };

	struct read_prediction run = access_pattern_predict_start(&s->pattern);

	/* Small files that count as alike differ in size by less than that. */
	if (run.until && run.until <= least(r->length / 4, STREAM_PAGE))
		return (struct read_prediction){ .until = run.until,
						 .ends = true };
	if (r->length <= ACCESS_UNIT || s->all->head_guesses >= HEAD_GUESSES)
		return (struct read_prediction){ 0 };
	if (!run.until && r->has_large_window)
		run.until = ACCESS_UNIT;
	return run;
}

/* Requests what the first read would request, so that waiting for the head adds
 * no round trip.  Returns NULL if memory is short. */
static struct stream_chunk *stream_start_head(struct read_stream *s,
					      struct stream_read *r)
{
	struct read_streams *all = s->all;
	struct stream_plan p = {
		.stream = s,
		.read = r,
		.is_head = true,
		.advice = { .edge = r->offset,
			    .prediction = stream_predict_head(s, r) },
	};
	const uint64_t rest = r->length - r->offset;
	const uint64_t until = p.advice.prediction.until;
	const bool is_long = rest <= CHUNK_MAX ||
			     (r->has_large_window && until >= CHUNK_MAX);

	r->len = STREAM_PAGE;
	while (is_long && r->len < CHUNK_MAX &&
	       !chunk_at(s, r->offset + r->len))
		r->len += STREAM_PAGE;
	r->len = least(r->len, rest);
	chunks_reclaim(all, 2 * buffer_cost(r->len));
	if (all->held + 2 * buffer_cost(r->len) > all->memory)
		return NULL;
	s->is_head_guessed = until > r->len;
	all->head_guesses += s->is_head_guessed;
	/* The worker never sees the reads of the head, so tell it how much the
	 * program is expected to read.  The kernel asks for up to four times
	 * that, and only the program's bytes may start a preload. */
	p.advice.edge += (until ? least(until, r->len) : r->len) / 4;
	return chunk_start(&p, r->offset, r->offset + r->len);
}

/* The access pattern does not see it, as the program may start elsewhere. */
enum stream_result stream_read_head(struct read_streams *all,
				    struct stream_read *r)
{
	struct read_stream *s = stream_for(all, r);
	struct stream_chunk *c = chunk_at(s, s->head_at);

	assert(r->length);
	r->offset = s->head_at;
	/* Bytes from before this open prove nothing about the version. */
	if (c && c->state == CHUNK_READY) {
		chunk_drop(c);
		c = NULL;
	}
	if (!c)
		c = stream_start_head(s, r);
	if (!c)
		return STREAM_DECLINED;
	chunk_touch(c);
	r->len = c->end - r->offset;
	r->chunks[r->n_parts++] = c;
	c->refs++;
	return stream_read_poll(r);
}

bool read_streams_have_head(const struct read_streams *all, uint64_t id)
{
	const struct read_stream *s = map_get(&all->by_id, id);

	return s && chunk_at(s, 0);
}

enum stream_result stream_read_begin(struct read_streams *all,
				     struct stream_read *r)
{
	struct read_stream *s = stream_for(all, r);
	struct stream_plan p = { .stream = s, .read = r };
	struct read_intent kernel = { 0 };

	all->clock += r->len;
	if (s->is_head_guessed && !r->offset)
		all->head_guesses = 0;
	s->is_head_guessed = false;
	s->longest_read = most(s->longest_read, r->len);
	p.cached_to = r->offset >= s->cached_from ? s->cached_to : 0;
	/* In a stream, the kernel is up to two windows ahead of the program. */
	if (r->paged)
		kernel.speculative = 2 * s->longest_read;
	p.advice = access_pattern_note_read(&s->pattern, r->offset, r->len,
					    kernel);
	r->prediction = p.advice.prediction;
	access_pattern_stop_at_read(&s->pattern, &p.advice);
	p.backward = p.advice.kind == ACCESS_BACKWARD;
	r->in_order = p.advice.kind == ACCESS_SEQUENTIAL &&
		      p.advice.span >= least(p.advice.edge, CHUNK_MAX);
	if (s->used_ms >= s->paused_until_ms)
		plan_run(&p);
	return stream_read_attach(s, r);
}

void read_streams_forget(struct read_streams *all, uint64_t id)
{
	struct read_stream *s = map_get(&all->by_id, id);

	if (s)
		stream_free(s);
}

struct read_streams *read_streams_new(struct loop *loop, struct loops *loops,
				      uint64_t memory)
{
	struct read_streams *all = mem_alloc(sizeof(*all));

	all->loop = loop;
	all->loops = loops;
	all->memory = memory;
	map_init(&all->by_id);
	list_init(&all->streams);
	list_init(&all->chunks);
	list_init(&all->sweep.link);
	return all;
}

void read_streams_free(struct read_streams *all)
{
	streams_trim(all, 0);
	assert(!all->held);
	loop_timer_stop(&all->sweep);
	map_close(&all->by_id);
	free(all);
}
