/*
 * Counts a file as used while a program maps it, after closing its descriptor.
 *
 * A mapping with passthrough refers only to the cache file.  So the mountpoint
 * sees the file closed, and returns its grant when the worker wants the space.
 * The worker then asks the kernel whether the cache file is still open, and
 * repeats that until it is not.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "runtime/loop/loop.h"
#include "store/store.h"

struct reads;

struct mappings {
	struct map by_id;
	struct list all;    /* ordered by the time of the next check */
	struct timer timer; /* runs between checks */
	struct store_req check;
	bool checking;
};

void mappings_init(struct mappings *m);
/* A client has closed a granted descriptor.  Call it before store_release(),
 * which allows eviction.  `id` is the file's id in the store.  The inode is
 * still in memory, so this waits for no disk. */
void mappings_check(struct reads *reads, uint64_t id);
/* The same for a client that has disconnected, and may not have closed its
 * descriptor yet. */
void mappings_check_later(struct reads *reads, uint64_t id);
void mappings_close(struct mappings *m);
