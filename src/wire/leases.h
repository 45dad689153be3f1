/*
 * Leases on directories: tables of wire/messages.h, and the rules that both
 * ends go by.
 *
 * A client that wants to keep what it is told has a session, which it renews
 * without a pause by the call `renew`.  Its lookups, listings and requests for
 * attributes name the session, which from then on has a lease on that
 * directory: the open `renew` is answered as soon as something changes there.
 * Who asked for the change is answered when every session has acknowledged it
 * or has run out.
 *
 * A position is a number that ascends with the commands of the journal, and is
 * the same on every master.  Replies say as `leased` at which position they
 * were true; 0 means that no change of them will be told.
 */

#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A session ends so long after its last `renew` was sent. */
#define LEASE_MS 5000

/* What an answer before `position` said is not true any more.  The entry `id`
 * of the directory `dir` has other attributes, or is `gone` from its name. With
 * an `id` of 0 the directory has new names. */
#define CHANGE(F)     \
	F(u64, dir)   \
	F(u64, id)    \
	F(bool, gone) \
	F(u64, position)

/*
 * Begins or renews a session, and asks for the changes after position `heard`;
 * 0: the client keeps nothing.  It acknowledges all up to `done`.  The reply
 * waits a second for changes, and has those up to `position`; with `all` there
 * are more than it names, and no earlier answer may be kept.
 *
 * A new leader says `tell_held`, and the next request has the bits of a struct
 * lease_set in `held`.  `leave_ms`: the session ends so soon; 0: it goes on.
 * -EOPNOTSUPP: a master of the cluster is too old for leases.
 */
#define RENEW_REQUEST(F) \
	F(u64, session)  \
	F(u64, heard)    \
	F(u64, done)     \
	F(bytes, held)   \
	F(u32, leave_ms)
/* `late`: a mount is not in step with its storage, so that answers have to be
 * asked for again in time, whatever their `change` said. */
#define RENEW_REPLY(F)           \
	F(u64, position)         \
	F(change_array, changes) \
	F(bool, all)             \
	F(bool, tell_held)       \
	F(bool, late)

/* What a lease is on has a key: the id of a directory for the entries that it
 * has, and this one for its listing, which says too what it has not. */
static inline uint64_t lease_listing(uint64_t dir)
{
	return ~dir;
}

enum { LEASE_SLOTS = 1 << 16 };

/* Keys that share a slot count as one, which costs a message at worst. */
static inline unsigned lease_slot(uint64_t key)
{
	return (unsigned)(key * UINT64_C(0x9e3779b97f4a7c15) >> 48);
}

/* The leases of one session, in 8 KiB however many they are. */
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
