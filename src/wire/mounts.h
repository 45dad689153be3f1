/*
 * The calls that manage mounts, which attach a storage such as an S3 bucket at
 * a path of the namespace.
 */

#pragma once

/* The purpose string for encrypting options.  The encryption context is the
 * option's name. */
#define OPTION_SEAL_PURPOSE "options"

/* A mount option.  Storage credentials are sent and stored encrypted in
 * `sealed` (runtime/secrets/secret.h), and then `value` is empty. */
#define MOUNT_OPTION(F) \
	F(str, key)     \
	F(str, value)   \
	F(bytes, sealed)

/* The last four fields are for workers.  Those of the root are as in struct
 * ufs_env.  `no_preload` means that the leader ignores the mount's reads.
 * `background_requests` is that mount option, or 0 for no limit. */
#define MOUNT_INFO(F)                  \
	F(u32, id)                     \
	F(str, path)                   \
	F(str, uri)                    \
	F(u32, uid)                    \
	F(u32, gid)                    \
	F(u32, umask)                  \
	F(mount_option_array, options) \
	F(str, root_record)            \
	F(bool, root_is_fixed)         \
	F(bool, no_preload)            \
	F(u32, background_requests)

/* What the whole cluster may read from a mount's storage per second; 0 means no
 * limit.  It counts toward the mount `budget`, which is itself, or the source
 * of a snapshot. */
#define READ_LIMIT(F) F(u32, mount) F(u32, budget) F(u64, bytes) F(u64, reads)

/* Mounts a storage.  Mounting the same URI at the same path again only updates
 * the options.  With `check`, the master first lists the storage's root and
 * refuses the mount if that fails.  `empty` means that this listing found
 * nothing.  -EREMOTEIO replaces -EIO if the storage has rejected the listing
 * (struct ufs_req), so that -EIO means that it may be unreachable. */
#define MOUNT_REQUEST(F)               \
	F(origin, origin)              \
	F(str, path)                   \
	F(str, uri)                    \
	F(u32, uid)                    \
	F(u32, gid)                    \
	F(u32, umask)                  \
	F(mount_option_array, options) \
	F(bool, check)
#define MOUNT_REPLY(F)   \
	F(u32, id)       \
	F(bool, updated) \
	F(bool, empty)

/* Unmounts a storage.  Fails with -EINPROGRESS if there are unpersisted
 * changes, unless `force` discards them. */
#define UNMOUNT_REQUEST(F) \
	F(origin, origin)  \
	F(str, path)       \
	F(bool, force)
#define UNMOUNT_REPLY(F) F(bool, done)

/* Lists the mounts.  Encrypted options are included only with `keys`, which
 * requires the cluster key. */
#define MOUNTS_REQUEST(F) F(bool, keys)
#define MOUNTS_REPLY(F) F(mount_info_array, mounts) F(read_limit_array, limits)

/* Checks that the master can reach a mount's storage, by listing one key.
 * `has_names` means that the listing found one.  With `member`, the leader has
 * that follower list it.  The reply repeats `member` only if it has done so:
 * it may be unreachable. */
#define PROBE_REQUEST(F) F(u32, mount) F(u64, member)
#define PROBE_REPLY(F)   F(bool, done) F(bool, has_names) F(u64, member)

/* Changes the options of the mount at `path`.  It sets `options` and removes
 * `unset`.  Other options are kept, or removed if `replace` is set.  `given` is
 * a bit mask that selects uid (1), gid (2) and umask (4).  `check` works as in
 * the call `mount`. */
#define UPDATE_MOUNT_REQUEST(F)        \
	F(origin, origin)              \
	F(str, path)                   \
	F(mount_option_array, options) \
	F(str_array, unset)            \
	F(bool, replace)               \
	F(u32, given)                  \
	F(u32, uid)                    \
	F(u32, gid)                    \
	F(u32, umask)                  \
	F(bool, check)
#define UPDATE_MOUNT_REPLY(F) F(str, uri)

/* Returns the version of a storage's root directory as the leader sees it.  A
 * worker checks with it that its host has mounted the same file system. */
#define STORAGE_ROOT_REQUEST(F) F(u32, mount)
#define STORAGE_ROOT_REPLY(F)   F(bytes, version)

/* The first three are as in enum ufs_listing. */
enum scan_what {
	SCAN_LIVE,
	SCAN_PINNED,
	SCAN_READABLE,
	SCAN_SELF, /* only the namespace's entry at `path`, without a name */
	/* Leaders before release 0.5.0 refuse these with -EINVAL. */
	SCAN_SHOWN, /* as SCAN_PINNED, with the times that the mount shows */
	/* Reads one byte of the file `path`, whose version is `token`.  `note`
	 * says why it is refused or gone.  Other errors fail the call. */
	SCAN_READ,
};

/* As enum ufs_versioning. */
enum scan_versioning {
	SCAN_VERSIONING_OFF,
	SCAN_VERSIONING_ON,
	SCAN_VERSIONING_UNKNOWN,
};

enum scanned_flags {
	SCANNED_INVALID = 1, /* a key that cannot be shown as a file */
	SCANNED_HIDDEN = 2,  /* a temporary file, or below another mount */
	SCANNED_LEAVING = 4, /* its rename or removal is not persisted yet */
	SCANNED_ACL = 8,     /* `mode` is narrowed in place of an ACL */
	SCANNED_MARKER =
		16, /* The directory has this time only if it is empty. */
};

/* `name` is relative to the scanned path.  A `uid` of UINT32_MAX means that the
 * entry has no owner, and needs none. */
#define SCANNED(F)        \
	F(bytes, name)    \
	F(u32, mode)      \
	F(u32, uid)       \
	F(u32, gid)       \
	F(u64, length)    \
	F(u64, mtime_ns)  \
	F(bytes, version) \
	F(bytes, target)  \
	F(u32, flags)

/*
 * Lists one page of `path` in a mount's storage, for snapshots.  The leader
 * keeps no state, and nothing enters the namespace.  An entry that the
 * namespace knows has its owner, and no wider mode.
 *
 * `token` is empty for the first page, and in the reply of the last one.  A
 * `recursive` page also has the directories that lead to its entries, so these
 * can repeat.  `skipped` counts names that are left out.  Fails
 * with -EMSGSIZE if `limit` entries do not fit into a reply.
 */
#define SCAN_REQUEST(F) \
	F(u32, mount)   \
	F(bytes, path)  \
	F(bytes, token) \
	F(u32, limit)   \
	F(u32, what)
/* `unsettled`: some file is, as in struct ufs_stat.  The first page of
 * SCAN_PINNED has `versioning`, and may explain it in `note`. */
#define SCAN_REPLY(F)             \
	F(scanned_array, entries) \
	F(bytes, token)           \
	F(bool, recursive)        \
	F(u32, skipped)           \
	F(bool, unsettled)        \
	F(u32, versioning)        \
	F(str, note)
