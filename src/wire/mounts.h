/*
 * The calls that manage mounts, which attach a storage such as an S3 bucket at
 * a path of the namespace.
 */

#pragma once

/* The purpose string for encrypting options.  The encryption context is the
 * option's name. */
#define OPTION_SEAL_PURPOSE "options"

/* A mount option.  Storage credentials are sent and stored encrypted in
 * `sealed` (runtime/secret.h), and then `value` is empty. */
#define MOUNT_OPTION(F) \
	F(str, key)     \
	F(str, value)   \
	F(bytes, sealed)

#define MOUNT_INFO(F) \
	F(u32, id)    \
	F(str, path)  \
	F(str, uri)   \
	F(u32, uid)   \
	F(u32, gid)   \
	F(u32, umask) \
	F(mount_option_array, options)

/* Mounts a storage.  Mounting the same URI at the same path again only updates
 * the options.  With `check`, the master first lists the storage's root and
 * refuses the mount if that fails.  `empty` means that this listing found
 * nothing. */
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
#define MOUNTS_REPLY(F)   F(mount_info_array, mounts)

/* Checks that the master can reach a mount's storage, by listing one key.
 * `has_names` means that the listing found one. */
#define PROBE_REQUEST(F) F(u32, mount)
#define PROBE_REPLY(F)   F(bool, done) F(bool, has_names)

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
