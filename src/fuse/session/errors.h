/*
 * The errno that a program sees, by cause.
 *
 * One table: acached-errors(7) shows it, a test compares the two and
 * walks it.  A code that has no row is EIO.  The handlers log each EIO with its
 * code.
 *
 * ETIMEDOUT comes from client/ only, after its whole wait for a missing role.
 */
#pragma once

#include <errno.h>

#include "base/err.h"

/* code, errno, cause */
#define FUSE_ERRORS(E)                                                         \
	E(-ENOENT, ENOENT, "the name does not exist")                          \
	E(-ENOTDIR, ENOTDIR, "a path component is not a directory")            \
	E(-EISDIR, EISDIR, "the path is a directory")                          \
	E(-EACCES, EACCES, "the storage or the cluster denies access")         \
	E(ERR_NO_TICKET, EACCES, "a worker denies access to the file")         \
	E(ERR_REFUSED, EPERM, "the storage will never accept the change")      \
	E(ERR_NOT_FINALIZED, EOPNOTSUPP,                                       \
	  "the feature needs a finalized upgrade")                             \
	E(ERR_THROTTLED, EACCES, "too many wrong secrets (only at gateways)")  \
	E(-EPERM, EPERM, "the storage forbids the operation")                  \
	E(-ENAMETOOLONG, ENAMETOOLONG, "a name is over 255 bytes")             \
	E(-ELOOP, ELOOP, "too many symbolic links")                            \
	E(-EINVAL, EINVAL, "invalid argument, or not a symbolic link")         \
	E(-EROFS, EROFS, "the mountpoint or the mount is read-only")           \
	E(-EEXIST, EEXIST, "the name already exists")                          \
	E(-ENOTEMPTY, ENOTEMPTY, "the directory is not empty")                 \
	E(-EXDEV, EXDEV, "a rename or link crosses two mounts")                \
	E(-EMLINK, EMLINK, "the file already has 1,000 hard links")            \
	E(-EBUSY, EBUSY, "the directory is a mount or contains one")           \
	E(-EDQUOT, EDQUOT, "unpersisted data would exceed a quota")            \
	E(-EFBIG, EFBIG,                                                       \
	  "the file would exceed 4 TiB, or its spill upload is complete")      \
	E(-ESPIPE, ESPIPE,                                                     \
	  "these bytes of a spilled file have left the cache")                 \
	E(-EILSEQ, EILSEQ, "the storage does not support that name")           \
	E(-ESTALE, ESTALE, "that version of the file no longer exists")        \
	E(ERR_CHANGED, ESTALE, "the file has changed in the storage")          \
	E(ERR_CONFLICT, ESTALE, "another writer has changed the file")         \
	E(ERR_STALE_LEASE, ESTALE,                                             \
	  "a peer reports an expired lease (reserved; no release sends it)")   \
	E(-ETIMEDOUT, ETIMEDOUT,                                               \
	  "a master or worker was unreachable until the timeout")              \
	E(ERR_NOT_LEADER, ETIMEDOUT, "there was no leader until the timeout")  \
	E(ERR_WRONG_EPOCH, ETIMEDOUT,                                          \
	  "the set of workers kept changing until the timeout")                \
	E(-EINTR, EINTR, "a signal interrupted the wait")                      \
	E(-ECANCELED, EINTR,                                                   \
	  "the call was cancelled, as when the fuse process stops")            \
	E(-EIO, EIO,                                                           \
	  "the storage failed or sent corrupt data, after all retries")        \
	E(-EBADMSG, EIO, "the data repeatedly failed its checksum")            \
	E(ERR_NO_WORKER, ENOSPC,                                               \
	  "no worker has free space, and the data must be stored, as for a "   \
	  "write")                                                             \
	E(ERR_NOT_ADMITTED, ENOSPC, "no worker admits the data to its cache")  \
	E(ERR_BAD_MESSAGE, EPROTO,                                             \
	  "a master or worker uses an incompatible protocol")                  \
	E(-EPROTO, EPROTO, "a master or worker uses an incompatible protocol") \
	E(-ENOSPC, ENOSPC, "a disk is full")                                   \
	E(-ENOMEM, ENOMEM, "out of memory")                                    \
	E(-EMFILE, ENFILE, "the fuse process is out of file descriptors")      \
	E(-ENFILE, ENFILE, "the system is out of file descriptors")            \
	E(-ENODATA, ENODATA, "the extended attribute does not exist")          \
	E(-ERANGE, ERANGE,                                                     \
	  "the buffer is too small for the extended attribute")                \
	E(-EOPNOTSUPP, EOPNOTSUPP, "the operation is not supported")           \
	E(-ENOSYS, ENOSYS, "the operation is not implemented")

/* A positive errno for a negative code. */
int fuse_errno(int code);
