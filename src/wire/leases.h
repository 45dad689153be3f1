/*
 * The lease protocol, which lets a client cache a directory's metadata until
 * the master invalidates it.
 *
 * A caching client has a session, and always keeps one `renew` call open for it
 * as a long poll.  Its lookups, listings and attribute requests carry the
 * session id, which gives the session a lease on the directory.  The master
 * replies to the open `renew` as soon as something in that directory changes.
 * It replies to the client that made the change only when every lease holder
 * has acknowledged the invalidation or has expired.
 *
 * The attributes of a directory are covered by the lease on that directory,
 * which the reply that has them grants too, or by a page of its parent.  So a
 * change of a directory's time does not concern the users of its siblings.
 *
 * A *position* is a number that increases with each command in the journal, and
 * is the same on every master.  The field `leased` of a reply is the position
 * at which the reply was valid.  If it is 0, the reply has no lease and no
 * invalidation will be sent.
 */

#pragma once

#include <stdint.h>

/* A session expires this long after its last `renew` was sent. */
#define LEASE_MS 5000

/* An invalidation of replies from before `position`.  The entry `id` in the
 * directory `dir` has new attributes or, if `gone` is set, no longer has its
 * name.  An `id` of 0 means that the directory has new names or, with `gone`,
 * that the lease on it ends, which happens only at the client's request. */
#define CHANGE(F)     \
	F(u64, dir)   \
	F(u64, id)    \
	F(bool, gone) \
	F(u64, position)

/*
 * Starts or renews a session, and polls for the invalidations after position
 * `heard`, which is 0 if the client caches nothing.  It acknowledges all
 * invalidations up to position `done`.  The master waits up to one second, and
 * returns the invalidations up to `position`.  If `all` is set the list is
 * incomplete, and the client must discard all cached replies.
 *
 * A new leader asks which leases the client holds.  While `report` is not 0,
 * each request repeats that number, and lists up to LEASE_BATCH more
 * directories in `leased`, with one enum lease_cover each in `covers`.
 * `reported` marks the last batch.  After `tell_held`, the request also carries
 * all leases as a struct lease_set in `held`, unless one batch is enough.
 *
 * The client offers up to LEASE_BATCH leases back in `unused`, among them those
 * of `recalled` that it does not need.  The leader ends each with a change,
 * unless the directory or one of its entries is among the inos in `open`.
 *
 * A program that uses the library sends its session id in `program`, and 0 in
 * `session`.  Release 0.3.0, which would treat it as a mountpoint, then fails
 * with -EINVAL.  `pid` is valid in `pid_space` (runtime/system/pid_space.h).
 * Fails with -EUSERS if the leader has too many sessions.
 *
 * Before the leader forgets directories, it sends mountpoints a number in
 * `census`.  A mountpoint then searches for the directories that its host holds
 * (runtime/system/held_dirs.h).  A later request repeats the number, and lists
 * up to CENSUS_MAX of them in `held_dirs` and `held_paths`.  Release 0.4.0
 * never answers.
 *
 * Unless `leave_ms` is 0, the session ends after that time.  A census still
 * waits for the mountpoint's next process, unless `unmounted` is set.
 */
#define RENEW_REQUEST(F)           \
	F(u64, session)            \
	F(u64, heard)              \
	F(u64, done)               \
	F(bytes, held)             \
	F(u32, leave_ms)           \
	F(u64, report)             \
	F(u64_array, leased)       \
	F(bytes, covers)           \
	F(bool, reported)          \
	F(u64_array, unused)       \
	F(u64_array, open)         \
	F(u64, program)            \
	F(u64, pid_space)          \
	F(u32, pid)                \
	F(u64, census)             \
	F(u64_array, held_dirs)    \
	F(bytes_array, held_paths) \
	F(bool, unmounted)
/* `late` means that a mount has fallen out of sync with its storage.  The
 * client must then revalidate cached replies when they expire, even if their
 * `change` counter is still current.
 *
 * `sharers` is the number of mountpoints that may use shares
 * (wire/shared_names.h), or 0 if this client may not.  In `outdated`, each
 * `dir` has shared pages that have changed at `position`. */
#define RENEW_REPLY(F)           \
	F(u64, position)         \
	F(change_array, changes) \
	F(bool, all)             \
	F(bool, tell_held)       \
	F(bool, late)            \
	F(u64, report)           \
	F(u64_array, recalled)   \
	F(u64, census)           \
	F(u32, sharers)          \
	F(change_array, outdated)

enum { LEASE_BATCH = 1024, LEASE_OPEN_MAX = 8192, CENSUS_MAX = 8192 };

/* What a lease on a directory covers.  Each includes those before it. */
enum lease_cover {
	/* Its attributes, the names that it has, and the attributes of those
	 * entries that are not directories. */
	COVER_ENTRIES,
	COVER_NAMES, /* the absence of other names */
	COVER_PAGES, /* the attributes of its subdirectories */
};

/* Returns the lease key for the listing of a directory, which also covers the
 * absence of names.  The key for its existing entries is the directory's id. */
static inline uint64_t lease_listing(uint64_t dir)
{
	return ~dir;
}

enum { LEASE_SLOTS = 1 << 16 };

/* Hashes a key to a slot.  A collision costs at most a needless
 * invalidation. */
static inline unsigned lease_slot(uint64_t key)
{
	return (unsigned)(key * UINT64_C(0x9e3779b97f4a7c15) >> 48);
}

/* The leases of one session, as a bitmap with a fixed size of 8 KiB.  Here a
 * directory's id also covers the attributes of its subdirectories. */
struct lease_set {
	uint8_t bits[LEASE_SLOTS / 8];
};

static inline void lease_set_add(struct lease_set *set, uint64_t key)
{
	set->bits[lease_slot(key) / 8] |= (uint8_t)(1U << lease_slot(key) % 8);
}

static inline bool lease_set_has(const struct lease_set *set, uint64_t key)
{
	return set->bits[lease_slot(key) / 8] >> lease_slot(key) % 8 & 1;
}
