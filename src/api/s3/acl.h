/*
 * The permissions of files decide, and the ACLs of S3 show them.  The one thing
 * that an ACL can change is to leave a file to its owner alone.
 */
#pragma once

#include "api/s3/s3.h"

/* Refuses a request whose fields grant something.  0, or a code of s3_refuse().
 */
int s3_acl_check(struct s3_request *s);

/* Whether its x-amz-acl is `private`. */
bool s3_acl_is_private(const struct s3_request *s);

/* Takes all permissions from group and others, as only the owner may. */
void s3_acl_make_private(struct s3_request *s, const struct files_found *f,
			 api_request_fn done);
