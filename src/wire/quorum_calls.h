/*
 * What masters ask of each other, and what people ask about them: members, who
 * leads, checkpoints and digests.  Tables of wire/messages.h, which has their
 * numbers.
 */

#pragma once

/*
 * For masters: a piece of a message of raft's (wire/quorum.h), which begins at
 * `offset` of message `number` from member `from`, who is reached at `address`,
 * for member `to`.  `records`: the highest type of a journal record that `from`
 * can apply; a later one waits until all masters can.  -ENXIO: another one is
 * here; -EPERM: this one leads, and `from` is no member.  `follows`: the term
 * in which `from` leads who answers; 0: it does not.
 */
#define RAFT_REQUEST(F) \
	F(u64, from)    \
	F(str, address) \
	F(u64, to)      \
	F(u64, number)  \
	F(u64, offset)  \
	F(bytes, piece) \
	F(bool, more)   \
	F(u32, records)
#define RAFT_REPLY(F)  \
	F(bool, taken) \
	F(u64, follows)

/* For who holds the cluster key: raw bytes of the checkpoint `index`, `len` and
 * 1 MiB at most, from `offset` on; `size`: of all.  -ENOENT: it is not there.
 */
#define CHECKPOINT_REQUEST(F) \
	F(u64, index)         \
	F(u64, offset)        \
	F(u32, len)
#define CHECKPOINT_REPLY(F) F(u64, size)

/* The masters, as the one that answers knows them.  `leader`: its id, 0 if none
 * is known; `cluster`: 16 bytes, zeros if it has not joined one yet.  With
 * `wait` the answer comes when this master leads or knows of another that does
 * in a later term than `term`, or after 5 s. */
#define QUORUM_REQUEST(F) \
	F(bool, all)      \
	F(bool, wait)     \
	F(u64, term)
#define QUORUM_REPLY(F)               \
	F(u64, self)                  \
	F(u64, leader)                \
	F(u64, term)                  \
	F(member_info_array, members) \
	F(bytes, cluster)

/* The master `id`, which is reached at `address`, is to be a member.  It gets
 * the tree, and votes when it has it. */
#define JOIN_REQUEST(F) \
	F(u64, id)      \
	F(str, address)
#define JOIN_REPLY(F) F(u64, members)

/* `member`: its address, or its id in hexadecimal.  -ENOENT: there is none;
 * -EBUSY: those that are left could not go on. */
#define REMOVE_MEMBER_REQUEST(F) F(str, member)
#define REMOVE_MEMBER_REPLY(F)   F(u64, id)

/* Another master leads from now on: `member`, or, if that is empty, one that
 * has the whole journal.  -ENOENT: there is none that votes. */
#define HAND_OVER_REQUEST(F) F(str, member)
#define HAND_OVER_REPLY(F)   F(str, leader)

/* Reports the format of the tree.  With `finalize` the tree first gets the
 * newest format, unless some masters run an `older` release or have been
 * `silent` since the leader started; the reply has their addresses. */
#define UPGRADE_REQUEST(F) F(bool, finalize)
#define UPGRADE_REPLY(F)    \
	F(u32, format)      \
	F(bool, finalized)  \
	F(str_array, older) \
	F(str_array, silent)

/* Takes a checkpoint, for who holds the cluster key: `index` is what call
 * checkpoint knows it by.  Its bytes and then `end` are a backup of the cluster
 * (doc/development/journal-format.md). */
#define BACKUP_REQUEST(F) F(bool, all)
#define BACKUP_REPLY(F)   \
	F(u64, index)     \
	F(bytes, cluster) \
	F(bytes, end)

/* For masters: the digest of the tree of `member` at the record `compare` of
 * that round.  Those of one `format` are equal on equal trees. */
#define DIGEST_REQUEST(F) \
	F(u64, member)    \
	F(u64, round)     \
	F(u32, format)    \
	F(u64, digest)
#define DIGEST_REPLY(F) F(bool, taken)

/* Whether the masters have the same tree: how many were compared, and where
 * those are that have another one than most. */
#define COMPARE_REQUEST(F) F(bool, all)
#define COMPARE_REPLY(F) \
	F(u64, masters)  \
	F(str_array, differ)
