/*
 * The master's calls for the statistics that the web UI shows: how much of a
 * directory is cached, the cluster's activity in the last hour, and the reads
 * of each mount.
 */

#pragma once

#include "base/billing.h"

/*
 * One step of a walk over the known entries below the directory `root`.
 *
 * - `cursor`: in a request, empty or the cursor of the previous reply.  In a
 *   reply, empty if the walk has ended.
 * - `files`, `bytes`: the regular files that this step has found.
 * - `cached_bytes`: their bytes in blocks that a live worker has entirely.
 * - `entries`: the number of entries that it has visited.
 * - `unlisted`: the directories that may have unknown entries.
 * - `unpersisted_files`, `unpersisted_bytes`: those of the files that are yet
 *   to be persisted.
 * - `uid`, `gid`, `groups`: in a request, the user to count for.  Unless `uid`
 *   is 0, the walk skips the directories that this user may not list and enter.
 * - `denied`: `root` itself is such a directory.
 */
#define USAGE_STEP(F)             \
	F(u64, root)              \
	F(bytes, cursor)          \
	F(u64, files)             \
	F(u64, bytes)             \
	F(u64, cached_bytes)      \
	F(u64, entries)           \
	F(u64, unlisted)          \
	F(u64, unpersisted_files) \
	F(u64, unpersisted_bytes) \
	F(u32, uid)               \
	F(u32, gid)               \
	F(u32_array, groups)      \
	F(bool, denied)

/*
 * Continues up to USAGE_WALKS_MAX walks, for about 2 ms in total.  The reply
 * has one step for each of the first few walks, and at least one.  The master
 * keeps no state between calls, and never lists a storage.
 */
#define USAGE_WALKS_MAX  128
#define USAGE_CURSOR_MAX 4096
#define USAGE_REQUEST(F) F(usage_step_array, walks)
#define USAGE_REPLY(F)   F(usage_step_array, steps)

/* The counters of a process, since it started, in heartbeat_request.activity.
 * Add new ones only at the end. */
enum activity_counter {
	ACTIVITY_HIT_BYTES,     /* sent to readers from a cache */
	ACTIVITY_MISS_BYTES,    /* sent to readers from a storage */
	ACTIVITY_GRANTED_BYTES, /* sizes of the files opened through a grant */
	ACTIVITY_STORAGE_READ_BYTES,
	ACTIVITY_STORAGE_WRITTEN_BYTES,
	ACTIVITY_HIT_OPENS,
	ACTIVITY_MISS_OPENS,
	ACTIVITY_REQUESTS,        /* to storages */
	ACTIVITY_FAILED_REQUESTS, /* acached_ufs_failed_requests_total */
	ACTIVITY_COUNTERS
};

#define ACTIVITY_STEP_MS 10000
#define ACTIVITY_POINTS  360

/* The ACTIVITY_STEP_MS from `time_ms` on, which is a multiple of that.
 * `counts` has the increase of each activity_counter in the cluster, and is
 * empty if no worker reported.  `unpersisted_bytes` is the highest value. */
#define ACTIVITY_POINT(F)    \
	F(u64, time_ms)      \
	F(u64_array, counts) \
	F(u64, unpersisted_bytes)

/* The counters of a mount; acached-json(7) defines them.  Add new
 * ones only at the end. */
enum mount_counter {
	MOUNT_HITS,
	MOUNT_MISSES,
	MOUNT_HIT_BYTES,
	MOUNT_MISS_BYTES,
	MOUNT_FETCHED_BYTES,
	MOUNT_WAIT_US,
	/* Fetched bytes that the cache had no space for, by what holds it. */
	MOUNT_OVERFLOW_CAPACITY,
	MOUNT_OVERFLOW_PINS,
	MOUNT_OVERFLOW_QUOTA,
	MOUNT_OVERFLOW_UNPERSISTED,
	MOUNT_REQUESTS, /* and the following, by enum billed_kind */
	MOUNT_COUNTERS = MOUNT_REQUESTS + BILLED_KINDS
};

/* One mount in a heartbeat.  `counts` has the increase of each mount_counter
 * since the worker last reported the mount.  `cached_bytes` is the current
 * value. */
#define MOUNT_SAMPLE(F) F(u32, mount) F(u64_array, counts) F(u64, cached_bytes)

#define MOUNT_RECENT_MINUTES 5

/* One mount, summed over the workers.  `total` has each mount_counter since the
 * leader's election, and `recent` for the last MOUNT_RECENT_MINUTES. */
#define MOUNT_READS(F)       \
	F(u32, id)           \
	F(str, path)         \
	F(u64_array, total)  \
	F(u64_array, recent) \
	F(u64, cached_bytes)

/* Returns the points of the last hour, from `since_ms` on, for the times at
 * which this master was the leader.  Points from `end_ms` on are not final yet,
 * and are left out.  Times are in ms since 1970.  With `mounts`, the reply also
 * has all mounts in the order of their ids, unless the leader runs release
 * 0.3.0.  Their totals count from `mounts_since_ms`. */
#define ACTIVITY_REQUEST(F) F(u64, since_ms) F(bool, mounts)
#define ACTIVITY_REPLY(F)               \
	F(activity_point_array, points) \
	F(u64, end_ms)                  \
	F(mount_reads_array, mounts)    \
	F(u64, mounts_since_ms)

/* Call numbers 90 and 91. */
#define STATISTICS_CALLS(C)                      \
	C(90, usage, USAGE_REQUEST, USAGE_REPLY) \
	C(91, activity, ACTIVITY_REQUEST, ACTIVITY_REPLY)
