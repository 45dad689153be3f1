/* Implements mount_turns.h. */
#include "master/state/mount_turns.h"

#include "master/leftovers/leftovers.h"

#include "master/state/term.h"

void mount_turn_wait(struct term *t, struct mount_turn *turn,
		     void (*go)(struct mount_turn *turn))
{
	const bool first = list_empty(&t->mount_turns);

	turn->go = go;
	list_push_back(&t->mount_turns, &turn->link);
	if (first)
		go(turn);
}

void mount_turn_over(struct term *t)
{
	struct mount_turn *next;

	list_pop_front(&t->mount_turns);
	if (list_empty(&t->mount_turns))
		return;
	next = list_entry(t->mount_turns.next, struct mount_turn, link);
	next->go(next);
}

/* Only `acached run` knows the number of workers in advance. */
bool mount_turn_starts_run(const struct term *t)
{
	for (size_t i = 0; i < t->workers.n; i++)
		if (t->workers.at[i]->live)
			return false;
	return t->o.most_workers != 0;
}

bool mount_turn_starts_clean_run(const struct term *t)
{
	return mount_turn_starts_run(t) && t->o.leftovers &&
	       !leftovers_are_inherited(t->o.leftovers);
}
