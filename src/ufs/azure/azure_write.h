/* The write operations (ufs_write.h) of the Azure Blob Storage driver. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops azure_writes;
