/*
 * Keeps pinned files pinned only on their home workers, which hashing assigns
 * to their blocks.
 *
 * Without this, each change to the set of workers, including a restart, would
 * leave pinned files on their former home workers, until nothing else fits
 * there.
 *
 * Instead, a former home worker unpins the file.  The file stays until it is
 * evicted normally, so the new home worker can fetch it from there at the next
 * read.
 */

#include <stdlib.h>

#include "worker/replicas/hot_replicas.h"

#define BATCH 1000

void pins_check(struct hot_replicas *replicas, uint64_t file)
{
	if (in_use_is_stale(replicas->fetcher, file) ||
	    map_get(&replicas->kept, file))
		return; /* Its eviction is controlled elsewhere. */
	store_set_eviction(replicas->store, file,
			   hot_replicas_has_home_block(replicas, file)
				   ? STORE_EVICTS_BY_POLICY
				   : STORE_EVICTS_UNPINNED);
}

static void on_check_batch(struct task *task)
{
	struct hot_replicas *replicas =
		container_of(task, struct hot_replicas, pins.task);
	struct pins *p = &replicas->pins;
	unsigned i;

	for (i = 0; i < BATCH && p->n > 0 && !replicas->env->stopping; i++)
		pins_check(replicas, p->files[--p->n]);
	if (p->n > 0 && !replicas->env->stopping) {
		loop_post(replicas->loop, &p->task, on_check_batch);
		return;
	}
	p->posted = false;
	env_release(replicas->env);
}

void pins_workers_changed(struct hot_replicas *replicas)
{
	struct pins *p = &replicas->pins;

	free(p->files);
	p->n = store_list_pinned(replicas->store, &p->files);
	if (!p->n || p->posted || replicas->env->stopping)
		return;
	p->posted = true;
	env_hold(replicas->env);
	loop_post(replicas->loop, &p->task, on_check_batch);
}

void pins_close(struct hot_replicas *replicas)
{
	free(replicas->pins.files);
}
