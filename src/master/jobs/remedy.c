/* Chooses the advice that follows the cause of a failed job (kind.h). */
#include <errno.h>

#include "master/jobs/kind.h"

#define AGAIN "run the job again"

static const char *remedy_for(int code)
{
	switch (code) {
	case ERR_NOT_ADMITTED:
	case ERR_NOT_FINALIZED:
		return NULL; /* Their messages have one. */
	case ERR_NO_WORKER:
		return "start a worker or check them with `acached admin "
		       "status`, and " AGAIN;
	case -ENOENT:
	case -ENOTDIR:
	case -ELOOP:
		return "check the path with `acached fs ls`, and " AGAIN;
	case -EACCES:
	case -EPERM:
	case ERR_REFUSED:
		return "check your permissions and those of the mount's "
		       "credentials, and " AGAIN;
	case -EKEYREVOKED:
		return AGAIN " with a valid token";
	case -EEXIST:
	case -EISDIR:
	case -ENOTEMPTY:
		return "remove it, or choose another destination";
	case -EROFS:
		return "choose a destination on a writable mount";
	case -ENAMETOOLONG:
	case -EILSEQ:
		return "use a shorter or plainer path";
	case -EFBIG:
	case -EOPNOTSUPP:
		return "leave that entry out, or use another storage for it";
	case -ENOSPC:
	case -EDQUOT:
		return "check with `acached admin status` what is full, free "
		       "or add space there, and " AGAIN;
	case -ESTALE:
	case ERR_CHANGED:
	case ERR_CONFLICT:
		return AGAIN " when no program changes these files";
	case -EAGAIN:
	case -EBUSY:
	case ERR_WRONG_EPOCH:
		return AGAIN " later";
	default:
		return "check the workers and the storage with `acached admin "
		       "doctor`, and " AGAIN;
	}
}

void job_keep_error_with(struct running_job *job, int code, const char *cause,
			 const char *remedy)
{
	if (!job->err.code)
		err_set(&job->err, code, "%s%s%s", cause, remedy ? "; " : "",
			remedy ? remedy : "");
}

void job_keep_error(struct running_job *job, int code, const char *cause)
{
	job_keep_error_with(job, code, cause, remedy_for(code));
}
