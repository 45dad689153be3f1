/* Implements kubelet.h. */
#include "fuse/metadata/kubelet.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fuse/session/errors.h"

/* The driver and the standby run in the node's PID namespace. */
static bool kubelet_may_be_caller(fuse_req_t req)
{
	struct stat own, its;
	char file[40];

	snprintf(file, sizeof(file), "/proc/%d/ns/pid",
		 (int)fuse_req_ctx(req)->pid);
	return stat(file, &its) == 0 && stat("/proc/self/ns/pid", &own) == 0 &&
	       its.st_ino == own.st_ino;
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
