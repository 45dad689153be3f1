/* The write operations of Azure's storage. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops azure_writes;
