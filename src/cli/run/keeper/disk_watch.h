/*
 * Finds out whether a node's job has waited mostly for a slow cache disk.
 *
 * A busy disk proves nothing, since fills, uploads and other programs use it
 * while the job computes or waits for the storage.  So a sample counts only if
 * the disk has been saturated since the last one, and one of these holds:
 *
 * - A thread that reads cached files or writes drafts is blocked, and a
 *   mountpoint has an unanswered request.
 * - The job seems to wait for a read that no mountpoint sees: by passthrough, a
 *   library or the S3 gateway.  These *direct* waits count only for as long as
 *   the disk needs for the files that were read in those ways.
 *
 * On busy CPUs, a look at the threads misses most waits of a stream, because
 * the kernel reads ahead while they wait for a CPU.  So a second estimate sums
 * the *streaming* samples, in which the job's own reads have kept the disk
 * busy.
 *
 * While the disk is fast or mostly idle, a sample reads one file in /sys.
 */
#pragma once

#include "cli/run/keeper/summary.h"
#include "cli/run/keeper/tasks.h"

/* The kernel's counters of a block device. */
struct disk_counters {
	uint64_t read_bytes, written_bytes, requests;
	uint64_t request_ms; /* summed over the requests */
	uint64_t busy_ms;
	bool is_active; /* It has requests now. */
};

/* Initialize to zero. */
struct disk_watch {
	const char *state_dir;
	bool has_gateway;
	dev_t device; /* 0: unknown */
	uint64_t begin_ms, sampled_ms;
	struct disk_counters last;
	uint64_t own_reads; /* in bytes, when the disk was last busy */
	/* Sums over the samples that count. */
	uint64_t mountpoint_ms, direct_ms, streaming_ms, ms, bytes;
	uint64_t stalled_ms; /* The job was blocked in a streaming sample. */
};

/* `state_dir` must outlive the watch. */
void disk_watch_start(struct disk_watch *w, const char *state_dir,
		      bool has_gateway);
/* Call it a few times a second while the job runs. */
void disk_watch_sample(struct disk_watch *w, const struct tasks *tasks);
/* Sets s->slow_disk.  `s` must have the counters of this node alone. */
void disk_watch_conclude(const struct disk_watch *w, struct summary *s);
