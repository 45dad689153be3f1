/*
 * Counts the reads of each mount on this worker, until a heartbeat takes the
 * counts to the leader.
 *
 * A heartbeat has only mounts whose numbers have changed, the longest waiting
 * first, so its size does not depend on the number of mounts.  Counts are sent
 * at most once.  Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "wire/messages.h"

#define MOUNT_SAMPLES_MAX 32

/* All zeros is empty. */
struct mount_counts {
	struct map by_id;
	struct counted_mount *first_changed, *last_changed;
};

struct mount_samples {
	struct mount_sample at[MOUNT_SAMPLES_MAX];
	uint64_t counts[MOUNT_SAMPLES_MAX][MOUNT_COUNTERS];
};

/* These three ignore mount 0. */
void mount_counts_add(struct mount_counts *c, uint32_t mount,
		      enum mount_counter counter, uint64_t n);
void mount_counts_add_read(struct mount_counts *c, uint32_t mount, bool is_miss,
			   uint64_t bytes);
void mount_counts_set_cached(struct mount_counts *c, uint32_t mount,
			     uint64_t bytes);

/* Takes the samples for one heartbeat.  The result points into `out`. */
schema_mount_sample_array mount_counts_take(struct mount_counts *c,
					    struct mount_samples *out);
/* Queues all mounts, because the leader may not know their cached bytes. */
void mount_counts_resend(struct mount_counts *c);
void mount_counts_close(struct mount_counts *c);
