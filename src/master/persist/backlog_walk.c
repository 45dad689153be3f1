/* Walks over all entries that a storage lacks, a slice in each turn. */

#include "master/persist/state.h"

/* The direction in which entries move, so that none slips past the walk. */
static const enum backlog stages[] = {
	BACKLOG_NONE,
	BACKLOG_RESTING,
	BACKLOG_DUE,
	BACKLOG_CLAIMED,
};

bool backlog_walk(struct backlog_walk *w, const struct namespace *ns,
		  void (*visit)(void *owner, const struct backlog_view *b,
				const struct inode_view *v),
		  void *owner)
{
	struct backlog_view now;
	struct inode_view v;
	unsigned i = 0;

	if (!w->stage)
		*w = (struct backlog_walk){ .stage = 1 };
	/* The last entry may have moved to the end since the previous turn. */
	if (w->at.ino && (!backlog_get(ns, w->at.ino, &now) ||
			  now.since_ms != w->at.since_ms))
		w->at.ino = 0;
	while (w->stage < ARRAY_SIZE(stages)) {
		if (i++ == WALK_SLICE)
			return false;
		if (!backlog_next(ns, stages[w->stage], w->at.ino, &w->at)) {
			w->stage++;
			w->at.ino = 0;
			continue;
		}
		w->visited++;
		if (namespace_get_ino(ns, w->at.ino, &v) == 0)
			visit(owner, &w->at, &v);
	}
	w->stage = 0;
	return true;
}
