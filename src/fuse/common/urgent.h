/*
 * Keeps the programs that manage a mountpoint from waiting long for a leader
 * (cluster/leader_wait.h).  They are umount(8), fusermount, acached itself, and
 * the kubelet.  Each examines a mountpoint before it unmounts it.
 *
 * A program is identified only once its call has waited for a second.
 */
#pragma once

#include "fuse/common/env.h"

/* Embed it in the request.  A zeroed one is not running. */
struct urgent_watch {
	const struct fs_env *env;
	struct cluster_call *call;
	int pid; /* of the calling thread; 0: unknown */
	/* The request gets no interrupts.  So the call is also hurried if the
	 * program has a signal that should end it, or is unknown. */
	bool polls_signals;
	/* The request can be answered without a leader, so the call is always
	 * hurried. */
	bool has_fallback;

	/* private */
	struct timer timer;
};

/* Set the public fields first.  The watch may be running already. */
void urgent_watch_start(struct urgent_watch *w);
void urgent_watch_stop(struct urgent_watch *w);

/* Whether the mountpoint is a Kubernetes volume, and the thread belongs to a
 * process of the node and not of a pod. */
bool urgent_may_be_kubelet(const struct fs_env *env, int pid);
