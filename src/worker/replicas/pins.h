/*
 * Applies a pin only on the home workers, which hashing assigns to the pinned
 * file's blocks.  On any other worker the file can be evicted.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/loop.h"

struct hot_replicas;

struct pins {
	uint64_t *files; /* pinned files still to be checked */
	size_t n;
	struct task task;
	bool posted;
};

/* Decides whether the pin of a cached file applies on this worker. */
void pins_check(struct hot_replicas *replicas, uint64_t file);
/* The set of workers has changed, and with it the homes of blocks: checks all
 * pinned files again. */
void pins_workers_changed(struct hot_replicas *replicas);
void pins_close(struct hot_replicas *replicas);
