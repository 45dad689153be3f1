/*
 * Aborts the multipart uploads that have got no part for api.upload-expiry.
 */
#pragma once

#include "api/request/api.h"

/* Once; it goes on for as long as the process. */
void s3_expiry_start(struct api *api);
