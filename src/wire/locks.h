/*
 * Locks on files, across the cluster: tables of wire/messages.h, and the rules
 * that both ends go by.
 *
 * A client decides among its own programs, and the master among clients.  For
 * that a client has a lock session, which it renews without a pause.  Its locks
 * end with it, and it never begins again.  The journal knows the sessions and
 * not their locks: a new leader grants none until each session has told what it
 * holds, or has run out.
 *
 * Requests say what is to be held, not what changes, so they can be repeated.
 * `sequence` ascends with each one of a session: an older one changes nothing.
 * -ENOLCK: the session has ended.
 */

#pragma once

#include <stdbool.h>
#include <stdint.h>

#define LOCKS_MAX         16384 /* of one session */
#define LOCKS_OF_FILE_MAX 1024  /* of one session on one file */

/* The journal has lock sessions among those of wire/leases.h, which must not
 * have such numbers: even ones with the highest bit. */
static inline uint64_t lock_session_number(uint64_t n)
{
	return UINT64_C(1) << 63 | n << 1;
}

static inline bool is_lock_session(uint64_t id)
{
	return id == lock_session_number(id >> 1);
}

enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

/* The bytes from `first` to `last` of a file.  `type`: an enum lock_type.
 * `flock`: it is of flock(2), and nothing to those of fcntl(2). */
#define RANGE_LOCK(F) \
	F(u64, ino)   \
	F(u64, first) \
	F(u64, last)  \
	F(u32, type)  \
	F(bool, flock)

/*
 * Renews a session for LEASE_MS, or begins one if `session` is 0, or ends it
 * with `leave`.  The reply waits a second, unless it says `tell`: then the next
 * request `tells` all `locks` that the session holds.
 */
#define RENEW_LOCKS_REQUEST(F)     \
	F(u64, session)            \
	F(u64, sequence)           \
	F(bool, tells)             \
	F(range_lock_array, locks) \
	F(bool, leave)
#define RENEW_LOCKS_REPLY(F) F(u64, session) F(bool, tell)

/*
 * From now on the session holds these `locks` on the file and no others, unless
 * one of another session is `in_the_way`.  `version`: the file's id at present,
 * or 0.  -ESTALE: a later request has come first.
 */
#define SET_LOCKS_REQUEST(F) \
	F(u64, session)      \
	F(u64, sequence)     \
	F(u64, ino)          \
	F(range_lock_array, locks)
#define SET_LOCKS_REPLY(F) F(range_lock, in_the_way) F(u64, version)

/* Which lock of another session than this one, which may be 0, is in the way of
 * `lock`.  With `wait` it is answered when there is none. */
#define TEST_LOCK_REQUEST(F) \
	F(u64, session)      \
	F(range_lock, lock)  \
	F(bool, wait)
#define TEST_LOCK_REPLY(F) F(range_lock, in_the_way)

#define LOCK_CALLS(C)                                              \
	C(61, renew_locks, RENEW_LOCKS_REQUEST, RENEW_LOCKS_REPLY) \
	C(62, set_locks, SET_LOCKS_REQUEST, SET_LOCKS_REPLY)       \
	C(63, test_lock, TEST_LOCK_REQUEST, TEST_LOCK_REPLY)
