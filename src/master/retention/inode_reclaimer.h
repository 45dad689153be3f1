/*
 * Frees the inodes of large removed directory trees in the background.
 *
 * Each `reclaim` journal record frees one slice, so no other request waits for
 * more than one slice.  Runs on the master's loop.
 */
#pragma once

#include "master/journal/journal.h"

struct reclaimer {
	struct loop *loop;
	struct journal *journal;
	struct journal_req slice;
	bool waiting;       /* for `slice` */
	struct timer retry; /* retry after the journal rejected a slice */
	bool stopped;
};

void reclaimer_init(struct reclaimer *r, struct loop *loop,
		    struct journal *journal);
/* Submits no further slice; one may still be in flight. */
void reclaimer_stop(struct reclaimer *r);

/* Submits a slice if there is anything to free.  Call it when a term begins,
 * and after each command. */
void reclaimer_run(struct reclaimer *r);
