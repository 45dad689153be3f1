#include "master/journal/arena.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/defs.h"
#include "base/mem.h"
#include "runtime/system/kernel.h"
#include "runtime/system/syscalls.h"

/* The step in which the arena grows; a multiple of every page size. */
#define HUGE_PAGE ((size_t)2 << 20)
#define AHEAD     (2 * HUGE_PAGE)

static size_t round_up(size_t n)
{
	return (n + HUGE_PAGE - 1) & ~(HUGE_PAGE - 1);
}

int arena_map(struct arena *a, size_t size, struct err *err)
{
	size_t want = round_up(size) + HUGE_PAGE, head;
	char *p;

	*a = (struct arena){ 0 };
	p = mmap(NULL, want, PROT_READ | PROT_WRITE,
		 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (p == MAP_FAILED)
		return err_set(err, -errno, "memory for the namespace: %m");
	head = round_up((uintptr_t)p) - (uintptr_t)p;
	if (head)
		munmap(p, head);
	a->base = p + head;
	a->size = round_up(size);
	munmap((char *)a->base + a->size, HUGE_PAGE - head);
	/* Advice: on small pages all works too. */
	madvise(a->base, a->size, kernel_huge_page_advice());
	return 0;
}

static ssize_t populate(struct task *t)
{
	const struct arena *a = container_of(t, struct arena, task);

	if (kernel_is_disabled(KERNEL_POPULATE))
		return -1;
	return madvise(a->next, HUGE_PAGE, SYS_MADV_POPULATE_WRITE);
}

static void on_populated(struct task *t);

static void get_ahead(struct arena *a)
{
	if (!a->pool || a->busy)
		return;
	if (a->ready < a->used)
		a->ready = round_up(a->used);
	if (a->ready >= a->used + AHEAD || a->ready >= a->size)
		return;
	a->busy = true;
	a->next = (char *)a->base + a->ready;
	workpool_submit(a->pool, a->loop, &a->task, populate, on_populated);
}

/* If it failed, too: the page comes when it is touched, then. */
static void on_populated(struct task *t)
{
	struct arena *a = container_of(t, struct arena, task);

	a->busy = false;
	if (a->next == (char *)a->base + a->ready) /* not taken meanwhile */
		a->ready += HUGE_PAGE;
	get_ahead(a);
}

void arena_used(struct arena *a, size_t used)
{
	if (used > a->used)
		a->used = used;
	get_ahead(a);
}

void arena_populate(struct arena *a, struct workpool *pool, struct loop *loop)
{
	a->pool = pool;
	a->loop = loop;
}

void arena_unmap(struct arena *a)
{
	if (a->base)
		munmap(a->base, a->size);
	a->base = NULL;
}

/* Memory that is given back. */
struct old {
	struct task task;
	void *base;
	size_t size;
};

static ssize_t unmap_old(struct task *t)
{
	const struct old *old = container_of(t, struct old, task);

	return munmap(old->base, old->size);
}

static void on_unmapped(struct task *t)
{
	free(container_of(t, struct old, task));
}

void arena_take(struct arena *a, struct arena *from, struct workpool *pool,
		struct loop *loop)
{
	struct old *old = mem_alloc(sizeof(*old));

	old->base = a->base;
	old->size = a->size;
	a->base = from->base;
	a->size = from->size;
	a->used = a->ready = 0;
	from->base = NULL;
	workpool_submit(pool, loop, &old->task, unmap_old, on_unmapped);
}
