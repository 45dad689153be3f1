/*
 * The Node service, which publishes volumes to the pods of this node.  It needs
 * root.
 *
 * It has no state on disk: the mount tables say what is published.  So each
 * call is idempotent, also after a kill.  Calls for one target run in order,
 * and an unpublish ends a publish that still waits.
 *
 * A bind mount gets `ro`, `nosuid` and `nodev` before it is attached, so no
 * mount namespace ever sees it without them.  No text of a tenant reaches the
 * mount options (csi/common/volume.c).
 *
 * If NodeGetVolumeStats finds a volume broken, the driver runs
 * `$VOLUME_FAULT_PROGRAM report TARGET CAUSE`.  The chart names `acached-node`,
 * which creates an event of the pod.
 *
 * A mountpoint counts towards the share of the namespace whose pod first needed
 * it.  The kubelet names that namespace only if the CSIDriver has
 * `podInfoOnMount`; without it there are no shares.
 *
 * The kubelet unmounts `subPath` mounts itself, but only after certain results
 * of stat (fuse/metadata/kubelet.h).
 */
#pragma once

#include "csi/common/driver.h"
#include "csi/common/volume_metrics.h"

/* Adds the service to d->grpc.  The loop is not running yet. */
int csi_node_start(const struct csi_driver *d, struct err *err) MUST_CHECK;

/* After SIGTERM.  Calls `done`, possibly at once, when the process may exit. */
void csi_node_stop(void (*done)(void));

/* For /readyz: 0 if ready, or else an error that says why not. */
int csi_node_check(struct err *err) MUST_CHECK;

/* For /metrics: a volume_metrics_list_fn. */
void csi_node_list_volumes(struct volume_metrics *v);
