/* The write operations (ufs_write.h) of the S3 storage driver. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops s3_writes;
