/* The handlers that have a file of their own.  `driver` is a csi_driver. */
#pragma once

#include "csi/common/driver.h"

void controller_create_volume(void *driver, struct grpc_call *call,
			      const void *request);
void controller_delete_volume(void *driver, struct grpc_call *call,
			      const void *request);
