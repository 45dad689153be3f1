/*
 * Which pinned files are pinned here: those that have their home here.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/loop.h"

struct replicator;

struct pins {
	uint64_t *files; /* still to be looked at */
	size_t n;
	struct task turn;
	bool posted;
};

/* A file that is here is pinned, or no longer. */
void pins_look_at(struct replicator *replicator, uint64_t file);
/* There are other workers: blocks have other homes. */
void pins_set_changed(struct replicator *replicator);
void pins_close(struct replicator *replicator);
