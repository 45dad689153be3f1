/* The write operations of S3. */
#pragma once

#include "ufs/ufs_write.h"

extern const struct ufs_write_ops s3_writes;
