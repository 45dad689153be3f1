/*
 * The calls by which the master tracks workers: registration, heartbeats, block
 * reports and decommissioning.
 */

#pragma once

/* A worker's usage of one tier: "memory", "ssd" or "hdd". */
#define TIER_INFO(F)     \
	F(str, name)     \
	F(u64, capacity) \
	F(u64, used)     \
	F(u64, files)

/* A worker.  `addresses` lists where it can be reached, unix sockets
 * ("unix:PATH") first.  In replies that are used for block placement, a
 * decommissioned worker has a `capacity` of 0.  `node` is what it says in the
 * handshake, or 0.  `zone` is its worker.zone, and may be empty.
 *
 * Only replies for block placement have the fields from `changed` to
 * `restarting`.  `changed` is the epoch of the entry's last change.
 * `restarting` means that the worker is not live, but remains the home of its
 * blocks, for at most `restart_ms`.  They also have `pool`, an enum
 * worker_pool. */
#define WORKER_INFO(F)            \
	F(u32, id)                \
	F(str_array, addresses)   \
	F(str, host)              \
	F(u64, capacity)          \
	F(u64, used)              \
	F(u64, last_heartbeat_ms) \
	F(bool, live)             \
	F(tier_info_array, tiers) \
	F(bool, decommissioned)   \
	F(u64, node)              \
	F(u64, changed)           \
	F(u64, restart_ms)        \
	F(bool, restarting)       \
	F(str, zone)              \
	F(u32, pool)

/*
 * Registers a worker with the leader.
 *
 * Request:
 * - `uuid`: stored in the worker's state directory.  The same uuid always gets
 *   the same worker id.
 * - `life`: a random number that identifies this run of the worker process.
 * - `holds`: the worker also sends block reports to followers.
 * - `node`, `restart_ms`, `zone`, `pool`: see WORKER_INFO.
 * - `weight`: the weight that the worker has in its own copy of the set, or 0.
 * - `policy_version`: from the last heartbeat reply to this run, or 0.
 * - `place`, `former_place`, `run`: see worker/identity.h; 0 up to release
 *   0.3.0.  The call fails with -EEXIST if the uuid is another worker's, and
 *   with -EINPROGRESS while that is undecided.
 * - `deferred_ms`: the time since the first -EINPROGRESS.
 *
 * Reply:
 * - `cluster`: the 16-byte cluster id.  Data cached for another cluster is
 *   invalid, because the same file ids mean other files.
 * - `heard`: the number of the last block report that the master has from this
 *   run, or 0 if it needs a full report.
 * - `master`: the id of the replying master.
 */
#define REGISTER_WORKER_REQUEST(F) \
	F(bytes, uuid)             \
	F(str_array, addresses)    \
	F(str, host)               \
	F(u64, capacity)           \
	F(u64, used)               \
	F(u64, life)               \
	F(bool, holds)             \
	F(u64, node)               \
	F(u64, policy_version)     \
	F(u64, restart_ms)         \
	F(u64, weight)             \
	F(u64, place)              \
	F(u64, former_place)       \
	F(u64, run)                \
	F(u64, deferred_ms)        \
	F(str, zone)               \
	F(u32, pool)
#define REGISTER_WORKER_REPLY(F) \
	F(u32, id)               \
	F(u64, epoch)            \
	F(u64, heartbeat_ms)     \
	F(u64, block_size)       \
	F(bytes, cluster)        \
	F(u64, heard)            \
	F(u64, master)

/* The indexes of the blocks of a partly cached file that a worker has entirely.
 */
#define BLOCK_LIST(F) F(u64, id) F(u32_array, blocks)

/* A mount whose storage fails a worker's requests.  With `cut_off`, another
 * worker can use the storage, and this one reads through it. */
#define STORAGE_FAULT(F)   F(u32, mount) F(bool, cut_off) F(str, why)
#define STORAGE_FAULTS_MAX 64 /* in one heartbeat */

/* A mount whose storage has been throttling a worker for `ms`. */
#define THROTTLED_MOUNT(F) F(u32, mount) F(u64, ms)

/*
 * A worker's periodic heartbeat, with an incremental block report.
 *
 * The report lists the files that have gained blocks (`added`), have become
 * fully cached (`complete`, and then not in `added`), or have lost blocks
 * (`removed`).  `full` starts a full report, which replaces all earlier ones.
 * A long report continues in later heartbeats without `full`.
 *
 * `number` increases by one with each acknowledged report.  An unacknowledged
 * report is sent again, together with newer changes.  A master that has missed
 * a report sets `report` to request a full one.  `mounts` in the reply changes
 * whenever the mount table does.  `policy_version` identifies the current path
 * policies if the worker has received all their updates, and is 0 otherwise.
 * `revocations` changes when local replicas may have to be dropped.
 *
 * `blocks` has the lists of `added` files, in the same report or a later one.
 * `activity` has the worker's counters, by enum activity_counter.
 * `mount_samples` has some of the mounts whose numbers have changed.
 * `unknown_mounts` lists cached files, and `file_mounts` in the reply has the
 * mount of each, or 0.  For `pool`, see WORKER_INFO.  `evicted_pins` has some
 * of the pinned files that were evicted for writes, while the cause lasts.
 * `failed_dirs` has the paths behind NUMBER_DIRS_FAILED, as text for people.
 */
#define HEARTBEAT_REQUEST(F)                   \
	F(u32, worker)                         \
	F(u64, epoch)                          \
	F(u64, capacity)                       \
	F(u64, used)                           \
	F(u64_array, added)                    \
	F(u64_array, complete)                 \
	F(u64_array, removed)                  \
	F(bool, full)                          \
	F(named_number_array, numbers)         \
	F(u64, life)                           \
	F(u64, number)                         \
	F(tier_info_array, tiers)              \
	F(bool, leaving)                       \
	F(block_list_array, blocks)            \
	F(u64_array, activity)                 \
	F(mount_sample_array, mount_samples)   \
	F(u64_array, unknown_mounts)           \
	F(storage_fault_array, storage_faults) \
	F(throttled_mount_array, throttled)    \
	F(u32, pool)                           \
	F(u64_array, evicted_pins)             \
	F(str, failed_dirs)
/* `format` is the cluster's (wire/format.h), or 0 up to release 0.3.0. */
#define HEARTBEAT_REPLY(F)      \
	F(u64, epoch)           \
	F(bool, report)         \
	F(bool, register_again) \
	F(u64, mounts)          \
	F(u64, policy_version)  \
	F(u64, revocations)     \
	F(u32, format)          \
	F(u32_array, file_mounts)

/* A name in heartbeat_request.numbers: the worker's cache directories that are
 * full or out of service. */
#define NUMBER_DIRS_FAILED "dirs_failed"
/* Another one, which is sent only before a handover.  The worker stays live,
 * but counts as restarting if its successor does not register in time. */
#define NUMBER_HANDOVER "handover"
/* Another one: it is 1 if the worker may have local replicas. */
#define NUMBER_LOCAL_REPLICAS "local_replicas"
/* Another one: the bytes of its capacity that stay free for other programs. */
#define NUMBER_WITHHELD "withheld"

/* A block report to a follower, so that it knows the block locations when it
 * becomes the leader.  Reports are numbered separately for each master.
 * Heartbeats and these reports to one master share the same sequence.  `host`
 * and `address` let the follower name the worker if it is lost. */
#define HOLDS_REQUEST(F)            \
	F(u32, worker)              \
	F(u64, life)                \
	F(u64, number)              \
	F(bool, full)               \
	F(u64_array, added)         \
	F(u64_array, complete)      \
	F(u64_array, removed)       \
	F(block_list_array, blocks) \
	F(str, host)                \
	F(str, address)
#define HOLDS_REPLY(F) F(bool, report)

/*
 * Returns the set of workers.  A caller uses this when it finds that its epoch,
 * the version number of the set, is out of date.
 *
 * With `deltas`, the caller also gives the `digest` of its set, and accepts a
 * `delta`: only the entries that have changed since its `epoch`.  If they do
 * not lead to the reply's `digest`, it asks again with epoch 0, and gets the
 * whole set.  Without `deltas`, the leader also sends the workers' statistics.
 *
 * A worker whose id is at most `last_id`, and that is not in the set, is not
 * live.  Higher ids were assigned later.
 */
#define WORKERS_REQUEST(F) F(u64, epoch) F(bool, deltas) F(u64, digest)
#define WORKERS_REPLY(F)              \
	F(u64, epoch)                 \
	F(worker_info_array, workers) \
	F(u64, block_size)            \
	F(bool, delta)                \
	F(u64, digest)                \
	F(u32, last_id)

/*
 * Compares a worker's cache with the master's block locations.  Among `ids`,
 * the reply lists as `gone` those that are not in the namespace, and as
 * `untold` those that the worker has not reported.  With `list`, it returns the
 * page at `at` of the ids that the worker has reported.  `next` is the position
 * of the next page, or 0 at the end.
 */
#define HOLDINGS_REQUEST(F) \
	F(u32, worker)      \
	F(u64_array, ids)   \
	F(bool, list)       \
	F(u64, at)
#define HOLDINGS_REPLY(F)    \
	F(u64_array, gone)   \
	F(u64_array, untold) \
	F(u64_array, ids)    \
	F(u64, next)

/* Decommissions a worker, or returns it to service with `back` (see
 * DECOMMISSION_RECORD).  Fails with -EBUSY if there is no other worker, and
 * with -ENOENT if the id is unknown.  With `lost`, the call removes a lost
 * worker: it needs no other worker, and fails with -EBUSY if this one is live.
 */
#define DECOMMISSION_REQUEST(F) \
	F(origin, origin)       \
	F(u32, worker)          \
	F(bool, back)           \
	F(bool, lost)
#define DECOMMISSION_REPLY(F) F(bool, done)

/*
 * Returns the status of background replication.  With `rebalance`, the leader
 * also starts moving blocks to their home workers at `rate` bytes per second; a
 * rate of 0 stops that.
 *
 * - `settled`: all workers have reported, the files that earlier changes affect
 *   have been checked, and no cached file is left to copy or drop.  Unpersisted
 *   files may remain; see `unpersisted_files`.  So may automatic rebalancing.
 * - `looked`: the counts are complete.
 * - `rule_files`: files with fewer replicas than their policy requires.
 * - `retire_files`: files that only decommissioned workers cache.
 * - `move_files`: files that are not on their home workers.
 * - `failed`: how many of the above could not be copied.
 * - `unpersisted_files`: files whose data is only on decommissioned workers,
 *   and not in the storage.  `unpersisted_failed` of them could not be copied.
 * - `open_drafts`: files that are being written on decommissioned workers.
 * - `drain_waits`: `retire_files` wait until rebalancing has made room.
 */
#define REPLICATION_REQUEST(F) \
	F(bool, rebalance)     \
	F(u64, rate)
#define REPLICATION_REPLY(F)       \
	F(bool, settled)           \
	F(bool, looked)            \
	F(u64, rule_files)         \
	F(u64, retire_files)       \
	F(u64, retire_bytes)       \
	F(u64, move_files)         \
	F(u64, move_bytes)         \
	F(u64, failed)             \
	F(u64, unpersisted_files)  \
	F(u64, unpersisted_bytes)  \
	F(u64, unpersisted_failed) \
	F(u64, open_drafts)        \
	F(bool, drain_waits)
