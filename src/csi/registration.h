/*
 * Registers the driver with the kubelet.
 *
 * The kubelet watches a directory for sockets.  For each new one, and for all
 * of them when it starts, it calls GetInfo there, then NodeGetInfo on the
 * driver's own socket, and then reports the outcome.  So a driver retries by
 * creating its socket again.
 *
 * The socket is NAME-reg.sock in csi.registration-dir.  GetInfo names
 * csi.socket, so that must have the same path in the pod and on the node.
 * /readyz fails until the kubelet has accepted the driver, and gives the cause.
 */
#pragma once

#include "csi/common/driver.h"

struct csi_registration;

/* `endpoint` is the driver's socket, whose path must be the same for the
 * kubelet. */
int csi_registration_start(struct csi_registration **out,
			   const struct csi_driver *d, const char *dir,
			   const char *endpoint, struct err *err) MUST_CHECK;
/* 0 if the kubelet has accepted the driver; else `err` says why not. */
int csi_registration_check(const struct csi_registration *r, struct err *err);
/* Removes the socket, which deregisters the driver.  Volumes stay mounted.  `r`
 * stays allocated for calls that are in progress. */
void csi_registration_stop(struct csi_registration *r);
