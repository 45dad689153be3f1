/* Plays a trace to the real policies, and to Belady's optimum. */

#include "trace.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/mem.h"

/* Shortly before the low 32 bits of the time wrap around. */
#define START_MS ((UINT64_C(400) << 32) - UINT64_C(12) * MINUTE)

struct cache {
	const struct trace *trace;
	struct evictor *evictor;
	struct evict_node *nodes; /* by a file's first block; size 0: absent */
	bool *present;            /* by block */
	uint64_t used;            /* blocks */
};

static const struct data_set *set_of(const struct trace *t, uint32_t block)
{
	const struct data_set *s = t->sets;

	while (block >= s->first + s->blocks)
		s++;
	return s;
}

static struct evict_place place_of(const struct trace *t,
				   const struct data_set *s, uint32_t first)
{
	const uint32_t set = (uint32_t)(s - t->sets) + 1;
	uint64_t dirs = s->blocks;

	if (t->layout == FLAT || t->layout == ONE_DIR)
		return (struct evict_place){ { t->layout == FLAT ? set : 1 } };
	if (t->layout != SAMPLE_DIRS)
		dirs = t->layout == TEN_DIRS ? 10 : 1000;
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
	memset(c->present + first, 0, set_of(c->trace, first)->file_blocks);
	c->used -= v->size / BLOCK;
	v->size = 0;
	return true;
}

/* Returns whether the event is a hit. */
static bool cache_play(struct cache *c, const struct event *e)
{
	const struct data_set *s = set_of(c->trace, e->block);
	const uint32_t index = (e->block - s->first) % s->file_blocks;
	const uint32_t first = e->block - index;
	const struct evict_place place = place_of(c->trace, s, first);
	const struct evict_need need = {
		.kind = s->written ? EVICT_FORCED : EVICT_DEMAND,
		.id = first + 1,
		.place = &place,
		.now_ms = START_MS + e->ms,
	};
	const struct evict_read read = {
		.id = need.id,
		.offset = (uint64_t)index * BLOCK,
		.len = BLOCK,
		.place = c->present[e->block] ? NULL : &place,
		.now_ms = need.now_ms,
	};
	struct evict_node *n = &c->nodes[first];

	if (!s->written)
		evictor_read(c->evictor, n->size ? n : NULL, &read);
	if (c->present[e->block])
		return true;
	if (c->used == c->trace->capacity && !cache_evict(c, &need))
		return false;
	if (!n->size) {
		n->id = need.id;
		n->used_ms = need.now_ms;
		n->written = s->written;
		evictor_insert(c->evictor, n, &place);
	}
	evictor_resize(c->evictor, n, n->size + BLOCK);
	c->present[e->block] = true;
	c->used++;
	return false;
}

static double policy_hits(const struct trace *t, const struct evictor_ops *ops)
{
	struct cache c = {
		.trace = t,
		.evictor = ops->create(HOUR),
		.nodes = mem_array(t->blocks, sizeof(*c.nodes)),
		.present = mem_array(t->blocks, sizeof(*c.present)),
	};
	size_t i, hits = 0;

	for (i = 0; i < t->n_events; i++)
		hits += cache_play(&c, &t->events[i]) && t->events[i].counted;
	ops->destroy(c.evictor);
	free(c.nodes);
	free(c.present);
	return (double)hits;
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
	return (double)hits;
}

struct outcome trace_replay(const struct trace *t)
{
	const clock_t began = clock();
	struct outcome o;
	double counted = 0;
	size_t i;

	for (i = 0; i < t->n_events; i++)
		counted += t->events[i].counted;
	o.retain = 100 * policy_hits(t, &evictor_retain) / counted;
	o.ns_per_read = 1e9 * (double)(clock() - began) / CLOCKS_PER_SEC /
			(double)t->n_events;
	o.lru = 100 * policy_hits(t, &evictor_lru) / counted;
	o.optimum = 100 * optimum_hits(t) / counted;
	assert(o.optimum >= o.retain && o.optimum >= o.lru);
	o.required = MAX(o.lru - 5, t->at_least);
	if (t->near_optimum)
		o.required = MAX(o.required, 0.85 * o.optimum);
	return o;
}
