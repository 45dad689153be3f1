/*
 * Has the journal free what was removed and is large, a slice an entry, so that
 * nobody waits for more than one of them.  Master's loop.
 */
#pragma once

#include "master/journal/journal.h"

struct reclaimer {
	struct loop *loop;
	struct journal *journal;
	struct journal_req slice;
	bool waiting;       /* for `slice` */
	struct timer again; /* the journal refused the last one */
	bool stopped;
};

void reclaimer_init(struct reclaimer *r, struct loop *loop,
		    struct journal *journal);
/* Begins none any more; one may be under way. */
void reclaimer_stop(struct reclaimer *r);

/* Goes on if there is something to free: when a term begins, and after each
 * command. */
void reclaimer_look(struct reclaimer *r);
