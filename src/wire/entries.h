/*
 * What clients change in the namespace: tables of wire/messages.h.
 *
 * The calls do, and fail, as those of a file system: mkdir(2), open(2) with
 * O_EXCL, rename(2), unlink(2), rmdir(2), chmod(2).  -EROFS: the entry lies in
 * a storage that takes no writes.  -EBUSY: it is the root, or leads to a mount.
 * The namespace changes at once, and the storage follows
 * (core/namespace/persist_ops.h).
 *
 * Wherever they take the id of a file, its `ino` will do, and so will the id of
 * an earlier version that was written through acached.  `session`: the
 * caller's own leases (wire/leases.h) are neither waited for nor told; it ends
 * them itself, by what the reply has as `applied`.
 */

#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The mount option by which a storage takes writes, if it is "true". */
#define WRITABLE_OPTION "acached.writable"

/* The mount option that says its enum write_type, in words. */
#define WRITE_TYPE_OPTION "acached.write-type"

/* 4 TiB, which each storage takes. */
#define FILE_BYTES_MAX (UINT64_C(1) << 42)

#define DURABLE_MAX     5     /* copies of what is not persisted */
#define HARD_LINKS_MAX  1000  /* names of one file */
#define XATTR_BYTES_MAX 65536 /* of all names and values of one entry */

/* When close(2) and fsync(2) return, and what follows. */
enum write_type {
	WRITE_INHERITED,     /* as the path's rule says, else its mount */
	WRITE_ASYNC_THROUGH, /* on workers' disks; the storage follows */
	WRITE_CACHE_THROUGH, /* in the storage, and it stays cached */
	WRITE_THROUGH,       /* in the storage, and it is not cached */
	WRITE_MUST_CACHE,    /* on workers' disks, until `fs persist` */
};

static inline bool write_type_waits(uint32_t type)
{
	return type == WRITE_CACHE_THROUGH || type == WRITE_THROUGH;
}

/* "async_through" and so on; "" for WRITE_INHERITED. */
const char *write_type_name(enum write_type type);
/* In either case, as Alluxio writes them too; WRITE_INHERITED: it is none. */
enum write_type write_type_named(const char *name, size_t len);

/* attr.persistence */
enum persistence {
	PERSISTED,
	NOT_PERSISTED,
	TO_BE_PERSISTED,
	LOST, /* no live worker has the bytes, nor has the storage */
};

/* "PERSISTED" and so on. */
const char *persistence_name(enum persistence state);

/* Bits of attr.flags. */
enum attr_flags {
	/* It lies in no mount, or in one that takes writes. */
	ATTR_WRITABLE = 1,
	ATTR_HAS_XATTRS = 2,
	/* A directory that got its name while the storage was down, and has not
	 * been listed since.  The storage may have further entries. */
	ATTR_UNCHECKED = 128,
	ATTR_GROWING = 1 << 18, /* Its last commit had COMMIT_GROWING. */
	ATTR_PACED = 1 << 19,   /* Its last commit had COMMIT_PACED. */
};

/* The bits from here on count its last commits that have only appended. */
#define ATTR_APPENDS_SHIFT 20
#define ATTR_APPENDS_MAX   (UINT32_MAX >> ATTR_APPENDS_SHIFT)
#define ATTR_GROWTH        (~(uint32_t)(ATTR_GROWING - 1)) /* all of these */

/* Bits of commit_request.flags.  A cluster that is not upgraded ignores them.
 */
enum commit_flags {
	COMMIT_EXTENDS = 1, /* It keeps every byte of its base. */
	COMMIT_GROWING = 2, /* Readers may want to follow it, as a log. */
	/* The file is still open.  The storage gets it at a limited rate; or
	 * not before the next commit. */
	COMMIT_PACED = 4,
	COMMIT_HELD = 8,
};

/* What may be removed: as unlink(2), rmdir(2), and `rm -r` do. */
enum remove_what { REMOVE_FILE, REMOVE_DIRECTORY, REMOVE_ALL };

/* Bits of set_attr_request.given. */
enum attr_given {
	GIVEN_MODE = 1,
	GIVEN_UID = 2,
	GIVEN_GID = 4,
	GIVEN_TIME = 8
};

/* Where the bytes of a version lie until they are persisted: a draft up to its
 * edit number `mark` (wire/drafts.h), whole on the disk of each of `workers`.
 * A `draft` of 0: nowhere, as the storage has them or there are none. */
#define STAGED(F)     \
	F(u64, draft) \
	F(u64, mark)  \
	F(u32_array, workers)

/* How a file is to be written.  `type`: an enum write_type, not inherited.
 * `durable`: so many workers are to have it.  `staged`: of its present version.
 * `quota`: it cannot get longer than this; 0: there is none.  `upgraded`: the
 * masters act on enum commit_flags. */
#define WRITE_PLAN(F)     \
	F(u32, type)      \
	F(u32, durable)   \
	F(staged, staged) \
	F(u64, quota)     \
	F(bool, upgraded)

/* What a command has changed, as RENEW_REPLY will tell too.  The attributes
 * that come with it were true at `position`, and are leased if that is not 0.
 * `attrs`: of the entries that `changes` names, as far as they still exist and
 * the session has a lease on their directories. */
#define APPLIED(F)               \
	F(u64, position)         \
	F(change_array, changes) \
	F(bool, all)             \
	F(attr_array, attrs)

#define XATTR(F)       \
	F(bytes, name) \
	F(bytes, value)

/* Makes a directory, an empty file, a link to `target`, a named pipe or a
 * socket, by the type bits of `mode`, less `umask` unless an ACL is inherited.
 * `parents`: the directories that lack on the way too; then a directory that is
 * there already is no error.  `writing`: a commit will follow, and nothing is
 * persisted before.  `exclusive`: a file does not replace one that another
 * writer has put into the storage (core/namespace/condition.h). */
#define CREATE_REQUEST(F) \
	F(origin, origin) \
	F(path_at, at)    \
	F(u32, mode)      \
	F(u32, uid)       \
	F(u32, gid)       \
	F(bool, parents)  \
	F(bytes, target)  \
	F(bool, writing)  \
	F(u32, umask)     \
	F(u64, session)   \
	F(bool, exclusive)
#define CREATE_REPLY(F)     \
	F(attr, attr)       \
	F(applied, applied) \
	F(write_plan, plan)

/* The entry keeps its id.  `into`: if `to` is a directory, it gets into that,
 * under its own name.  `keep`: what is there already is not replaced, -EEXIST.
 * `exchange`: the two change places.  -EXDEV: they lie in different mounts.
 *
 * `only`: the id of the version that is to be replaced, ERR_CHANGED if another
 * or none is there.  It needs the call rename_if, which a master that would
 * ignore it does not know.  With `keep` or `only` the rename of a file is
 * conditional in the storage too.  `confirms`: if `type`, or else the write
 * type of `to`, waits for the storage, the caller will wait by the call
 * persist.  It has to if the reply says `unconfirmed`, and a conflict then
 * undoes the rename.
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
	F(u64, only)
#define RENAME_REPLY(F)     \
	F(u64, id)          \
	F(applied, applied) \
	F(bool, unconfirmed)

/* Gives the file at `from` the further name `to`.  `type` is the enum
 * write_type of that name; the reply has the one that was used.  `entry` stands
 * for the new name alone, in calls that wait for it to be persisted.  -EXDEV:
 * another mount. -EPERM: a directory.  -EMLINK: it has HARD_LINKS_MAX names. */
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

/* `what`: an enum remove_what.  `cache_only`: the storage keeps what it has
 * there, which is found again.  `only`: the id of the version that is meant,
 * ERR_CHANGED if another is there; 0: any. */
#define REMOVE_REQUEST(F)   \
	F(origin, origin)   \
	F(path_at, at)      \
	F(u32, what)        \
	F(bool, cache_only) \
	F(u64, session)     \
	F(u64, only)
#define REMOVE_REPLY(F) \
	F(u64, id)      \
	F(applied, applied)

/* `given` says which are set, by enum attr_given. */
#define SET_ATTR_REQUEST(F) \
	F(origin, origin)   \
	F(path_at, at)      \
	F(u32, given)       \
	F(u32, mode)        \
	F(u32, uid)         \
	F(u32, gid)         \
	F(u64, mtime_ns)    \
	F(u64, session)
#define SET_ATTR_REPLY(F) \
	F(attr, attr)     \
	F(applied, applied)

/* Somebody is about to write the file, or into the directory: its present
 * version, and how. */
#define PLAN_WRITE_REQUEST(F) F(u64, ino)
#define PLAN_WRITE_REPLY(F)   F(attr, attr) F(write_plan, plan)

/*
 * Makes what is `staged` the next version of a file, with a new id.  `base`:
 * the id of the version that it was made from, ERR_CHANGED if there is a later
 * one; 0: it replaces any.  `type`: an enum write_type, not inherited.
 * `mtime_ns`: 0 is now.  -ESTALE: the file was removed, or replaced in its
 * storage.  -EDQUOT: more than a quota would wait to be persisted.
 * `lock_session`: it was written under its locks (wire/locks.h), -ENOLCK if
 * that has ended; or 0.  `spilled`: the bytes are this object, and nothing is
 * staged (wire/drafts.h); -ENOLINK if its directory was removed.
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
enum xattr_how { XATTR_ANYHOW, XATTR_IF_NEW, XATTR_IF_THERE, XATTR_TAKE_AWAY };

/* -EEXIST, -ENODATA by `how`; -ENOSPC beyond XATTR_BYTES_MAX. */
#define SET_XATTR_REQUEST(F) \
	F(origin, origin)    \
	F(u64, session)      \
	F(path_at, at)       \
	F(xattr, xattr)      \
	F(u32, how)
#define SET_XATTR_REPLY(F) F(attr, attr) F(applied, applied)

/* All extended attributes of an entry. */
#define XATTRS_REQUEST(F) F(u64, ino)
#define XATTRS_REPLY(F)   F(xattr_array, xattrs)
