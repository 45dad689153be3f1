/*
 * The journal: every change to the namespace, as the masters replicate it, keep
 * it and apply it.
 *
 * A record travels as [number, stamp, fields].  Tables grow at the end only and
 * numbers are never reused, as for calls; but a record that is not known cannot
 * be skipped, and stops the master that reads it.
 * doc/development/journal-format.md explains entries, versions and checkpoints.
 */

#pragma once

#include "wire/messages.h"

/* When the leader took the command (wall clock, ms), and whose it was: a retry
 * carries the same (client, sequence) and gets the first answer.  Client 0: the
 * master's own, never a retry.  `expected` is empty unless the caller is
 * restricted (core/namespace/security/expected.h). */
#define JOURNAL_STAMP(F) \
	F(u64, time_ms)  \
	F(u64, client)   \
	F(u64, sequence) \
	F(u64_array, expected)

/* Something that under-storage has: `name` in its directory, `mode` with type
 * bits.  A known name with another version, length or type gets a new id.
 * `server_time` never affects the image (core/namespace/server_times.h).
 * `no_owner`: the storage has neither an owner nor a mode for it, so these are
 * the mount's.  That has no effect before FORMAT_0_9. */
#define FOUND_ENTRY(F)      \
	F(bytes, name)      \
	F(u32, mode)        \
	F(u32, uid)         \
	F(u32, gid)         \
	F(u64, length)      \
	F(u64, mtime_ns)    \
	F(bytes, version)   \
	F(bytes, target)    \
	F(u64, server_time) \
	F(bool, no_owner)

/* The leader's note on the operation or the entry `id`.  It does not apply if
 * the entry has changed since the journal had applied `seen` commands.
 * master/persist/steps/step_journal.c explains the other fields. */
#define PERSIST_NOTE(F)   \
	F(u64, id)        \
	F(bool, of_op)    \
	F(u64, seen)      \
	F(u64, step)      \
	F(u64, unit)      \
	F(u32, flags)     \
	F(u32, wave)      \
	F(u32, stage_dir) \
	F(bytes, receipt)

SCHEMA_STRUCT(journal_stamp, JOURNAL_STAMP)
SCHEMA_STRUCT(found, FOUND_ENTRY)
SCHEMA_ARRAY(found)
SCHEMA_STRUCT(persist_note, PERSIST_NOTE)
SCHEMA_ARRAY(persist_note)

/* First of all records: what is fixed for the life of the cluster. */
#define CLUSTER_RECORD(F) \
	F(bytes, uuid)    \
	F(u64, block_size)

/* Directories above the mount's path are made; the path itself must not exist,
 * or be an empty directory that is no mount's.  `update`: only new options for
 * what is mounted there. */
#define MOUNT_RECORD(F)                \
	F(str, path)                   \
	F(str, uri)                    \
	F(u32, uid)                    \
	F(u32, gid)                    \
	F(u32, umask)                  \
	F(mount_option_array, options) \
	F(bool, update)

#define UNMOUNT_RECORD(F) \
	F(str, path)      \
	F(bool, force)

/*
 * Part of a listing of directory `dir`, at most 500 entries.  `first` begins
 * a listing, `last` ends it: children not found since `first` are removed (save
 * mount points and what leads to them), and the directory is then known in
 * full, `complete_ms` at the stamp's time.  Neither: entries are just added or
 * brought up to date.  `whole`: what is known then is known in full, since all
 * that differs was journalled.  `moving`: the storage is still moving the
 * directory, so only names that it lacks are added; `whole` ends a listing.
 * `marker_ns`, with `last`: the time of the marker of an empty directory, or 0.
 * It needs FORMAT_0_5.  `sampled_ns`: the time that a directory has by the
 * first keys below it, or 0.  That directory is the first of `found`, or `dir`
 * if there is none.  It needs FORMAT_0_7.
 */
#define LEARN_RECORD(F)       \
	F(u64, dir)           \
	F(found_array, found) \
	F(bool, first)        \
	F(bool, last)         \
	F(bool, whole)        \
	F(bool, moving)       \
	F(u64, marker_ns)     \
	F(u64, sampled_ns)

/* These names are no more in under-storage.  With `uncompared`, which needs
 * FORMAT_0_6, they may have changed there (core/namespace/tree/uncompared.h).
 */
#define FORGET_RECORD(F)      \
	F(u64, dir)           \
	F(bytes_array, names) \
	F(bool, uncompared)

/* `paths`, `verify`, `load` as in SUBMIT_JOB_REQUEST.  `owner` is the encoded
 * principal of a restricted caller, and is otherwise empty.  `list_parts` and
 * `list_paths` declare a long list (core/namespace/cluster/job_list.h).  A load
 * is always recursive, so it clears `recursive` to record the request's `sync`.
 */
#define JOB_RECORD(F)         \
	F(str, kind)          \
	F(bytes, path)        \
	F(bool, recursive)    \
	F(bytes_array, paths) \
	F(bool, verify)       \
	F(load_options, load) \
	F(bytes, owner)       \
	F(u32, list_parts)    \
	F(u32, list_paths)

/* As in ADD_JOB_PATHS_REQUEST. */
#define JOB_PATHS_RECORD(F) F(u64, job) F(u32, part) F(bytes, packed)

/* `state` as in JOB_INFO. */
#define JOB_END_RECORD(F)  \
	F(u64, job)        \
	F(str, state)      \
	F(u64, files_done) \
	F(u64, files)      \
	F(u64, bytes_done) \
	F(u64, bytes)      \
	F(u64, failed)     \
	F(str, error)

/* Gives the worker with this uuid an id, or else forgets the worker with the id
 * `forget` (core/namespace/cluster/worker_ids.h). */
#define WORKER_RECORD(F) \
	F(bytes, uuid)   \
	F(u32, forget)

/*
 * Changes of entries, as the calls of the same names ask for them
 * (wire/entries.h).  `type` is an enum write_type.  `unchecked`: the storage
 * was down, and may have something at the new name.
 */

#define CREATE_RECORD(F)   \
	F(path_at, at)     \
	F(u32, mode)       \
	F(u32, uid)        \
	F(u32, gid)        \
	F(bool, parents)   \
	F(bytes, target)   \
	F(bool, writing)   \
	F(u32, umask)      \
	F(u32, type)       \
	F(bool, unchecked) \
	F(bool, exclusive)

/* `undo`: a conflict in the storage gives the file its old name back. */
#define RENAME_RECORD(F)   \
	F(path_at, from)   \
	F(path_at, to)     \
	F(bool, into)      \
	F(bool, keep)      \
	F(bool, exchange)  \
	F(bool, unchecked) \
	F(u64, only)       \
	F(bool, undo)

#define REMOVE_RECORD(F)    \
	F(path_at, at)      \
	F(u32, what)        \
	F(bool, cache_only) \
	F(u64, only)

#define SET_ATTR_RECORD(F) \
	F(path_at, at)     \
	F(u32, given)      \
	F(u32, mode)       \
	F(u32, uid)        \
	F(u32, gid)        \
	F(u64, mtime_ns)

#define LINK_RECORD(F)   \
	F(path_at, from) \
	F(path_at, to)   \
	F(u32, type)

#define COMMIT_RECORD(F)    \
	F(u64, ino)         \
	F(u64, base)        \
	F(staged, staged)   \
	F(u64, length)      \
	F(u64, mtime_ns)    \
	F(u32, type)        \
	F(spilled, spilled) \
	F(u32, flags)

#define SET_XATTR_RECORD(F) \
	F(path_at, at)      \
	F(xattr, xattr)     \
	F(u32, how)

/* Sets the workers that hold the draft of the unpersisted version `id`.  If
 * that was removed or replaced, `op` is its pending persist operation. */
#define RESTAGE_RECORD(F) F(u64, id) F(u32_array, workers) F(u64, op)

/* Advances persisting (core/namespace/persist/persist_ops.h).  The lists have
 * at most 1,000 elements each, and are applied in this order.  `ends` are
 * finished persist operations.  The entries in `wanted` are queued although
 * they were NOT_PERSISTED.  Each queued entry in `claimed` gets a persist
 * operation.  The operations in `orphaned` wait for a lost file that has been
 * removed, so later leaders must hold them too.  `notes` needs FORMAT_0_5. */
#define PERSIST_RECORD(F)             \
	F(persist_op_end_array, ends) \
	F(u64_array, wanted)          \
	F(u64_array, claimed)         \
	F(u64_array, orphaned)        \
	F(persist_note_array, notes)

/* The persist operation `step`, which moves a directory, has copied the files
 * `paths` below it.  Their versions have changed from `were` to `versions`.
 * `server_times` are those of the sources, or empty.
 *
 * The other fields need FORMAT_0_10.  The targets of the files `collided` were
 * taken, so they have the conflict names `asides`.  The operation, which may be
 * a recursive removal too, has spared the versions `inherited` for the puts
 * `heirs`.  `followers` is empty, or has for each of `paths` the next operation
 * on that copy, or 0. */
#define MOVED_RECORD(F)            \
	F(u64, step)               \
	F(bytes_array, paths)      \
	F(bytes_array, were)       \
	F(bytes_array, versions)   \
	F(u64_array, server_times) \
	F(bytes_array, collided)   \
	F(bytes_array, asides)     \
	F(u64_array, heirs)        \
	F(bytes_array, inherited)  \
	F(u64_array, followers)

/* The listing for the recursive removal `step` has found these files in its
 * subdirectory `dir` (core/namespace/conditions/seen_trees.h). */
#define LISTED_RECORD(F)         \
	F(u64, step)             \
	F(bytes, dir)            \
	F(bytes_array, files)    \
	F(bytes_array, versions) \
	F(bool, last)

/* Frees the first `ended` finished persist operations.  No storage request that
 * was sent before they finished is still in flight. */
#define SETTLE_RECORD(F) F(u64, ended)

/* Frees so many inodes of what was removed before.  From the first one on, a
 * large directory that is removed is gone at once for all who ask, and its
 * memory comes back by these. */
#define RECLAIM_RECORD(F) F(u32, inodes)

/* Changes nothing: each master tells the leader the digest of its tree as it is
 * here, by this number.  See DIGEST_REQUEST. */
#define COMPARE_RECORD(F) F(u64, round)

/* Sets a policy on `path`, as in SET_RULE_REQUEST.  rules.quota_dir is
 * ignored. */
#define RULE_RECORD(F) \
	F(bytes, path) \
	F(u32, given)  \
	F(rules, rules)

/* The TTL of `path` that ended at that time has done its work: it goes, and
 * with it the pin of the same path.  With rules.ttl_delete the entries there
 * that exist in the cache only go too, but for those with a nearer TTL. */
#define EXPIRE_RECORD(F) \
	F(bytes, path)   \
	F(u64, ttl_end_ms)

/* The worker gets no blocks from now on, and others are to have what it has;
 * `back`: it does as before. */
#define DECOMMISSION_RECORD(F) \
	F(u32, worker)         \
	F(bool, back)

/* A client may hold leases from now on, of which the next leader has to know;
 * or no more, when its session is `over`. */
#define SESSION_RECORD(F) \
	F(u64, id)        \
	F(bool, over)

/* As the calls set_user and set_token ask for them (wire/users.h). */
#define USER_RECORD(F) F(u32, deed) F(u32, given) F(user_info, user)
#define TOKEN_RECORD(F) \
	F(u32, deed)    \
	F(str, user)    \
	F(u64, number)  \
	F(u64, life_ms)

/* These raise the format (wire/format.h).  `reason` is only logged; release
 * 0.3.0 ignores it.  `reserved` is 0. */
#define UPGRADE_RECORD(F)  F(u32, reserved) F(str, reason)
#define FINALIZE_RECORD(F) F(str, reason)

/* Creates a token, as the call create_token asks for it (wire/tokens.h).  The
 * leader chooses its id and its secret, which `sealed` has encrypted. */
#define JOIN_TOKEN_RECORD(F) \
	F(subject_info, subject) F(bytes, sealed) F(u64, ttl_ms)

/* The token, and the identity unless that is 0, are in use: a certificate for
 * them can be accepted for `valid_ms` from now.  With `join`, the identity is
 * created and called `name`, unless it exists.  `worker`, if not 0, has
 * registered as this identity. */
#define ENROLL_RECORD(F) \
	F(u64, token)    \
	F(u64, identity) \
	F(bool, join) F(str, name) F(u64, valid_ms) F(u32, worker)

/* Revokes a token or an identity.  `valid_ms` is as in ENROLL_RECORD. */
#define REVOKE_RECORD(F) F(u64, id) F(u64, valid_ms)

#define TLS_POLICY_RECORD(F) F(bool, required)

/* Activates a cluster key and a CA, in place of `old_key` and `old_authority`
 * unless those are 0.  With `retire` they must be active already. */
#define KEYS_RECORD(F)        \
	F(u64, key)           \
	F(u64, authority)     \
	F(u64, old_key)       \
	F(u64, old_authority) \
	F(u64_array, retire)

/* Replaces an encrypted secret by `sealed`, which has the same length, if it
 * still begins with the bytes `was`.  `owner` is an enum secret_owner: the
 * option `name` of the mount `id`, the user `name`, or the token `id`. */
#define RESEAL_RECORD(F) \
	F(u32, owner)    \
	F(u64, id)       \
	F(str, name)     \
	F(bytes, was)    \
	F(bytes, sealed)

/* Forgets entries that a listing of the storage can bring back, to save memory
 * (core/namespace/changes/forget_ids.h).  Their directories are no longer known
 * in full.  Entries that have changed since the leader chose them stay. */
#define FORGET_IDS_RECORD(F) F(u64_array, ids)

/* Steps of a recovery (core/namespace/persist/recover.h): one of `actions` for
 * each of `ids`.  The leader planned them when `made` persist operations had
 * been created, and the journal had applied `applied` commands.  `paths` is
 * empty, or as long as `ids`, which needs FORMAT_0_6. */
#define RECOVER_RECORD(F) \
	F(u64, made)      \
	F(u64, applied)   \
	F(u32_array, actions) F(u64_array, ids) F(bytes_array, paths)

/* A check has found `version` in the storage, at the name that the file `ino`
 * is to replace (core/namespace/conditions/seen.h).  An empty version means
 * that the name is free.  It applies only if acached still expects `was` there.
 */
#define SEEN_RECORD(F) F(u64, ino) F(bytes, was) F(bytes, version)

/* As in RESET_REQUEST. */
#define RESET_RECORD(F) F(u32, step)

/* number, name, fields */
#define JOURNAL_RECORDS(R)                       \
	R(1, cluster, CLUSTER_RECORD)            \
	R(2, mount, MOUNT_RECORD)                \
	R(3, unmount, UNMOUNT_RECORD)            \
	R(4, learn, LEARN_RECORD)                \
	R(5, forget, FORGET_RECORD)              \
	R(6, job, JOB_RECORD)                    \
	R(7, job_end, JOB_END_RECORD)            \
	R(8, worker, WORKER_RECORD)              \
	R(9, create, CREATE_RECORD)              \
	R(10, rename, RENAME_RECORD)             \
	R(11, remove, REMOVE_RECORD)             \
	R(12, set_attr, SET_ATTR_RECORD)         \
	R(13, reclaim, RECLAIM_RECORD)           \
	R(15, compare, COMPARE_RECORD)           \
	R(16, rule, RULE_RECORD)                 \
	R(17, expire, EXPIRE_RECORD)             \
	R(18, decommission, DECOMMISSION_RECORD) \
	R(19, session, SESSION_RECORD)           \
	R(20, commit, COMMIT_RECORD)             \
	R(21, set_xattr, SET_XATTR_RECORD)       \
	R(22, restage, RESTAGE_RECORD)           \
	R(23, persist, PERSIST_RECORD)           \
	R(24, moved, MOVED_RECORD)               \
	R(25, settle, SETTLE_RECORD)             \
	R(26, user, USER_RECORD)                 \
	R(27, token, TOKEN_RECORD)               \
	R(28, upgrade, UPGRADE_RECORD)           \
	R(29, link, LINK_RECORD)                 \
	R(30, join_token, JOIN_TOKEN_RECORD)     \
	R(31, enroll, ENROLL_RECORD)             \
	R(32, revoke, REVOKE_RECORD)             \
	R(33, tls_policy, TLS_POLICY_RECORD)     \
	R(34, keys, KEYS_RECORD)                 \
	R(35, reseal, RESEAL_RECORD)             \
	R(36, forget_ids, FORGET_IDS_RECORD)     \
	R(38, job_paths, JOB_PATHS_RECORD)       \
	R(39, finalize, FINALIZE_RECORD)         \
	R(45, recover, RECOVER_RECORD)           \
	R(46, finalize_0_5, FINALIZE_RECORD)     \
	R(50, reset, RESET_RECORD)               \
	R(51, finalize_0_6, FINALIZE_RECORD)     \
	R(52, finalize_0_7, FINALIZE_RECORD)     \
	R(53, finalize_0_9, FINALIZE_RECORD)     \
	R(54, finalize_0_10, FINALIZE_RECORD)    \
	R(55, seen, SEEN_RECORD)                 \
	R(56, listed, LISTED_RECORD)

#define RECORD_DECLARE(number, name, FIELDS) \
	SCHEMA_STRUCT(name##_record, FIELDS)
JOURNAL_RECORDS(RECORD_DECLARE)
#undef RECORD_DECLARE

enum journal_type {
#define RECORD_NUMBER(number, name, FIELDS) JOURNAL_##name = (number),
	JOURNAL_RECORDS(RECORD_NUMBER)
#undef RECORD_NUMBER
};

/* The highest of them: a master that knows less cannot apply a later one. */
#define RECORD_ROOM(number, name, FIELDS) char name[number];
union journal_rooms {
	JOURNAL_RECORDS(RECORD_ROOM)
};
#undef RECORD_ROOM
#define JOURNAL_LAST ((uint32_t)sizeof(union journal_rooms))

struct journal_record {
	enum journal_type type; /* says which of the union it is */
	struct journal_stamp stamp;
	union {
#define RECORD_MEMBER(number, name, FIELDS) struct name##_record name;
		JOURNAL_RECORDS(RECORD_MEMBER)
#undef RECORD_MEMBER
	};
};

typedef struct journal_record schema_journal_record;
SCHEMA_KIND(journal_record)
SCHEMA_MESSAGE(journal_record)

/* The type that a master has to know to apply the record as it is meant.  That
 * is a later one than its own if it uses a field that came later. */
enum journal_type journal_record_needs(const struct journal_record *r);

/* Whether they have WRITABLE_OPTION. */
bool options_take_writes(const schema_mount_option_array *options);
/* Whether they have SCRATCH_OPTION. */
bool options_allow_scratch(const schema_mount_option_array *options);
/* Whether they have LINKS_OPTION. */
bool options_store_links(const schema_mount_option_array *options);

/* The name of a record type; "?" if there is none. */
const char *journal_type_name(unsigned number);
