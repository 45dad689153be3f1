/*
 * What a worker is asked by clients, masters and other workers, and what it
 * tells them: tables of wire/messages.h, where their rules stand.
 */

#pragma once

/*
 * Opens one version for reading.  `grant`: over a unix socket, a complete and
 * verified file is answered with its descriptor, which the caller holds until
 * worker call release, or let_go is asked of it and it releases.  `copies`: as
 * read_reply has them, of the first block.  `again`: the file is open already,
 * and only its descriptor is wanted; that does not count as an open.
 */
#define OPEN_REQUEST(F) \
	F(u64, id)      \
	F(bool, grant)  \
	F(bool, again)
#define OPEN_REPLY(F)     \
	F(u64, length)    \
	F(bool, granted)  \
	F(bool, complete) \
	F(u32_array, copies)

/* Bytes follow as raw payload, short only at the end of the file.  `source`:
 * 0 local, 1 peer, 2 under-storage.  `peer`: only what the worker has or is
 * fetching, else -ENOENT: for other workers, who are not to be asked back, and
 * for clients to whom the first that they asked says nothing.  `instead_of`:
 * the home, which does not answer; it is not to be asked.  0: none.  `copies`:
 * workers that have the block beside its home, which answers, or by which it is
 * to be read; `waits`: how many reads the worker is busy with.
 *
 * `asker`: the worker that asks, if it will pass the bytes on, of which there
 * are `range` in all: it may be told to `ask` another one for them.  `sent`: so
 * it was, and waits for what is on its way there.  `unsettled`: the file has
 * just changed, and they are not to be cached.  `rest_cached`: the worker has
 * all that follows in the block, so further reads may come in any order.
 *
 * `checks`: the caller compares the bytes with `sums`, if any come: a CRC32C
 * for each READ_SUM_BYTES of them.  The worker need not have done so then. */
#define READ_SUM_BYTES (UINT64_C(128) << 10)
#define READ_REQUEST(F)    \
	F(u64, id)         \
	F(u64, offset)     \
	F(u32, len)        \
	F(u64, epoch)      \
	F(bool, peer)      \
	F(u32, instead_of) \
	F(u32, asker)      \
	F(u32, range)      \
	F(bool, sent)      \
	F(bool, checks)
#define READ_REPLY(F)        \
	F(u32, source)       \
	F(u32_array, copies) \
	F(u32, waits)        \
	F(u32, ask)          \
	F(bool, unsettled)   \
	F(bool, rest_cached) \
	F(u32_array, sums)

/* `ids`: granted files that are held no longer.  `opened`: those that are held
 * and were opened again meanwhile.  `in_use`: files that programs have open,
 * granted or not; said again every 3 s, since a worker keeps what it has of
 * them for 30 s after their version is no more. */
#define RELEASE_REQUEST(F)   \
	F(u64_array, ids)    \
	F(u64_array, opened) \
	F(u64_array, in_use)
#define RELEASE_REPLY(F) F(u32, released)

/* The versions that are no more and that the worker will drop, unless somebody
 * names them as `in_use`, as in release: for who uses too many to name them
 * all.  `from` is 0, or the `next` of the reply before; a round over the pages
 * may miss some. */
#define STALE_REQUEST(F) F(u64, from) F(u64_array, in_use)
#define STALE_REPLY(F)   F(u64_array, ids) F(u64, next) F(bool, more)

/* Caches the blocks of a file whose home the worker is; answers when they are
 * all there (`complete`), or will not be.  `copies`: of each block there shall
 * be so many, at its home and at those that follow in its order; the worker
 * caches those of which it is to have one.  0: one.  `workers`: only these take
 * part in that order; none: all.  `bandwidth`: so many bytes a second are
 * fetched at most, for all calls of this `job` together; 0: no limit.  `full`:
 * there is no room for the rest.  `file`, unless its id is 0: what the call
 * `file` would tell; no worker is known to have any of it. */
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

/* `stale`: these versions are no more in under-storage: who has one open goes
 * on with what is cached of it. */
#define DROP_REQUEST(F)   \
	F(u64_array, ids) \
	F(bool, stale)
#define DROP_REPLY(F) \
	F(u64, files) \
	F(u64, bytes)

/* Where the bytes of a file are, and why its last open was a hit or a miss.
 * `last_open`: a phrase, "" if not remembered; `blocks`: the bytes cached of
 * each block, `present` in all; `home`: of the first block; `why`: why not all
 * is cached, "" if it is.  `verify`: all that is here is first read from disk
 * and compared with its checksums; what is damaged is then no more.  `copies`:
 * why there are copies of the first block, or why this is one; or "". */
#define EXPLAIN_REQUEST(F) \
	F(u64, id)         \
	F(bool, verify)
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

/* `copies`: a sentence for each block of the worker's that has some, 100 at
 * most. */
#define WORKER_REPORT_REQUEST(F) F(bool, all)
#define WORKER_REPORT_REPLY(F)         \
	F(named_number_array, numbers) \
	F(str_array, warnings)         \
	F(str_array, copies)

/* Begins a scrub in each directory that has none under way, if `start`; with
 * `rate` bytes a second each, 0 as configured.  Then how it goes: `running`
 * directories; what was checked in this pass or the last, bytes left of it. */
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

/* The set of workers as the worker knows it: for who has asked with an old
 * epoch.  ERR_NO_WORKER: it knows none yet. */
#define KNOWN_SET_REQUEST(F) WORKERS_REQUEST(F)
#define KNOWN_SET_REPLY(F)   WORKERS_REPLY(F)

/* Compares the index with the backing files, without reading them: with
 * `start`, and answers when that is done, with the first of `ids`, the files
 * that there are; else with more of those, from `at` on.  `next`: where to go
 * on, 0 at the end. */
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

/* The files that were opened most in the last `last_ms`, 1,000 at most; `opens`
 * of any file in that time.  Only the last 4,096 opens are remembered, and one
 * of a granted file counts once until the client tells of it again. */
#define BUSIEST_REQUEST(F) \
	F(u64, last_ms)    \
	F(u32, limit)
#define BUSIEST_REPLY(F)     \
	F(heat_array, files) \
	F(u64, opens)

/* The rules that hold from now on for each of these files, whatever their info
 * has said.  `others`: those of other files may have changed too, and are to be
 * asked for again before these are fetched.  `files`: how many of them are
 * here. */
#define HEED_REQUEST(F)       \
	F(u64_array, ids)     \
	F(rules_array, rules) \
	F(bool, others)
#define HEED_REPLY(F) F(u64, files)

/* Keeps a copy of one block, though the worker is not its home: it is got from
 * the worker `from`, and answered when it is there (`complete`), or will not
 * be.  `spare`: it is needed no longer, and goes first when room is. */
#define COPY_REQUEST(F) \
	F(u64, id)      \
	F(u32, block)   \
	F(u32, from)    \
	F(bool, spare)
#define COPY_REPLY(F)   \
	F(u64, fetched) \
	F(bool, complete)

/* How busy a worker is, and how much these blocks are used there: `uses` as
 * core/policy/replicas.h counts them, one for each of `ids`; LOST_COPY: it has
 * lost the block. */
#define BUSY_REQUEST(F)   \
	F(u64_array, ids) \
	F(u32_array, blocks)
#define BUSY_REPLY(F) \
	F(u32, waits) \
	F(u32_array, uses)

#define LOST_COPY UINT32_MAX

/* The first `len` bytes of a file will be read soon: fetches them, and keeps
 * what cannot be cached in memory until the caller cancels the call.  Answers
 * when there is nothing to keep: all is cached, or the worker stops. `fetched`:
 * something had to be fetched for it.  Errors are those of a read, and no later
 * read is told of them.
 *
 * `window`, from a worker: somebody who reads in order will soon reach the
 * block at `stream_at`, and needs so many bytes fetched ahead of him.  The
 * answer does not wait for these. */
#define FETCH_AHEAD_REQUEST(F) \
	F(u64, id)             \
	F(u64, len)            \
	F(u64, epoch)          \
	F(u64, stream_at)      \
	F(u64, window)
#define FETCH_AHEAD_REPLY(F) \
	F(bool, cached)      \
	F(bool, fetched)

/* Whether a mount's under-storage answers this worker, which has files and an
 * environment of its own: one key is listed.  `empty`: there is none. */
#define WORKER_PROBE_REQUEST(F) F(u32, mount)
#define WORKER_PROBE_REPLY(F)   F(bool, empty)

#define WORKER_CALLS(C)                                                 \
	C(1, open, OPEN_REQUEST, OPEN_REPLY)                            \
	C(2, read, READ_REQUEST, READ_REPLY)                            \
	C(3, release, RELEASE_REQUEST, RELEASE_REPLY)                   \
	C(4, load, LOAD_REQUEST, LOAD_REPLY)                            \
	C(5, drop, DROP_REQUEST, DROP_REPLY)                            \
	C(6, explain, EXPLAIN_REQUEST, EXPLAIN_REPLY)                   \
	C(7, worker_report, WORKER_REPORT_REQUEST, WORKER_REPORT_REPLY) \
	C(8, scrub, SCRUB_REQUEST, SCRUB_REPLY)                         \
	C(9, known_set, KNOWN_SET_REQUEST, KNOWN_SET_REPLY)             \
	C(10, fsck_store, FSCK_STORE_REQUEST, FSCK_STORE_REPLY)         \
	C(11, busiest, BUSIEST_REQUEST, BUSIEST_REPLY)                  \
	C(12, heed, HEED_REQUEST, HEED_REPLY)                           \
	C(13, copy, COPY_REQUEST, COPY_REPLY)                           \
	C(14, busy, BUSY_REQUEST, BUSY_REPLY)                           \
	C(16, fetch_ahead, FETCH_AHEAD_REQUEST, FETCH_AHEAD_REPLY)      \
	C(17, stale, STALE_REQUEST, STALE_REPLY)                        \
	C(18, worker_probe, WORKER_PROBE_REQUEST, WORKER_PROBE_REPLY)   \
	DRAFT_CALLS(C)                                                  \
	PERSIST_WORKER_CALLS(C)                                         \
	RETENTION_WORKER_CALLS(C)

/* Notices: sent by a server to its client, never answered.  let_go: the worker
 * wants the room of these granted files; release them soon.  `for_room`: it
 * wants no more than that; it goes on checking them, and tells again of one
 * that is damaged or dropped. */
#define LET_GO_NOTICE(F) F(u64_array, ids) F(bool, for_room)

/* number, name, fields */
#define WORKER_NOTICES(N) N(1, let_go, LET_GO_NOTICE)

/* read_reply.source: where the bytes were when they were asked for. */
enum read_source { SOURCE_LOCAL, SOURCE_PEER, SOURCE_UFS };
