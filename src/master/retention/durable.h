/*
 * Keeps what is staged on as many workers as `replication.durable` says, and
 * keeps true what the tree says of them.
 *
 * After a change of the workers all that is staged is looked through, and a
 * worker that has registered is asked whether it still has its drafts.  What is
 * found wanting is repaired (repairs.h).  Master's loop.
 */
#pragma once

#include "core/namespace/persist_ops.h"
#include "master/retention/repairs.h"

struct durable {
	struct repairs repairs;
	bool begun; /* by the first durable_look(): the workers are back */
	bool stopped;

	/* The look through all that is staged. */
	struct timer turn;
	unsigned stage; /* which backlog it is in, from 1; 0: there is none */
	struct backlog_view at;
	bool again; /* Another one follows. */

	struct audit **audits; /* of each worker that has registered */
	size_t n_audits;
	struct timer late; /* for commits that were on their way then */
	unsigned auditing, counting; /* calls under way */
};

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies);
void durable_stop(struct durable *d);
bool durable_idle(const struct durable *d);
void durable_close(struct durable *d);

/* The workers have changed.  With some delay, what is back by then is not
 * copied in vain. */
void durable_look(struct durable *d, uint64_t delay_ms);
/* It may have lost drafts while it was away. */
void durable_registered(struct durable *d, uint32_t worker);
/* A file may lack copies. */
void durable_check(struct durable *d, uint64_t ino);

/* Why decommissioned workers may not be stopped yet. */
struct durable_state {
	bool settled; /* The numbers are whole. */
	struct repairs_state only;
	uint64_t open_drafts;
};

/* For who asks again and again: each time the open drafts are counted anew. */
struct durable_state durable_state(struct durable *d);
