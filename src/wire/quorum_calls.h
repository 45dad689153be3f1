/*
 * The calls that run and administer the quorum of masters: Raft transport,
 * membership, leadership, checkpoints, upgrades and consistency checks.
 *
 * Their call numbers are in wire/messages.h.
 */

#pragma once

/*
 * Carries one piece of a Raft message (wire/quorum.h) from the master `from`,
 * which listens at `address`, to the master `to`.  The piece starts at `offset`
 * in the message `number`.  `records` is the highest journal record type that
 * the sender can apply; a record type is not used until all masters support it.
 * `addresses` lists all addresses of the sender, separated by commas.
 *
 * `follows` in the reply is the term in which the receiver follows the sender,
 * or 0 if it does not.  Fails with -ENXIO if the receiver is not `to`, and with
 * -EPERM if the receiver is the leader and `from` is not a member.
 */
#define RAFT_REQUEST(F) \
	F(u64, from)    \
	F(str, address) \
	F(u64, to)      \
	F(u64, number)  \
	F(u64, offset)  \
	F(bytes, piece) \
	F(bool, more)   \
	F(u32, records) \
	F(str, addresses)
#define RAFT_REPLY(F)  \
	F(bool, taken) \
	F(u64, follows)

/* Reads up to `len` bytes, and at most 1 MiB, of the checkpoint `index` at
 * `offset`, as raw payload.  `size` is the checkpoint's total size.  Requires
 * the cluster key.  Fails with -ENOENT if there is no such checkpoint, and
 * with -ENXIO if `member` is neither 0 nor the id of the receiver. */
#define CHECKPOINT_REQUEST(F) \
	F(u64, index)         \
	F(u64, offset)        \
	F(u32, len)           \
	F(u64, member)
#define CHECKPOINT_REPLY(F) F(u64, size)

/* A master in the quorum.  `votes` is false while it is catching up.  `index`
 * is its last journal entry, and `heard_ms` is the time since its last message.
 * Only the leader knows these two for other masters.  `addresses` lists all its
 * addresses, separated by commas; it is empty if only `address` is known. */
#define MEMBER_INFO(F)   \
	F(u64, id)       \
	F(str, address)  \
	F(bool, votes)   \
	F(u64, index)    \
	F(u64, heard_ms) \
	F(str, addresses)

/* Returns the address of the leader. */
#define LEADER_REQUEST(F) F(bool, wait)
#define LEADER_REPLY(F)   F(str, address)

/*
 * Returns the members of the quorum as this master sees them.  `leader` is the
 * leader's id, or 0 if unknown.  `cluster` is the 16-byte cluster id, or zeros
 * if this master has not joined one yet.  With `wait`, the reply is delayed for
 * up to 5 s, until this master is the leader or knows a leader of a term after
 * `term`.
 *
 * A master that calls announces its own id and addresses in `from`, `address`
 * and `addresses`.  The reply has those of the receiver, even if it is not a
 * member.
 */
#define QUORUM_REQUEST(F) \
	F(bool, all)      \
	F(bool, wait)     \
	F(u64, term)      \
	F(u64, from)      \
	F(str, address)   \
	F(str, addresses)
#define QUORUM_REPLY(F)               \
	F(u64, self)                  \
	F(u64, leader)                \
	F(u64, term)                  \
	F(member_info_array, members) \
	F(bytes, cluster)             \
	F(str, address)               \
	F(str, addresses)

/* Adds the master `id`, which listens at `address`, to the quorum.  It becomes
 * a voter once it has received the namespace.  It replaces a member with the
 * same address; the call fails with -EADDRINUSE while that member responds. */
#define JOIN_REQUEST(F) \
	F(u64, id)      \
	F(str, address) \
	F(str, addresses)
#define JOIN_REPLY(F) F(u64, members)

/* Removes a master from the quorum.  `member` is its address, or its id in
 * hexadecimal.  Fails with -ENOENT if there is no such member, and with -EBUSY
 * if the remaining masters could not form a quorum. */
#define REMOVE_MEMBER_REQUEST(F) F(str, member)
#define REMOVE_MEMBER_REPLY(F)   F(u64, id)

/* Transfers leadership to `member` or, if that is empty, to a master whose
 * journal is up to date.  Fails with -ENOENT if there is no such voter. */
#define HAND_OVER_REQUEST(F) F(str, member)
#define HAND_OVER_REPLY(F)   F(str, leader)

/*
 * Returns the cluster's format (wire/format.h), after raising it to `format`
 * unless that is 0.  The format stays if the request is above the `newest` that
 * the leader knows, or if some masters run an `older` release or have been
 * `silent` since the leader started; the reply lists their addresses.
 *
 * `finalize` is ignored.  `finalized` means that the format is the `newest`,
 * but a leader of release 0.10.0 always sets it.
 */
#define UPGRADE_REQUEST(F) F(bool, finalize) F(u32, format)
#define UPGRADE_REPLY(F)     \
	F(u32, format)       \
	F(bool, finalized)   \
	F(str_array, older)  \
	F(str_array, silent) \
	F(u32, newest)

/* Takes a checkpoint, which the call `checkpoint` can then read by `index`.
 * The checkpoint followed by the bytes of `end` is a backup of the cluster
 * (doc/development/journal-format.md).  Requires the cluster key. */
#define BACKUP_REQUEST(F) F(bool, all)
#define BACKUP_REPLY(F)   \
	F(u64, index)     \
	F(bytes, cluster) \
	F(bytes, end)

/* The master `member` reports the digest of its namespace as of the `compare`
 * journal record of `round`.  Equal namespaces of the same `format` have equal
 * digests. */
#define DIGEST_REQUEST(F) \
	F(u64, member)    \
	F(u64, round)     \
	F(u32, format)    \
	F(u64, digest)
#define DIGEST_REPLY(F) F(bool, taken)

/* Checks that all masters have the same namespace.  The reply has the number of
 * masters compared, and the addresses of those that differ from the
 * majority. */
#define COMPARE_REQUEST(F) F(bool, all)
#define COMPARE_REPLY(F) \
	F(u64, masters)  \
	F(str_array, differ)

/*
 * The leader asks the master `member` whether it could lead instead
 * (core/succession.h).  That master lists one key of each of `mounts`.  `uses`
 * has an enum storage_use for each, and `error` is the first failure.
 * `paused_ms` is the sum of its recent pauses.
 *
 * Both sides send the hold on handovers that they know: the fields of struct
 * succession_hold, with the time that is left.  Release 0.9.0 lacks this call.
 */
#define FITNESS_HOLD(F)        \
	F(u64, hold_id)        \
	F(u64, hold_ms)        \
	F(u64, hold_successor) \
	F(u32, hold_mount)
#define FITNESS_REQUEST(F) F(u64, member) F(u32_array, mounts) FITNESS_HOLD(F)
#define FITNESS_REPLY(F)       \
	F(u32_array, uses)     \
	F(str, error)          \
	F(u64, paused_ms)      \
	F(bool, keeps_pausing) \
	FITNESS_HOLD(F)
