/*
 * Tags of objects and buckets.  They are kept and shown, and decide nothing.
 */
#pragma once

#include "api/s3/meta.h"

/* Adds those of the field x-amz-tagging.  0, or a code of s3_refuse(). */
int s3_tags_of_request(struct s3_request *s, struct s3_meta *m);
