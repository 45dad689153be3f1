/*
 * Persisting: how storages come to have what was changed in the namespace.
 * Tables of wire/messages.h.
 */

#pragma once

/* persist_op_end.result */
enum persist_op_result {
	PERSIST_OP_DONE,
	/* It was not done, and never will be; what it was for is due again. */
	PERSIST_OP_GIVEN_UP,
	/* The storage holds no such thing, as S3 no link and no empty
	 * directory, and has no file of that name now.  The journal keeps it.
	 */
	PERSIST_OP_NOT_STORABLE,
	/* Its condition has failed, and it has changed nothing. */
	PERSIST_OP_CONFLICT,
};

/* What became of a step (core/namespace/persist_ops.h).  `version`: of the file
 * or link in the storage now.  `was`: after a move or new attributes, the
 * version that these same bytes had before; empty if that is not known.
 * `has_attrs`: the storage itself shows the entry's owner and mode.
 *
 * After a conflict, or a conditional put that was given up, `version` and the
 * fields from `mode` on describe what has the name in the storage, as struct
 * ufs_stat does.  A `mode` of 0: nothing has it. */
#define PERSIST_OP_END(F)  \
	F(u64, step)       \
	F(u32, result)     \
	F(bytes, version)  \
	F(bytes, was)      \
	F(bool, has_attrs) \
	F(u32, mode)       \
	F(u32, uid)        \
	F(u32, gid)        \
	F(u64, length)     \
	F(u64, mtime_ns)

/* persist_op_condition.kind */
enum step_requires { REQUIRES_NOTHING, REQUIRES_ABSENT, REQUIRES_VERSION };

/* What the storage must have at the target of a step.  `unsure`: one of
 * our own steps may have given those bytes a version that is not known.  If the
 * storage keeps the times that we give to files, a file with this `length` and
 * `mtime_ns` then counts as the one that is meant. */
#define PERSIST_OP_CONDITION(F) \
	F(u32, kind)            \
	F(bytes, version)       \
	F(bool, unsure)         \
	F(u64, length)          \
	F(u64, mtime_ns)

/*
 * Hurries what is to be persisted at and below an entry, and answers when the
 * storage has it, or after a second with what is left: `entries` (files,
 * directories, renames, removals) and `bytes`.  `all`: what is NOT_PERSISTED is
 * persisted too.  `since`: 0 at first, then what the reply had; changes that
 * come later need not be waited for.  `trouble`, an errno, and `why`: the last
 * attempt at some of it has failed, and is made again.  `moved`: files that the
 * renames of directories among it have copied so far.  `stalled`: why some of
 * it has made no progress for a long time although no attempt has failed.
 */
#define PERSIST_REQUEST(F) \
	F(path_at, at)     \
	F(bool, all)       \
	F(u64, since)
#define PERSIST_REPLY(F) \
	F(bool, done)    \
	F(u64, since)    \
	F(u64, entries)  \
	F(u64, bytes)    \
	F(u32, trouble)  \
	F(str, why)      \
	F(u64, moved)    \
	F(str, stalled)

/* Why a storage does not have an entry and will not get it by waiting. */
enum unstored_reason {
	UNSTORED_NO_MOUNT,    /* it lies in no mount */
	UNSTORED_UNCOMMITTED, /* its writer has not closed or synced it */
	UNSTORED_REFUSED,     /* the storage takes no file of this name */
	UNSTORED_KIND,        /* the storage holds no entry of this type */
	UNSTORED_CONFLICT,    /* it is stored, but under a conflict name */
};

/*
 * Lists the entries at and below `ino` that the storage lacks for one of these
 * reasons: up to UNSTORED_MAX `paths`, each with its mode and reason.  `more`:
 * the number of further ones.  `waiting`: the number of entries that only wait
 * to be persisted, or are must_cache.
 */
#define UNSTORED_MAX        1000
#define UNSTORED_REQUEST(F) F(u64, ino)
#define UNSTORED_REPLY(F)     \
	F(bytes_array, paths) \
	F(u32_array, modes)   \
	F(u32_array, reasons) \
	F(u64, more)          \
	F(u64, waiting)

/*
 * A worker is about to stop.  Hurries the files that no other running worker
 * has, and every other change if no other worker keeps running.  Answers when
 * they are persisted, or after a second.  `all`: include must_cache files.
 * `since`: as in the call `persist`.
 *
 * `pending`: changes that are still waited for.  `files`, `bytes`: all that
 * only this worker has, waited for or not.  `idle_ms`: time since the pending
 * changes last made progress.  `failing`: each of them has failed, or waits for
 * one that has; `why` has a cause.
 */
#define FLUSH_WORKER_REQUEST(F) \
	F(u32, worker)          \
	F(bool, all)            \
	F(u64, since)
#define FLUSH_WORKER_REPLY(F) \
	F(u64, since)         \
	F(u64, pending)       \
	F(u64, files)         \
	F(u64, bytes)         \
	F(u64, cluster_files) \
	F(u64, cluster_bytes) \
	F(u64, idle_ms)       \
	F(bool, failing)      \
	F(str, why)

/*
 * A worker changes a storage only while it has a permit, which ends
 * FENCING_LEASE_MS after it has asked for it, by its own clock.  A request that
 * it has sent by then is taken to have had its effect, or none, LANDING_MS
 * later.  So a leader knows when a step that was never answered can do nothing
 * any more.
 *
 * `permit`: the steps that came with this number may go on, and no others.  The
 * numbers of a worker ascend.  `unwanted`: steps that are of no use any more.
 * `advanced`: steps that have made progress since the previous request; workers
 * of older releases leave `reports_progress` false.
 */
#define FENCING_LEASE_MS 4000
#define LANDING_MS       4000
#define PERMIT_REQUEST(F) \
	F(u32, worker) F(bool, reports_progress) F(u64_array, advanced)
#define PERMIT_REPLY(F) F(u64, permit) F(u64_array, unwanted)

/* A worker has copied files of a directory that it moves, as the record has it,
 * and removes them when this is answered.  -ESTALE: the step is not its own. */
#define MOVED_REQUEST(F)      \
	F(u32, worker)        \
	F(u64, permit)        \
	F(u64, step)          \
	F(bytes_array, paths) \
	F(bytes_array, were)  \
	F(bytes_array, versions)
#define MOVED_REPLY(F) F(bool, taken)

/*
 * Carries out a step, as struct persist_op_view has it
 * (core/namespace/persist_ops.h), and answers when the worker does nothing more
 * for it.  `others`: further files that a PERSIST_OP_DELETE removes.  `tag`:
 * see struct ufs_write.  `again`: an earlier attempt may have left something,
 * which is discarded first; `give_up`: no more is done for a put or attributes.
 * `urgent`: somebody waits for it. `source`, unless its id is 0: the put is of
 * a hard link, and has no draft but the bytes of this version
 * (core/namespace/links.h). A step with a `condition` comes by the call
 * carry_out_if, which a worker that would ignore the condition does not know.
 *
 * `trouble`, an errno, and `why`: it has failed, and `end` says nothing.
 * `unsure`: a request got no answer, and may take effect within LANDING_MS.
 */
#define CARRY_OUT_REQUEST(F)   \
	F(u64, permit)         \
	F(u64, step)           \
	F(u64, tag)            \
	F(u32, kind)           \
	F(u32, mount)          \
	F(bytes, path)         \
	F(bytes, to)           \
	F(bytes_array, others) \
	F(u32, mode)           \
	F(u32, uid)            \
	F(u32, gid)            \
	F(u64, length)         \
	F(u64, mtime_ns)       \
	F(bytes, target)       \
	F(staged, staged)      \
	F(bool, again)         \
	F(bool, give_up)       \
	F(bool, urgent)        \
	F(file_info, source)   \
	F(persist_op_condition, condition)
#define CARRY_OUT_REPLY(F)     \
	F(persist_op_end, end) \
	F(u32, trouble)        \
	F(str, why)            \
	F(bool, unsure)

/* Numbers 54 to 57, and 68. */
#define PERSIST_LEADER_CALLS(C)                                       \
	C(54, persist, PERSIST_REQUEST, PERSIST_REPLY)                \
	C(55, permit, PERMIT_REQUEST, PERMIT_REPLY)                   \
	C(56, moved, MOVED_REQUEST, MOVED_REPLY)                      \
	C(57, flush_worker, FLUSH_WORKER_REQUEST, FLUSH_WORKER_REPLY) \
	C(68, unstored, UNSTORED_REQUEST, UNSTORED_REPLY)

/* Numbers 28 to 31. */
#define PERSIST_WORKER_CALLS(C)                              \
	C(28, carry_out, CARRY_OUT_REQUEST, CARRY_OUT_REPLY) \
	C(29, carry_out_if, CARRY_OUT_REQUEST, CARRY_OUT_REPLY)
