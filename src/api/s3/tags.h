/*
 * S3 tags of objects and buckets.  They are stored and returned, but have no
 * other effect.
 */
#pragma once

#include "api/s3/meta.h"

/* Adds the tags from the x-amz-tagging header to `m`.  Returns 0 or the result
 * of s3_refuse(). */
int s3_tags_of_request(struct s3_request *s, struct s3_meta *m);
