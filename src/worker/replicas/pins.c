/*
 * A pin holds where a file has its place.
 *
 * Else each change of the set of workers, a restart too, would leave pinned
 * files on workers that are no longer their homes, until nothing else fits.
 * Such a file stays for as long as the policy has it, from which its new home
 * gets it at the next read.
 */

#include <stdlib.h>

#include "worker/replicas/replicator.h"

#define A_TURN 1000

void pins_look_at(struct replicator *replicator, uint64_t file)
{
	if (in_use_is_stale(replicator->fetcher, file) ||
	    map_get(&replicator->kept, file))
		return; /* others say what becomes of it */
	store_set_eviction(replicator->store, file,
			   copies_has_own_block(replicator, file)
				   ? STORE_EVICTS_BY_POLICY
				   : STORE_EVICTS_UNPINNED);
}

static void on_turn(struct task *turn)
{
	struct replicator *replicator =
		container_of(turn, struct replicator, pins.turn);
	struct pins *p = &replicator->pins;
	unsigned i;

	for (i = 0; i < A_TURN && p->n > 0 && !replicator->env->stopping; i++)
		pins_look_at(replicator, p->files[--p->n]);
	if (p->n > 0 && !replicator->env->stopping) {
		loop_post(replicator->loop, &p->turn, on_turn);
		return;
	}
	p->posted = false;
	env_release(replicator->env);
}

void pins_set_changed(struct replicator *replicator)
{
	struct pins *p = &replicator->pins;

	free(p->files);
	p->n = store_list_pinned(replicator->store, &p->files);
	if (!p->n || p->posted || replicator->env->stopping)
		return;
	p->posted = true;
	env_hold(replicator->env);
	loop_post(replicator->loop, &p->turn, on_turn);
}

void pins_close(struct replicator *replicator)
{
	free(replicator->pins.files);
}
