/* Plays a trace to the real policies, and to Belady's optimum. */

#include "trace.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/mem.h"
#include "core/policy/preload.h"

/* Shortly before the low 32 bits of the time wrap around. */
#define START_MS ((UINT64_C(400) << 32) - UINT64_C(12) * MINUTE)

struct cache {
	const struct trace *trace;
	struct evictor *evictor;
	struct evict_node *nodes; /* by a file's first block; size 0: absent */
	bool *present;            /* by block */
	uint64_t used;            /* blocks */
	uint32_t misses[SETS], preloaded[SETS]; /* likewise */
	/* By block: its number among the refused ones, or 0. */
	uint32_t *refused, n_refused;
};

const struct data_set *trace_set_of(const struct trace *t, uint32_t block)
{
	const struct data_set *s = t->sets;

	while (block >= s->first + s->blocks)
		s++;
	return s;
}

struct evict_place trace_place_of(const struct trace *t,
				  const struct data_set *s, uint32_t first)
{
	const uint32_t set = (uint32_t)(s - t->sets) + 1;
	uint64_t dirs = s->blocks;

	if (s->layout == FLAT || s->layout == ONE_DIR)
		return (struct evict_place){ { s->layout == FLAT ? set : 1 } };
	if (s->layout != SAMPLE_DIRS)
		dirs = s->layout == TEN_DIRS ? 10 : 1000;
	return (struct evict_place){
		{ 1, 1, set,
		  (uint32_t)((first - s->first) * dirs / s->blocks) + 1 }
	};
}

static bool cache_evict(struct cache *c, const struct evict_need *need)
{
	struct evict_node *v = evictor_victim(c->evictor, need, NULL);
	uint32_t first;

	if (!v)
		return false;
	assert(v->size && v->id != need->id);
	first = (uint32_t)(v - c->nodes);
	evictor_remove(c->evictor, v);
	memset(c->present + first, 0,
	       trace_set_of(c->trace, first)->file_blocks);
	c->used -= v->size / c->trace->block_bytes;
	v->size = 0;
	return true;
}

/* Reads, writes or preloads a block.  Returns whether it was cached. */
static bool cache_play(struct cache *c, const struct event *e,
		       enum evict_kind kind)
{
	const struct data_set *s = trace_set_of(c->trace, e->block);
	const uint64_t bytes = c->trace->block_bytes;
	const uint32_t index = (e->block - s->first) % s->file_blocks;
	const uint32_t first = e->block - index;
	const struct evict_place place = trace_place_of(c->trace, s, first);
	const struct evict_need need = {
		.kind = kind,
		.id = first + 1,
		.place = &place,
		.now_ms = START_MS + e->ms,
	};
	const struct evict_read fill = {
		.id = need.id,
		.offset = index * bytes,
		.len = bytes,
		.now_ms = need.now_ms,
		.file_size = s->file_blocks * bytes,
		.outcome = EVICT_FILL,
	};
	struct evict_node *n = &c->nodes[first];
	struct evict_read read = fill;

	read.place = c->present[e->block] ? NULL : &place;
	read.outcome = c->present[e->block] ? EVICT_HIT : EVICT_MISS;
	if (e->sample) {
		read.len /= SAMPLES;
		read.offset += (e->sample - 1u) * read.len;
	}
	if (kind == EVICT_DEMAND)
		evictor_read(c->evictor, n->size ? n : NULL, &read);
	if (c->present[e->block])
		return true;
	if (c->used == c->trace->capacity && !cache_evict(c, &need))
		return false;
	if (!n->size) {
		n->id = need.id;
		n->used_ms = need.now_ms;
		n->written = s->written;
		n->preloaded = kind == EVICT_SPECULATIVE;
		evictor_insert(c->evictor, n, &place);
	}
	if (!s->written)
		evictor_read(c->evictor, n, &fill);
	evictor_resize(c->evictor, n, n->size + bytes);
	c->present[e->block] = true;
	c->used++;
	return false;
}

/* A model of the leader: after enough misses in a shuffled data set, each read
 * pays for the next blocks of one walk over it. */
static void cache_preload(struct cache *c, const struct event *read, bool hit)
{
	const struct data_set *s = trace_set_of(c->trace, read->block);
	const size_t set = (size_t)(s - c->trace->sets);
	struct event e = { .ms = read->ms };

	c->misses[set] += !hit;
	if (!s->shuffled || c->misses[set] < PRELOAD_MISSES)
		return;
	for (unsigned i = 1;
	     i < PRELOAD_FACTOR && c->preloaded[set] < s->blocks; i++) {
		e.block = s->first + c->preloaded[set]++;
		cache_play(c, &e, EVICT_SPECULATIVE);
	}
}

/* Returns whether a block that has missed is still in memory. */
static bool cache_keep(struct cache *c, uint32_t block)
{
	uint32_t *refused = &c->refused[block];
	const bool kept = *refused && c->n_refused - *refused < c->trace->kept;

	if (c->present[block])
		*refused = 0;
	else if (!kept)
		*refused = ++c->n_refused;
	return kept;
}

static double percent_of_counted(const struct trace *t, size_t hits)
{
	size_t counted = 0;

	for (size_t i = 0; i < t->n_events; i++)
		counted += t->events[i].counted;
	return 100 * (double)hits / (double)MAX(counted, 1);
}

double trace_hits(const struct trace *t, enum player player)
{
	const struct evictor_ops *ops =
		player == PLAY_LRU ? &evictor_lru : &evictor_retain;
	struct cache c = {
		.trace = t,
		.evictor = ops->create(HOUR),
		.nodes = mem_array(t->blocks, sizeof(*c.nodes)),
		.present = mem_array(t->blocks, sizeof(*c.present)),
		.refused = mem_array(t->blocks, sizeof(*c.refused)),
	};
	size_t hits = 0;

	c.evictor->no_window = player == PLAY_NO_WINDOW;
	for (size_t i = 0; i < t->n_events; i++) {
		const struct event *e = &t->events[i];
		const bool written = trace_set_of(t, e->block)->written;
		const bool hit = cache_play(
			&c, e, written ? EVICT_FORCED : EVICT_DEMAND);

		hits += (hit || (t->kept && cache_keep(&c, e->block))) &&
			e->counted;
		if (player == PLAY_PRELOADING)
			cache_preload(&c, e, hit);
	}
	ops->destroy(c.evictor);
	free(c.nodes);
	free(c.present);
	free(c.refused);
	return percent_of_counted(t, hits);
}

/* For each event, the next one of the same block; 0: there is none. */
static uint32_t *next_uses(const struct trace *t)
{
	uint32_t *next = mem_array(t->n_events, sizeof(*next));
	uint32_t *seen = mem_array(t->blocks, sizeof(*seen));
	uint32_t i = (uint32_t)t->n_events;

	while (i-- > 0) {
		next[i] = seen[t->events[i].block];
		seen[t->events[i].block] = i;
	}
	free(seen);
	return next;
}

static void heap_push(uint32_t *heap, size_t n, uint32_t value)
{
	for (; n && heap[(n - 1) / 2] < value; n = (n - 1) / 2)
		heap[n] = heap[(n - 1) / 2];
	heap[n] = value;
}

static void heap_replace_largest(uint32_t *heap, size_t n, uint32_t value)
{
	size_t i, child;

	for (i = 0; (child = 2 * i + 1) < n; i = child) {
		child += child + 1 < n && heap[child + 1] > heap[child];
		if (heap[child] < value)
			break;
		heap[i] = heap[child];
	}
	heap[i] = value;
}

/* Keeps the blocks whose counted reads come soonest.  Unlike the store, it
 * evicts single blocks. */
static double optimum_hits(const struct trace *t)
{
	uint32_t *next = next_uses(t);
	/* The events that blocks are kept for.  Past ones stay in the heap. */
	uint32_t *heap = mem_array(t->n_events, sizeof(*heap));
	bool *kept = mem_array(t->n_events, sizeof(*kept));
	size_t i, n = 0, used = 0, hits = 0;

	for (i = 0; i < t->n_events; i++) {
		hits += kept[i];
		used -= kept[i];
		if (!next[i] || !t->events[next[i]].counted)
			continue;
		if (used < t->capacity) {
			heap_push(heap, n++, next[i]);
			kept[next[i]] = true;
			used++;
		} else if (next[i] < heap[0]) {
			kept[heap[0]] = false;
			heap_replace_largest(heap, n, next[i]);
			kept[next[i]] = true;
		}
	}
	free(kept);
	free(heap);
	free(next);
	return percent_of_counted(t, hits);
}

struct outcome trace_replay(const struct trace *t)
{
	const clock_t began = clock();
	struct outcome o;

	o.retain = trace_hits(t, PLAY_RETAIN);
	o.ns_per_read = 1e9 * (double)(clock() - began) / CLOCKS_PER_SEC /
			(double)t->n_events;
	o.lru = trace_hits(t, PLAY_LRU);
	o.optimum = optimum_hits(t);
	assert(o.optimum >= o.retain && o.optimum >= o.lru);
	o.required = MAX(o.lru - 5, t->at_least);
	if (t->near_optimum)
		o.required = MAX(o.required, 0.85 * o.optimum);
	return o;
}

void summary_add(struct summary *s, uint32_t seed, uint32_t capacity)
{
	double retain, lru, fixed;
	struct trace t;

	trace_generate(&t, seed, capacity);
	retain = trace_hits(&t, PLAY_RETAIN);
	lru = trace_hits(&t, PLAY_LRU);
	fixed = trace_hits(&t, PLAY_NO_WINDOW);
	s->behind_lru += retain < lru - 3;
	s->harmed += trace_hits(&t, PLAY_PRELOADING) < retain - 3;
	if (fixed > lru) {
		s->gain += fixed - lru;
		s->gain_kept += MIN(retain, fixed) - lru;
	}
	if (lru - retain > s->worst) {
		s->worst = lru - retain;
		s->worst_seed = seed;
	}
	free(t.events);
}
