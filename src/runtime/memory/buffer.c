/*
 * The process-wide pool of buffers for file data.
 *
 * Lengths are rounded up to size classes, each with a list of free buffers.  A
 * second list orders all free buffers by age, so that a periodic sweep can
 * unmap those that have been idle longest.
 */
#include "runtime/memory/buffer.h"

#include <malloc.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/list.h"
#include "base/mem.h"
#include "runtime/loop/loop.h"
#include "runtime/report/metrics.h"
#include "runtime/system/kernel.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

#define HUGE_PAGE ((size_t)2 << 20)

enum {
	STEPS = 4, /* size classes per power of two */
	SIZES = 64 * STEPS,
	SWEEP_MS = 2000,
	IDLE_SWEEPS = 3, /* A free buffer is unmapped by the third sweep. */
};

/* The header of a free buffer, stored in the buffer itself. */
struct spare {
	struct list by_size, by_age;
	size_t size;
	uint64_t sweep; /* value of pool.sweeps when the buffer was freed */
};

static struct {
	struct loop *loop;
	struct timer timer;

	struct mutex mutex;                /* protects all that follows */
	uint64_t limit, used, spare, peak; /* bytes */
	uint64_t sweeps, last_put_sweep;
	struct list by_size[SIZES], by_age; /* the oldest is first */
} pool = {
	.mutex = { PTHREAD_MUTEX_INITIALIZER },
	.limit = 64 << 20,
	.by_age = { &pool.by_age, &pool.by_age },
};

/* ---- sizes ---- */

static unsigned log2_floor(size_t n)
{
	return 63 - (unsigned)__builtin_clzll(n);
}

static size_t size_step(size_t len)
{
	return ((size_t)1 << log2_floor(len)) / STEPS;
}

size_t buffer_cost(size_t len)
{
	const size_t page = (size_t)getpagesize();

	return len < BUFFER_PAGED
		       ? len
		       : ((len - 1) | (size_step(len) - 1) | (page - 1)) + 1;
}

static bool is_from_heap(size_t len)
{
	return WITH_ASAN || len < BUFFER_PAGED;
}

/* ---- allocation from the system ---- */

static void out_of_memory(size_t size)
{
	log_error("out of memory", "bytes=%zu", size);
	log_drain();
	abort();
}

static void *heap_get(size_t len)
{
	void *buf = NULL;

	if (len < BUFFER_PAGED)
		return mem_resize(NULL, len ? len : 1, 1);
	if (posix_memalign(&buf, (size_t)getpagesize(), len))
		out_of_memory(len);
	return buf;
}

/* Large buffers use huge pages, which need an aligned address.  Small buffers
 * must not: the kernel merges adjacent mappings, so a write to one buffer would
 * also allocate memory for its neighbours. */
static void *pages_map(size_t size)
{
	const size_t slack = size >= HUGE_PAGE ? HUGE_PAGE : 0;
	char *at = mmap(NULL, size + slack, PROT_READ | PROT_WRITE,
			MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	size_t skipped;

	if (at == MAP_FAILED)
		out_of_memory(size);
	if (slack) {
		skipped = -(uintptr_t)at % HUGE_PAGE;
		if (skipped)
			munmap(at, skipped);
		at += skipped;
		munmap(at + size, slack - skipped);
	}
	madvise(at, size, slack ? kernel_huge_page_advice() : MADV_NOHUGEPAGE);
	metric_add(METRIC_buffers_new, size);
	return at;
}

/* ---- with the mutex held ---- */

static struct list *spares_of(size_t size)
{
	struct list *l = &pool.by_size[(size_t)log2_floor(size) * STEPS +
				       size / size_step(size) - STEPS];

	if (!l->next)
		list_init(l);
	return l;
}

static void spare_remove(struct spare *s)
{
	list_remove(&s->by_size);
	list_remove(&s->by_age);
	pool.spare -= s->size;
}

/* Unlocks the pool, then unmaps free buffers that are idle or over the limit.
 */
static void pool_unlock(void)
{
	struct list gone, *l;
	struct spare *s;

	list_init(&gone);
	while (!list_empty(&pool.by_age)) {
		s = list_entry(pool.by_age.next, struct spare, by_age);
		if (pool.used + pool.spare <= pool.limit &&
		    pool.sweeps < s->sweep + IDLE_SWEEPS)
			break;
		spare_remove(s);
		list_push_back(&gone, &s->by_age);
	}
	if (pool.used > pool.peak)
		pool.peak = pool.used;
	metric_set(METRIC_buffers_used, pool.used);
	metric_set(METRIC_buffers_spare, pool.spare);
	metric_set(METRIC_buffers_peak, pool.peak);
	mutex_unlock(&pool.mutex);
	while ((l = list_pop_front(&gone))) {
		s = list_entry(l, struct spare, by_age);
		munmap(s, s->size);
	}
}

/* ---- buffers ---- */

void *buffer_get(size_t len)
{
	const size_t size = buffer_cost(len);
	struct spare *s = NULL;

	mutex_lock(&pool.mutex);
	pool.used += size;
	if (!is_from_heap(len) && !list_empty(spares_of(size))) {
		s = list_entry(spares_of(size)->prev, struct spare, by_size);
		spare_remove(s);
	}
	pool_unlock();
	if (!s)
		return is_from_heap(len) ? heap_get(len) : pages_map(size);
	metric_add(METRIC_buffers_reused, size);
	return s;
}

void buffer_put(void *buf, size_t len)
{
	const size_t size = buffer_cost(len);
	struct spare *s = is_from_heap(len) ? NULL : buf;

	if (!buf)
		return;
	assert(!WITH_ASAN || !len || malloc_usable_size(buf) == len);
	if (s)
		s->size = size;
	else
		free(buf);
	mutex_lock(&pool.mutex);
	assert(pool.used >= size);
	pool.used -= size;
	pool.last_put_sweep = pool.sweeps;
	if (s) {
		s->sweep = pool.sweeps;
		list_push_back(spares_of(size), &s->by_size);
		list_push_back(&pool.by_age, &s->by_age);
		pool.spare += size;
	}
	pool_unlock();
}

bool buffer_reserve(size_t len)
{
	bool fits;

	mutex_lock(&pool.mutex);
	fits = pool.used + len <= pool.limit;
	if (fits)
		pool.used += len;
	pool_unlock();
	return fits;
}

void buffer_unreserve(size_t len)
{
	mutex_lock(&pool.mutex);
	assert(pool.used >= len);
	pool.used -= len;
	pool_unlock();
}

/* ---- the pool ---- */

/* When the pool becomes idle, also returns free heap memory to the system. */
static void on_sweep(struct timer *t)
{
	bool fell_idle;

	mutex_lock(&pool.mutex);
	fell_idle = ++pool.sweeps == pool.last_put_sweep + IDLE_SWEEPS;
	pool_unlock();
	if (fell_idle)
		malloc_trim(0);
	loop_timer_start(pool.loop, t, SWEEP_MS, on_sweep);
}

void buffer_pool_set_limit(uint64_t limit)
{
	mutex_lock(&pool.mutex);
	pool.limit = limit;
	pool_unlock();
	metric_set(METRIC_buffers_limit, limit);
}

void buffer_pool_start(struct loop *loop, uint64_t limit)
{
	mutex_lock(&pool.mutex);
	pool.peak = 0;
	mutex_unlock(&pool.mutex);
	buffer_pool_set_limit(limit);
	pool.loop = loop;
	list_init(&pool.timer.link);
	loop_timer_start(loop, &pool.timer, SWEEP_MS, on_sweep);
}

void buffer_pool_stop(void)
{
	loop_timer_stop(&pool.timer);
	mutex_lock(&pool.mutex);
	pool.sweeps += IDLE_SWEEPS;
	pool_unlock();
}
