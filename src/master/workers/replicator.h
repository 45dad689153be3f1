/*
 * Has workers make the copies that are missing.
 *
 * A file lacks copies when fewer workers have it than a rule wants; when all
 * that have it are to leave (workers_retire()); and, while the cluster is being
 * rebalanced, when its home does not have it.  Copies beyond the limit of a
 * rule are dropped.
 *
 * After a change all that workers hold is looked through, a slice a turn of the
 * loop.  Then the files that lack copies are loaded by the workers that should
 * have one, those with the fewest copies first.  These get the bytes from who
 * has them, and from under-storage what nobody has.  Soft: another master that
 * leads begins anew.  Master's loop.
 */
#pragma once

#include "base/rate_limiter.h"
#include "master/workers/workers.h"

struct replicator_options {
	struct loop *loop;
	struct workers *workers;
	struct namespace *(*tree)(void *owner);
	void *owner;
};

struct replicator {
	struct replicator_options o;
	bool begun; /* by the first replicator_look(): the workers are back */
	bool stopped;

	/* The look through what workers hold. */
	struct timer turn;
	bool looking;
	bool changed;          /* what is held, since it has begun */
	bool overtaken;        /* so are workers or rules: what it has found is
				  not in order any more */
	uint64_t at;           /* in the holders */
	struct lacking *files; /* what it has found, the rarest last */
	size_t n, room;

	unsigned under_way; /* files */
	/* Bytes that rebalancing moves; a rate of 0 means that it is off. */
	struct rate_limiter rebalancing;

	/* As of the last look, less what was made since. */
	struct replicator_state {
		bool settled; /* it has ended, and nothing changed since */
		uint64_t rule_files; /* that have fewer copies than a rule wants
				      */
		uint64_t retire_files,
			retire_bytes;            /* only on who is to leave */
		uint64_t move_files, move_bytes; /* not at home */
		uint64_t failed; /* files of these that could not be copied */
	} state;
};

void replicator_init(struct replicator *r, const struct replicator_options *o);
/* Begins nothing more; what is under way ends when the workers are stopped. */
void replicator_stop(struct replicator *r);
bool replicator_idle(const struct replicator *r);
void replicator_close(struct replicator *r);

/* Workers or rules have changed.  With some delay, what is back by then was not
 * copied in vain. */
void replicator_look(struct replicator *r, uint64_t delay_ms);
/* Workers have told that they have all of these files. */
void replicator_reported(struct replicator *r, const schema_u64_array *files);
/* Moves blocks to their homes, so many bytes a second, until all are there; 0:
 * no more. */
void replicator_rebalance(struct replicator *r, uint64_t rate);
