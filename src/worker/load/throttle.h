/*
 * Keeps load jobs from crowding out the fetches of readers.
 *
 * A load takes a slot for each fetch.  While clients read from this worker, the
 * slots of each mount are limited in number and in bytes, so that a reader's
 * fetch finds both a connection to the storage and memory
 * (common/fair_queue.h). The number follows the storage's window
 * (core/policy/storage_window.h).  It is per mount, so that a hung storage
 * blocks no other. CPU time is left to the kernel's scheduler.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "runtime/loop/loop.h"

/* How long readers count as present after a read, and after a report of open
 * files.  Clients report short-circuit opens every second, and files that stay
 * open every 3 s. */
#define THROTTLE_READ_MS   2000
#define THROTTLE_IN_USE_MS 4000

struct loads;

struct throttle {
	uint64_t readers_until_ms;
	struct list mounts;   /* those with slots, even without readers */
	struct timer recheck; /* runs while a load waits */
};

/* Embedded in a load, which initializes `link` and sets the other members.
 * They must not change until the slot is released. */
struct throttle_slot {
	struct list link;
	uint32_t mount;
	uint64_t bytes; /* the most that the slot fetches */
	void (*begin)(struct throttle_slot *slot);

	/* private */
	bool taken;
};

void throttle_open(struct loads *loads);
/* A client is reading, and is assumed to continue for `ms`. */
void throttle_note_reader(struct loads *loads, uint64_t ms);
bool throttle_has_readers(const struct loads *loads);

/* Returns true if the slot is granted at once.  Otherwise `begin` is called
 * when it is. */
bool throttle_take(struct loads *loads, struct throttle_slot *slot);
/* Releases the slot or cancels the wait, if there is either.  Runs no
 * callback. */
void throttle_release(struct loads *loads, struct throttle_slot *slot);
