/*
 * The calls by which clients change the namespace: create, rename, link,
 * remove, set attributes, and commit written data.
 *
 * They behave and fail like mkdir(2), open(2) with O_EXCL, rename(2),
 * unlink(2), rmdir(2) and chmod(2).  -EROFS means that the entry is on a
 * read-only mount.  -EBUSY means that it is the root, a mount point, or an
 * ancestor of one.  The namespace changes immediately, and the change is
 * written back to the storage later (core/namespace/persist/persist_ops.h).
 *
 * Wherever a call takes a file id, it also accepts the file's `ino`, or the id
 * of an earlier version that was written through acached.
 *
 * `session` is the caller's lease session (wire/leases.h).  The master neither
 * notifies that session nor waits for it.  Instead, the field `applied` of the
 * reply lists the changes, and the caller invalidates its own cached metadata
 * accordingly.
 *
 * `caller` is 1 plus the uid of the program behind a mountpoint, or 0.  It is
 * only written to the audit log, and grants nothing.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

/* The mount option that makes a mount writable if its value is "true". */
#define WRITABLE_OPTION "acached.writable"

/* The mount option that allows scratch entries on a read-only mount if its
 * value is "true" (core/namespace/changes/scratch.h).  Needs FORMAT_0_9. */
#define SCRATCH_OPTION "acached.scratch"

/* The mount option that has symbolic links and empty directories stored in any
 * writable storage if its value is "true".  Needs FORMAT_0_5. */
#define LINKS_OPTION "acached.links-and-dirs"

/* The mount option that lets delayed changes destroy objects that acached has
 * not seen, if its value is "true" (core/namespace/conditions/seen.h). */
#define LAST_WINS_OPTION "acached.last-upload-wins"

/* The mount options that limit the cluster's reads.  They need FORMAT_0_6. */
#define READ_BANDWIDTH_OPTION "acached.read-bandwidth"
#define READ_RATE_OPTION      "acached.reads-per-second"

/* The mount option that makes all clients one writer if its value is "one". */
#define WRITERS_OPTION "acached.writers"

/* The mount option that sets the mount's write type, by write_type_name(). */
#define WRITE_TYPE_OPTION "acached.write-type"

/* 4 TiB, a size that every supported storage accepts. */
#define FILE_BYTES_MAX (UINT64_C(1) << 42)

#define DURABLE_MAX 5 /* replicas of unpersisted data */
/* In place of such a number: replication.durable is `auto`, or is not set. */
#define DURABLE_AUTO    (DURABLE_MAX + 1)
#define DURABLE_UNSET   (DURABLE_MAX + 2)
#define AUTO_REPLICAS   2     /* one of which is optional; see WRITE_PLAN */
#define HARD_LINKS_MAX  1000  /* names of one file */
#define XATTR_BYTES_MAX 65536 /* total of one entry's names and values */

/* The write type decides where the data is when close(2) or fsync(2) returns,
 * and what happens to it afterwards. */
enum write_type {
	WRITE_INHERITED,     /* from the path's policy, else the mount */
	WRITE_ASYNC_THROUGH, /* on workers' disks; persisted later */
	WRITE_CACHE_THROUGH, /* in the storage, and cached */
	WRITE_THROUGH,       /* in the storage, and not cached */
	WRITE_MUST_CACHE,    /* on workers' disks, until `fs persist` */
};

static inline bool write_type_waits(uint32_t type)
{
	return type == WRITE_CACHE_THROUGH || type == WRITE_THROUGH;
}

/* Returns "async_through" and so on, or "" for WRITE_INHERITED. */
const char *write_type_name(enum write_type type);
/* Parses a write type, ignoring case because Alluxio uses upper case.  Returns
 * WRITE_INHERITED for an unknown name. */
enum write_type write_type_named(const char *name, size_t len);

/* Values of attr.persistence. */
enum persistence {
	PERSISTED,
	NOT_PERSISTED,
	TO_BE_PERSISTED,
	LOST, /* neither a live worker nor the storage has the data */
};

/* Returns "PERSISTED" and so on. */
const char *persistence_name(enum persistence state);

/* Bits of attr.flags. */
enum attr_flags {
	/* The entry is on a writable mount, or outside all mounts. */
	ATTR_WRITABLE = 1,
	ATTR_HAS_XATTRS = 2,
	/* Its last commit had COMMIT_HELD, and still postpones persisting. */
	ATTR_HELD = 4,
	/* A directory that was created or renamed while the storage was down,
	 * and has not been listed since.  The storage may have more entries in
	 * it. */
	ATTR_UNCHECKED = 128,
	/* Its last change was a commit with COMMIT_CTIME_IS_MTIME. */
	ATTR_CTIME_IS_MTIME = 256,
	/* Bit 9 is in version_check.h; 3 to 6 and 15 to 17 in acl_flags.h. */
	/* The time of a directory is provisional, until the directory itself or
	 * its first subdirectory has been listed (tree/dir_time.c). */
	ATTR_TIME_UNLISTED = 1 << 10,
	ATTR_TIME_NESTED = 1 << 11,
	ATTR_TIME_PENDING = ATTR_TIME_UNLISTED | ATTR_TIME_NESTED,
	ATTR_LINKS_MOUNT = 1 << 12, /* Its mount has LINKS_OPTION. */
	ATTR_LINKS_ROOT = 1 << 13,  /* It is the root of such a mount. */
	/* It is on a mount with SCRATCH_OPTION.  Only the scratch entries
	 * there have ATTR_WRITABLE, but all directories take new names. */
	ATTR_SCRATCH_MOUNT = 1 << 14,
	ATTR_GROWING = 1 << 18, /* Its last commit had COMMIT_GROWING. */
	ATTR_PACED = 1 << 19,   /* Its last commit had COMMIT_PACED. */
};

static inline bool flags_are_scratch(uint32_t flags)
{
	return (flags & ATTR_SCRATCH_MOUNT) && (flags & ATTR_WRITABLE);
}

/* Whether a directory with these flags takes new names. */
static inline bool flags_allow_names(uint32_t flags)
{
	return flags & (ATTR_WRITABLE | ATTR_SCRATCH_MOUNT);
}

/* The bits from this position up count how many of the file's latest commits
 * only appended data. */
#define ATTR_APPENDS_SHIFT 20
#define ATTR_APPENDS_MAX   (UINT32_MAX >> ATTR_APPENDS_SHIFT)
#define ATTR_GROWTH        (~(uint32_t)(ATTR_GROWING - 1)) /* all of these */

/* Bits of commit_request.flags.  They are ignored until the cluster's upgrade
 * is finalized. */
enum commit_flags {
	COMMIT_EXTENDS = 1, /* The commit keeps every byte of its base. */
	COMMIT_GROWING = 2, /* Readers may tail the file, like a log. */
	/* For a file that is still open.  PACED persists it outside the steps
	 * of write-back, and less often if it is large.  HELD postpones
	 * persisting until the next commit. */
	COMMIT_PACED = 4,
	COMMIT_HELD = 8,
	/* Clients are to see `mtime_ns` as the ctime, as the writer has.  This
	 * is ignored before FORMAT_0_5. */
	COMMIT_CTIME_IS_MTIME = 16,
	/* It only confirms a background commit, so a time that another host has
	 * set since then stays. */
	COMMIT_KEEPS_TIME = 32,
};

/* What a remove call may remove: like unlink(2), rmdir(2) and `rm -r`. */
enum remove_what { REMOVE_FILE, REMOVE_DIRECTORY, REMOVE_ALL };

/* Bits of set_attr_request.given. */
enum attr_given {
	GIVEN_MODE = 1,
	GIVEN_UID = 2,
	GIVEN_GID = 4,
	GIVEN_TIME = 8
};

/* The location of an unpersisted version: the content of `draft` as of the edit
 * with sequence number `mark` (wire/drafts.h).  Each of `workers` has all of it
 * on disk.  `draft` is 0 if the version is persisted or empty. */
#define STAGED(F)     \
	F(u64, draft) \
	F(u64, mark)  \
	F(u32_array, workers)

/*
 * The settings with which a client writes a file.
 *
 * - `type`: the resolved enum write_type, never WRITE_INHERITED.
 * - `durable`: the number of workers that must store the draft.
 * - `staged`: the draft of the current version, if that is unpersisted.
 * - `quota`: the maximum length of the file, or 0 for no limit.
 * - `upgraded`: always set, for clients of release 0.10.0.
 * - `ticket`: lets a restricted caller create drafts of the file, or is 0.
 * - `wanted`: if greater than `durable`, the number of workers that should
 *   store the draft.  The further replicas are *optional*: they go to healthy
 *   workers on other hosts, and the leader adds those that are missing.
 * - `epoch`: the version of the worker set, or 0.
 */
#define WRITE_PLAN(F)     \
	F(u32, type)      \
	F(u32, durable)   \
	F(staged, staged) \
	F(u64, quota)     \
	F(bool, upgraded) \
	F(u64, ticket)    \
	F(u32, wanted)    \
	F(u64, epoch)

/*
 * The invalidations that a command has caused, in the same form as in
 * RENEW_REPLY.  Attributes in the same reply were valid at `position`, and are
 * covered by a lease unless `position` is 0.  `attrs` has the new attributes of
 * the entries in `changes` that still exist and whose directories the session
 * has leased.
 */
#define APPLIED(F)               \
	F(u64, position)         \
	F(change_array, changes) \
	F(bool, all)             \
	F(attr_array, attrs)

#define XATTR(F)       \
	F(bytes, name) \
	F(bytes, value)

/*
 * Creates a directory, an empty file, a symbolic link to `target`, a named pipe
 * or a socket, according to the type bits of `mode`.  `umask` applies unless
 * the entry inherits a default ACL.
 *
 * - `parents`: also create missing parent directories, and succeed if the
 *   directory already exists.
 * - `writing`: a commit will follow; do not persist the file before it.
 * - `exclusive`: do not overwrite a file that another writer has put into the
 *   storage (core/namespace/conditions/condition.h).
 * - `type`: the caller's own enum write_type, if it has one.  Only must_cache
 *   permits a name that the storage cannot hold.
 */
#define CREATE_REQUEST(F)  \
	F(origin, origin)  \
	F(path_at, at)     \
	F(u32, mode)       \
	F(u32, uid)        \
	F(u32, gid)        \
	F(bool, parents)   \
	F(bytes, target)   \
	F(bool, writing)   \
	F(u32, umask)      \
	F(u64, session)    \
	F(bool, exclusive) \
	F(u32, type)
#define CREATE_REPLY(F)     \
	F(attr, attr)       \
	F(applied, applied) \
	F(write_plan, plan)

/*
 * Renames an entry, which keeps its id.  Fails with -EXDEV across mounts.
 *
 * - `into`: if `to` is a directory, move the entry into it under its current
 *   name.
 * - `keep`: fail with -EEXIST instead of replacing an existing entry.
 * - `exchange`: swap the two entries.
 * - `only`: replace only the version with this id, and fail with ERR_CHANGED if
 *   `to` has another version or does not exist.  This requires the call
 *   rename_if, so that an older master rejects the request instead of ignoring
 *   the field.
 * - `confirms`: the caller is prepared to wait for the storage with the call
 *   `persist`, if the write type (`type`, or else that of `to`) requires it.
 *   The caller must do so if the reply has `unconfirmed` set.  A conflict then
 *   undoes the rename.
 *
 * With `keep` or `only`, the rename of a file is conditional in the storage
 * too.
 */
#define RENAME_REQUEST(F) \
	F(origin, origin) \
	F(path_at, from)  \
	F(path_at, to)    \
	F(bool, into)     \
	F(bool, keep)     \
	F(bool, exchange) \
	F(u64, session)   \
	F(bool, confirms) \
	F(u32, type)      \
	F(u64, only)      \
	F(u32, caller)
#define RENAME_REPLY(F)     \
	F(u64, id)          \
	F(applied, applied) \
	F(bool, unconfirmed)

/*
 * Creates the hard link `to` for the file at `from`.  `type` is the enum
 * write_type of the new name; the reply has the type that was used.  `entry`
 * identifies the new name alone, for calls that wait until it is persisted.
 *
 * Fails with -EXDEV across mounts, -EPERM for a directory, and -EMLINK if the
 * file already has HARD_LINKS_MAX names.
 */
#define LINK_REQUEST(F)   \
	F(origin, origin) \
	F(path_at, from)  \
	F(path_at, to)    \
	F(u32, type)      \
	F(u64, session)
#define LINK_REPLY(F)       \
	F(attr, attr)       \
	F(applied, applied) \
	F(u64, entry)       \
	F(u32, type)

/* Removes an entry.  `what` is an enum remove_what.  With `cache_only` the
 * storage is left unchanged, so the entry reappears with the next lookup or
 * listing; REMOVE_ALL may fail with -ENOTEMPTY then.  Unless `only` is 0, the
 * call fails with ERR_CHANGED if the current version has another id. */
#define REMOVE_REQUEST(F)   \
	F(origin, origin)   \
	F(path_at, at)      \
	F(u32, what)        \
	F(bool, cache_only) \
	F(u64, session)     \
	F(u64, only)        \
	F(u32, caller)
#define REMOVE_REPLY(F) \
	F(u64, id)      \
	F(applied, applied)

/* Sets the attributes that `given` selects (enum attr_given). */
#define SET_ATTR_REQUEST(F) \
	F(origin, origin)   \
	F(path_at, at)      \
	F(u32, given)       \
	F(u32, mode)        \
	F(u32, uid)         \
	F(u32, gid)         \
	F(u64, mtime_ns)    \
	F(u64, session)     \
	F(u32, caller)
#define SET_ATTR_REPLY(F) \
	F(attr, attr)     \
	F(applied, applied)

/* A client calls this before it writes a file, or writes into a directory.  The
 * reply has the current version and the parameters for writing. */
#define PLAN_WRITE_REQUEST(F) F(u64, ino)
#define PLAN_WRITE_REPLY(F)   F(attr, attr) F(write_plan, plan)

/*
 * Makes the draft content `staged` the next version of a file, with a new id.
 *
 * - `base`: the id of the version that the draft was made from.  The call fails
 *   with ERR_CHANGED if there is a later one.  0 replaces any version.
 * - `type`: the resolved enum write_type, never WRITE_INHERITED.
 * - `mtime_ns`: 0 means the current time.
 * - `lock_session`: the session under whose locks the data was written
 *   (wire/locks.h), or 0.  The call fails with -ENOLCK if it has ended.
 * - `spilled`: the data is this object in the storage instead of a draft
 *   (wire/drafts.h).  The call fails with -ENOLINK if the object's directory
 *   was removed.
 *
 * -ESTALE means that the file was removed, or replaced in its storage.  -EDQUOT
 * means that the unpersisted data would exceed a quota.
 */
#define COMMIT_REQUEST(F)    \
	F(origin, origin)    \
	F(u64, session)      \
	F(u64, ino)          \
	F(u64, base)         \
	F(staged, staged)    \
	F(u64, length)       \
	F(u64, mtime_ns)     \
	F(u32, type)         \
	F(u64, lock_session) \
	F(spilled, spilled)  \
	F(u32, flags)
#define COMMIT_REPLY(F) F(attr, attr) F(applied, applied)

/* set_xattr_request.how; the first three are the flags of setxattr(2). */
enum xattr_how { XATTR_ALWAYS, XATTR_IF_NEW, XATTR_IF_EXISTS, XATTR_REMOVE };

/* Sets or removes an extended attribute.  Fails with -EEXIST or -ENODATA as
 * `how` demands, and with -ENOSPC beyond XATTR_BYTES_MAX. */
#define SET_XATTR_REQUEST(F) \
	F(origin, origin)    \
	F(u64, session)      \
	F(path_at, at)       \
	F(xattr, xattr)      \
	F(u32, how)          \
	F(u32, caller)
#define SET_XATTR_REPLY(F) F(attr, attr) F(applied, applied)

/* Returns all extended attributes of an entry. */
#define XATTRS_REQUEST(F) F(u64, ino)
#define XATTRS_REPLY(F)   F(xattr_array, xattrs)
