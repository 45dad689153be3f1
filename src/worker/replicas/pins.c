/*
 * A pin holds where a file has its place.
 *
 * Else each change of the set of workers, a restart too, would leave pinned
 * files on workers that are no longer their homes, until nothing else fits.
 * Such a file stays for as long as the policy has it, from which its new home
 * gets it at the next read.
 */

#include <stdlib.h>

#include "worker/state.h"

#define A_TURN 1000

void pins_look_at(struct worker *w, uint64_t file)
{
	if (in_use_is_stale(w, file) || map_get(&w->copies.kept, file))
		return; /* others say what becomes of it */
	store_set_eviction(w->store, file,
			   copies_has_own_block(w, file)
				   ? STORE_EVICTS_BY_POLICY
				   : STORE_EVICTS_UNPINNED);
}

static void on_turn(struct task *turn)
{
	struct worker *w = container_of(turn, struct worker, pins.turn);
	struct pins *p = &w->pins;
	unsigned i;

	for (i = 0; i < A_TURN && p->n > 0 && !w->stopping; i++)
		pins_look_at(w, p->files[--p->n]);
	if (p->n > 0 && !w->stopping) {
		loop_post(w->loop, &p->turn, on_turn);
		return;
	}
	p->posted = false;
	worker_end(w);
}

void pins_set_changed(struct worker *w)
{
	struct pins *p = &w->pins;

	free(p->files);
	p->n = store_list_pinned(w->store, &p->files);
	if (!p->n || p->posted || w->stopping)
		return;
	p->posted = true;
	worker_begin(w);
	loop_post(w->loop, &p->turn, on_turn);
}

void pins_close(struct worker *w)
{
	free(w->pins.files);
}
