#include "core/policy/reuse.h"

#include <sys/param.h>

enum {
	MIN_CELL = 1 << 20,
	CELLS_PER_DOUBLING = 32, /* of the offset: a terabyte has 512 cells */
	/* A visit ends after this time, or when this part of the cache has
	 * been read. */
	VISIT_MS = 2000,
	VISIT_PARTS = 32,
	REACH = 2, /* the history covers this many times the cached bytes */
	MIN_GHOSTS = 1 << 12,
	MAX_GHOSTS = 1 << 25,
	MIN_FILE = 4096, /* the least space that a cached file takes */
};

/* A pseudo cell with a copy of the latest visit, for files of several cells. */
#define SUMMARY UINT64_C(1)

void reuse_init(struct reuse *r)
{
	*r = (struct reuse){ 0 };
	ghosts_resize(&r->ghosts, MIN_GHOSTS);
}

void reuse_close(struct reuse *r)
{
	ghosts_close(&r->ghosts);
}

static uint64_t cell_key(uint64_t id, uint64_t start)
{
	return id + start * UINT64_C(0x9e3779b97f4a7c15);
}

static uint64_t cell_size(uint64_t offset)
{
	uint64_t size = MIN_CELL;

	while (size <= offset / CELLS_PER_DOUBLING / 2)
		size *= 2;
	return size;
}

static uint32_t tick_of(uint64_t now)
{
	return (uint32_t)now ? (uint32_t)now : UINT32_MAX;
}

static uint64_t earlier(uint64_t time, uint32_t gap)
{
	return gap != GHOST_NO_GAP && gap < time ? time - gap : 0;
}

/* Sizes the table by the cells that are read now, not by the cached files: ten
 * shards may be followed by a million pictures.  A step takes at most half of
 * the spare memory, which leaves some for smaller tables. */
static void reuse_grow(struct reuse *r, uint64_t cached, uint64_t *spare)
{
	const size_t slots = ghosts_capacity(&r->ghosts);
	const uint64_t cost = slots * sizeof(struct ghost);

	if (r->added < slots / 4)
		return;
	if (slots < MAX_GHOSTS && (!spare || cost <= *spare / 2) &&
	    slots < cached / (r->added_bytes / r->added) * REACH) {
		ghosts_resize(&r->ghosts, slots * 2);
		if (spare)
			*spare -= cost;
	}
	r->added = r->added_bytes = 0;
}

/* A read of the bytes `from` to `to` of a cell.  NULL: it is no visit. */
static struct ghost *reuse_visit(struct reuse *r, uint64_t id, uint64_t start,
				 uint64_t from, uint64_t to, uint64_t now)
{
	const uint64_t key = cell_key(id, start);
	struct ghost *g = ghosts_find(&r->ghosts, key);
	uint32_t gap;

	if (!g) {
		g = ghosts_add(&r->ghosts, key, tick_of(now));
		g->offset = (uint32_t)from;
		r->added++;
		r->added_bytes +=
			MAX(to - from, (uint64_t)(start ? MIN_CELL : MIN_FILE));
		return g;
	}
	gap = tick_of(now) - g->tick;
	if (g->offset < from || g->offset >= to ||
	    (gap < VISIT_MS && gap <= now - r->settled))
		return NULL;
	g->gap_before = g->gap;
	g->gap = gap;
	g->tick = tick_of(now);
	g->taken = false;
	return g;
}

static void reuse_summarize(struct reuse *r, const struct evict_read *read,
			    const struct ghost *latest)
{
	const uint64_t key = cell_key(read->id, SUMMARY);
	struct ghost *g = ghosts_find(&r->ghosts, key);

	if (!g && read->offset + read->len <= MIN_CELL)
		return;
	if (!g)
		g = ghosts_add(&r->ghosts, key, latest->tick);
	g->tick = latest->tick;
	g->gap = latest->gap;
	g->gap_before = latest->gap_before;
	g->taken = false;
}

void reuse_record(struct reuse *r, const struct evict_read *read,
		  uint64_t cached, uint64_t *spare)
{
	const uint64_t end = MIN(read->offset + read->len, (uint64_t)INT64_MAX);
	struct ghost latest = { 0 };
	const struct ghost *g;
	uint64_t at, start, size;

	if (r->traffic > cached / VISIT_PARTS) {
		r->settled = r->mark;
		r->mark = read->now_ms;
		r->traffic = 0;
	}
	r->traffic += read->len;
	for (at = read->offset; at < end; at = start + size) {
		size = cell_size(at);
		start = at & ~(size - 1);
		g = reuse_visit(r, read->id, start, at - start,
				MIN(end - start, size), read->now_ms);
		if (g)
			latest = *g;
	}
	if (latest.tick)
		reuse_summarize(r, read, &latest);
	reuse_grow(r, cached, spare);
}

static struct ghost *reuse_find(const struct reuse *r, uint64_t id)
{
	struct ghost *g = ghosts_find(&r->ghosts, cell_key(id, SUMMARY));

	return g ? g : ghosts_find(&r->ghosts, cell_key(id, 0));
}

static struct visit visit_of(const struct ghost *g, uint64_t now)
{
	struct visit v;

	v.at = earlier(now, (uint32_t)now - g->tick);
	v.previous = earlier(v.at, g->gap);
	v.before_previous = earlier(v.previous, g->gap_before);
	return v;
}

struct visit reuse_latest(const struct reuse *r, uint64_t id, uint64_t now)
{
	const struct ghost *g = reuse_find(r, id);

	return g ? visit_of(g, now) : (struct visit){ 0 };
}

struct visit reuse_take(struct reuse *r, uint64_t id, uint64_t now)
{
	struct ghost *g = reuse_find(r, id);

	if (!g || g->taken)
		return (struct visit){ 0 };
	g->taken = true;
	return visit_of(g, now);
}
