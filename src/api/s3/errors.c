/*
 * The names and HTTP statuses of S3 errors, and the mapping from errno values
 * to them.  No I/O.
 */
#include "api/s3/errors.h"

#include <errno.h>

#include "base/err.h"

static const struct {
	const char *name;
	unsigned status;
} errors[] = {
#define ROW(name, status) [S3_##name] = { #name, status },
	S3_ERRORS(ROW)
#undef ROW
};

const char *s3_error_name(enum s3_error error)
{
	return errors[error].name;
}

unsigned s3_error_status(enum s3_error error)
{
	return errors[error].status;
}

enum s3_error s3_error_of(int code)
{
	switch (err_errno(code)) {
	case ENOENT:
		return S3_NoSuchKey;
	case EACCES:
	case EPERM:
	case EROFS:
		return S3_AccessDenied;
	case EBUSY:
	case EEXIST:
	case EISDIR:
	case ENOTDIR:
	case ENOTEMPTY:
		return S3_PathConflict;
	case EILSEQ:
	case EINVAL:
	case ELOOP:
	case EXDEV:
		return S3_InvalidArgument;
	case ENAMETOOLONG:
		return S3_KeyTooLongError;
	case EFBIG:
		return S3_EntityTooLarge;
	case EDQUOT:
	case ENOSPC:
		return S3_InsufficientStorage;
	case EOPNOTSUPP:
		return S3_NotImplemented;
	/* Clients retry the following errors. */
	case EAGAIN:
		return S3_SlowDown;
	case ECANCELED:
	case EMFILE:
	case ENFILE:
	case ENOMEM:
	case ESTALE:
	case ETIMEDOUT:
		return S3_ServiceUnavailable;
	default:
		return S3_InternalError;
	}
}
