/*
 * A long file that several hosts read at the same time goes from one to the
 * next: its home could send it to one after the other only.
 *
 * The home tells readers of the worker on their own host (passing_copies()).
 * That worker asks the home for each range, and is told who was sent it before
 * (passing_last()).  It asks that one, which passes on what it has while the
 * rest is still coming (passing_ask()).  So each host gets a range once and
 * sends it once, and the last has the file little later than one alone would.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>

#include "core/policy/placement.h"

struct rpc_call;
struct replicator;

/* All zero at first. */
struct passing {
	struct passed_unit *units;   /* or NULL */
	struct shared_block *blocks; /* or NULL */
};

void passing_close(struct replicator *replicator);

/* A client opens or reads the block: the workers that he is told of.  Those
 * that have copies (copies_list()); else the one on his host, if he is to read
 * through that.  How many. */
unsigned passing_copies(struct replicator *replicator, struct block_id block,
			const struct rpc_call *call, uint32_t *out);
/* The worker `asker` wants `len` bytes from there on, and passes them on from
 * now on.  Whom it is to ask for them; 0: us. */
uint32_t passing_last(struct replicator *replicator, uint64_t file,
		      uint64_t offset, uint32_t len, uint32_t asker);
