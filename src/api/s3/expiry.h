/*
 * Aborts S3 multipart uploads that have received no part for the time that the
 * setting api.upload-expiry specifies.
 */
#pragma once

#include "api/request/api.h"

/* Call once.  The periodic check runs until the process exits. */
void s3_expiry_start(struct api *api);
