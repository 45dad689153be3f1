/* The buffer pool of libacached.  Freed buffers are kept in size classes, and
 * the oldest are released when the pool exceeds its limit. */
#include "library/memory.h"

#include <stdint.h>
#include <stdlib.h>

#include "base/list.h"
#include "runtime/threads/lock.h"

#define ALIGNMENT 64
#define KEPT_MAX  ((size_t)64 << 20)
#define SMALLEST  ((size_t)4 << 10)

/* The header that precedes each buffer. */
struct pool_block {
	alignas(ALIGNMENT) struct list peers; /* free, in one size class */
	struct list age;                      /* all free ones, oldest first */
	size_t size;                          /* including this header */
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
/* Protected by `mutex`.  A size class is selected by the highest bit of the
 * size and the two bits below it. */
static struct list kept[64][4];
static struct list ages = { &ages, &ages };
static size_t n_kept; /* bytes */

/* Rounds *size up to its size class, which wastes at most a quarter, and
 * returns the free list of that class. */
static struct list *list_for(size_t *size)
{
	unsigned high = 63 - (unsigned)__builtin_clzll(*size);
	size_t quarter = (size_t)1 << (high - 2);
	struct list *l;

	*size = (*size + quarter - 1) & ~(quarter - 1);
	high = 63 - (unsigned)__builtin_clzll(*size);
	l = &kept[high][*size >> (high - 2) & 3];
	if (!l->next)
		list_init(l);
	return l;
}

static void forget(struct pool_block *b)
{
	list_remove(&b->peers);
	list_remove(&b->age);
	n_kept -= b->size;
}

void *memory_get(size_t size)
{
	struct pool_block *b = NULL;
	struct list *peers;

	if (size > SIZE_MAX / 4)
		return NULL;
	size = size + sizeof(*b) > SMALLEST ? size + sizeof(*b) : SMALLEST;
	mutex_lock(&mutex);
	peers = list_for(&size);
	if (!list_empty(peers)) {
		/* The most recently freed buffer is still in the CPU cache. */
		b = list_entry(peers->prev, struct pool_block, peers);
		forget(b);
	}
	mutex_unlock(&mutex);
	if (!b)
		b = aligned_alloc(ALIGNMENT, size);
	if (!b)
		return NULL;
	b->size = size;
	return b + 1;
}

void memory_put(void *p)
{
	struct pool_block *b = p ? (struct pool_block *)p - 1 : NULL;
	struct list old, *link;
	size_t size;

	if (!b)
		return;
	size = b->size;
	list_init(&old);
	mutex_lock(&mutex);
	list_push_back(list_for(&size), &b->peers);
	list_push_back(&ages, &b->age);
	n_kept += size;
	while (n_kept > KEPT_MAX) {
		b = list_entry(ages.next, struct pool_block, age);
		forget(b);
		list_push_back(&old, &b->age);
	}
	mutex_unlock(&mutex);
	while ((link = list_pop_front(&old)))
		free(list_entry(link, struct pool_block, age));
}

size_t memory_kept(void)
{
	size_t n;

	mutex_lock(&mutex);
	n = n_kept;
	mutex_unlock(&mutex);
	return n;
}

void memory_lock(void)
{
	mutex_lock(&mutex);
}

void memory_unlock(void)
{
	mutex_unlock(&mutex);
}
