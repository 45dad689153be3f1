/*
 * The ACLs of S3 are switched off, as they are in a new bucket of Amazon's: the
 * permissions of files decide.  Each object and bucket shows its owner with
 * full control, and an ACL that says just that is taken.
 */
#pragma once

#include "api/s3/s3.h"

/* Refuses a header field that grants something.  0, or a code of s3_refuse().
 */
int s3_acl_check_field(struct s3_visit *s, const struct http_pair *field);
