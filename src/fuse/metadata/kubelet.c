/* Implements kubelet.h. */
#include "fuse/metadata/kubelet.h"

#include <errno.h>

#include "fuse/common/urgent.h"
#include "fuse/session/errors.h"

bool kubelet_fail_getattr(fuse_req_t req, int code)
{
	const int number = fuse_errno(code);

	if ((number != ETIMEDOUT && number != ENOENT) ||
	    !urgent_may_be_kubelet(env_of(req), fuse_req_ctx(req)->pid))
		return false;
	fuse_reply_err(req, number == ENOENT ? ESTALE : EHOSTDOWN);
	return true;
}
