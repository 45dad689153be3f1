/*
 * The calls that a worker serves to clients, masters and other workers, and the
 * notices that it sends to its clients.
 *
 * wire/messages.h explains how these tables are used and extended.  The calls
 * for writing are in wire/drafts.h, wire/persist.h and wire/retention.h.
 *
 * A restricted caller shows `tickets` for the files that its request names, in
 * the order of security/ticket_needs.c.  Without a valid one the call fails
 * with ERR_NO_TICKET, except that `release` and `stale` skip the file.
 *
 * `epoch` in a reply is that of the worker's set.  Clients that read only
 * cached data learn of new workers by it.
 */

#pragma once

/*
 * Opens a file version for reading.
 *
 * - `grant`: request a short-circuit read.  If the connection is a unix socket
 *   and the file is fully cached and verified, the reply carries the descriptor
 *   of the cached file.  The client holds it until it calls `release`, which
 *   the worker can request with the notice `let_go`.
 * - `again`: the file is already open, and the client only wants the
 *   descriptor.  This does not count as an open.
 * - `near`: as in `read`.
 * - `copies`: the replicas of the first block, as in the reply to `read`.
 * - `replica`: the client asks the worker on its own host for a local replica,
 *   before it asks the home.  The reply has an enum local_replica, and `quiet`
 *   as in `release`.
 * - `report_ms`: as in the reply to `release`.
 * - `fetch`: ignored.  Release 0.3.0 sets it for a file that it will read.
 * - `hint`: an enum check_hint (version_check.h).
 */
#define OPEN_REQUEST(F)       \
	F(u64, id)            \
	F(bool, grant)        \
	F(bool, again)        \
	F(u64_array, tickets) \
	F(u32, near)          \
	F(bool, replica)      \
	F(bool, fetch)
#define OPEN_REPLY(F)        \
	F(u64, length)       \
	F(bool, granted)     \
	F(bool, complete)    \
	F(u32_array, copies) \
	F(u32, replica)      \
	F(bool, quiet)       \
	F(u32, report_ms)    \
	F(u64, epoch)        \
	F(u32, hint)

enum local_replica {
	/* An ordinary open.  Unless it is `complete`, the worker keeps no local
	 * replicas. */
	LOCAL_REPLICA_OFF,
	LOCAL_REPLICA_NONE,    /* Open and read the file at its home. */
	LOCAL_REPLICA_COPYING, /* Read it here, which makes the replica. */
	LOCAL_REPLICA_PRESENT,
};

/*
 * Reads a byte range of a file version.  The data follows the reply as raw
 * payload, and is short only at the end of the file.
 *
 * Request:
 * - `if_present`: serve only data that is cached or already being fetched, and
 *   otherwise fail with -ENOENT.  Workers set this to avoid request loops, and
 *   clients for hedged reads.  A home still fetches for a chain broadcast.
 * - `instead_of`: the id of the unresponsive home worker, which must not be
 *   contacted, or 0.
 * - `asker`: the id of the calling worker, if it takes part in a chain
 *   broadcast of `range` bytes.  The reply may redirect it.
 * - `sent`: the caller was redirected here, and waits for data that is still in
 *   flight to this worker.
 * - `checks`: the caller verifies the data against `sums` if the reply has any,
 *   so the worker may skip its own verification.
 * - `near`: the id of a worker on the caller's host, or 0.  In containers the
 *   two have different IP addresses.
 * - `opens`: a program has opened the file, and no `open` call was sent.
 * - `copy_for`: with `if_present`, the id of the file that the calling worker
 * is fetching, if `id` is a duplicate of it.  Data in flight is not awaited.
 * - `speculative`: the distance from the last byte that a program is known to
 *   have asked for to the end of the range.  It may exceed `len`.  A request
 *   that continues the range confirms those bytes, so the last one has 0.
 * - `run_span`: the length of the caller's run of reads, including this one.
 *   With 0 the caller predicts nothing, and the worker does.
 * - `run_until`: the offset up to which, or down to which, the worker should
 *   fetch ahead if its budget allows.
 * - `run_ends`: the run is expected to end there.
 * - `unawaited`: no program waits for the bytes, until `fetch_ahead` says so.
 *
 * Reply:
 * - `source`: an enum read_source.
 * - `copies`: in a reply from the home worker, other workers that have a
 *   replica of the block, or through which it should be read.
 * - `waits`: the number of reads that the worker is serving.
 * - `ask`: the worker to which `asker` is redirected.
 * - `unsettled`: the file has just changed; do not cache the data.
 * - `rest_cached`: the rest of the block is cached, so further reads may arrive
 *   in any order.
 * - `sums`: one CRC32C for each READ_SUM_BYTES of the data.
 * - `opened`: always set, or else a client of 0.9.0 reports the open again.
 * - `key_high`, `key_low`: for `if_present`, the file's key in the worker's
 *   pool, or zeros.
 * - `hint`: as in the reply to `open`.
 */
#define READ_SUM_BYTES (UINT64_C(128) << 10)
#define READ_REQUEST(F)       \
	F(u64, id)            \
	F(u64, offset)        \
	F(u32, len)           \
	F(u64, epoch)         \
	F(bool, if_present)   \
	F(u32, instead_of)    \
	F(u32, asker)         \
	F(u32, range)         \
	F(bool, sent)         \
	F(bool, checks)       \
	F(u64_array, tickets) \
	F(u32, near)          \
	F(bool, opens)        \
	F(u64, copy_for)      \
	F(u64, speculative)   \
	F(u64, run_span)      \
	F(u64, run_until)     \
	F(bool, run_ends)     \
	F(bool, unawaited)
#define READ_REPLY(F)        \
	F(u32, source)       \
	F(u32_array, copies) \
	F(u32, waits)        \
	F(u32, ask)          \
	F(bool, unsettled)   \
	F(bool, rest_cached) \
	F(u32_array, sums)   \
	F(bool, opened)      \
	F(u64, epoch)        \
	F(u64, key_high)     \
	F(u64, key_low)      \
	F(u32, hint)

/*
 * Reports a client's use of files.
 *
 * - `ids`: granted files whose descriptors the client has closed.
 * - `opened`: granted files that it still holds, and that were opened again
 *   since the last report.
 * - `in_use`: files that programs have open, whether granted or not.  The
 *   client repeats this every 3 s, because a worker retains the data of a
 *   replaced version for only 30 s.
 * - `writing`: the inos of files being written, only to renew their tickets.
 * - `replicas`: `opened` are files of other workers instead, which were opened
 *   on this worker's host without asking it for a local replica.  `quiet` in
 *   the reply means that asking rarely pays, so the client should only report
 *   small files in this way.
 * - `used`: files that were read or open since the last report, without this
 *   worker seeing it.  This affects only eviction.
 *
 * `report_ms` in the reply asks for reports at this interval, if it is not 0
 * and less than 3 s.
 *
 * The reply has `tickets` for those of `in_use` and `writing` that were shown
 * with an old ticket key, or that were refused; `mac` is then 0.
 */
#define RELEASE_REQUEST(F)    \
	F(u64_array, ids)     \
	F(u64_array, opened)  \
	F(u64_array, in_use)  \
	F(u64_array, writing) \
	F(u64_array, tickets) \
	F(bool, replicas)     \
	F(u64_array, used)
#define RELEASE_REPLY(F)         \
	F(u32, released)         \
	F(ticket_array, tickets) \
	F(bool, quiet)           \
	F(u32, report_ms)        \
	F(u64, epoch)

/* Lists the obsolete file versions that the worker will drop unless a client
 * reports them as `in_use` (see `release`).  It is for clients that use too
 * many files to report them all.  `from` is 0, or `next` from the previous
 * reply.  One pass over the pages may miss some versions.  `tickets` in the
 * reply is as for `release`. */
#define STALE_REQUEST(F) F(u64, from) F(u64_array, in_use) F(u64_array, tickets)
#define STALE_REPLY(F) \
	F(u64_array, ids) F(u64, next) F(bool, more) F(ticket_array, tickets)

/*
 * Caches the blocks of a file that are placed on this worker.  The worker
 * replies when it has all of them (`complete`), or cannot get them.  `full` in
 * the reply means that it has no space for the rest.
 *
 * - `copies`: the number of replicas per block; 0 means one.  They are placed
 *   on the block's home worker and the next workers in its hash order.
 * - `workers`: restrict placement to these workers; empty means all.
 * - `bandwidth`: the fetch limit in bytes per second, shared by all calls of
 *   this `job`; 0 means no limit.
 * - `file`, unless its id is 0: the reply of the master's call `file`, to save
 *   that call.  No worker is known to cache any of the file.
 */
#define LOAD_REQUEST(F)       \
	F(u64, id)            \
	F(u64, epoch)         \
	F(u32, copies)        \
	F(u32_array, workers) \
	F(u64, job)           \
	F(u64, bandwidth)     \
	F(file_info, file)
#define LOAD_REPLY(F)     \
	F(u64, bytes)     \
	F(u64, fetched)   \
	F(bool, complete) \
	F(bool, full)

/*
 * Does what `load` does, for a batch of files at once, and replies when all
 * have ended.  Fails with ERR_WRONG_EPOCH unless `epoch` is the worker's.
 *
 * Item:
 * - `file`, `holders`: the reply of the master's call `file`, to save that
 * call.
 * - `check`: fetch nothing, and only tell whether the blocks are cached. `file`
 *   then has only an id and a length.
 *
 * A worker fetches a file in requests of LOAD_REQUEST_BYTES.  It has
 * `requests_per_file` of them in flight; 0 means LOAD_REQUESTS_PER_FILE, which
 * is also the maximum.
 *
 * There is one result for each item.  `error` is 0 or the negated error code.
 * If the file is `complete`, `blocks` counts the whole blocks that are cached.
 * If not, a job may get the cause and a remedy in `message` without an `error`.
 *
 * A preload has an offset in `preload` for each item.  The worker then loads
 * only LOAD_REQUEST_BYTES from there, and only into free or idle space.
 * `fetched` has the bytes that each item took, and `blocks` is 0.  The items
 * have `check` set, so that a worker of release 0.3.0 fetches nothing.
 */
#define LOAD_HOLDERS           4
#define LOAD_REQUEST_BYTES     (UINT64_C(4) << 20)
#define LOAD_REQUESTS_PER_FILE 4
#define LOAD_ITEM(F) \
	F(file_info, file) F(u32_array, holders) F(u32, copies) F(bool, check)
#define LOAD_RESULT(F) \
	F(u32, error)  \
	F(str, message) F(bool, complete) F(bool, full) F(u32, blocks)
#define LOAD_FILES_REQUEST(F)     \
	F(load_item_array, files) \
	F(u64, epoch)             \
	F(u32_array, workers)     \
	F(u64, job)               \
	F(u64, bandwidth)         \
	F(u32, requests_per_file) \
	F(u64_array, preload)
#define LOAD_FILES_REPLY(F) F(load_result_array, results) F(u64_array, fetched)

/*
 * Preloads whole files of one block and at most LOAD_REQUEST_BYTES, as far as
 * their home is this worker.  It has `lanes` of them in flight, and begins them
 * in order.  It begins no further one after `begin_ms` milliseconds, or once a
 * file has failed or was wasted.
 *
 * The reply counts the files that were `begun`.  Of those, `fetched` needed a
 * fetch, of `bytes` in all.  The ones that are not cached now were `refused`
 * without a fetch, have `failed`, or were `wasted`: fetched in vain.
 */
#define PRELOAD_FILES_MAX 512
#define PRELOAD_FILES_REQUEST(F) \
	F(u64_array, files) F(u64, epoch) F(u32, lanes) F(u32, begin_ms)
#define PRELOAD_FILES_REPLY(F) \
	F(u32, begun)          \
	F(u32, fetched)        \
	F(u64, bytes) F(u32, refused) F(u32, failed) F(u32, wasted)

enum drop_cause { DROP_COMMAND, DROP_TTL, DROP_SURPLUS };

/* Drops files from the cache.  `stale` means that the storage no longer has
 * these versions; clients that have one open keep reading its cached data.
 * Otherwise `cause` is a drop_cause, for `explain`.
 *
 * A request may have `moved` instead: files whose blocks are all on their homes
 * in the set of `epoch`.  The worker drops only the blocks of other homes, or
 * fails with ERR_WRONG_EPOCH.  Releases up to 0.8.0 drop nothing.
 *
 * Besides `ids`, it may have surplus `blocks` of other files, each list in
 * ascending order.  The reply does not count them.  Release 0.9.0 keeps them.
 */
#define DROP_REQUEST(F)     \
	F(u64_array, ids)   \
	F(bool, stale)      \
	F(u32, cause)       \
	F(u64_array, moved) \
	F(u64, epoch)       \
	F(block_list_array, blocks)
#define DROP_REPLY(F) \
	F(u64, files) \
	F(u64, bytes)

/*
 * Explains where a file is cached, and why its last open was a hit or a miss.
 * With `verify`, the worker first checks the cached data against its checksums,
 * and drops what is damaged.  With `look_up`, the home of a file that is not
 * fully cached first gets its current policy from the master.
 *
 * - `last_open`: a description of the last open, or "" if not remembered.
 * - `blocks`, `present`: the cached bytes of each block, and their total.
 * - `home`: this worker is the home worker of the first block.
 * - `why`: why the file is not fully cached, or "" if it is.
 * - `copies`: why the first block has replicas, or why this worker has one; or
 *   "".
 */
#define EXPLAIN_REQUEST(F)    \
	F(u64, id)            \
	F(bool, verify)       \
	F(u64_array, tickets) \
	F(bool, look_up)
#define EXPLAIN_REPLY(F)     \
	F(u64, length)       \
	F(u64, present)      \
	F(bool, complete)    \
	F(bool, verified)    \
	F(bool, granted)     \
	F(str, last_open)    \
	F(u64, last_open_ms) \
	F(str, tier)         \
	F(u64_array, blocks) \
	F(bool, home)        \
	F(str, why)          \
	F(str, dir)          \
	F(str, copies)

/* Returns a worker's statistics and warnings.  `copies` has one line of text
 * for each of its replicated blocks, up to 100. */
#define WORKER_REPORT_REQUEST(F) F(bool, all)
#define WORKER_REPORT_REPLY(F)         \
	F(named_number_array, numbers) \
	F(str_array, warnings)         \
	F(str_array, copies)

/*
 * Returns the progress of scrubbing.  With `start`, first starts a scrub in
 * every cache directory that is not running one, at `rate` bytes per second
 * each (0 for the configured rate).  `running` counts the directories being
 * scrubbed.  The other counters describe the current or last pass; `to_do` is
 * its remaining bytes.
 */
#define SCRUB_REQUEST(F) \
	F(bool, start)   \
	F(u64, rate)
#define SCRUB_REPLY(F)  \
	F(u32, running) \
	F(u64, passes)  \
	F(u64, files)   \
	F(u64, bytes)   \
	F(u64, damaged) \
	F(u64, to_do)

/* Returns the set of workers as this worker knows it, for a caller whose epoch
 * is out of date.  Fails with ERR_NO_WORKER if it has no set yet. */
#define KNOWN_SET_REQUEST(F) WORKERS_REQUEST(F)
#define KNOWN_SET_REPLY(F)   WORKERS_REPLY(F)

/* With `start`, checks the cache index against the backing files without
 * reading their data.  The reply comes when the check is done, and has the
 * first page of the `ids` of cached files.  Without `start`, returns the page
 * at `at`.  `next` is the position of the next page, or 0 at the end. */
#define FSCK_STORE_REQUEST(F) \
	F(bool, start)        \
	F(u64, at)
#define FSCK_STORE_REPLY(F)    \
	F(u64, files)          \
	F(u64, bytes)          \
	F(u64, found)          \
	F(str_array, findings) \
	F(u64_array, ids)      \
	F(u64, next)

/* The number of recent opens of a file. */
#define HEAT(F)    \
	F(u64, id) \
	F(u64, opens)

/* Returns up to 1,000 of the files that were opened most often in the last
 * `last_ms`.  `opens` is the total for all files in that time.  The worker
 * remembers only the last 4,096 opens.  Opens of a granted file count once per
 * report from the client. */
#define BUSIEST_REQUEST(F) \
	F(u64, last_ms)    \
	F(u32, limit)
#define BUSIEST_REPLY(F)     \
	F(heat_array, files) \
	F(u64, opens)

/*
 * Updates path policies (pin, TTL, quota, replication) on a worker.  `rules`
 * has the new policy for each of `ids`, and overrides their earlier file info.
 * `others` means that policies of other files may have changed too, so the
 * worker must request their info again before it fetches them.  `files` is how
 * many of `ids` the worker caches.
 */
#define HEED_REQUEST(F)       \
	F(u64_array, ids)     \
	F(rules_array, rules) \
	F(bool, others)
#define HEED_REPLY(F) F(u64, files)

/* Makes this worker cache a replica of one block, which it fetches from the
 * worker `from`.  It replies when it has the block (`complete`), or cannot get
 * it.  `spare` instead marks the replica as no longer needed, so that it is
 * evicted first. */
#define COPY_REQUEST(F) \
	F(u64, id)      \
	F(u32, block)   \
	F(u32, from)    \
	F(bool, spare)
#define COPY_REPLY(F)   \
	F(u64, fetched) \
	F(bool, complete)

/* Returns a worker's load, and the popularity of some blocks on it.  `uses` has
 * one count for each of `ids` (see core/policy/replicas.h), or LOST_REPLICA if
 * the worker no longer has the block. */
#define BUSY_REQUEST(F)   \
	F(u64_array, ids) \
	F(u32_array, blocks)
#define BUSY_REPLY(F) \
	F(u32, waits) \
	F(u32_array, uses)

#define LOST_REPLICA UINT32_MAX

/* Asks the home of a file's first block what the caller needs to make a local
 * replica.  Fails with -ENOENT unless the home has cached some of the file. */
#define DESCRIBE_PRIMARY_REQUEST(F) F(u64, id)
#define DESCRIBE_PRIMARY_REPLY(F)   F(file_info, file)

/* Asks that home whether local replicas are still allowed.  `rules` has the
 * quota and the limit on replicas of each file, or `never` if the home no
 * longer caches it. */
#define CHECK_PRIMARIES_REQUEST(F) F(u64_array, ids)
#define CHECK_PRIMARIES_REPLY(F)   F(rules_array, rules)

/* The leader has had the primary copies of files dropped.  The worker drops its
 * local replicas of `ids`.  If the list would be long it is empty, and the
 * worker checks its replicas in this range of inode slots with their homes. */
#define DROP_REPLICAS_REQUEST(F) \
	F(u64_array, ids) F(u32, first_slot) F(u32, last_slot)
#define DROP_REPLICAS_REPLY(F) F(u64, files)

/*
 * Prefetches the first `len` bytes of a file.  The worker holds data that it
 * cannot cache in memory until the caller cancels the call.  It replies when it
 * has nothing to hold, because everything is cached or it is stopping.
 * `fetched` means that some data had to be fetched.  Errors are those of
 * `read`, and do not affect later reads.
 *
 * Another worker sets `window` when a sequential reader is about to reach the
 * block at `stream_at`.  It requests that many bytes of read-ahead, for which
 * the reply does not wait.
 *
 * With `awaited_len` the call fetches nothing.  It reports that a program now
 * waits for the bytes of an `unawaited` read.
 *
 * A client sets `expected_len` if a program will probably read those bytes, in
 * any order.  The worker fetches them if it has room to spare, and the reply
 * does not wait for that.  Workers before 0.9.0 ignore it.
 *
 * `is_guess` means that no program has announced the file.  Such bytes take
 * only free or idle cache space.  The worker refuses them and expected bytes
 * with -EPERM if the mount's options leave no room for them.
 */
#define FETCH_AHEAD_REQUEST(F) \
	F(u64, id)             \
	F(u64, len)            \
	F(u64, epoch)          \
	F(u64, stream_at)      \
	F(u64, window)         \
	F(u64_array, tickets)  \
	F(u64, awaited_at)     \
	F(u32, awaited_len)    \
	F(u64, expected_at)    \
	F(u64, expected_len)   \
	F(bool, is_guess)
#define FETCH_AHEAD_REPLY(F) \
	F(bool, cached)      \
	F(bool, fetched)

/* Checks that this worker can reach a mount's storage, by listing one key.  The
 * result can differ from the master's, because a worker has its own files and
 * environment.  `empty` means that the listing found nothing. */
#define WORKER_PROBE_REQUEST(F) F(u32, mount)
#define WORKER_PROBE_REPLY(F)   F(bool, empty)

/*
 * Reads from a mount's storage for a worker that cannot reach it, and caches
 * nothing.  The fields are those of struct ufs_req, and the data follows the
 * reply as raw payload.  With an empty `path`, the worker only lists one name.
 * A `probe` is not retried.  `length` is the file's, if `has_length` is set.
 *
 * Fails with the storage's error, or with -EHOSTUNREACH if this worker knows
 * that it cannot use the storage either.
 */
#define STORAGE_READ_MAX (4u << 20)
#define STORAGE_READ_REQUEST(F) \
	F(u32, mount)           \
	F(bytes, path)          \
	F(bytes, version)       \
	F(u64, offset)          \
	F(u32, len)             \
	F(bool, whole)          \
	F(bool, background)     \
	F(bool, probe)
#define STORAGE_READ_REPLY(F) \
	F(bool, has_length)   \
	F(u64, length) F(bool, unsettled) F(u64, server_time)

/* Number 46 was `list_storage`, and must not be used again. */
#define WORKER_CALLS(C)                                                        \
	C(1, open, OPEN_REQUEST, OPEN_REPLY)                                   \
	C(2, read, READ_REQUEST, READ_REPLY)                                   \
	C(3, release, RELEASE_REQUEST, RELEASE_REPLY)                          \
	C(4, load, LOAD_REQUEST, LOAD_REPLY)                                   \
	C(5, drop, DROP_REQUEST, DROP_REPLY)                                   \
	C(6, explain, EXPLAIN_REQUEST, EXPLAIN_REPLY)                          \
	C(7, worker_report, WORKER_REPORT_REQUEST, WORKER_REPORT_REPLY)        \
	C(8, scrub, SCRUB_REQUEST, SCRUB_REPLY)                                \
	C(9, known_set, KNOWN_SET_REQUEST, KNOWN_SET_REPLY)                    \
	C(10, fsck_store, FSCK_STORE_REQUEST, FSCK_STORE_REPLY)                \
	C(11, busiest, BUSIEST_REQUEST, BUSIEST_REPLY)                         \
	C(12, heed, HEED_REQUEST, HEED_REPLY)                                  \
	C(13, copy, COPY_REQUEST, COPY_REPLY)                                  \
	C(14, busy, BUSY_REQUEST, BUSY_REPLY)                                  \
	C(16, fetch_ahead, FETCH_AHEAD_REQUEST, FETCH_AHEAD_REPLY)             \
	C(17, stale, STALE_REQUEST, STALE_REPLY)                               \
	C(18, worker_probe, WORKER_PROBE_REQUEST, WORKER_PROBE_REPLY)          \
	C(90, storage_read, STORAGE_READ_REQUEST, STORAGE_READ_REPLY)          \
	C(43, load_files, LOAD_FILES_REQUEST, LOAD_FILES_REPLY)                \
	C(63, describe_primary, DESCRIBE_PRIMARY_REQUEST,                      \
	  DESCRIBE_PRIMARY_REPLY)                                              \
	C(64, check_primaries, CHECK_PRIMARIES_REQUEST, CHECK_PRIMARIES_REPLY) \
	C(65, drop_replicas, DROP_REPLICAS_REQUEST, DROP_REPLICAS_REPLY)       \
	C(151, preload_files, PRELOAD_FILES_REQUEST, PRELOAD_FILES_REPLY)      \
	BACKGROUND_WORKER_CALLS(C)                                             \
	DRAFT_CALLS(C)                                                         \
	PERSIST_WORKER_CALLS(C)                                                \
	SHARE_WORKER_CALLS(C)                                                  \
	RETENTION_WORKER_CALLS(C)                                              \
	POOL_WORKER_CALLS(C)                                                   \
	OBJECT_WORKER_CALLS(C)

/*
 * Notices are one-way messages from a server to its client.
 *
 * `let_go` asks the client to release these granted files soon.  `for_room`
 * means that the worker only wants to free their space.  It keeps verifying
 * them, and sends another notice if one is damaged or dropped.
 */
#define LET_GO_NOTICE(F) F(u64_array, ids) F(bool, for_room)

/* number, name, fields */
#define WORKER_NOTICES(N) N(1, let_go, LET_GO_NOTICE)

/* Values of read_reply.source: where the data was when the request arrived. */
enum read_source { SOURCE_LOCAL, SOURCE_PEER, SOURCE_UFS };
