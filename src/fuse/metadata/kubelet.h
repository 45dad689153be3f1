/*
 * Lets the kubelet remove a pod's subPath mounts while stat(2) fails on them.
 *
 * The kubelet calls stat(2) before it unmounts one.  It goes on after the
 * errors of a broken mount, such as EHOSTDOWN and ESTALE.  After ETIMEDOUT or
 * ENOENT it leaves the mount, and the pod is never deleted.
 */
#pragma once

#include "fuse/common/env.h"

/* Fails a GETATTR with an error that the kubelet accepts.  Returns false,
 * without a reply, unless the mountpoint is a Kubernetes volume, the caller is
 * a process of the node and not of a pod, and `code` needs that. */
bool kubelet_fail_getattr(fuse_req_t req, int code);
