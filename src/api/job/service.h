/* The S3 gateway of `acached run --s3`, which replaces s3_service there. */
#pragma once

#include "api/request/api.h"

extern const struct api_service job_s3_service;

/* For struct http_limits. */
void job_s3_on_tls(void);
