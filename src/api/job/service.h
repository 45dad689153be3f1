/* The S3 gateway of `acached run --s3`, which replaces s3_service there. */
#pragma once

#include "api/request/api.h"

extern const struct api_service job_s3_service;
