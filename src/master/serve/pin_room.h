/*
 * Whether what is to be pinned fits into the cache: how many bytes lie below a
 * path, in directories too that were never listed, and how many are pinned
 * elsewhere.  Each counts as often as there are copies of it.  In slices of the
 * loop; master's loop.
 */
#pragma once

#include "core/namespace/rules.h"
#include "core/namespace/subtree.h"
#include "master/metadata/tree_walk.h"
#include "master/workers/workers.h"

struct term;

struct pin_room {
	struct term *term;
	uint32_t tiers; /* only these count; 0: all */
	/* Comes once, never before pin_room_measure() returns. */
	void (*done)(struct pin_room *p);

	uint64_t below, pinned; /* bytes */

	/* private */
	char *path;
	uint64_t root;
	struct tree_walk new;
	bool counting; /* what is below */
	uint64_t at;   /* the place among the rules */
	struct subtree old;
	uint64_t old_root;
	struct task turn;
	bool posted;
};

/* The first fields are set, the others zero. */
void pin_room_measure(struct pin_room *p, const struct inode_view *root);

/* The room of the workers that are alive, in these tiers. */
uint64_t pin_capacity(const struct workers *w, uint32_t tiers);
