/*
 * Keeps the cluster's activity of the last hour, for the graphs of the web UI.
 *
 * Each heartbeat carries the worker's counters.  Their increase is spread
 * evenly over the time since its previous heartbeat, and added to a ring of
 * points.  The cost is constant per heartbeat, and no process is polled.  The
 * history is only in memory.  No I/O.
 */
#pragma once

#include "base/map.h"
#include "wire/messages.h"

/* A few more than are reported, for the points that are not final yet. */
#define ACTIVITY_SLOTS (ACTIVITY_POINTS + 2)

struct activity_slot {
	uint64_t time_ms; /* 0: unused */
	uint64_t counts[ACTIVITY_COUNTERS];
	uint64_t unpersisted_bytes;
	bool has_workers;
};

/* All zeros is empty. */
struct activity {
	struct activity_slot slots[ACTIVITY_SLOTS];
	struct map sources; /* the last sample of each process, by worker id */
};

struct activity_sample {
	uint32_t worker;           /* 0: the leader itself */
	uint64_t life;             /* differs between the runs of a process */
	uint64_t time_ms;          /* since 1970 */
	schema_u64_array counters; /* by enum activity_counter */
};

void activity_close(struct activity *a);

/* The first sample of a process only sets its baseline, and so does the first
 * one after a long silence. */
void activity_add(struct activity *a, const struct activity_sample *sample);
void activity_note_unpersisted(struct activity *a, uint64_t time_ms,
			       uint64_t bytes);

/* Builds the reply to the `activity` call.  It points into `a` and `points`. */
struct activity_reply activity_points(
	const struct activity *a, uint64_t since_ms, uint64_t now_ms,
	struct activity_point points[ACTIVITY_POINTS]);
