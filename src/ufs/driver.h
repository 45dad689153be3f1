/* Finds the driver of a storage without opening the storage. */

#pragma once

#include "ufs/ufs.h"

extern const struct ufs_ops ufs_hub;

/* Returns the driver for the scheme of `uri`, or NULL if there is none. */
const struct ufs_ops *ufs_driver_for(const char *uri);
