/* Classifies the errors of failed writes to a storage (wire/persist.h). */
#pragma once

#include <errno.h>
#include <stdint.h>

/* Returns true if the errno concerns the storage as a whole or the network, and
 * may clear by itself.  Returns false if the storage has rejected this
 * particular request. */
static inline bool persist_error_is_transient(uint32_t trouble)
{
	switch (trouble) {
	case EACCES:
	case EEXIST:
	case EFBIG:
	case EILSEQ:
	case EINVAL:
	case EISDIR:
	case ELOOP:
	case ENAMETOOLONG:
	case ENOENT:
	case ENOTDIR:
	case ENOTEMPTY:
	case EOPNOTSUPP:
	case EPERM:
	case EROFS:
	case EXDEV:
		return false;
	default:
		return true;
	}
}

/* Returns true if the storage is full, or a quota in it is used up. */
static inline bool persist_error_is_full(uint32_t trouble)
{
	return trouble == ENOSPC || trouble == EDQUOT;
}
