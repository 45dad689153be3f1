/* Limits the mode of a job's new entry.  See stored_acls.h. */
#pragma once

struct create_record;
struct loader;

/* Call after the precheck.  Removes the permissions that might give other
 * accounts more than the directory's default ACL does. */
void stored_acls_limit_mode(struct loader *l, struct create_record *r);
