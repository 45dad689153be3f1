/*
 * How long workers keep drafts, and versions that were replaced while they are
 * read.  Tables of wire/messages.h.
 *
 * A draft goes only by the answer to its own worker's call `keep`, which a
 * master gives when it is sure that it leads.  What masters send by themselves
 * only says when it is worth asking, so it does no harm if it comes late.
 */

#pragma once

#define KEEP_DRAFTS_MAX 1000 /* of one call */

/* A draft of the file `ino`.  `id`, unless it is 0: the version that is its
 * content after edit number `mark`.  `open`: a writer may yet commit it. */
#define DRAFT_INFO(F)    \
	F(u64, draft)    \
	F(u64, ino)      \
	F(u64, id)       \
	F(u64, mark)     \
	F(bool, damaged) \
	F(bool, open)

/*
 * Which of a worker's drafts are `unneeded`: no file, step or reader has its
 * bytes there.  Those with an `id` stay as cached files, which `cached` has in
 * the same order, without path and version.  `crowded`: writers wait for
 * room.  -EPROTO: the master is not of `cluster`.
 */
#define KEEP_REQUEST(F)             \
	F(bytes, cluster)           \
	F(u32, worker)              \
	F(draft_info_array, drafts) \
	F(bool, crowded)
#define KEEP_REPLY(F) F(draft_info_array, unneeded) F(file_info_array, cached)

/*
 * While another mount is writable, the drafts of one mount take at most
 * MOUNT_SHARE times the space that they leave free on a worker.  So one mount
 * gets three quarters, and the next one three quarters of the rest.
 */
#define MOUNT_SHARE 3

/* `mounts`: the mount of each of `inos`, 0 if it has none or was removed.
 * `writable`: all writable mounts.  `stalled`: those whose persisting fails or
 * makes no progress. */
#define DRAFT_MOUNTS_REQUEST(F) F(u64_array, inos)
#define DRAFT_MOUNTS_REPLY(F)  \
	F(u32_array, mounts)   \
	F(u32_array, writable) \
	F(u32_array, stalled)

/* For statfs(2).  `capacity`, `used`: of the caches of all live workers.
 * `available`: the bytes that a writer on `host` can write below `ino` now,
 * without waiting for anything to be persisted. */
#define SPACE_REQUEST(F) F(u64, ino) F(str, host)
#define SPACE_REPLY(F)    \
	F(u64, capacity)  \
	F(u64, used)      \
	F(u64, available) \
	F(u64, inodes)

/* Names in heartbeat_request.numbers: the bytes of a worker's drafts, and the
 * bytes that further drafts can get. */
#define NUMBER_DRAFT_BYTES "draft_bytes"
#define NUMBER_DRAFT_FREE  "draft_free"

/* Numbers 58, 69 and 75. */
#define RETENTION_LEADER_CALLS(C)                                     \
	C(58, keep, KEEP_REQUEST, KEEP_REPLY)                         \
	C(75, draft_mounts, DRAFT_MOUNTS_REQUEST, DRAFT_MOUNTS_REPLY) \
	C(69, space, SPACE_REQUEST, SPACE_REPLY)

/* These drafts may be unneeded by now, or any may with `all`: the worker asks.
 */
#define DRAFTS_SPARE_REQUEST(F) F(u64_array, drafts) F(bool, all)
#define DRAFTS_SPARE_REPLY(F)   F(bool, taken)

/* `lacking`: those of `drafts` that the worker does not have sealed up to their
 * `mark`, or has damaged.  `open`: how many drafts writers have open there, if
 * it is to `count` them. */
#define DRAFTS_LACKING_REQUEST(F) F(draft_info_array, drafts) F(bool, count)
#define DRAFTS_LACKING_REPLY(F)   F(draft_info_array, lacking) F(u64, open)

/* Those of these versions that somebody may have open: a client has named it as
 * in use within READERS_MS, `named_ms` ago; or it was opened so lately that
 * this may yet come, and `named_ms` is UINT32_MAX. */
#define READERS_MS         10000
#define READERS_REQUEST(F) F(u64_array, ids)
#define READERS_REPLY(F)   F(u64_array, ids) F(u32_array, named_ms)

/* Numbers 32 to 35. */
#define RETENTION_WORKER_CALLS(C)                                           \
	C(32, drafts_spare, DRAFTS_SPARE_REQUEST, DRAFTS_SPARE_REPLY)       \
	C(33, drafts_lacking, DRAFTS_LACKING_REQUEST, DRAFTS_LACKING_REPLY) \
	C(34, readers, READERS_REQUEST, READERS_REPLY)
