/*
 * Walks over all unpersisted entries of the namespace, one slice per loop
 * iteration.
 */

#include "master/persist/ops/backlog_walk.h"

/* The backlogs are visited in the order in which entries move through them, so
 * the walk misses none.  An entry may be queued again after its operation has
 * ended; the last stage visits those. */
static const enum backlog stages[] = {
	BACKLOG_NONE,    BACKLOG_HELD,   BACKLOG_QUEUED,
	BACKLOG_CLAIMED, BACKLOG_QUEUED,
};

/* Restarts the stage if the cursor's entry has moved since the previous
 * slice. */
static void validate_cursor(struct backlog_walk *w, const struct namespace *ns)
{
	struct backlog_view now;

	if (w->at.ino && (!backlog_get(ns, w->at.ino, &now) ||
			  now.since_ms != w->at.since_ms))
		w->at.ino = 0;
}

static void next_stage(struct backlog_walk *w, const struct namespace *ns)
{
	if (stages[w->stage++] == BACKLOG_QUEUED)
		w->last_queued = w->at;
	w->at.ino = 0;
	if (w->stage == ARRAY_SIZE(stages) - 1) {
		w->at = w->last_queued;
		validate_cursor(w, ns);
	}
}

bool backlog_walk(struct backlog_walk *w, const struct namespace *ns,
		  void (*visit)(void *owner, const struct backlog_view *b,
				const struct inode_view *v),
		  void *owner)
{
	struct inode_view v;
	unsigned i = 0;

	if (!w->stage)
		*w = (struct backlog_walk){ .stage = 1 };
	validate_cursor(w, ns);
	while (w->stage < ARRAY_SIZE(stages)) {
		if (i++ == WALK_SLICE)
			return false;
		if (!backlog_next(ns, stages[w->stage], w->at.ino, &w->at)) {
			next_stage(w, ns);
			continue;
		}
		w->visited++;
		if (namespace_get_ino(ns, w->at.ino, &v) == 0)
			visit(owner, &w->at, &v);
	}
	w->stage = 0;
	return true;
}
