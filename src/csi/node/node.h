/*
 * The Node service, which publishes volumes to the pods of this node.  It needs
 * root.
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
