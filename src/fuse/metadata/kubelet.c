/* Implements kubelet.h. */
#include "fuse/metadata/kubelet.h"

#include <errno.h>

#include "fuse/session/errors.h"
#include "runtime/system/proc_refusals.h"

/* The driver and the standby run in the node's PID namespace. */
static bool kubelet_may_be_caller(fuse_req_t req)
{
	return proc_shares_namespace(fuse_req_ctx(req)->pid, "pid");
}

bool kubelet_fail_getattr(fuse_req_t req, int code)
{
	const int number = fuse_errno(code);

	if (!env_of(req)->o.is_volume ||
	    (number != ETIMEDOUT && number != ENOENT) ||
	    !kubelet_may_be_caller(req))
		return false;
	fuse_reply_err(req, number == ENOENT ? ESTALE : EHOSTDOWN);
	return true;
}
