/*
 * Drafts: how written bytes get to workers.  Tables of wire/messages.h.
 *
 * A draft is what one writer makes of one file: a base, and edits that are
 * numbered from 1.  Its name is a random number that the writer chooses.  The
 * content after edit number `mark` never changes; sealed, it is whole on the
 * worker's disk, the base included, and may be committed as a version of the
 * file (wire/entries.h).  Edits and seals may follow.  Each of the draft's
 * workers gets the same edits.
 *
 * A draft that is written in order and does not fit into its worker can
 * *spill*: the worker uploads it to the storage, under a hidden name, while the
 * edits come.  The bytes are released: they can be neither read nor changed,
 * -ESPIPE. The first seal completes the upload, and later edits fail with
 * -EFBIG.  The commit names that object in place of the draft.  A spill does
 * not outlive the process of its worker, and an object that no commit takes is
 * removed.
 */

#pragma once

enum edit_kind {
	EDIT_WRITE,  /* `bytes` at `offset` */
	EDIT_RESIZE, /* the length is `offset` from now on */
	EDIT_ZERO,   /* `len` bytes at `offset` are a hole; the length stays */
};

#define EDIT(F)        \
	F(u32, kind)   \
	F(u64, offset) \
	F(u64, len)    \
	F(bytes, bytes)

/* The object that a spill has made, at `path` below the root of the storage.
 * `dir`: the ino of its directory, if the storage renames directories with all
 * that is in them; else 0. */
#define SPILLED(F)     \
	F(bytes, path) \
	F(u64, dir)    \
	F(bytes, version)

#define DRAFT_CALL_BYTES (768 << 10) /* of all edits of one call */

/*
 * Adds edits, of which the first has the number `first`; those that the worker
 * has are passed over.  Calls of one connection are applied in their order.
 * What was answered survives kill -9 of the worker, and with `seal` a power
 * cut; a sealed draft has one edit at least.  `mark`: the last edit there is.
 *
 * With `first` 1 the draft of the file `ino` begins: as the first `base_length`
 * bytes of the version `base`, or of `base_staged` if that names a draft.
 *
 * -ENODATA: edits before `first` are missing.  -ESTALE: the base is no more.
 * -ENOSPC: there is no room, and waiting for persisting has made none.
 *
 * `may_spill`: then the draft spills instead.  `spills`: it does, and the bytes
 * before `released` have left.  `spilled`: the upload is complete.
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
	F(bool, may_spill)
#define DRAFT_WRITE_REPLY(F) \
	F(u64, mark)         \
	F(u64, length)       \
	F(bool, spills)      \
	F(u64, released)     \
	F(spilled, spilled)

/* The content after edit `mark`, sealed or not, as raw payload of 4 MiB at
 * most, checked, and short only at the end.  `hole`: so many zeros at least
 * follow it.  -ENODATA: it is not here. */
#define DRAFT_READ_REQUEST(F) \
	F(u64, draft)         \
	F(u64, mark)          \
	F(u64, offset)        \
	F(u32, len)
#define DRAFT_READ_REPLY(F) F(u64, length) F(u64, hole)

/* Some of the edits behind number `after`, in order, with `len` in place of
 * their bytes; none at the end. */
#define DRAFT_EDITS_REQUEST(F) F(u64, draft) F(u64, after)
#define DRAFT_EDITS_REPLY(F)   F(edit_array, edits)

/* A writer says every DRAFT_OPEN_MS which drafts it has `open`, and at once
 * which are `closed`: no commit of these is on its way.  One of which nothing
 * was heard for DRAFT_SILENT_MS counts as closed. */
#define DRAFT_OPEN_MS        10000
#define DRAFT_SILENT_MS      600000
#define DRAFT_USE_REQUEST(F) F(u64_array, open) F(u64_array, closed)
#define DRAFT_USE_REPLY(F)   F(bool, taken)

/* Gets the content after edit `from.mark` from one of `from.workers`, and seals
 * it under the same name and mark.  Edits may follow. */
#define DRAFT_COPY_REQUEST(F) F(u64, ino) F(staged, from)
#define DRAFT_COPY_REPLY(F)   F(u64, length)

/* A worker asks where to spill the file `ino`: in the directory `dir`, which is
 * at `path` below the root of the mount's storage. */
#define SPILL_PLACE_REQUEST(F) F(u64, ino)
#define SPILL_PLACE_REPLY(F) \
	F(u32, mount)        \
	F(u64, dir)          \
	F(bytes, path)       \
	F(u32, mode)         \
	F(u32, uid)          \
	F(u32, gid)

/* A worker asks before it removes an object of which no commit can come any
 * more.  `moving`: a commit has taken it, and it is not at its name yet.
 * `path`: where it is after the renames of its directory. */
#define SPILL_STATE_REQUEST(F) F(spilled, object)
#define SPILL_STATE_REPLY(F)   F(bool, moving) F(bytes, path)

#define SPILL_LEADER_CALLS(C)                                      \
	C(59, spill_place, SPILL_PLACE_REQUEST, SPILL_PLACE_REPLY) \
	C(60, spill_state, SPILL_STATE_REQUEST, SPILL_STATE_REPLY)

/* Numbers 19 to 27. */
#define DRAFT_CALLS(C)                                             \
	C(19, draft_write, DRAFT_WRITE_REQUEST, DRAFT_WRITE_REPLY) \
	C(20, draft_read, DRAFT_READ_REQUEST, DRAFT_READ_REPLY)    \
	C(21, draft_edits, DRAFT_EDITS_REQUEST, DRAFT_EDITS_REPLY) \
	C(22, draft_use, DRAFT_USE_REQUEST, DRAFT_USE_REPLY)       \
	C(23, draft_copy, DRAFT_COPY_REQUEST, DRAFT_COPY_REPLY)
