/* What the errno of a step that has failed means (wire/persist.h). */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

/* Whether it tells of the storage as a whole, or of the way there, and may pass
 * by itself; else it is a refusal of this very request. */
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
