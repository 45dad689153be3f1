/*
 * The Controller service, which creates and deletes the directories of volumes.
 * It needs no privilege.
 *
 * It keeps no state, so any driver can answer a retry.  The extended attribute
 * `trusted.acached.volume` marks a volume's directory with its ID, `deleteData`
 * and a hash of the parameters (naming.h).
 */
#pragma once

#include "csi/common/driver.h"

/* Adds the service to d->grpc.  The loop is not running yet. */
int csi_controller_start(const struct csi_driver *d,
			 struct err *err) MUST_CHECK;
