/*
 * The protocol for cluster-wide file locks (fcntl(2) and flock(2)).
 *
 * Each client arbitrates among its own processes, and the master arbitrates
 * among clients.  A client has a lock session, which it renews continuously.
 * When the session ends its locks are released, and it cannot be resumed.  The
 * journal records sessions but not their locks.  A new leader therefore grants
 * no lock until every session has reported its locks or has expired.
 *
 * Requests carry the complete desired state instead of a change, so they are
 * idempotent.  `sequence` increases with each request of a session, and the
 * master ignores older requests.  -ENOLCK means that the session has ended.
 */

#pragma once

#include <stdint.h>

#define LOCKS_MAX         16384 /* per session */
#define LOCKS_OF_FILE_MAX 1024  /* per session and file */

/* The journal stores lock sessions together with lease sessions
 * (wire/leases.h).  Even ids with the highest bit set are reserved for lock
 * sessions. */
static inline uint64_t lock_session_number(uint64_t n)
{
	return UINT64_C(1) << 63 | n << 1;
}

static inline bool is_lock_session(uint64_t id)
{
	return id == lock_session_number(id >> 1);
}

enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

/* A lock on the bytes `first` to `last` of a file.  `type` is an enum
 * lock_type.  `flock` marks a flock(2) lock, which never conflicts with a
 * fcntl(2) lock. */
#define RANGE_LOCK(F) \
	F(u64, ino)   \
	F(u64, first) \
	F(u64, last)  \
	F(u32, type)  \
	F(bool, flock)

/* Renews a session for LEASE_MS, starts one if `session` is 0, or ends it if
 * `leave` is set.  The master delays its reply by one second, unless it sets
 * `tell` to ask for the session's locks.  The next request then sets `tells`,
 * and lists all of them in `locks`. */
#define RENEW_LOCKS_REQUEST(F)     \
	F(u64, session)            \
	F(u64, sequence)           \
	F(bool, tells)             \
	F(range_lock_array, locks) \
	F(bool, leave)
#define RENEW_LOCKS_REPLY(F) F(u64, session) F(bool, tell)

/* Replaces the session's locks on the file with `locks`.  If that conflicts
 * with a lock of another session, nothing changes and the reply has that lock
 * as `in_the_way`.  `version` is the file's current id, or 0.  Fails with
 * -ESTALE if a later request has overtaken this one. */
#define SET_LOCKS_REQUEST(F) \
	F(u64, session)      \
	F(u64, sequence)     \
	F(u64, ino)          \
	F(range_lock_array, locks)
#define SET_LOCKS_REPLY(F) F(range_lock, in_the_way) F(u64, version)

/* Returns a lock that conflicts with `lock` and does not belong to `session`,
 * which may be 0.  With `wait`, the master replies once there is no
 * conflict. */
#define TEST_LOCK_REQUEST(F) \
	F(u64, session)      \
	F(range_lock, lock)  \
	F(bool, wait)
#define TEST_LOCK_REPLY(F) F(range_lock, in_the_way)

#define LOCK_CALLS(C)                                              \
	C(61, renew_locks, RENEW_LOCKS_REQUEST, RENEW_LOCKS_REPLY) \
	C(62, set_locks, SET_LOCKS_REQUEST, SET_LOCKS_REPLY)       \
	C(63, test_lock, TEST_LOCK_REQUEST, TEST_LOCK_REPLY)
