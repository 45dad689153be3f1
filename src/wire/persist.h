/*
 * Persisting: how storages come to have what was changed in the namespace.
 * Tables of wire/messages.h.
 */

#pragma once

/* step_end.result */
enum step_result {
	STEP_DONE,
	/* It was not done, and never will be; what it was for is due again. */
	STEP_GIVEN_UP,
	/* The storage holds no such thing, as S3 no link and no empty
	 * directory, and has no file of that name now.  The journal keeps it.
	 */
	STEP_NOT_STORABLE,
};

/* What became of a step (core/steps.h).  `version`: of the file or link in the
 * storage now.  `was`: after a move or new attributes, the version that these
 * same bytes had before; empty if that is not known.  `has_attrs`: the storage
 * itself shows the entry's owner and mode. */
#define STEP_END(F)       \
	F(u64, step)      \
	F(u32, result)    \
	F(bytes, version) \
	F(bytes, was)     \
	F(bool, has_attrs)

/*
 * Hurries what is to be persisted at and below an entry, and answers when the
 * storage has it, or after a second with what is left: `entries` (files,
 * directories, renames, removals) and `bytes`.  `all`: what is NOT_PERSISTED is
 * persisted too.  `since`: 0 at first, then what the reply had; changes that
 * come later need not be waited for.  `trouble`, an errno, and `why`: the last
 * attempt at some of it has failed, and is made again.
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
	F(str, why)

/* Numbers 54 to 57. */
#define PERSIST_LEADER_CALLS(C) C(54, persist, PERSIST_REQUEST, PERSIST_REPLY)

/* Numbers 28 to 31. */
#define PERSIST_WORKER_CALLS(C)
