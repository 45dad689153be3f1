/*
 * The calls that persist changes of the namespace, that is, write them back to
 * the storage.
 *
 * The leader turns each change into a *persist operation*, such as an upload, a
 * rename or a delete (core/namespace/persist/persist_ops.h), and has a worker
 * execute it.  Names on the wire are older than these terms:
 * - `step` is the number of a persist operation.
 * - `carry_out` is the call that executes one.
 * - `permit` is the fencing lease under which a worker does so.
 * - `trouble` is an errno, and `why` is its message.
 */

#pragma once

/* Values of persist_op_end.result. */
enum persist_op_result {
	PERSIST_OP_DONE,
	/* The operation was abandoned, and its change is queued again. */
	PERSIST_OP_ABANDONED,
	/* The storage cannot represent the entry, which stays in the journal
	 * only.  For example, S3 has no symbolic links or empty directories.
	 * The storage now has no file of that name. */
	PERSIST_OP_NOT_STORABLE,
	/* The operation's condition has failed, and nothing was changed. */
	PERSIST_OP_CONFLICT,
	/* The storage will never accept the operation, or a part of it
	 * (core/namespace/persist/refusals.h).  Needs FORMAT_0_4. */
	PERSIST_OP_REFUSED,
	/* A move has found neither its source nor its own copy, so nothing was
	 * changed.  For a directory, that applies at least to the file whose
	 * target is in `why`.  Needs FORMAT_0_10. */
	PERSIST_OP_VANISHED,
};

/*
 * The outcome of the persist operation with the number `step`.
 *
 * - `version`: the version that the file or link now has in the storage.
 * - `was`: after a move or an attribute change, the previous version of the
 *   same content, or empty if unknown.
 * - `has_attrs`: the storage itself records the entry's owner and mode.
 * - `trouble`, `why`: the cause of a refusal.  EEXIST means that
 *   REQUIRES_NO_LOSS has failed.
 * - `server_time`: that of a put's object or of a move's source, if a response
 *   has shown it (base/server_time.h).
 * - `heir`: the put for which a move has spared its source, or 0.  The leader
 *   sets it.  That put then requires the version `was`.
 *
 * After a conflict, or an abandoned conditional put, `version` and the fields
 * from `mode` on describe the object that has the name in the storage, like
 * struct ufs_stat.  `mode` is 0 if there is no such object.
 */
#define PERSIST_OP_END(F)   \
	F(u64, step)        \
	F(u32, result)      \
	F(bytes, version)   \
	F(bytes, was)       \
	F(bool, has_attrs)  \
	F(u32, mode)        \
	F(u32, uid)         \
	F(u32, gid)         \
	F(u64, length)      \
	F(u64, mtime_ns)    \
	F(u32, trouble)     \
	F(bytes, why)       \
	F(u64, server_time) \
	F(u64, heir)

/* Values of persist_op_condition.kind. */
enum persist_op_requirement {
	REQUIRES_NOTHING,
	REQUIRES_ABSENT,
	REQUIRES_VERSION,
	/* The operation is refused where it would replace or delete an object.
	 * This applies to directories too. */
	REQUIRES_NO_LOSS,
};

/*
 * What the storage must have at the target path for a persist operation to
 * proceed.  `unsure` means that one of our own operations may have given the
 * expected content an unknown version.  If the storage preserves the
 * modification times that we set, a file with this `length` and `mtime_ns` then
 * satisfies the condition.  Otherwise an object that was written with `tag`
 * does, unless that is 0.
 *
 * `implied` means that no caller has asked for the condition.  It only protects
 * objects that acached has not seen (core/namespace/conditions/seen.h).  So it
 * also holds if nothing would be lost: the target is missing, or has the
 * expected content or the new one.  It is waived if the storage cannot check
 * it.
 */
#define PERSIST_OP_CONDITION(F) \
	F(u32, kind)            \
	F(bytes, version)       \
	F(bool, unsure)         \
	F(u64, length)          \
	F(u64, mtime_ns)        \
	F(bool, implied)        \
	F(u64, tag)

/*
 * Persists the pending changes at and below an entry without the usual delay.
 * The leader replies when they are persisted, or after one second with the
 * progress so far.
 *
 * Request:
 * - `all`: also persist entries that are NOT_PERSISTED.
 * - `since`: 0 in the first call, then the value from the reply.  The call need
 *   not wait for changes that were made after that point.
 * - `release`: removals no longer wait for earlier uploads.
 *
 * Reply:
 * - `entries`, `bytes`: what remains.  Entries are files, directories, renames
 *   and removals.
 * - `trouble`, `why`: the last attempt of an operation has failed with this
 *   error, and will be retried.
 * - `moved`: the files that pending directory renames have copied so far.
 * - `stalled`: why an operation has made no progress for a long time, although
 *   no attempt has failed.
 * - `uploading`: an attempt is advancing, whatever has failed before.
 * - `accepted`, `in_flight`: the parts of `bytes` that the storage has accepted
 *   for unfinished uploads, and that have been sent and await its response.
 *
 * If the storage has refused one of the changes, the call fails once the others
 * are persisted: with the cause's errno for a writer, else with ERR_REFUSED.
 */
#define PERSIST_REQUEST(F) \
	F(path_at, at)     \
	F(bool, all)       \
	F(u64, since)      \
	F(bool, release)
#define PERSIST_REPLY(F)   \
	F(bool, done)      \
	F(u64, since)      \
	F(u64, entries)    \
	F(u64, bytes)      \
	F(u32, trouble)    \
	F(str, why)        \
	F(u64, moved)      \
	F(str, stalled)    \
	F(bool, uploading) \
	F(u64, accepted)   \
	F(u64, in_flight)

/* Why an entry is missing from the storage and waiting will not help. */
enum unstored_reason {
	UNSTORED_NO_MOUNT,    /* it is outside all mounts */
	UNSTORED_UNCOMMITTED, /* its writer has not closed or synced it */
	UNSTORED_REFUSED,     /* the storage refuses to store it */
	UNSTORED_KIND,        /* the storage cannot hold its file type */
	UNSTORED_CONFLICT,    /* it is stored, but under a conflict name */
	UNSTORED_STAYED,      /* the storage refused to rename or remove it */
	/* It was lost, and an automatic recovery has dropped it.  With the mode
	 * of a directory, this stands for several files below the path. */
	UNSTORED_DROPPED,
	UNSTORED_WAITING, /* none of these; only on request */
	/* Its removal was dropped, because another writer had changed it or the
	 * removal had waited for a file with a conflict. */
	UNSTORED_NOT_REMOVED,
	/* Another program removed its source before its rename was stored. */
	UNSTORED_VANISHED,
};

/* Lists the entries at and below `ino` that are missing from the storage for an
 * enum unstored_reason.  The reply has up to UNSTORED_MAX `paths`, each with
 * its mode and reason.  `more` counts those that did not fit.  `waiting` counts
 * the entries that are merely waiting to be persisted, or are must_cache.
 * `causes` has a message for each path, which may be empty.  UNSTORED_DROPPED
 * is used only if the request has `dropped`.  With `only_waiting`, the reply
 * lists the waiting entries instead, apart from directories. */
#define UNSTORED_MAX        1000
#define UNSTORED_REQUEST(F) F(u64, ino) F(bool, dropped) F(bool, only_waiting)
#define UNSTORED_REPLY(F)     \
	F(bytes_array, paths) \
	F(u32_array, modes)   \
	F(u32_array, reasons) \
	F(u64, more)          \
	F(u64, waiting)       \
	F(bytes_array, causes)

/*
 * A worker calls this before it stops.  The leader immediately persists the
 * files that no other running worker has, and all other changes too if this is
 * the last worker.  It replies when they are persisted, or after one second.
 * `all` includes must_cache files.  `since` works as in the call `persist`.
 * With `evacuate`, the leader also copies the worker's drafts to other workers.
 *
 * Reply:
 * - `pending`: the number of changes that the worker is still waiting for.
 * - `files`, `bytes`: all data that only this worker has, whether it waits for
 *   it or not.
 * - `idle_ms`: the time since the pending changes last made progress.
 * - `failing`: every pending change has failed, or is blocked by one that has.
 *   `why` gives a cause.
 * - `others`: with `evacuate`, another worker may be able to take its drafts.
 */
#define FLUSH_WORKER_REQUEST(F) \
	F(u32, worker)          \
	F(bool, all)            \
	F(u64, since)           \
	F(bool, evacuate)
#define FLUSH_WORKER_REPLY(F) \
	F(u64, since)         \
	F(u64, pending)       \
	F(u64, files)         \
	F(u64, bytes)         \
	F(u64, cluster_files) \
	F(u64, cluster_bytes) \
	F(u64, idle_ms)       \
	F(bool, failing)      \
	F(str, why)           \
	F(bool, others)

/*
 * Renews a worker's fencing lease.
 *
 * A worker writes to a storage only while it holds the lease, which expires
 * FENCING_LEASE_MS after the worker requested it, by the worker's clock.  A
 * storage request that was sent by then is assumed to take effect within
 * LANDING_MS, or never.  The leader therefore knows when a persist operation
 * that got no reply can no longer change the storage.
 *
 * - `permit`: the fencing token.  Only operations that were sent with this
 *   number may continue.  A worker's tokens increase.
 * - `unwanted`: operations that have become obsolete.
 * - `advanced`: operations that have made progress since the previous request.
 *   Workers set `reports_progress`, which leaders of 0.10.0 read.
 * - `copied`: moves that have copied all files, and are deleting the sources.
 * - `uploads`, `accepted`, `in_flight`: puts, and their bytes as in the reply
 *   to `persist`.  The arrays have the same length.
 */
#define FENCING_LEASE_MS 4000
#define LANDING_MS       4000
#define PERMIT_REQUEST(F)         \
	F(u32, worker)            \
	F(bool, reports_progress) \
	F(u64_array, advanced)    \
	F(u64_array, copied)      \
	F(u64_array, uploads)     \
	F(u64_array, accepted)    \
	F(u64_array, in_flight)
#define PERMIT_REPLY(F) F(u64, permit) F(u64_array, unwanted)

/* A worker that moves a directory reports the files that it has copied (see
 * MOVED_RECORD), and deletes their sources after the reply.  Fails with -ESTALE
 * if the operation is not assigned to this worker.
 *
 * A move or PERSIST_OP_DELETE_TREE with an implied condition first reports the
 * files that it has found.  Only that request has `lengths`.  The worker leaves
 * the `unknown` files, which are given by their positions in ascending order.
 */
#define MOVED_REQUEST(F)           \
	F(u32, worker)             \
	F(u64, permit)             \
	F(u64, step)               \
	F(bytes_array, paths)      \
	F(bytes_array, were)       \
	F(bytes_array, versions)   \
	F(u64_array, server_times) \
	F(bytes_array, collided)   \
	F(bytes_array, asides)     \
	F(u64_array, lengths)
#define MOVED_REPLY(F) F(bool, taken) F(u32_array, unknown)

/* Values of carry_out_request.stage. */
enum stage_mode {
	STAGE_NONE,
	STAGE_IF_FREE, /* except small files, which one request can store */
	STAGE_ALWAYS,
};

#define RECEIPT_MAX (512 << 10)

/*
 * Executes a persist operation.  The worker replies when it has stopped working
 * on it.  Most fields are those of struct persist_op_view
 * (core/namespace/persist/persist_ops.h).  The others are:
 *
 * - `to`, for a PERSIST_OP_DELETE: the target of the move that it completes.
 * - `others`: more files for a PERSIST_OP_DELETE to delete, or files that a
 *   PERSIST_OP_DELETE_TREE may leave, because puts will replace them.
 * - `tag`: see struct ufs_write.
 * - `again`: this is a retry; first discard what an earlier attempt may have
 *   left behind.
 * - `give_up`: for a put or an attribute change, do nothing beyond that
 *   cleanup.
 * - `urgent`: a client is waiting for the operation.
 * - `source`, unless its id is 0: the put is for a hard link, and takes its
 *   data from this file version (core/namespace/links/links.h).  Else a move or
 *   a retried attribute change has `source.version`: the stored version before
 *   the first attempt, if it is known.  The put of an edit has `source.path`:
 *   the object whose encryption key, type and metadata it keeps.
 * - `links`: the mount has LINKS_OPTION.
 * - `empty`, with `links`: the put is for a directory without known entries.
 * - `vacant`, with `links`: the put replaces no known link or directory.  With
 *   `empty`, the directory gets a marker even if it still has objects.
 * - `replaces`: an object is expected at the target.  Only for statistics.
 * - `spared`: files that a move copies but does not delete, because staged
 *   uploads will replace them.
 * - `copies_first`: a move makes all its copies even if its deletes fail.  The
 *   reply has `copied` if only deletes remain.
 * - `acls`: none, or the access ACL and the default ACL for ufs_write.acls.
 * - `other_conditions`: none, or a condition for each of `others`.  The
 * reply's `kept` lists the files that stay because their conditions have
 * failed: 0 for `path`, and 1 for the first of `others`.
 *
 * A put can be split into two calls with the same path, tag and attributes:
 *
 * - `stage`: upload the data, but make nothing visible.  The reply has `staged`
 *   and a `receipt`, and its `end` is not valid.  An empty receipt means that
 *   nothing was uploaded, so an ordinary put is needed.
 * - `contested`, with `stage`: another operation will change the path before
 *   this put.  An object store then uploads nothing.
 * - `receipt`: check the condition and publish that upload, on any worker.
 *   ESTALE means that an ordinary put is needed.  That error, a conflict, a
 *   refusal and `give_up` abort the upload; other failures keep it.
 * - `stage_dir`: see struct ufs_write.  `again` and `give_up` need it too.
 *
 * If `trouble` is set in the reply, the attempt has failed and `end` is not
 * valid, except that its result is PERSIST_OP_REFUSED if a retry cannot
 * succeed.  `unsure` means that a storage request got no reply, and may still
 * take effect within LANDING_MS.
 */
#define CARRY_OUT_REQUEST(F)                            \
	F(u64, permit)                                  \
	F(u64, step)                                    \
	F(u64, tag)                                     \
	F(u32, kind)                                    \
	F(u32, mount)                                   \
	F(bytes, path)                                  \
	F(bytes, to)                                    \
	F(bytes_array, others)                          \
	F(u32, mode)                                    \
	F(u32, uid)                                     \
	F(u32, gid)                                     \
	F(u64, length)                                  \
	F(u64, mtime_ns)                                \
	F(bytes, target)                                \
	F(staged, staged)                               \
	F(bool, again)                                  \
	F(bool, give_up)                                \
	F(bool, urgent)                                 \
	F(file_info, source)                            \
	F(persist_op_condition, condition)              \
	F(bool, links)                                  \
	F(bool, empty)                                  \
	F(bool, vacant)                                 \
	F(u32, stage)                                   \
	F(bytes, receipt)                               \
	F(bytes, stage_dir)                             \
	F(bool, contested)                              \
	F(bytes_array, spared)                          \
	F(bool, copies_first)                           \
	F(bytes_array, acls)                            \
	F(persist_op_condition_array, other_conditions) \
	F(bool, replaces)
#define CARRY_OUT_REPLY(F)     \
	F(persist_op_end, end) \
	F(u32, trouble)        \
	F(str, why)            \
	F(bool, unsure)        \
	F(bool, staged)        \
	F(bytes, receipt)      \
	F(bool, copied)        \
	F(u32_array, kept)

/* What a recovery does about a path. */
enum recovered_kind {
	RECOVERED_LOST,    /* gives up the lost version */
	RECOVERED_REMOVAL, /* undoes its removal */
	RECOVERED_RENAME,  /* undoes its rename */
	RECOVERED_KEPT,    /* keeps the newer data under another name */
	RECOVERED_DROPPED, /* acknowledges an UNSTORED_DROPPED */
	RECOVERED_KINDS
};

/*
 * Lists the lost and refused files at and below `path`, and the changes that
 * are held behind them.  With `confirm` it also returns them to the state of
 * the storage.  It then fails with -ECANCELED if more than `max_lost` files are
 * lost.  The call may be repeated.
 *
 * The reply has up to RECOVER_LISTED `paths` with their `kinds`, and `counts`
 * for all, by enum recovered_kind.  `expected` counts the unreadable files
 * whose workers are restarting, which are left alone.
 */
#define RECOVER_LISTED     1000
#define RECOVER_REQUEST(F) F(bytes, path) F(bool, confirm) F(u64, max_lost)
#define RECOVER_REPLY(F)      \
	F(bytes_array, paths) \
	F(u32_array, kinds) F(u64_array, counts) F(u64, expected)

/* Call numbers 54 to 57, 68 and 160. */
#define PERSIST_LEADER_CALLS(C)                                       \
	C(54, persist, PERSIST_REQUEST, PERSIST_REPLY)                \
	C(55, permit, PERMIT_REQUEST, PERMIT_REPLY)                   \
	C(56, moved, MOVED_REQUEST, MOVED_REPLY)                      \
	C(57, flush_worker, FLUSH_WORKER_REQUEST, FLUSH_WORKER_REPLY) \
	C(68, unstored, UNSTORED_REQUEST, UNSTORED_REPLY)             \
	C(160, recover, RECOVER_REQUEST, RECOVER_REPLY)

/* Call numbers 28 to 31, and 233.  They all mean the same.  Leaders of 0.10.0
 * use each of them, and later ones only carry_out_seen. */
#define PERSIST_WORKER_CALLS(C)                                     \
	C(28, carry_out, CARRY_OUT_REQUEST, CARRY_OUT_REPLY)        \
	C(29, carry_out_if, CARRY_OUT_REQUEST, CARRY_OUT_REPLY)     \
	C(30, carry_out_links, CARRY_OUT_REQUEST, CARRY_OUT_REPLY)  \
	C(31, carry_out_staged, CARRY_OUT_REQUEST, CARRY_OUT_REPLY) \
	C(233, carry_out_seen, CARRY_OUT_REQUEST, CARRY_OUT_REPLY)
