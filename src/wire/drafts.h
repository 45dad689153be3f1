/*
 * The calls by which a client sends the data that it writes to workers.
 *
 * A *draft* contains one writer's changes to one file: a base version, plus
 * edits that are numbered from 1.  The writer picks a random number as the
 * draft's id, and sends the same edits to each of the draft's workers.
 *
 * The field `mark` is the sequence number of an edit.  A draft id and a
 * sequence number together identify content that never changes.  *Seal* is the
 * protocol's name for sync: it writes that content, including the base, to the
 * worker's disk.  Synced content can be committed as a new version of the file
 * (wire/entries.h).  More edits and syncs may follow.
 *
 * A sequentially written draft that does not fit on its worker can *spill*: the
 * worker uploads it to a hidden name in the storage while the edits arrive.
 * The worker releases the uploaded bytes, so reading or changing them fails
 * with -ESPIPE.  The first sync completes the upload, and later edits fail with
 * -EFBIG.  The commit then refers to the uploaded object instead of the draft.
 * A spill does not survive a restart of the worker.  An object that is never
 * committed is deleted.
 */

#pragma once

#include <stdint.h>

/* In a cluster with a mount that has SCRATCH_OPTION, this first byte marks the
 * drafts of scratch files.  So their files can be freed without the journal.
 * In other clusters it means nothing, since older clients choose any id. */
#define DRAFT_SCRATCH_BYTE UINT64_C(0x5c)

static inline bool draft_id_is_scratch(uint64_t draft)
{
	return draft >> 56 == DRAFT_SCRATCH_BYTE;
}

/* Makes an id from a random number.  Returns 0 if it needs another one. */
static inline uint64_t draft_id_from(uint64_t random, bool is_scratch)
{
	if (is_scratch)
		return DRAFT_SCRATCH_BYTE << 56 | random >> 8;
	return draft_id_is_scratch(random) ? 0 : random;
}

enum edit_kind {
	EDIT_WRITE,  /* write `bytes` at `offset` */
	EDIT_RESIZE, /* set the length to `offset` */
	/* Punch a hole of `len` bytes at `offset`; keep the length. */
	EDIT_ZERO,
};

#define EDIT(F)        \
	F(u32, kind)   \
	F(u64, offset) \
	F(u64, len)    \
	F(bytes, bytes)

/* The object that a spill has uploaded.  `path` is relative to the root of the
 * storage.  `dir` is the ino of its directory if the storage renames
 * directories together with their contents, and 0 otherwise. */
#define SPILLED(F)     \
	F(bytes, path) \
	F(u64, dir)    \
	F(bytes, version)

/* A draft's id is its writer's secret.  A write plan for a restricted caller
 * has this value instead.  As `base_staged.draft`, it makes the worker ask the
 * master which draft has the version `base`. */
#define DRAFT_OF_BASE UINT64_MAX

/* How long a call may wait for free space.  Release 0.3.0 always waits long. */
enum space_wait {
	SPACE_WAIT_LONG,  /* The caller has no other worker. */
	SPACE_WAIT_SHORT, /* Only while persisting is about to free space. */
	SPACE_WAIT_NONE,  /* The replica is optional. */
};

#define DRAFT_CALL_BYTES (768 << 10) /* limit for all edits of one call */

/*
 * Appends edits to a draft.  `first` is the sequence number of the first edit.
 * The worker skips edits that it already has, and applies the calls of one
 * connection in order.  Acknowledged edits survive kill -9 of the worker.  With
 * `seal` they are synced, and survive a power cut too.  A synced draft has at
 * least one edit.  `mark` in the reply is the sequence number of the last edit.
 *
 * If `first` is 1, the call creates a draft of the file `ino`.  Its base is the
 * first `base_length` bytes of the version `base`, or of the draft
 * `base_staged` if that is set.
 *
 * Errors:
 * - -ENODATA: edits before `first` are missing.
 * - -ESTALE: the base no longer exists.
 * - -ENOSPC: the worker is full, and waiting for files to be persisted has
 *   freed no space (enum space_wait).  With `may_spill`, the draft spills
 * instead.
 *
 * `spills` means that the draft is spilling, and that the worker no longer has
 * the bytes before offset `released`.  `spilled` is set once the upload is
 * complete.  `stopping` asks the writer to move its drafts to another worker.
 *
 * The worker tries to create all drafts with the same nonzero `group` in one
 * cache directory, so that `draft_join` can join them.
 */
#define DRAFT_WRITE_REQUEST(F) \
	F(u64, draft)          \
	F(u64, ino)            \
	F(u64, base)           \
	F(u64, base_length)    \
	F(staged, base_staged) \
	F(u64, first)          \
	F(edit_array, edits)   \
	F(bool, seal)          \
	F(bool, may_spill)     \
	F(u64_array, tickets)  \
	F(u64, group)          \
	F(u32, space_wait)
#define DRAFT_WRITE_REPLY(F) \
	F(u64, mark)         \
	F(u64, length)       \
	F(bool, spills)      \
	F(u64, released)     \
	F(spilled, spilled)  \
	F(bool, stopping)

/* Reads the content of a draft as of edit `mark`, whether synced or not.  The
 * reply carries up to 4 MiB of checksum-verified raw payload, which is short
 * only at the end of the file.  At least `hole` zero bytes follow the payload.
 * Fails with -ENODATA if the worker does not have this content. */
#define DRAFT_READ_REQUEST(F) \
	F(u64, draft)         \
	F(u64, mark)          \
	F(u64, offset)        \
	F(u32, len)
#define DRAFT_READ_REPLY(F) F(u64, length) F(u64, hole)

/* Lists the next batch of edits after sequence number `after`, in order.  Each
 * has its `len` but not its bytes.  An empty reply marks the end. */
#define DRAFT_EDITS_REQUEST(F) F(u64, draft) F(u64, after)
#define DRAFT_EDITS_REPLY(F)   F(edit_array, edits)

/* A writer reports its `open` drafts every DRAFT_OPEN_MS.  It reports a draft
 * as `closed` as soon as no commit of it can be in flight.  A draft that has
 * not been reported for DRAFT_SILENT_MS counts as closed.  A worker may close
 * it earlier if its file was removed, or if it has edits after its last sync.
 * `stopping` is as in `draft_write`. */
#define DRAFT_OPEN_MS        10000
#define DRAFT_SILENT_MS      600000
#define DRAFT_USE_REQUEST(F) F(u64_array, open) F(u64_array, closed)
#define DRAFT_USE_REPLY(F)   F(bool, taken) F(bool, stopping)

/* Replicates a draft.  The worker fetches the content as of edit `from.mark`
 * from one of `from.workers`, and syncs it under the same draft id and sequence
 * number.  More edits may follow. */
#define DRAFT_COPY_REQUEST(F) \
	F(u64, ino) F(staged, from) F(u64_array, tickets) F(u32, space_wait)
#define DRAFT_COPY_REPLY(F) F(u64, length)

/*
 * Creates a draft of the file `ino` that is the concatenation of other drafts,
 * without copying their data, and syncs it.  Part i is the content of
 * `parts[i]` as of edit `marks[i]`.  The new draft has one edit, and does not
 * depend on the parts.
 *
 * Fails with -EXDEV unless the parts are synced, were written sequentially, and
 * are in one cache directory of this worker.  Does not wait for free space.
 * Release 0.2.0 cannot read such a draft, so the call is made only after the
 * upgrade has been finalized.
 */
#define DRAFT_JOIN_REQUEST(F) \
	F(u64, draft) F(u64, ino) F(u64_array, parts) F(u64_array, marks)
#define DRAFT_JOIN_REPLY(F) F(u64, length)

/* A worker asks the leader where to spill the file `ino`.  The reply names the
 * directory `dir`, and its `path` relative to the root of the mount's
 * storage. */
#define SPILL_PLACE_REQUEST(F) F(u64, ino)
#define SPILL_PLACE_REPLY(F) \
	F(u32, mount)        \
	F(u64, dir)          \
	F(bytes, path)       \
	F(u32, mode)         \
	F(u32, uid)          \
	F(u32, gid)

/* A worker calls this before it deletes a spilled object that can no longer be
 * committed.  `moving` means that the object was committed, and has yet to be
 * moved to the file's name.  `path` is its location after any renames of its
 * directory. */
#define SPILL_STATE_REQUEST(F) F(spilled, object)
#define SPILL_STATE_REPLY(F)   F(bool, moving) F(bytes, path)

#define SPILL_LEADER_CALLS(C)                                      \
	C(59, spill_place, SPILL_PLACE_REQUEST, SPILL_PLACE_REPLY) \
	C(60, spill_state, SPILL_STATE_REQUEST, SPILL_STATE_REPLY)

/* Call numbers 19 to 27, and 69, are reserved for this table. */
#define DRAFT_CALLS(C)                                             \
	C(19, draft_write, DRAFT_WRITE_REQUEST, DRAFT_WRITE_REPLY) \
	C(20, draft_read, DRAFT_READ_REQUEST, DRAFT_READ_REPLY)    \
	C(21, draft_edits, DRAFT_EDITS_REQUEST, DRAFT_EDITS_REPLY) \
	C(22, draft_use, DRAFT_USE_REQUEST, DRAFT_USE_REPLY)       \
	C(23, draft_copy, DRAFT_COPY_REQUEST, DRAFT_COPY_REPLY)    \
	C(69, draft_join, DRAFT_JOIN_REQUEST, DRAFT_JOIN_REPLY)
