/*
 * The Identity service: the driver's name, version and optional features.
 */
#pragma once

#include "csi/common/driver.h"

/* Fails if Kubernetes would refuse the driver's name. */
int csi_identity_start(struct csi_driver *d, struct err *err) MUST_CHECK;
