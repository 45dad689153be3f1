/*
 * Drafts: how written bytes get to workers.  Tables of wire/messages.h.
 *
 * A draft is what one writer makes of one file: a base, and edits that are
 * numbered from 1.  Its name is a random number that the writer chooses.  The
 * content after edit number `mark` never changes; sealed, it is whole on the
 * worker's disk, the base included, and may be committed as a version of the
 * file (wire/entries.h).  Edits and seals may follow.  Each of the draft's
 * workers gets the same edits.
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
 */
#define DRAFT_WRITE_REQUEST(F) \
	F(u64, draft)          \
	F(u64, ino)            \
	F(u64, base)           \
	F(u64, base_length)    \
	F(staged, base_staged) \
	F(u64, first)          \
	F(edit_array, edits)   \
	F(bool, seal)
#define DRAFT_WRITE_REPLY(F) F(u64, mark) F(u64, length)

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

/* Numbers 19 to 27. */
#define DRAFT_CALLS(C)                                             \
	C(19, draft_write, DRAFT_WRITE_REQUEST, DRAFT_WRITE_REPLY) \
	C(20, draft_read, DRAFT_READ_REQUEST, DRAFT_READ_REPLY)    \
	C(21, draft_edits, DRAFT_EDITS_REQUEST, DRAFT_EDITS_REPLY) \
	C(22, draft_use, DRAFT_USE_REQUEST, DRAFT_USE_REPLY)       \
	C(23, draft_copy, DRAFT_COPY_REQUEST, DRAFT_COPY_REPLY)
