/*
 * S3 ACLs in the S3 gateway.
 *
 * File permissions control access, and an S3 ACL is only a view of them.  The
 * only change that an ACL can make is to restrict a file to its owner.
 */
#pragma once

#include "api/s3/s3.h"

/* Rejects a request whose headers grant permissions.  Returns 0 or the result
 * of s3_refuse(). */
int s3_acl_check(struct s3_request *s);

/* Whether the request has x-amz-acl: private. */
bool s3_acl_is_private(const struct s3_request *s);

/* Removes all group and other permissions.  Only the owner may do this. */
void s3_acl_make_private(struct s3_request *s, const struct files_found *f,
			 api_request_fn done);
