/*
 * The calls that decide how long workers retain drafts (written data that may
 * not be persisted yet), and replaced file versions that are still being read.
 *
 * A worker deletes a draft only on the reply to its own `keep` call, which a
 * master sends only after confirming that it is still the leader.  Calls from
 * the master are just hints that it is worth asking, so a delayed one does no
 * harm.
 */

#pragma once

#define KEEP_DRAFTS_MAX 1000 /* per call */

/* A draft of the file `ino`.  Unless `id` is 0, it is the file version that
 * equals the draft's content as of the edit with sequence number `mark`.
 * `open` means that a writer may still commit the draft. */
#define DRAFT_INFO(F)    \
	F(u64, draft)    \
	F(u64, ino)      \
	F(u64, id)       \
	F(u64, mark)     \
	F(bool, damaged) \
	F(bool, open)

/*
 * A worker asks which of its drafts it can delete.  A draft is `unneeded` if no
 * file, persist operation or reader depends on it.  The worker turns those with
 * an `id` into cached files; `cached` describes these in the same order,
 * without path and version.  `crowded` means that writers are waiting for free
 * space.  Fails with -EPROTO if the master does not belong to `cluster`.
 *
 * `removed` lists the open drafts whose files no longer exist.
 */
#define KEEP_REQUEST(F)             \
	F(bytes, cluster)           \
	F(u32, worker)              \
	F(draft_info_array, drafts) \
	F(bool, crowded)
#define KEEP_REPLY(F)                 \
	F(draft_info_array, unneeded) \
	F(file_info_array, cached) F(u64_array, removed)

/* If several mounts are writable, the drafts of one mount may use at most
 * MOUNT_SHARE times the space that they leave free on a worker.  So one mount
 * can use three quarters, and the next one three quarters of the rest. */
#define MOUNT_SHARE 3

/* Returns in `mounts` the mount of each of `inos`, or 0 if the file is outside
 * all mounts or was removed.  `writable` lists all mounts that take writes, and
 * `stalled` those where persisting fails or makes no progress.  `frees_nothing`
 * means that the cluster allows scratch files, and that hardly any draft is
 * waiting to be persisted or released. */
#define DRAFT_MOUNTS_REQUEST(F) F(u64_array, inos)
#define DRAFT_MOUNTS_REPLY(F)  \
	F(u32_array, mounts)   \
	F(u32_array, writable) \
	F(u32_array, stalled)  \
	F(bool, frees_nothing)

/* Returns the numbers for statfs(2).  `capacity` and `used` are totals over the
 * caches of all live workers.  `available` is how many bytes a writer on `host`
 * can write below `ino` now, without waiting for anything to be persisted.
 * Unless `quota` is 0, it applies to `ino`, and `unpersisted` bytes count
 * against it. */
#define SPACE_REQUEST(F) F(u64, ino) F(str, host)
#define SPACE_REPLY(F)    \
	F(u64, capacity)  \
	F(u64, used)      \
	F(u64, available) \
	F(u64, inodes)    \
	F(u64, quota)     \
	F(u64, unpersisted)

/* Names in heartbeat_request.numbers: the bytes that a worker's drafts use, and
 * the bytes that are available for more drafts. */
#define NUMBER_DRAFT_BYTES "draft_bytes"
#define NUMBER_DRAFT_FREE  "draft_free"

/*
 * A worker names the file versions that may be open on its clients, so that the
 * leader includes it when it polls for their `readers`.  It omits those whose
 * first block it is the home of, and may omit those that it caches.  While a
 * version stays open, the worker names it again after ANNOUNCE_MS.
 *
 * `incomplete` means that the leader may have missed earlier announcements.  A
 * worker sets it after each registration.  The leader polls a worker that has
 * never made this call about every version.
 */
#define ANNOUNCE_MS 10000
#define ANNOUNCE_READERS_REQUEST(F) \
	F(u32, worker) F(u64_array, ids) F(bool, incomplete)
#define ANNOUNCE_READERS_REPLY(F) F(bool, taken)

/* Call numbers 58, 69, 75 and 130. */
#define RETENTION_LEADER_CALLS(C)                                     \
	C(58, keep, KEEP_REQUEST, KEEP_REPLY)                         \
	C(75, draft_mounts, DRAFT_MOUNTS_REQUEST, DRAFT_MOUNTS_REPLY) \
	C(69, space, SPACE_REQUEST, SPACE_REPLY)                      \
	C(130, announce_readers, ANNOUNCE_READERS_REQUEST,            \
	  ANNOUNCE_READERS_REPLY)

/* A hint from the leader that these drafts, or any drafts if `all` is set, may
 * have become reclaimable.  The worker confirms that with the call `keep`. */
#define DRAFTS_SPARE_REQUEST(F) F(u64_array, drafts) F(bool, all)
#define DRAFTS_SPARE_REPLY(F)   F(bool, taken)

/* Returns in `lacking` those of `drafts` that are damaged on this worker, or
 * not synced up to their `mark`.  With `count`, `open` is the number of drafts
 * that writers have open on it. */
#define DRAFTS_LACKING_REQUEST(F) F(draft_info_array, drafts) F(bool, count)
#define DRAFTS_LACKING_REPLY(F)   F(draft_info_array, lacking) F(u64, open)

/* Returns those of the given file versions that may be open.  A version
 * qualifies if a client has reported it as in use within READERS_MS; `named_ms`
 * is the age of that report.  It also qualifies if it was opened too recently
 * for a report; `named_ms` is then UINT32_MAX.  READERS_MS covers the interval
 * of the reports, and a client that is then frozen for 10 s. */
#define READERS_MS         14000
#define READERS_REQUEST(F) F(u64_array, ids)
#define READERS_REPLY(F)   F(u64_array, ids) F(u32_array, named_ms)

/* Call numbers 32 to 35 are reserved for this table. */
#define RETENTION_WORKER_CALLS(C)                                           \
	C(32, drafts_spare, DRAFTS_SPARE_REQUEST, DRAFTS_SPARE_REPLY)       \
	C(33, drafts_lacking, DRAFTS_LACKING_REQUEST, DRAFTS_LACKING_REPLY) \
	C(34, readers, READERS_REQUEST, READERS_REPLY)
