/*
 * Sums the statistics of each mount over the workers, from their heartbeats.
 *
 * A heartbeat costs time linear in its samples, and no worker is polled.  The
 * sums last for one term.  No I/O.
 */
#pragma once

#include "base/map.h"
#include "wire/messages.h"

#define MOUNT_STEP_MS 30000
#define MOUNT_STEPS   (MOUNT_RECENT_MINUTES * 60000 / MOUNT_STEP_MS)

struct mount_sum {
	uint32_t id;
	uint64_t root;
	uint64_t cached_bytes;
	uint64_t total[MOUNT_COUNTERS], recent[MOUNT_COUNTERS];
	/* The parts of `recent`, as a ring. */
	uint64_t steps[MOUNT_STEPS][MOUNT_COUNTERS];
};

/* All zeros is empty. */
struct mount_sums {
	struct mount_sum *at; /* in the order of their ids */
	size_t n;
	struct map workers;
	uint64_t step;                    /* the current one */
	uint64_t mount_changes, since_ms; /* for the owner's use */
};

/* `id` must be higher than all present ones. */
void mount_sums_add_mount(struct mount_sums *s, uint32_t id, uint64_t root);
void mount_sums_remove_mount(struct mount_sums *s, uint32_t id);

/* Removes counts that are no longer recent.  `now_ms` never decreases. */
void mount_sums_advance(struct mount_sums *s, uint64_t now_ms);
/* Ignores the samples of unknown mounts. */
void mount_sums_add(struct mount_sums *s, const struct heartbeat_request *req);
/* Takes the leader's own requests for one of s->at. */
void mount_sums_add_requests(struct mount_sums *s, struct mount_sum *m,
			     struct billing *b);
/* Only live workers count for `cached_bytes`. */
void mount_sums_set_live(struct mount_sums *s, uint32_t worker, bool live);

void mount_sums_close(struct mount_sums *s);
