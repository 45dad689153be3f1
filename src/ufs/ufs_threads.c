/* Implements ufs_threads.h. */
#include "ufs/ufs_threads.h"

#include "runtime/system/rlimits.h"
#include "runtime/threads/workpool_elastic.h"
#include "runtime/threads/workpool_growing.h"

enum {
	/* With more, readers would wait behind a load in a disk's own queue. */
	LOCAL_THREADS = 8,
	IDLE_MS = 10000,
};

int ufs_threads_open(struct ufs_threads *t)
{
	*t = (struct ufs_threads){ .spare = rlimits_spare_threads() };
	return workpool_new_growing(&t->common, "ufs", 1, LOCAL_THREADS);
}

void ufs_threads_close(struct ufs_threads *t)
{
	while (t->n_own)
		workpool_close(t->own[--t->n_own].pool);
	workpool_close(t->common);
}

struct workpool *ufs_threads_for(struct ufs_threads *t, uint64_t key)
{
	const struct workpool_elastic o = { LOCAL_THREADS, t->spare, IDLE_MS };
	unsigned i;

	for (i = 0; i < t->n_own; i++)
		if (t->own[i].key == key)
			return t->own[i].pool;
	if (i == UFS_OWN_POOLS ||
	    workpool_new_elastic(&t->own[i].pool, "ufs", &o))
		return t->common;
	t->own[t->n_own++].key = key;
	return t->own[i].pool;
}
