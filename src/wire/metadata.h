/*
 * The calls that read metadata from the master (lookup, stat, list), and those
 * that compare it with the storage.
 *
 * The calls that change the namespace are in wire/entries.h.
 */

#pragma once

/* A directory entry.  `holders` are the workers known to cache blocks of it.
 * `cached` is an enum cached_share.  `cursor` continues a listing after this
 * name; 0 means attr.id, which is not unique among hard links. */
#define DIRENT(F)             \
	F(bytes, name)        \
	F(attr, attr)         \
	F(u32_array, holders) \
	F(u32, cached)        \
	F(u64, cursor)

/* Tells the caller to get directory entries with a `page` call to the follower
 * `member`.  The reply's lease and `change` hold for those entries.  A `member`
 * of 0 means no referral. */
#define REFERRAL(F)    \
	F(u64, member) \
	F(u64, position)

/* How much of a file is cached, according to the workers' block reports.  The
 * blocks of a fully cached file may be on different workers. */
enum cached_share { CACHED_NOTHING, CACHED_PART, CACHED_ALL };

/* A listing for read-ahead across files.  It leaves out mount points, and
 * entries that are never cached.  `more` is set unless the directory is
 * complete. Without further known names, it waits for a listing of the storage
 * that is under way, and GUESS_EXPECTED starts a short one.  It fails with
 * -ENODATA if that brings none, or if preloading is off. */
enum list_guess { GUESS_NONE, GUESS_KNOWN, GUESS_EXPECTED };

/* A file of another mount that has the same content, and a worker that caches
 * some of it, or 0.  A list repeats the id for further holders. */
#define FILE_DUPLICATES 6
#define DUPLICATE(F) \
	F(u64, id)   \
	F(u32, holder)

/* What a worker needs to fetch one version of a file.  The data is at `path`,
 * relative to the root of the mount's storage, or in the draft `staged` if it
 * is unpersisted.  `changing` means that acached is about to move the object to
 * `next_path` or to change its attributes, which may change its `version`.
 * The cached bytes of up to FILE_DUPLICATES `duplicates` may be copied.
 * Bytes of another `server_time` are not this file's (base/server_time.h). */
#define FILE_INFO(F)                   \
	F(u64, id)                     \
	F(u32, mount)                  \
	F(bytes, path)                 \
	F(u64, length)                 \
	F(bytes, version)              \
	F(rules, rules)                \
	F(staged, staged)              \
	F(bytes, next_path)            \
	F(bool, changing)              \
	F(duplicate_array, duplicates) \
	F(u64, server_time)

/* A name whose cached metadata differs from the storage; see CHECK_REQUEST. */
#define DIFFERENCE(F)  \
	F(bytes, name) \
	F(u32, kind)

/* How the storage differs from the cached metadata of a name. */
enum difference_kind {
	DIFFERENCE_CHANGED = 1, /* a different file or version */
	DIFFERENCE_GONE,
	DIFFERENCE_NEW, /* only the storage has the name */
};

/*
 * Looks up a name in a directory.  The master queries the storage if it does
 * not know the name.
 *
 * Request:
 * - `next`: also return up to this many of the known entries that follow the
 *   name, without version and holders.  With a session, directories are left
 *   out.
 * - `session`: the caller's lease session (wire/leases.h).  With a session, a
 *   missing name is reported as an id of 0.
 * - `writer`: the caller may be about to create the name, with `write_type` (0
 *   to inherit it).
 * - `refer`: the caller accepts a referral in place of `next`.
 *
 * Reply:
 * - `change`: a counter of all changes to the namespace.  Names and attributes
 *   that were returned with it are valid for as long as it stays the same.  0
 *   means that they expire, because the storage must be checked again.
 * - `leased`: see wire/leases.h.
 * - `unchecked`: for a `writer`, the storage is down.  The id is 0, but the
 *   name may exist, so the reply must not be cached.
 */
#define LOOKUP_REQUEST(F)  \
	F(u64, parent)     \
	F(bytes, name)     \
	F(u32, next)       \
	F(u64, session)    \
	F(bool, writer)    \
	F(u32, write_type) \
	F(bool, refer)
#define LOOKUP_REPLY(F)       \
	F(attr, attr)         \
	F(u64, change)        \
	F(dirent_array, next) \
	F(u64, leased)        \
	F(bool, unchecked)    \
	F(referral, referral)

/* Returns the attributes of a version, or -ESTALE if it no longer exists.
 * `settle` has bits of ATTR_TIME_PENDING.  While a directory has one of them,
 * the master lists the storage first.  They stay set if the storage is down. */
#define GETATTR_REQUEST(F) F(u64, id) F(u64, session) F(u32, settle)
#define GETATTR_REPLY(F)   F(attr, attr) F(u64, leased) F(u64, parent)

/*
 * Returns the status of a path, for the command-line tools.  `refresh` checks
 * the storage first.  `writer` means that the caller is about to create the
 * path, and accepts -ENOENT for a name that cannot be checked because the
 * storage is down.  With `known`, metadata of any age will do, and an unknown
 * path without unpersisted changes fails with -ENODATA.
 *
 * Reply:
 * - `uri`: the location in the storage, or empty outside all mounts.
 * - `ruled_by`: for each enum rule_kind, the path on which the effective policy
 *   is set, or empty if there is none.
 * - `unpersisted_files`: the files at and below the path whose data is only on
 *   workers.
 * - `partly_cached`: with CACHED_PART, the bytes of the fully cached blocks.
 * - `pin_keeps`, `pin_sharing`: under a partial pin, as in SET_RULE_REPLY.
 *   `pin_count` is an enum pin_count.
 */
#define STAT_REQUEST(F)  \
	F(bytes, path)   \
	F(bool, refresh) \
	F(bool, writer)  \
	F(bool, known)
#define STAT_REPLY(F)             \
	F(attr, attr)             \
	F(bytes, path)            \
	F(bytes, uri)             \
	F(str, mount_path)        \
	F(u64, block_size)        \
	F(u32_array, holders)     \
	F(u64, complete_ms)       \
	F(u32, cached)            \
	F(rules, rules)           \
	F(bytes_array, ruled_by)  \
	F(u64, unpersisted_files) \
	F(u64, unpersisted_bytes) \
	F(u64, partly_cached)     \
	F(u32, pin_count)         \
	F(u64, pin_keeps)         \
	F(u32, pin_sharing)

/*
 * Lists the directory `id`, or `path` if `id` is 0, in the master's order.  If
 * the master does not have the complete listing, it lists the storage first.
 *
 * - `after`: continue after the entry with this id; 0 starts at the beginning.
 * - `after_name`: the name that this entry had, in case it has been renamed.
 * - `refresh`: list the storage again.
 * - `known`: return only known entries, without listing the storage.
 * - `with_rules`: return each entry's policies in `rules`, which is otherwise
 *   empty.
 * - `writer`: while the storage is down, return the known entries of a
 *   directory with ATTR_UNCHECKED.
 * - `refer`: the caller accepts a referral in place of `entries` and `more`.
 * - `renames_after`: if not 0, return no entries, but in `renamed` the inos of
 *   those that were renamed below the directory after this position of the
 *   rename log.  Entries created after position `walk_began` are left out.  If
 *   `more` is set, continue after `rename_position`.
 * - `transient_dirs`: the caller accepts a reply with `transient_dirs`.
 * - `guess`: an enum list_guess, sent with `known`.  Masters before 0.10.0
 *   ignore it.
 */
#define LIST_REQUEST(F)         \
	F(u64, id)              \
	F(bytes, path)          \
	F(u64, after)           \
	F(u32, limit)           \
	F(bool, refresh)        \
	F(bool, known)          \
	F(bytes, after_name)    \
	F(bool, with_rules)     \
	F(u64, session)         \
	F(bool, writer)         \
	F(bool, refer)          \
	F(u64, walk_began)      \
	F(u64, renames_after)   \
	F(bool, transient_dirs) \
	F(u32, guess)
/* `mtime_ns` is the directory's modification time, or 0 if not reported.
 * `partly_cached` has a value as in `stat` for each entry, but omits zeros at
 * its end.  `rename_position` is the current position of the rename log, or 0
 * if the log does not reach back to `renames_after`.  With `transient_dirs`,
 * the leader may forget the subdirectories among the entries, so the caller
 * must look one up before it depends on its id. */
#define LIST_REPLY(F)               \
	F(dirent_array, entries)    \
	F(bool, more)               \
	F(u64, id)                  \
	F(u64, parent)              \
	F(u64, change)              \
	F(rules_array, rules)       \
	F(u64, leased)              \
	F(u64, mtime_ns)            \
	F(u64_array, partly_cached) \
	F(referral, referral)       \
	F(u64, rename_position)     \
	F(u64_array, renamed)       \
	F(bool, transient_dirs)

/*
 * Gets the entries that a referral stands for, from a follower.  It answers
 * when it has applied the journal up to the referral's `position`.  The other
 * fields are as in `list`.  Only the leader knows the workers, so no entry has
 * `holders` or `cached`, and none is LOST.
 *
 * Fails with -EAGAIN if the follower stays behind, has lost contact with its
 * leader, or does not have the complete directory.  After any error the caller
 * asks the leader, without `refer`.
 */
#define PAGE_REQUEST(F)      \
	F(u64, position)     \
	F(u64, id)           \
	F(u64, after)        \
	F(bytes, after_name) \
	F(u32, limit)
#define PAGE_REPLY(F)            \
	F(dirent_array, entries) \
	F(bool, more)

/*
 * Returns what a worker needs to fetch a file version.  An obsolete version
 * fails with -ESTALE, unless it may still be open: then the reply has its last
 * location, and `live` is false.  `holders` are the live workers, in the set of
 * `epoch`, that are known to cache blocks of it.  The reply also describes up
 * to `next` of the files that follow it in its directory.
 *
 * `others` requests up to FILE_OTHERS_MAX further files.  The reply has them in
 * the same order, but leaves out ids that are not the current version of a
 * regular file, and those that do not fit.  `other_holders` has FILE_HOLDERS
 * workers for each, padded with zeros.
 *
 * `gone` means that `file` is unpersisted, and that no worker with its draft is
 * live or expected back.
 */
#define FILE_HOLDERS    4
#define FILE_OTHERS_MAX 2048
#define FILE_REQUEST(F) \
	F(u64, id)      \
	F(u32, next)    \
	F(u64_array, others)
#define FILE_REPLY(F)               \
	F(file_info, file)          \
	F(bool, live)               \
	F(u32_array, holders)       \
	F(u64, epoch)               \
	F(file_info_array, next)    \
	F(file_info_array, others)  \
	F(u32_array, other_holders) \
	F(bool, gone)

/* Reports that a file seems to have changed or disappeared in the storage.  The
 * master checks it again. */
#define SUSPECT_REQUEST(F) F(u64, id)
#define SUSPECT_REPLY(F)   F(bool, changed)

/*
 * Compares the cached metadata of a file or directory with the storage, without
 * recursion.  The `kind` of a difference is an enum difference_kind.  The reply
 * lists at most 1,000 differences, and counts the rest in `left_out`.  `asked`
 * is false if there was nothing to compare: the path is outside all mounts, or
 * nothing is known yet about the directory.
 */
#define CHECK_REQUEST(F) F(bytes, path)
#define CHECK_REPLY(F)                   \
	F(difference_array, differences) \
	F(u64, left_out)                 \
	F(u64, compared)                 \
	F(bool, asked)

/* Returns the paths of up to 1,000 files.  A path is empty if the file no
 * longer exists. */
#define PATHS_REQUEST(F) F(u64_array, ids)
#define PATHS_REPLY(F)   F(bytes_array, paths)

/* Notifies the master that up to 1,000 keys of a bucket have changed or, with
 * `removed`, that some were deleted.  The master checks in the storage each key
 * that could affect its cached metadata.  `asked` is the number of storage
 * requests that this took. */
#define LOOK_AT_REQUEST(F)   \
	F(str, bucket)       \
	F(bytes_array, keys) \
	F(bool, removed)
#define LOOK_AT_REPLY(F) F(u64, asked)
